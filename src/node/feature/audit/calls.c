#include "node/feature/audit/calls.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "node/cli/node_lines.h"
#include "node/feature/audit/query.h"
#include "node/feature/audit/scope.h"
#include "node/feature/audit/search.h"
#include "node/feature/audit/usage_command.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/audit/line_filter.h"

enum { LIMIT_DEFAULT = 50 };

/* Lines are copied, because arguments may hold JSON that Jansson would reject or change. */
static void format_json(const struct node_lines *list, json_t *gaps, struct buf *b)
{
	buf_printf(b, "{\"unreachable\":");
	json_write(b, json_incref(list->unreachable));
	buf_printf(b, ",\"missing\":");
	json_write(b, json_incref(gaps));
	buf_printf(b, ",\"calls\":[");
	for (size_t i = list->first; i < list->n; i++) {
		buf_printf(b, i == list->first ? "\n" : ",\n");
		buf_bytes(b, list->lines[i].at, list->lines[i].len);
	}
	buf_printf(b, "\n]}\n");
}

/* Add what explains a record: how a change arrived, the groups of a login or denial, the reason. */
static void add_detail(json_t *row, const json_t *json, const struct call_record *record)
{
	const char *rejected = json_opt_str(json, "rejected");
	const enum call_outcome outcome =
	    rejected != NULL ? call_outcome_parse(rejected) : record->outcome;
	const bool with_groups =
	    outcome == CALL_OUTCOME_FORBIDDEN || json_object_get(json, "scopes") != NULL;
	const bool is_change = json_object_get(json, "via") != NULL;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (is_change && record->detail != NULL)
		buf_printf(&text, "; %s", record->detail);
	if (json_object_get(json, "operator") != NULL)
		buf_printf(&text, "; by %s", json_get_str(json, "operator"));
	if (is_change)
		buf_printf(&text, "; via %s", json_get_str(json, "via"));
	if (rejected != NULL)
		buf_printf(&text, "; %s when resent", rejected);
	if (outcome == CALL_OUTCOME_UNAUTHENTICATED && record->key_id != NULL)
		buf_printf(&text, "; key %s", record->key_id);
	for (size_t i = 0; with_groups && i < json_array_size(record->groups); i++) {
		buf_printf(&text, "%s", i == 0 ? "; groups " : ",");
		if (json_is_string(json_array_get(record->groups, i)))
			buf_printf(&text, "\"%s\"",
			           json_string_value(json_array_get(record->groups, i)));
	}
	if (record->reason != NULL)
		buf_printf(&text, "; %s", record->reason);
	if (!is_change && record->detail != NULL)
		buf_printf(&text, "; %s", record->detail);
	if (text.len > 2 && buf_text(&text) != NULL)
		query_add_cell(row, buf_text(&text) + 2);
}

static void add_row(json_t *table, const json_t *json, const struct call_record *r)
{
	json_t *row = json_array();
	char time[TIMESTAMP_SIZE];
	char text[64] = "";

	timestamp_format(r->time_ms, time);
	query_add_cell(row, time);
	query_add_cell(row, r->request_id);
	query_add_cell(row, r->user);
	query_add_cell(row, r->address);
	query_add_cell(row, r->node);
	if (r->duration_us >= 0)
		(void)snprintf(text, sizeof text, "%.1f ms", (double)r->duration_us / 1000);
	query_add_cell(row, text);
	(void)snprintf(text, sizeof text, "%s%s", call_outcome_name(r->outcome),
	               r->recovered ? " (recovered)" : "");
	query_add_cell(row, text);
	query_add_cell(row, r->upstream);
	query_add_cell(row, r->tool != NULL ? r->tool : r->method);
	add_detail(row, json, r);
	(void)json_array_append_new(table, row);
}

