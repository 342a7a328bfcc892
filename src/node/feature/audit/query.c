#include "node/feature/audit/query.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/node_lines.h"
#include "node/cli/remote.h"
#include "node/cli/since.h"
#include "node/feature/audit/search.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/audit/recent_calls.h"

enum { COLUMNS_MAX = 10, COLUMN_WIDTH_MAX = 48, DAY_MS = 86400000 };

/* A period that ends with a date includes that day. */
static json_t *parse_until(const char *value)
{
	char until[TIMESTAMP_SIZE];
	int64_t unix_ms;

	if (!cli_parse_date(value, &unix_ms))
		return node_lines_parse_time("--until", value);
	timestamp_format(unix_ms + DAY_MS, until);
	return json_string(until);
}

/* Return the value of an option as the filter needs it, or NULL after saying what is expected. */
static json_t *parse_value(const char *flag, const char *value)
{
	if (strcmp(flag, "--until") == 0)
		return parse_until(value);
	if (strcmp(flag, "--since") == 0)
		return node_lines_parse_time(flag, value);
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

/* Returns false after printing an error. */
static bool check_period(const json_t *filter)
{
	const char *since = json_get_str(filter, "since");
	const char *until = json_opt_str(filter, "until");

	if (until == NULL || strcmp(since, until) < 0)
		return true;
	(void)fprintf(
	    stderr, "erlmcp-admin: the period from %s until %s is empty; give an earlier --since\n",
	    since, until);
	return false;
}

bool query_parse_filter(int argc, char **argv, json_t *filter)
{
	for (int i = 0; i < argc; i++) {
		const char *flag = argv[i];
		json_t *value;

		if (strcmp(flag, "--json") == 0 || strcmp(flag, "--csv") == 0)
			continue;
		if (strcmp(flag, "--admin") == 0) {
			(void)json_object_set_new(filter, "method",
			                          json_string(RECORD_METHOD_ADMIN));
			continue;
		}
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
	return check_period(filter);
}

void query_members(struct node_lines *list, struct cli *c, const json_t *filter)
{
	json_auto_t *status = remote_local_status(c);
	json_auto_t *nodes = node_lines_members(c, status);

	list->timeout_ms = SEARCH_REPLY_TIMEOUT_MS;
	for (size_t i = 0; i < json_array_size(nodes); i++)
		node_lines_query(list, c, json_string_value(json_array_get(nodes, i)), filter);
}

void query_report_unreachable(const json_t *members)
{
	for (size_t i = 0; i < json_array_size(members); i++)
		(void)fprintf(stderr,
		              "erlmcp-admin: %s did not respond, so its calls are missing\n",
		              json_string_value(json_array_get(members, i)));
}

void query_add_cell(json_t *row, const char *text)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	printable_text(&b, text == NULL || text[0] == '\0' ? "-" : text);
	(void)json_array_append_new(row, json_text(buf_text(&b) == NULL ? "?" : buf_text(&b)));
}

void query_format_table(const json_t *table, struct buf *b)
{
	size_t widths[COLUMNS_MAX] = {0};
	const json_t *row;
	size_t i;

	json_array_foreach (table, i, row) {
		for (size_t k = 0; k < COLUMNS_MAX; k++) {
			const size_t len = json_string_length(json_array_get(row, k));

			if (len > widths[k] && len <= COLUMN_WIDTH_MAX)
				widths[k] = len;
		}
	}
	json_array_foreach (table, i, row) {
		for (size_t k = 0; k < COLUMNS_MAX && k < json_array_size(row); k++) {
			const bool last = k + 1 == json_array_size(row);

			buf_printf(b, "%-*s%s", last ? 0 : (int)widths[k],
			           json_string_value(json_array_get(row, k)), last ? "\n" : "  ");
		}
	}
}
