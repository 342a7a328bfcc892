#include "node/feature/audit/usage_command.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/user_name.h"
#include "node/cli/cli.h"
#include "node/cli/node_lines.h"
#include "node/feature/audit/query.h"

/* The columns of a node's rows (telemetry/audit/usage.h). */
enum { USER, UPSTREAM, TOOL, CALLS, COLUMNS = CALLS + 3 };
static const char *const column_names[COLUMNS] = {"user",  "upstream", "tool",
                                                  "calls", "errors",   "denied"};
static const char *const column_titles[COLUMNS] = {"USER",  "UPSTREAM", "TOOL",
                                                   "CALLS", "ERRORS",   "DENIED"};

/* The sums of all rows that agree in the columns from first to last. */
struct grouping {
	const char *name;
	size_t first;
	size_t last;
};

static const struct grouping groupings[] = {{"users", USER, USER},
                                            {"upstreams", UPSTREAM, UPSTREAM},
                                            {"tools", UPSTREAM, TOOL},
                                            {"rows", USER, TOOL}};

enum { GROUPINGS = sizeof groupings / sizeof groupings[0] };

/* --- Summing --------------------------------------------------------------------------------- */

/* sums is an object whose keys are the JSON text of the grouped columns. */
static void add_to_sums(json_t *sums, const struct grouping *grouping, const json_t *row)
{
	json_t *sum = json_object();
	const char *user = json_string_value(json_array_get(row, USER));
	char folded[1024];
	char *key;

	for (size_t i = grouping->first; i <= grouping->last; i++)
		(void)json_object_set(sum, column_names[i], json_array_get(row, i));
	if (grouping->first == USER && user != NULL)
		(void)json_object_set_new(sum, "user",
		                          json_string(user_name_fold(user, folded, sizeof folded)));
	key = json_dumps(sum, JSON_COMPACT);
	if (json_object_get(sums, key) == NULL)
		(void)json_object_set(sums, key, sum);
	json_decref(sum);
	sum = json_object_get(sums, key);
	free(key);
	for (size_t i = CALLS; i < COLUMNS; i++)
		(void)json_object_set_new(sum, column_names[i],
		                          json_integer(json_get_int(sum, column_names[i]) +
		                                       json_integer_value(json_array_get(row, i))));
}

struct ranked_sum {
	const char *key;
	json_t *sum;
};

static int compare_sums(const void *a, const void *b)
{
	const struct ranked_sum *x = a;
	const struct ranked_sum *y = b;
	const long long difference = json_get_int(y->sum, "calls") - json_get_int(x->sum, "calls");

	if (difference == 0)
		return strcmp(x->key, y->key);
	return difference < 0 ? -1 : 1;
}

/* Return a new array with the sums of the rows of all nodes, the most calls first. */
static json_t *sum_rows(const json_t *nodes, const struct grouping *grouping)
{
	json_auto_t *sums = json_object();
	json_t *sorted = json_array();
	struct ranked_sum *ranked;
	struct ranked_sum next;
	size_t n = 0;

	for (size_t i = 0; i < json_array_size(nodes); i++) {
		const json_t *rows = json_object_get(json_array_get(nodes, i), "rows");

		for (size_t k = 0; k < json_array_size(rows); k++)
			add_to_sums(sums, grouping, json_array_get(rows, k));
	}
	ranked = calloc(json_object_size(sums) + 1, sizeof *ranked);
	if (ranked != NULL) {
		json_object_foreach (sums, next.key, next.sum)
			ranked[n++] = next;
		qsort(ranked, n, sizeof *ranked, compare_sums);
	}
	for (size_t i = 0; i < n; i++)
		(void)json_array_append(sorted, ranked[i].sum);
	free(ranked);
	return sorted;
}

/* Return the new object that --json prints. */
static json_t *build_report(const struct node_lines *list, const json_t *filter)
{
	json_auto_t *nodes = json_array();
	json_t *report = json_pack(
	    "{s:O?, s:O?, s:O, s:O}", "since", json_object_get(filter, "since"), "until",
	    json_object_get(filter, "until"), "unreachable", list->unreachable, "nodes", nodes);

	for (size_t i = 0; i < list->n; i++) {
		json_t *node =
		    json_loadb((const char *)list->lines[i].at, list->lines[i].len, 0, NULL);

		(void)json_array_append_new(
		    nodes, node != NULL ? node
		                        : json_pack("{s:s, s:s}", "node", "a node", "incomplete",
		                                    "its response is invalid"));
	}
	for (size_t i = 0; i < GROUPINGS; i++)
		(void)json_object_set_new(report, groupings[i].name,
		                          sum_rows(nodes, &groupings[i]));
	for (size_t i = 0; i < json_array_size(nodes); i++)
		(void)json_object_del(json_array_get(nodes, i), "rows");
	return report;
}

