#include "node/feature/audit/usage_command.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/os/thread.h"
#include "node/cli/cli.h"
#include "node/cli/node_lines.h"
#include "node/cli/terminal.h"
#include "node/feature/audit/query.h"
#include "node/feature/audit/scope.h"
#include "node/feature/audit/search.h"
#include "node/feature/audit/usage_format.h"
#include "node/feature/audit/usage_sums.h"

enum { PROGRESS_INTERVAL_US = 5000000 }; /* unless stderr is a terminal */

/* The options of the command, and what the members have returned so far. */
struct usage_report {
	struct cli *cli;
	json_t *filter;
	bool as_json;
	bool as_csv;
	struct audit_scope scope;
	struct usage_sums sums;
	json_t *nodes;       /* what each member has covered: search_usage() without the rows */
	json_t *unreachable; /* the names of the other members */
	json_int_t records;  /* read by all members */
	int64_t progress_us; /* when progress was last printed, or the search began */
};

/* --- Options --------------------------------------------------------------------------------- */

static bool parse_key(const char *word, size_t len, bool by[USAGE_KEYS])
{
	static const struct {
		const char *name;
		enum usage_key key;
	} keys[] = {{"user", USAGE_USER},
	            {"server", USAGE_UPSTREAM},
	            {"upstream", USAGE_UPSTREAM},
	            {"tool", USAGE_TOOL}};

	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		if (strlen(keys[i].name) == len && memcmp(keys[i].name, word, len) == 0) {
			by[keys[i].key] = true;
			return true;
		}
	}
	return false;
}

/* Returns false after printing an error. */
static bool parse_grouping(const json_t *filter, bool by[USAGE_KEYS])
{
	const bool has_target =
	    json_opt_str(filter, "upstream") != NULL || json_opt_str(filter, "tool") != NULL;
	const char *text = json_opt_str(filter, "by");
	const char *word;

	if (text == NULL)
		text = has_target ? "user,server" : "server";
	word = text;
	do {
		const size_t len = strcspn(word, ",");

		if (!parse_key(word, len, by)) {
			(void)fprintf(stderr,
			              "erlmcp-admin: --by %s: expected user, server or tool, or "
			              "several of them, such as user,server\n",
			              text);
			return false;
		}
		word += len;
	} while (*word++ == ',');
	if (by[USAGE_TOOL]) /* its name is unique only within its upstream */
		by[USAGE_UPSTREAM] = true;
	return true;
}

/* Returns false after printing an error. */
static bool parse_options(struct usage_report *report)
{
	report->as_json = cli_flag_is_set(report->cli, "--json");
	report->as_csv = cli_flag_is_set(report->cli, "--csv");
	if (report->as_json && report->as_csv) {
		(void)fprintf(stderr, "erlmcp-admin: usage: give either --csv or --json\n");
		return false;
	}
	return query_parse_filter(report->cli, report->filter, NULL) &&
	       parse_grouping(report->filter, report->sums.by);
}

/* --- Reading the members' records ------------------------------------------------------------ */

static void print_progress(struct usage_report *report, const json_t *node)
{
	const bool is_terminal = isatty(STDERR_FILENO);
	const int64_t now_us = thread_now_us();

	if (!is_terminal && now_us - report->progress_us < PROGRESS_INTERVAL_US)
		return;
	report->progress_us = now_us;
	(void)fprintf(stderr, "Read %lld records; %s is at %.10s%s", report->records,
	              json_get_str(node, "node"), json_get_str(node, "oldest"),
	              is_terminal ? "" : "\n");
	if (is_terminal)
		(void)fprintf(stderr, "%sK%sG", terminal_csi(), terminal_csi());
}

static void add_coverage(json_t *node, const json_t *page)
{
	const char *oldest = json_opt_str(node, "oldest");
	const char *reached = json_opt_str(page, "oldest");

	if (reached != NULL && (oldest == NULL || strcmp(reached, oldest) < 0))
		(void)json_object_set_new(node, "oldest", json_string(reached));
	if (json_opt_str(page, "incomplete") != NULL)
		(void)json_object_set(node, "incomplete", json_object_get(page, "incomplete"));
	(void)json_object_set(node, "source", json_object_get(page, "source"));
	(void)json_object_set_new(
	    node, "recovered",
	    json_integer(json_get_int(node, "recovered") + json_get_int(page, "recovered")));
}

