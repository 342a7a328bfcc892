#include "feature/audit/calls.h"

#include <stdio.h>
#include <string.h>

#include "audit/call_record.h"
#include "audit/recent_calls.h"
#include "base/calendar.h"
#include "base/json_text.h"
#include "base/printable.h"
#include "cli/cli.h"
#include "cli/format.h"
#include "cli/node_lines.h"
#include "cli/remote.h"

enum { LIMIT_DEFAULT = 50, COLUMNS = 9 };

/* --- Options --------------------------------------------------------------------------------- */

/* Return the value of an option as the filter needs it, or NULL after saying what is expected. */
static json_t *parse_value(const char *flag, const char *value)
{
	if (strcmp(flag, "--since") == 0)
		return node_lines_parse_since(value);
	if (strcmp(flag, "--limit") == 0)
		return node_lines_parse_number(flag, value, 1, RECENT_CALLS_LIMIT_MAX);
	if (strcmp(flag, "--outcome") != 0 || call_outcome_parse(value) != CALL_OUTCOME_COUNT)
		return json_text(value);
	(void)fprintf(stderr, "erlmcp-admin: --outcome %s: expected one of", value);
	for (unsigned i = 0; i < CALL_OUTCOME_COUNT; i++)
		(void)fprintf(stderr, " %s", call_outcome_name((enum call_outcome)i));
	(void)fprintf(stderr, "\n");
	return NULL;
}

/* Fill in a filter for recent_calls_find(). Returns false after printing an error. */
static bool parse_filter(int argc, char **argv, json_t *filter)
{
	for (int i = 0; i < argc; i++) {
		const char *flag = argv[i];
		json_t *value;

		if (strcmp(flag, "--json") == 0)
			continue;
		if (strncmp(flag, "--", 2) != 0 || ++i == argc) {
			(void)fprintf(stderr,
			              "erlmcp-admin: %s: expected an option and its value, such as "
			              "--user alice\n",
			              flag);
			return false;
		}
		value = parse_value(flag, argv[i]);
		if (json_object_set_new(filter,
		                        strcmp(flag, "--request-id") == 0 ? "request_id" : flag + 2,
		                        value) != 0)
			return false;
	}
	return true;
}

/* --- Output ---------------------------------------------------------------------------------- */

/* Lines are copied, because arguments may hold JSON that Jansson would reject or change. */
static void format_json(const struct node_lines *list, struct buf *b)
{
	buf_printf(b, "{\"unreachable\":");
	json_write(b, json_incref(list->unreachable));
	buf_printf(b, ",\"calls\":[");
	for (size_t i = list->first; i < list->n; i++) {
		buf_printf(b, i == list->first ? "\n" : ",\n");
		buf_bytes(b, list->lines[i].at, list->lines[i].len);
	}
	buf_printf(b, "\n]}\n");
}

static void add_cell(json_t *row, const char *text)
{
	struct buf b;

	buf_init(&b, SIZE_MAX);
	printable_text(&b, text == NULL || text[0] == '\0' ? "-" : text);
	(void)json_array_append_new(row, json_text(buf_text(&b) == NULL ? "?" : buf_text(&b)));
	buf_close(&b);
}

static void add_row(json_t *table, const struct call_record *r)
{
	json_t *row = json_array();
	char time[TIMESTAMP_SIZE];
	char text[64] = "";

	timestamp_format(r->time_ms, time);
	add_cell(row, time);
	add_cell(row, r->request_id);
	add_cell(row, r->user);
	add_cell(row, r->address);
	add_cell(row, r->node);
	if (r->duration_us >= 0)
		(void)snprintf(text, sizeof text, "%.1f ms", (double)r->duration_us / 1000);
	add_cell(row, text);
	(void)snprintf(text, sizeof text, "%s%s", call_outcome_name(r->outcome),
	               r->recovered ? " (recovered)" : "");
	add_cell(row, text);
	add_cell(row, r->upstream);
	add_cell(row, r->tool != NULL ? r->tool : r->method);
	(void)json_array_append_new(table, row);
}