/* The tool and the detail come last, because a client can make them misleading or long. */
static void format_table(const struct node_lines *list, struct buf *b)
{
	json_auto_t *table = json_pack("[[ssssssssss]]", "TIME", "REQUEST ID", "USER", "ADDRESS",
	                               "NODE", "DURATION", "OUTCOME", "UPSTREAM", "TOOL", "DETAIL");

	for (size_t i = list->first; i < list->n; i++) {
		json_auto_t *json = audit_line_parse(list->lines[i]);
		struct call_record record;

		if (call_record_decode(json, &record))
			add_row(table, json, &record);
	}
	query_format_table(table, b);
}

/* Print the notes that report an incomplete search. Returns false if there is one. */
static bool check_searches(const json_t *notes)
{
	bool complete = true;

	for (size_t i = 0; i < json_array_size(notes); i++) {
		const json_t *note = json_array_get(notes, i);

		if (json_object_get(note, "incomplete") == NULL)
			continue;
		(void)fprintf(stderr, "erlmcp-admin: older calls of %s may be missing: %s\n",
		              json_get_str(note, "node"), json_get_str(note, "incomplete"));
		complete = false;
	}
	return complete;
}

/* Return a new array with the reasons why the latest records that match may not all be listed. */
static json_t *find_gaps(const struct node_lines *list, const json_t *notes, const json_t *filter)
{
	const bool is_full = list->n >= (size_t)json_get_int(filter, "limit");
	json_t *gaps = json_array();
	char since[TIMESTAMP_SIZE];
	int64_t since_ms;

	if (!is_full || !audit_line_time(list->lines[list->first], since))
		(void)snprintf(since, sizeof since, "%s", json_get_str(filter, "since"));
	if (!timestamp_parse(since, &since_ms))
		since_ms = 0;
	for (size_t i = 0; i < json_array_size(notes); i++) {
		const json_t *note = json_array_get(notes, i);

		if (json_get_int(note, "before_ms") > since_ms)
			node_lines_add_gap(gaps, json_opt_str(note, "missing"));
	}
	return gaps;
}

/* Reduce the sorted lines to the latest distinct records. A node may return a line from both its
 * memory and its file. Lines that are not records are parsed and added to notes. */
static void select_lines(struct node_lines *list, size_t limit, json_t *notes)
{
	char time[TIMESTAMP_SIZE];
	size_t n = 0;

	for (size_t i = 0; i < list->n; i++) {
		const struct bytes_view line = list->lines[i];

		if (!audit_line_time(line, time))
			(void)json_array_append_new(notes, json_parse(line));
		else if (n == 0 || line.len != list->lines[n - 1].len ||
		         memcmp(line.at, list->lines[n - 1].at, line.len) != 0)
			list->lines[n++] = line;
	}
	list->n = n;
	list->first = n > limit ? n - limit : 0;
}

static void search_scope(struct node_lines *list, const struct cli *c,
                         const struct audit_scope *scope)
{
	list->timeout_ms = SEARCH_REPLY_TIMEOUT_MS;
	for (size_t i = 0; i < json_array_size(scope->members); i++) {
		const char *member = json_string_value(json_array_get(scope->members, i));

		for (size_t k = 0; k < json_array_size(scope->filters); k++) {
			if (!json_has_str(list->unreachable, member))
				node_lines_query(list, c, member,
				                 json_array_get(scope->filters, k));
		}
	}
}

static void print_lines(const struct node_lines *list, json_t *gaps, bool as_json)
{
	AUTO_BUF out = buf_with_limit(SIZE_MAX);

	if (as_json)
		format_json(list, gaps, &out);
	else if (list->n > 0)
		format_table(list, &out);
	else if (list->responded > 0)
		buf_printf(&out, "No recent calls match.\n");
	if (buf_text(&out) != NULL)
		(void)fputs(buf_text(&out), stdout);
	(void)fflush(stdout);
}