/* How far the records of one member have been read. */
struct reading {
	json_t *coverage; /* its entry in `nodes`; owned */
	json_t *cursor;   /* of its next page, or NULL after the last one; owned */
	bool has_failed;
};

static void add_page(struct usage_report *report, struct reading *reading, const struct buf *reply)
{
	json_auto_t *page = json_parse(buf_view(reply));
	const char *failure = "it stopped responding";

	json_decref(reading->cursor);
	reading->cursor = NULL;
	if (page != NULL) {
		add_coverage(reading->coverage, page);
		report->records += json_get_int(page, "records");
		failure = usage_sums_add(&report->sums, json_object_get(page, "rows"))
		              ? NULL
		              : "there are too many rows; select a user or an upstream";
	}
	reading->has_failed = failure != NULL;
	if (reading->has_failed)
		(void)json_object_set_new(reading->coverage, "incomplete", json_string(failure));
	else
		reading->cursor = json_incref(json_object_get(page, "cursor"));
	if (reading->cursor != NULL)
		print_progress(report, reading->coverage);
}

/* Add the next page of each member that has one. Returns false if none has. */
static bool read_pages(struct usage_report *report, struct reading *readings, json_t *request)
{
	struct survey *survey = &report->scope.survey;
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	bool has_pages = false;

	for (size_t i = 0; i < survey->n; i++) {
		survey->members[i].is_skipped = readings[i].cursor == NULL;
		if (survey->members[i].is_skipped)
			continue;
		(void)json_object_set(request, "cursor", readings[i].cursor);
		survey->members[i].argument = survey_json_argument(&arena, request);
		has_pages = true;
	}
	(void)survey_ask(survey, &(struct remote_call){.module = "erlmcp_calls",
	                                               .function = "usage",
	                                               .timeout_ms = SEARCH_REPLY_TIMEOUT_MS});
	for (size_t i = 0; i < survey->n; i++) {
		survey->members[i].argument = NULL;
		if (!survey->members[i].is_skipped)
			add_page(report, &readings[i], &survey->members[i].reply);
	}
	return has_pages;
}

static void read_members(struct usage_report *report)
{
	const struct survey *survey = &report->scope.survey;
	struct reading *readings = xcalloc(survey->n + 1, sizeof *readings);

	for (size_t i = 0; i < survey->n; i++)
		readings[i].coverage =
		    json_pack("{s:o, s:n, s:n, s:n}", "node", json_text(survey->members[i].name),
		              "source", "oldest", "incomplete");
	for (size_t k = 0; k < json_array_size(report->scope.filters); k++) {
		json_auto_t *request = json_copy(json_array_get(report->scope.filters, k));

		(void)json_object_set_new(request, "omit_tools",
		                          json_boolean(!report->sums.by[USAGE_TOOL]));
		for (size_t i = 0; i < survey->n; i++)
			readings[i].cursor = readings[i].has_failed ? NULL : json_object();
		while (read_pages(report, readings, request))
			;
	}
	for (size_t i = 0; i < survey->n; i++) {
		json_auto_t *node = readings[i].coverage;

		if (json_opt_str(node, "source") == NULL)
			(void)json_array_append(report->unreachable, json_object_get(node, "node"));
		else
			(void)json_array_append(report->nodes, node);
	}
	free(readings);
}

/* In a report by upstream alone, give a row also to those without calls. */
static void add_unused_upstreams(struct usage_report *report)
{
	const char *selected = json_opt_str(report->filter, "upstream");
	const bool *by = report->sums.by;
	json_auto_t *rows = json_array();

	if (by[USAGE_USER] || by[USAGE_TOOL] || json_opt_str(report->filter, "tool") != NULL)
		return;
	for (size_t i = 0; i < json_array_size(report->scope.upstreams); i++) {
		const char *name = json_get_str(json_array_get(report->scope.upstreams, i), "name");

		if (selected == NULL || strcmp(name, selected) == 0)
			(void)json_array_append_new(rows, json_pack("[n, s]", name));
	}
	(void)usage_sums_add(&report->sums, rows);
}