/* --- Output ---------------------------------------------------------------------------------- */

/* Append the cells of a sum to the table, or the titles if sum is NULL. */
static void add_row(json_t *table, const struct grouping *grouping, const json_t *sum)
{
	json_t *row = json_array();
	char count[24];

	for (size_t i = grouping->first; i <= grouping->last; i++) {
		const char *text =
		    sum == NULL ? column_titles[i] : json_get_str(sum, column_names[i]);

		query_add_cell(row,
		               i == USER && text[0] == '\0' ? "(anonymous or mcp_token)" : text);
	}
	for (size_t i = CALLS; i < COLUMNS; i++) {
		(void)snprintf(count, sizeof count, "%lld", json_get_int(sum, column_names[i]));
		query_add_cell(row, sum == NULL ? column_titles[i] : count);
	}
	(void)json_array_append_new(table, row);
}

static void format_sums(const json_t *sums, const struct grouping *grouping, struct buf *b)
{
	json_auto_t *table = json_array();

	add_row(table, grouping, NULL);
	for (size_t i = 0; i < json_array_size(sums); i++)
		add_row(table, grouping, json_array_get(sums, i));
	buf_u8(b, '\n');
	query_format_table(table, b);
}

static void format_coverage(const json_t *node, struct buf *b)
{
	const char *oldest = json_get_str(node, "oldest");

	printable_text(b, json_get_str(node, "node"));
	buf_printf(b, oldest[0] == '\0' ? ": no records" : ": records read back to ");
	printable_text(b, oldest);
	if (strcmp(json_get_str(node, "source"), "memory") == 0)
		buf_printf(b, "; only recent ones are kept, because audit_log is not a file");
	if (json_get_int(node, "recovered") > 0)
		buf_printf(b, "; %lld recovered records are not counted",
		           json_get_int(node, "recovered"));
	if (json_get_str(node, "incomplete")[0] != '\0')
		buf_printf(b, "; incomplete: ");
	printable_text(b, json_get_str(node, "incomplete"));
	buf_u8(b, '\n');
}

static void format_text(const json_t *report, struct buf *b)
{
	const json_t *nodes = json_object_get(report, "nodes");
	const char *until = json_get_str(report, "until");

	buf_printf(b, "Calls from %s until %s\n", json_get_str(report, "since"),
	           until[0] == '\0' ? "now" : until);
	for (size_t i = 0; i < GROUPINGS; i++)
		format_sums(json_object_get(report, groupings[i].name), &groupings[i], b);
	buf_u8(b, '\n');
	for (size_t i = 0; i < json_array_size(nodes); i++)
		format_coverage(json_array_get(nodes, i), b);
}

/* Print the nodes that did not respond, and return the exit code. */
static int report_gaps(const json_t *report)
{
	const json_t *unreachable = json_object_get(report, "unreachable");
	const json_t *nodes = json_object_get(report, "nodes");
	bool complete = json_array_size(unreachable) == 0;

	for (size_t i = 0; i < json_array_size(unreachable); i++)
		(void)fprintf(stderr,
		              "erlmcp-admin: %s did not respond, so its calls are missing\n",
		              json_string_value(json_array_get(unreachable, i)));
	for (size_t i = 0; i < json_array_size(nodes); i++)
		complete =
		    complete && json_get_str(json_array_get(nodes, i), "incomplete")[0] == '\0';
	if (json_array_size(nodes) == 0)
		return CLI_DOWN;
	return complete ? CLI_OK : CLI_FAILED;
}

static int print_usage(struct cli *c, const json_t *filter, bool as_json)
{
	struct node_lines list;
	json_auto_t *report = NULL;
	AUTO_BUF out = buf_with_limit(SIZE_MAX);
	int code;

	node_lines_init(&list, "erlmcp_calls", "usage");
	query_members(&list, c, filter);
	report = node_lines_sort(&list, SIZE_MAX) ? build_report(&list, filter) : NULL;
	if (as_json)
		json_write_line(&out, json_incref(report));
	else if (list.responded > 0)
		format_text(report, &out);
	if (buf_text(&out) != NULL)
		(void)fputs(buf_text(&out), stdout);
	(void)fflush(stdout);
	code = report_gaps(report);
	node_lines_close(&list);
	return code;
}

int usage_command(struct cli *c, int argc, char **argv)
{
	json_auto_t *filter = json_pack("{s:o}", "since", node_lines_parse_time("--since", "7d"));
	int code = CLI_USAGE;

	if (query_parse_filter(argc, argv, filter)) {
		code = cli_load_config(c, CLI_LOAD_CONNECT);
		if (code == CLI_OK)
			code = print_usage(c, filter, cli_has_flag(argc, argv, "--json"));
		config_close(&c->config);
	}
	return code;
}