static int print_calls(struct cli *c, const json_t *filter, bool as_json)
{
	json_auto_t *notes = json_array();
	json_auto_t *gaps = NULL;
	struct audit_scope scope;
	struct node_lines list;
	int code = CLI_OK;
	bool complete;

	audit_scope_init(&scope, c, filter);
	node_lines_init(&list, "erlmcp_calls", "recent");
	search_scope(&list, c, &scope);
	complete = node_lines_sort(&list, SIZE_MAX);
	select_lines(&list, (size_t)json_get_int(filter, "limit"), notes);
	complete = check_searches(notes) && complete;
	gaps = find_gaps(&list, notes, filter);
	if (list.n == 0 && list.responded > 0)
		code = audit_scope_check_names(&scope, c);
	if (code == CLI_OK)
		print_lines(&list, gaps, as_json);
	if (!complete || !scope.complete || json_array_size(list.unreachable) > 0)
		code = CLI_FAILED;
	query_report_unreachable(list.unreachable);
	node_lines_report_gaps(gaps, "calls");
	node_lines_close(&list);
	audit_scope_close(&scope);
	return list.responded == 0 ? CLI_DOWN : code;
}

static int calls_show(struct cli *c, int argc, char **argv)
{
	json_auto_t *filter =
	    json_pack("{s:i, s:b, s:b}", "limit", LIMIT_DEFAULT, "files", true, "gaps", true);
	int code = CLI_USAGE;

	if (query_parse_filter(argc, argv, filter)) {
		code = cli_load_config(c, CLI_LOAD_CONNECT);
		if (code == CLI_OK)
			code = print_calls(c, filter, cli_has_flag(argc, argv, "--json"));
		config_close(&c->config);
	}
	return code;
}

static const struct cli_flag calls_flags[] = {
    {"--user", "NAME", "Select this user's calls."},
    {"--upstream", "NAME", "Select the calls to this upstream."},
    {"--tool", "NAME", "Select the calls to this tool, with or without its prefix."},
    {"--outcome", "OUTCOME", "Select the calls with this outcome, such as error."},
    {"--request-id", "ID", "Select the records of one request."},
    {"--since", "TIME", "Start at this time."},
    {"--until", "TIME", "End at this time, or after this date."},
    {"--admin", NULL, "List administrative changes instead of calls."},
    {"--limit", "N", "List at most N records (default: 50)."},
    CLI_FLAG_JSON,
    {0},
};

static const struct cli_flag usage_flags[] = {
    {"--by", "KEYS", "Group by user, server or tool, or by several, such as user,server."},
    {"--user", "NAME", "Select this user's calls."},
    {"--upstream", "NAME", "Select the calls to this upstream."},
    {"--tool", "NAME", "Select the calls to this tool, with or without its prefix."},
    {"--since", "TIME", "Start at this time (default: 7d)."},
    {"--until", "TIME", "End at this time, or after this date."},
    {"--csv", NULL, "Print CSV."},
    CLI_FLAG_JSON,
    {0},
};

const struct cli_command calls_commands[] = {
    {.name = "calls",
     .group = CLI_GROUP_CALLS,
     .args = "[OPTION...]",
     .summary = "List the latest audit records of all nodes",
     .details = "Exits with 1 if a node did not respond. TIME is a duration before now, or a time "
                "or date in UTC, such as 5m, 03:10 or 2026-12-01.",
     .example = "--upstream github --outcome error --since 10m",
     .max_args = 16,
     .flags = calls_flags,
     .run = calls_show},
    {.name = "usage",
     .group = CLI_GROUP_CALLS,
     .args = "[OPTION...]",
     .summary = "Count calls by user, upstream and tool",
     .details = "Prints one row per server or, with --upstream or --tool, per user. Exits with 1 "
                "if the counts are incomplete. TIME is a duration before now, or a time or date in "
                "UTC, such as 30d, 03:10 or 2026-12-01.",
     .example = "--since 30d --by user,server",
     .max_args = 12,
     .flags = usage_flags,
     .run = usage_command},
    {0},
};
