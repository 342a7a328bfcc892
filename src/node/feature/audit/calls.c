#include "node/feature/audit/calls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/alloc.h"
#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "node/cli/node_lines.h"
#include "node/feature/audit/query.h"
#include "node/feature/audit/scope.h"
#include "node/feature/audit/usage_command.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/audit/line_filter.h"

enum {
	LIMIT_DEFAULT = 50,
	OVERLAPPING_MAX = 1000, /* calls that ran at the time at which a list is cut */
};

/* The options of the command, and what the members have returned. */
struct call_list {
	struct audit_scope scope;
	size_t limit;
	size_t skip; /* see node_lines_cut() */
	struct node_lines records;
	json_t *notes;      /* the lines that are not records */
	json_t *incomplete; /* those among them that report an unfinished search */
	json_t *gaps;
	struct list_cut cut; /* zero unless there are earlier records */
};

/* Lines are copied, because arguments may hold JSON that Jansson would reject or change. */
static void format_json(const struct call_list *calls, struct buf *b)
{
	const struct node_lines *list = &calls->records;

	buf_printf(b, "{\"unreachable\":");
	json_write(b, json_incref(list->unreachable));
	buf_printf(b, ",\"missing\":");
	json_write(b, json_incref(calls->gaps));
	if (json_array_size(calls->incomplete) > 0) {
		buf_printf(b, ",\"incomplete\":");
		json_write(b, json_incref(calls->incomplete));
	}
	if (calls->cut.shown > 0) {
		buf_printf(b, ",\"cut\":");
		json_write(b, list_cut_encode(&calls->cut));
	}
	buf_printf(b, ",\"calls\":[");
	for (size_t i = list->first; i < list->end; i++) {
		buf_printf(b, i == list->first ? "\n" : ",\n");
		buf_bytes(b, list->lines[i].at, list->lines[i].len);
	}
	buf_printf(b, "\n]}\n");
}

/* Add what explains a record: how a change arrived, the groups of a login or denial, the reason. */
static void add_detail(struct text_table *table, const json_t *json,
                       const struct call_record *record)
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
		text_table_add_cell(table, buf_text(&text) + 2);
}

static void add_row(struct text_table *table, const json_t *json, const struct call_record *r)
{
	char time[TIMESTAMP_SIZE];
	char duration[64] = "";

	timestamp_format(r->time_ms, time);
	if (r->duration_us >= 0)
		(void)snprintf(duration, sizeof duration, "%.1f ms", (double)r->duration_us / 1000);
	text_table_add_row(table, time, r->request_id, r->user, r->address, r->node, duration);
	text_table_add_cellf(table, "%s%s", call_outcome_name(r->outcome),
	                     r->recovered ? " (recovered)" : "");
	text_table_add_cell(table, r->upstream);
	text_table_add_cell(table, r->tool != NULL ? r->tool : r->method);
	add_detail(table, json, r);
}

/* The tool and the detail come last, because a client can make them misleading or long. */
static void format_table(const struct node_lines *list, struct buf *b)
{
	AUTO_TEXT_TABLE table = {0};

	text_table_add_row(&table, "TIME", "REQUEST ID", "USER", "ADDRESS", "NODE", "DURATION",
	                   "OUTCOME", "UPSTREAM", "TOOL", "DETAIL");
	for (size_t i = list->first; i < list->end; i++) {
		json_auto_t *json = audit_line_parse(list->lines[i]);
		struct call_record record;

		if (call_record_decode(json, &record))
			add_row(&table, json, &record);
	}
	text_table_format(&table, b);
}