/* --- Output ---------------------------------------------------------------------------------- */

static bool is_complete(const struct usage_report *report)
{
	for (size_t i = 0; i < json_array_size(report->nodes); i++) {
		if (json_opt_str(json_array_get(report->nodes, i), "incomplete") != NULL)
			return false;
	}
	return report->scope.complete && json_array_size(report->unreachable) == 0;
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

static void format_text(const struct usage_report *report, struct buf *b)
{
	const char *until = json_opt_str(report->filter, "until");

	buf_printf(b, "%s from %s until %s\n\n",
	           is_complete(report) ? "Calls" : "INCOMPLETE: some of the calls",
	           json_get_str(report->filter, "since"), until == NULL ? "now" : until);
	usage_format_table(&report->sums, b);
	buf_u8(b, '\n');
	for (size_t i = 0; i < json_array_size(report->nodes); i++)
		format_coverage(json_array_get(report->nodes, i), b);
}

static json_t *encode_report(const struct usage_report *report)
{
	return json_pack("{s:O?, s:O?, s:b, s:O, s:O, s:o}", "since",
	                 json_object_get(report->filter, "since"), "until",
	                 json_object_get(report->filter, "until"), "complete", is_complete(report),
	                 "unreachable", report->unreachable, "nodes", report->nodes, "rows",
	                 usage_format_json(&report->sums));
}

/* Returns the exit code. */
static int print_report(const struct usage_report *report)
{
	AUTO_BUF out = buf_with_limit(SIZE_MAX);

	if (report->as_json)
		json_write_line(&out, encode_report(report));
	else if (json_array_size(report->nodes) == 0)
		return CLI_DOWN;
	else if (report->as_csv)
		usage_format_csv(&report->sums, &out);
	else
		format_text(report, &out);
	if (buf_text(&out) == NULL || fputs(buf_text(&out), stdout) == EOF || fflush(stdout) != 0) {
		(void)fprintf(stderr, "erlmcp-admin: cannot write the report: %s\n",
		              strerror(errno));
		return CLI_FAILED;
	}
	return is_complete(report) ? CLI_OK : CLI_FAILED;
}

/* For output that has no place for it, such as CSV. */
static void print_coverage_to_stderr(const struct usage_report *report)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < json_array_size(report->nodes); i++)
		format_coverage(json_array_get(report->nodes, i), &text);
	if (buf_text(&text) != NULL)
		(void)fputs(buf_text(&text), stderr);
}

static int run_report(struct usage_report *report)
{
	int code = CLI_OK;
	bool responded;

	audit_scope_init(&report->scope, report->cli, report->filter);
	report->progress_us = thread_now_us();
	read_members(report);
	if (isatty(STDERR_FILENO))
		(void)fprintf(stderr, "%sK", terminal_csi()); /* erase the progress */
	responded = json_array_size(report->nodes) > 0;
	if (responded && report->sums.n == 0)
		code = audit_scope_check_names(&report->scope);
	if (code == CLI_OK) {
		add_unused_upstreams(report);
		usage_sums_finish(&report->sums);
		code = print_report(report);
	}
	if (report->as_csv)
		print_coverage_to_stderr(report);
	query_report_unreachable(&report->scope.survey, report->unreachable);
	usage_sums_close(&report->sums);
	audit_scope_close(&report->scope);
	return responded ? code : CLI_DOWN;
}

int usage_command(struct cli *c)
{
	json_auto_t *filter = json_pack("{s:o}", "since", node_lines_parse_time("--since", "7d"));
	json_auto_t *nodes = json_array();
	json_auto_t *unreachable = json_array();
	struct usage_report report = {
	    .cli = c, .filter = filter, .nodes = nodes, .unreachable = unreachable};
	int code;

	if (!parse_options(&report))
		return CLI_USAGE;
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = run_report(&report);
	return code;
}