static void add_line(json_t *table, struct bytes_view line)
{
	const struct bytes_view fields = audit_line_fields(line);
	struct call_record record;
	struct buf text;
	json_t *json;

	buf_init(&text, SIZE_MAX);
	buf_bytes(&text, fields.at, fields.len);
	buf_u8(&text, '}');
	json = json_loadb((const char *)text.base, text.len, 0, NULL);
	if (call_record_decode(json, &record))
		add_row(table, &record);
	json_decref(json);
	buf_close(&text);
}

/* The tool comes last, because a client can make its name arbitrarily misleading or long. */
static void format_table(const struct node_lines *list, struct buf *b)
{
	json_t *table = json_pack("[[sssssssss]]", "TIME", "REQUEST ID", "USER", "ADDRESS", "NODE",
	                          "DURATION", "OUTCOME", "UPSTREAM", "TOOL");
	size_t widths[COLUMNS] = {0};
	const json_t *row;
	size_t i;

	for (i = list->first; i < list->n; i++)
		add_line(table, list->lines[i]);
	json_array_foreach (table, i, row) {
		for (size_t k = 0; k + 1 < COLUMNS; k++) {
			if (json_string_length(json_array_get(row, k)) > widths[k])
				widths[k] = json_string_length(json_array_get(row, k));
		}
	}
	json_array_foreach (table, i, row) {
		for (size_t k = 0; k < json_array_size(row); k++)
			buf_printf(b, "%-*s%s", (int)widths[k],
			           json_string_value(json_array_get(row, k)),
			           k + 1 < COLUMNS ? "  " : "\n");
	}
	json_decref(table);
}

static int print_calls(struct cli *c, const json_t *filter, bool as_json)
{
	json_t *status = remote_local_status(c);
	json_t *nodes = node_lines_members(c, status);
	struct node_lines list;
	const json_t *node;
	struct buf out;
	int code;
	size_t i;

	node_lines_init(&list, "erlmcp_calls", "recent");
	buf_init(&out, SIZE_MAX);
	json_array_foreach (nodes, i, node)
		node_lines_query(&list, c, json_string_value(node), filter);
	json_decref(nodes);
	json_decref(status);
	code = json_array_size(list.unreachable) > 0 ? CLI_FAILED : CLI_OK;
	if (!node_lines_sort(&list, (size_t)json_get_int(filter, "limit")))
		code = CLI_FAILED;
	else if (as_json)
		format_json(&list, &out);
	else if (list.n > 0)
		format_table(&list, &out);
	else if (list.responded > 0)
		buf_printf(&out, "No recent calls match.\n");
	if (buf_text(&out) != NULL)
		(void)fputs(buf_text(&out), stdout);
	(void)fflush(stdout);
	json_array_foreach (list.unreachable, i, node)
		(void)fprintf(stderr,
		              "erlmcp-admin: %s did not respond, so its calls are missing\n",
		              json_string_value(node));
	node_lines_close(&list);
	buf_close(&out);
	return list.responded == 0 ? CLI_DOWN : code;
}

static int calls_show(struct cli *c, int argc, char **argv)
{
	json_t *filter = json_pack("{s:i}", "limit", LIMIT_DEFAULT);
	int code = CLI_USAGE;

	if (parse_filter(argc, argv, filter)) {
		code = cli_load_config(c, CLI_LOAD_CONNECT);
		if (code == CLI_OK)
			code = print_calls(c, filter, cli_has_flag(argc, argv, "--json"));
		config_close(&c->config);
	}
	json_decref(filter);
	return code;
}

static const char *const calls_flags[] = {"--json",  "--user",    "--upstream",
                                          "--tool",  "--outcome", "--request-id",
                                          "--since", "--limit",   NULL};

const struct cli_command calls_commands[] = {
    {"calls", "[FILTER...] [--limit N] [--json]",
     "List the latest calls and denials of all nodes (default: 50). FILTER is --user, --upstream, "
     "--tool, --outcome, --request-id or --since, followed by a value. Exits with 1 if a node did "
     "not respond.",
     0, 14, calls_flags, true, calls_show},
    {0},
};
