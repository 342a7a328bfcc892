#include "cmd/admin/sync.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/json.h"
#include "lib/base/json_text.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"
#include "node/cli/terminal.h"
#include "node/cli/text_table.h"
#include "replication/cluster/remedies.h"

enum {
	REQUEST_TIMEOUT_MS = 5000,
	FULL_SYNC_TIMEOUT_MS = 60000, /* every member scans its entire store */
	TERMINAL_INTERVAL_MS = 250,   /* refresh interval on a terminal */
	LOG_INTERVAL_MS = 1000,       /* interval between lines when output is redirected */
	BAR_WIDTH = 30,               /* leaves space for a name and numbers in 80 columns */
	LINE_MAX_BYTES = 4096         /* sixteen members with long names */
};

static double number_field(const json_t *j, const char *key)
{
	return json_number_value(json_object_get(j, key));
}

static bool is_state(const json_t *node, const char *state)
{
	return strcmp(json_get_str(node, "state"), state) == 0;
}

static bool is_in_sync(const json_t *node)
{
	return is_state(node, "leader") || is_state(node, "in_sync");
}

static bool all_in_sync(const json_t *report)
{
	const json_t *nodes = json_object_get(report, "nodes");
	const json_t *node;
	size_t i;

	json_array_foreach (nodes, i, node) {
		if (!is_in_sync(node))
			return false;
	}
	return json_array_size(nodes) > 0;
}

static bool has_conflict(const json_t *report)
{
	return json_find(json_object_get(report, "nodes"), "state", "conflict") != NULL;
}

static const double mib = 1024.0 * 1024.0;

static void append_rate(const json_t *node, struct buf *b)
{
	const json_t *left = json_object_get(node, "left_s");

	if (number_field(node, "rate") > 0)
		buf_printf(b, ", %.1f MiB/s", number_field(node, "rate") / mib);
	if (json_is_number(left))
		buf_printf(b, ", %.0f s left", json_number_value(left));
}

static void append_transferred(const json_t *node, struct buf *b)
{
	buf_printf(b, " %.1f of %.1f MiB", number_field(node, "bytes_done") / mib,
	           number_field(node, "bytes_all") / mib);
	append_rate(node, b);
}

static void append_progress_bar(const json_t *node, struct buf *b)
{
	const int full = (int)(number_field(node, "percent") * BAR_WIDTH / 100);

	buf_u8(b, '[');
	for (int i = 0; i < BAR_WIDTH; i++)
		buf_u8(b, i < full ? '#' : '.');
	buf_printf(b, "] %3.0f %%", number_field(node, "percent"));
}

static void append_member_progress(const json_t *node, struct buf *b)
{
	buf_printf(b, "%s%s ", b->len > 0 ? "; " : "", json_get_str(node, "node"));
	if (is_state(node, "fetching")) {
		append_progress_bar(node, b);
		append_transferred(node, b);
	} else if (is_state(node, "catching_up")) {
		buf_printf(b, "%.0f entries behind", number_field(node, "lag_entries"));
		append_rate(node, b);
	} else {
		buf_printf(b, "%s", json_get_str(node, "state"));
	}
}

static json_t *parse_report(const struct buf *json)
{
	json_t *report = json_parse(buf_view(json));

	if (json_is_array(json_object_get(report, "nodes")))
		return report;
	json_decref(report);
	return NULL;
}

enum status sync_render_progress(const struct buf *json, struct buf *b)
{
	json_auto_t *report = parse_report(json);
	const json_t *node;
	size_t i;

	if (report == NULL)
		return ST_MALFORMED;
	json_array_foreach (json_object_get(report, "nodes"), i, node) {
		if (!is_in_sync(node))
			append_member_progress(node, b);
	}
	if (b->len == 0 && i == 1)
		buf_printf(b, "the only member is in sync at index %.0f",
		           number_field(report, "committed"));
	else if (b->len == 0)
		buf_printf(b, "all %zu members are in sync at index %.0f", i,
		           number_field(report, "committed"));
	return buf_status(b);
}

/* Format the log index at which the member last passed a consistency check, or "never". */
static const char *format_verified_index(const json_t *node, char *ret, size_t cap)
{
	const double index = number_field(node, "verified_index");

	(void)snprintf(ret, cap, index > 0 ? "%.0f" : "never", index);
	return ret;
}

/* Append the digests of the consistency checks in the table. Usually all members share one. */
static void append_digests(const json_t *report, struct buf *b)
{
	const json_t *node;
	double shown = 0; /* index of the last digest printed */
	size_t i;

	json_array_foreach (json_object_get(report, "nodes"), i, node) {
		if (number_field(node, "verified_index") <= 0 ||
		    number_field(node, "verified_index") == shown)
			continue;
		shown = number_field(node, "verified_index");
		buf_printf(b, "Compared at index %.0f: digest %s\n", shown,
		           json_get_str(node, "verified_digest"));
	}
}

static void add_row(struct text_table *table, const json_t *node)
{
	char index_text[24];

	text_table_add_row(table, json_get_str(node, "node"), json_get_str(node, "state"));
	if (is_state(node, "unreachable") || is_state(node, "silent") || is_state(node, "conflict"))
		return;
	text_table_add_cellf(table, "%.0f", number_field(node, "index"));
	if (is_state(node, "unknown")) {
		text_table_add_cell(table, NULL);
		text_table_add_cell(table, NULL);
		text_table_add_cell(table, NULL);
	} else {
		text_table_add_cellf(table, "%.0f", number_field(node, "lag_entries"));
		text_table_add_cellf(table, "%.1f", number_field(node, "lag_bytes") / mib);
		text_table_add_cellf(table, "%.1f", number_field(node, "lag_s"));
	}
	text_table_add_cell(table, format_verified_index(node, index_text, sizeof index_text));
}