/* Return a new array with the reasons why the latest records that match may not all be listed. */
static json_t *find_gaps(const struct node_lines *list, const json_t *notes, const json_t *filter)
{
	const bool is_full = list->end >= (size_t)json_get_int(filter, "limit");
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

/* Reduce the sorted lines to distinct records, and select the latest. A node may return a line from
 * both its memory and its file. */
static void select_records(struct call_list *calls)
{
	struct node_lines *list = &calls->records;
	char time[TIMESTAMP_SIZE];
	size_t n = 0;

	(void)json_array_clear(calls->notes);
	for (size_t i = 0; i < list->n; i++) {
		const struct bytes_view line = list->lines[i];

		if (i > 0 && line.len == list->lines[i - 1].len &&
		    memcmp(line.at, list->lines[i - 1].at, line.len) == 0)
			continue;
		if (audit_line_time(line, time))
			list->lines[n++] = line;
		else
			(void)json_array_append_new(calls->notes, json_parse(line));
	}
	list->n = n;
	node_lines_select(list, calls->skip, calls->limit);
}

/* Search with each filter of the scope, and the given changes to it. */
static void search(struct call_list *calls, json_t *changes)
{
	for (size_t i = 0; i < json_array_size(calls->scope.filters); i++) {
		json_auto_t *filter = json_copy(json_array_get(calls->scope.filters, i));

		(void)json_object_update(filter, changes);
		query_records(&calls->records, &calls->scope.survey, filter);
	}
	node_lines_sort(&calls->records);
	select_records(calls);
}

static int compare_latest_first(const void *a, const void *b)
{
	const int64_t x = *(const int64_t *)a;
	const int64_t y = *(const int64_t *)b;

	return (x < y) - (x > y);
}

/* Return a Unix time before which all but rank - 1 of the records were written. */
static int64_t find_write_time(const struct node_lines *list, size_t rank)
{
	int64_t *times_ms = xcalloc(list->n, sizeof *times_ms);
	int64_t found_ms;

	for (size_t i = 0; i < list->n; i++) {
		json_auto_t *json = audit_line_parse(list->lines[i]);
		struct call_record record;

		times_ms[i] = INT64_MAX; /* a recovered record is written at any later time */
		if (call_record_decode(json, &record) && !record.recovered)
			times_ms[i] = record.time_ms + MAX(record.duration_us, 0) / 1000 + 2;
	}
	qsort(times_ms, list->n, sizeof *times_ms, compare_latest_first);
	found_ms = times_ms[rank - 1];
	free(times_ms);
	return found_ms;
}

/* A node returns the calls that ended last, whereas the list has those that began last. So a long
 * call can displace a later one, which --until would then skip. Every displaced call began before
 * the returned ones were written, so search that part of the list's period again. */
static void add_displaced_records(struct call_list *calls, size_t asked)
{
	const struct node_lines *list = &calls->records;
	const char *until = json_opt_str(json_array_get(calls->scope.filters, 0), "until");
	const int64_t since_ms = node_lines_time(list, list->first);
	const int64_t until_ms = find_write_time(list, asked);
	json_auto_t *changes = json_pack(
	    "{s:I, s:b}", "limit", (json_int_t)MIN(asked + OVERLAPPING_MAX, NODE_LINES_LIMIT_MAX),
	    "gaps", false);
	char time[TIMESTAMP_SIZE];

	if (until_ms <= since_ms)
		return;
	timestamp_format(since_ms, time);
	(void)json_object_set_new(changes, "since", json_string(time));
	if (until_ms != INT64_MAX) {
		timestamp_format(until_ms, time);
		if (until == NULL || strcmp(time, until) < 0)
			(void)json_object_set_new(changes, "until", json_string(time));
	}
	search(calls, changes);
}

/* Ask for one record more than the list has, to learn whether it is cut. Returns false if a search
 * is incomplete. */
static bool find_records(struct call_list *calls)
{
	const size_t asked = MIN(calls->skip + calls->limit + 1, NODE_LINES_LIMIT_MAX);
	json_auto_t *changes = json_pack("{s:I}", "limit", (json_int_t)asked);
	struct node_lines *list = &calls->records;
	json_t *note;
	size_t i;

	search(calls, changes);
	if (list->n >= asked && list->end > 0) {
		add_displaced_records(calls, asked);
		calls->cut = node_lines_cut(list, "calls");
	}
	json_array_foreach (calls->notes, i, note) {
		if (json_object_get(note, "incomplete") == NULL)
			continue;
		(void)fprintf(stderr, "erlmcp-admin: older calls of %s may be missing: %s\n",
		              json_get_str(note, "node"), json_get_str(note, "incomplete"));
		(void)json_array_append(calls->incomplete, note);
	}
	return json_array_size(calls->incomplete) == 0;
}

static void print_records(const struct call_list *calls, bool as_json)
{
	AUTO_BUF out = buf_with_limit(SIZE_MAX);

	if (as_json)
		format_json(calls, &out);
	else if (calls->records.end > 0)
		format_table(&calls->records, &out);
	else if (calls->records.responded > 0)
		buf_printf(&out, "No recent calls match.\n");
	if (buf_text(&out) != NULL)
		(void)fputs(buf_text(&out), stdout);
	(void)fflush(stdout);
	if (calls->cut.shown > 0)
		list_cut_report(&calls->cut);
}

static int print_calls(struct cli *c, const json_t *filter, size_t skip)
{
	json_auto_t *notes = json_array();
	json_auto_t *incomplete = json_array();
	struct call_list calls = {.limit = (size_t)json_get_int(filter, "limit"),
	                          .skip = skip,
	                          .notes = notes,
	                          .incomplete = incomplete};
	struct node_lines *list = &calls.records;
	int code = CLI_OK;
	bool complete;

	audit_scope_init(&calls.scope, c, filter);
	node_lines_init(list);
	complete = find_records(&calls);
	calls.gaps = find_gaps(list, notes, filter);
	if (list->n == 0 && list->responded > 0)
		code = audit_scope_check_names(&calls.scope);
	if (code == CLI_OK)
		print_records(&calls, cli_flag_is_set(c, "--json"));
	if (!complete || !calls.scope.complete || json_array_size(list->unreachable) > 0)
		code = CLI_FAILED;
	query_report_unreachable(&calls.scope.survey, list->unreachable);
	node_lines_report_gaps(calls.gaps, "calls");
	json_decref(calls.gaps);
	node_lines_close(list);
	audit_scope_close(&calls.scope);
	return list->responded == 0 ? CLI_DOWN : code;
}

static int calls_show(struct cli *c)
{
	json_auto_t *filter =
	    json_pack("{s:i, s:b, s:b}", "limit", LIMIT_DEFAULT, "files", true, "gaps", true);
	size_t skip = 0;
	int code;

	if (!query_parse_filter(c, filter, &skip))
		return CLI_USAGE;
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	return code == CLI_OK ? print_calls(c, filter, skip) : code;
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
     .flags = usage_flags,
     .run = usage_command},
    {0},
};