/* Append a warning if no quorum has confirmed this node, since its commit index may be stale. */
static void append_stale_warning(const json_t *report, struct buf *b)
{
	char span[32];

	if (json_is_false(json_object_get(report, "confirmed")))
		buf_printf(b,
		           "No majority has confirmed this node for %s: the others may have\n"
		           "committed more entries, so replication lag is unknown.\n",
		           format_duration_field(report, "unconfirmed_ms", span, sizeof span));
}

enum status sync_render_table(const struct buf *json, struct buf *b)
{
	/* With short names, the table has 80 columns. */
	AUTO_TEXT_TABLE table = {.is_compact = true,
	                         .min_widths = {24, 11, 9, 7, 7, 7, 9},
	                         .is_right_aligned = {false, false, true, true, true, true, true}};
	json_auto_t *report = parse_report(json);
	const json_t *node;
	size_t i;

	if (report == NULL)
		return ST_MALFORMED;
	text_table_add_row(&table, "Member", "State", "Index", "Lag", "Lag MiB", "Lag s",
	                   "Verified");
	json_array_foreach (json_object_get(report, "nodes"), i, node)
		add_row(&table, node);
	text_table_format(&table, b);
	append_digests(report, b);
	append_stale_warning(report, b);
	if (has_conflict(report))
		format_wrapped(&(struct formatter){NULL, b, false}, REMEDY_LOG_CONFLICT, 0, 0);
	return buf_status(b);
}

/* Append the local node's report to ret_json. On CLI_OK, *ret_in_sync is true if all members are in
 * sync. */
static int fetch_report(struct cli *c, struct buf *ret_json, bool *ret_in_sync)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-sync", NULL, 0,
	                                        REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	json_t *report;

	if (cli_request(c, &request, &response) != CLI_OK)
		return CLI_DOWN;
	report = parse_report(&response.out);
	*ret_in_sync = report != NULL && all_in_sync(report);
	if (report == NULL)
		(void)fprintf(stderr, "%.*s", (int)response.err.len,
		              response.err.len == 0 ? "" : (const char *)response.err.base);
	else
		buf_bytes(ret_json, response.out.base, response.out.len);
	json_decref(report);
	return report == NULL ? CLI_DOWN : CLI_OK;
}

static int print_report(struct cli *c, bool json)
{
	AUTO_BUF response = buf_with_limit(1 << 20);
	AUTO_BUF table = buf_with_limit(1 << 20);
	bool in_sync = false;
	int code = fetch_report(c, &response, &in_sync);

	if (code == CLI_OK && json)
		(void)fwrite(response.base, 1, response.len, stdout);
	if (code == CLI_OK && !json && sync_render_table(&response, &table) == ST_OK)
		(void)fwrite(table.base, 1, table.len, stdout);
	return code == CLI_OK && !in_sync ? CLI_FAILED : code;
}

static void print_line(struct buf *line, bool terminal)
{
	const char *shown = buf_text(line);

	if (terminal)
		(void)printf("%sG%sK", terminal_csi(), terminal_csi());
	(void)printf(terminal ? "%s" : "%s\n", shown == NULL ? "" : shown);
	(void)fflush(stdout);
}

/* Show progress until all members are in sync: one updating line on a terminal, otherwise one line
 * per second. */
static int watch_progress(struct cli *c)
{
	const bool terminal = isatty(STDOUT_FILENO);
	const long ms = terminal ? TERMINAL_INTERVAL_MS : LOG_INTERVAL_MS;
	const struct timespec pause = {ms / 1000, (ms % 1000) * 1000000L};
	bool in_sync = false;
	int code = CLI_OK;

	while (code == CLI_OK && !in_sync && !ferror(stdout)) {
		AUTO_BUF response = buf_with_limit(1 << 20);
		AUTO_BUF line = buf_with_limit(LINE_MAX_BYTES);
		json_auto_t *report = NULL;

		code = fetch_report(c, &response, &in_sync);
		if (code == CLI_OK && sync_render_progress(&response, &line) == ST_OK)
			print_line(&line, terminal);
		report = code == CLI_OK ? parse_report(&response) : NULL;
		if (has_conflict(report))
			code = CLI_FAILED; /* waiting does not resolve it */
		if (code == CLI_OK && !in_sync)
			(void)nanosleep(&pause, NULL);
	}
	if (terminal)
		(void)printf("\n");
	return code;
}

/* Run a consistency check and resync divergent replicas. *ret_completed is true if everything that
 * was started has finished. */
static int full_sync(struct cli *c, bool *ret_completed)
{
	static const char *const full[] = {"erlmcp_cluster_sync:trigger_full_sync()."};
	const struct control_request request = {c->config.values.data_dir, "eval", full, 1,
	                                        FULL_SYNC_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	int code = cli_request(c, &request, &response);

	if (code != CLI_OK)
		return code;
	(void)fwrite(response.out.base, 1, response.out.len, stdout);
	(void)fflush(stdout);
	(void)fwrite(response.err.base, 1, response.err.len, stderr);
	*ret_completed = response.out.len > 3 && memcmp(response.out.base, "{ok", 3) == 0;
	return response.exit_code;
}

int sync_command(struct cli *c)
{
	int code = cli_load_config(c, CLI_LOAD_CONNECT);
	bool completed = true;

	if (code == CLI_OK && cli_flag_is_set(c, "--full"))
		code = full_sync(c, &completed);
	if (code == CLI_OK)
		code = cli_flag_is_set(c, "--watch")
		           ? watch_progress(c)
		           : print_report(c, cli_flag_is_set(c, "--json"));
	return code == CLI_OK && !completed ? CLI_FAILED : code;
}
