/* Collects flight recorder events from the nodes that respond, from the local data directory if its
 * node is down, or only from the files named on the command line. */
#include "cmd/admin/timeline/timeline.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "cmd/admin/timeline/incident.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "lib/os/clock.h"
#include "node/cli/cli.h"
#include "node/cli/node_lines.h"
#include "node/cli/since.h"
#include "node/cli/status.h"
#include "node/cli/survey.h"
#include "node/recorder/recorder.h"

enum {
	REQUEST_TIMEOUT_MS = 5000,
	CLOCK_SAMPLES = 5, /* round trips per node; the fastest one is used */
	RECORDER_MAX = 64 << 20,
	OUTPUT_MAX = 256 << 20,
	/* extra history to read, since clock offsets are recorded only periodically */
	LOOKBACK_MS = 600000,
};

struct timeline_options {
	int64_t since_ms;
	const char *node;
	bool json;
};

/* --- Options --------------------------------------------------------------------------------- */

/* Returns false after printing an error. */
static bool parse_options(const struct cli *c, struct timeline_options *ret)
{
	const char *since = cli_flag_value(c, "--since");

	*ret = (struct timeline_options){.node = cli_flag_value(c, "--node"),
	                                 .json = cli_flag_is_set(c, "--json")};
	if (since == NULL)
		return c->n_args > 0 || cli_parse_since("1h", &ret->since_ms);
	if (cli_parse_since(since, &ret->since_ms))
		return true;
	(void)fprintf(stderr,
	              "erlmcp-admin: --since %s: expected a time: 5m, 2h, 1d, 03:10 or "
	              "2026-11-22T03:10:00 (UTC)\n",
	              since);
	return false;
}

static int64_t read_from_ms(const struct timeline_options *opts)
{
	return opts->since_ms > LOOKBACK_MS ? opts->since_ms - LOOKBACK_MS : 0;
}

/* --- Files --------------------------------------------------------------------------- */

static bool read_file(const char *path, struct buf *b)
{
	FILE *f = fopen(path, "re");
	size_t n = 1;

	if (f == NULL)
		return false;
	while (n > 0 && buf_status(b) == ST_OK) {
		uint8_t *dst = buf_extend(b, 65536);

		n = dst == NULL ? 0 : fread(dst, 1, 65536, f);
		b->len -= dst == NULL ? 0 : 65536 - n;
	}
	(void)fclose(f);
	return buf_status(b) == ST_OK;
}

/* Load events from a flight recorder file or from the directory that contains it. */
static bool load_path(struct incident *s, const struct timeline_options *opts, const char *path)
{
	struct stat st;
	AUTO_BUF b = buf_with_limit(RECORDER_MAX);
	bool ok;

	if (stat(path, &st) == 0 && S_ISDIR(st.st_mode))
		ok = recorder_read(path, read_from_ms(opts), &b) == ST_OK;
	else
		ok = read_file(path, &b);
	if (ok)
		(void)incident_add_events(s, &b, path, INCIDENT_FILE);
	else
		(void)fprintf(stderr, "erlmcp-admin: %s cannot be read: %s\n", path,
		              errno == 0 ? "no flight recorder found" : strerror(errno));
	return ok;
}

static int load_files(const struct cli *c, struct incident *s, const struct timeline_options *opts)
{
	bool ok = true;

	for (size_t i = 0; i < c->n_args; i++) {
		errno = 0;
		ok &= load_path(s, opts, c->args[i]);
	}
	return ok ? CLI_OK : CLI_FAILED;
}

/* --- Nodes --------------------------------------------------------------------------- */

/* Estimate a node's clock offset, assuming that it read remote_us halfway through the round trip.
 * Keeps the most accurate estimate. */
static void update_clock_offset(struct incident_node *n, int64_t sent_us, int64_t received_us,
                                int64_t remote_us)
{
	const int64_t error = (received_us - sent_us) / 2 + 1;

	if (n->error_us >= 0 && n->error_us <= error)
		return;
	n->offset_us = remote_us - (sent_us + (received_us - sent_us) / 2);
	n->error_us = error;
}

/* Fetch the local node's events. The response also carries its clock reading. */
static bool fetch_local_events(struct cli *c, struct incident *s,
                               const struct timeline_options *opts)
{
	char since[32];
	const char *args[] = {since};
	const struct control_request request = {c->config.values.data_dir, "flight", args, 1,
	                                        REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT a = {0};
	int64_t sent_us;
	int node = -1;

	(void)snprintf(since, sizeof since, "%" PRId64, read_from_ms(opts));
	sent_us = clock_us(CLOCK_BOOTTIME);
	if (control_call(&request, &a) != ST_OK)
		return false;
	if (a.exit_code == 0)
		node = incident_add_events(s, &a.out, c->config.values.node_name, INCIDENT_LIVE);
	if (node >= 0)
		update_clock_offset(&s->nodes[node], sent_us, clock_us(CLOCK_BOOTTIME),
		                    s->nodes[node].boot_us);
	return node >= 0;
}

static void sample_clocks(struct survey *survey, struct incident *s)
{
	(void)survey_ask(survey, &(struct remote_call){.module = "erlmcp_flight_recorder",
	                                               .function = "clock",
	                                               .timeout_ms = REQUEST_TIMEOUT_MS});
	SURVEY_EACH (member, survey) {
		const int node = incident_find_or_add_node(s, member->name);

		if (node >= 0 && member->outcome == SURVEY_REPLIED)
			update_clock_offset(&s->nodes[node], member->sent_us, member->received_us,
			                    strtoll(buf_text(&member->reply), NULL, 10));
	}
}

static void fetch_remote_events(struct survey *survey, struct incident *s,
                                const struct timeline_options *opts)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *since = term_int(&arena, read_from_ms(opts));

	survey->keeps_connections = true;
	(void)survey_ask(survey, &(struct remote_call){.module = "erlmcp_flight_recorder",
	                                               .function = "read",
	                                               .args = &since,
	                                               .n_args = 1,
	                                               .timeout_ms = REQUEST_TIMEOUT_MS});
	SURVEY_EACH (member, survey) {
		(void)incident_find_or_add_node(s, member->name);
		if (member->outcome == SURVEY_REPLIED)
			(void)incident_add_events(s, &member->reply, member->name, INCIDENT_LIVE);
		else
			member->is_skipped = true;
	}
	for (int i = 0; i < CLOCK_SAMPLES; i++)
		sample_clocks(survey, s);
}

/* Read the local recorder files when the control socket does not respond. Returns false if they are
 * missing: the node may be running without its data directory. */
static bool read_local_recorder(struct cli *c, struct incident *s,
                                const struct timeline_options *opts)
{
	const struct node_config *v = &c->config.values;
	AUTO_BUF b = buf_with_limit(RECORDER_MAX);
	const enum status st =
	    cli_disk_is_responsive(c) ? recorder_read(v->data_dir, read_from_ms(opts), &b) : ST_IO;

	if (st == ST_OK)
		(void)incident_add_events(s, &b, v->node_name, INCIDENT_FILE);
	return st != ST_NOT_FOUND;
}

static int load_from_cluster(struct survey *survey, struct incident *s,
                             const struct timeline_options *opts)
{
	struct cli *c = survey->cli;
	const char *local = c->config.values.node_name;

	(void)incident_find_or_add_node(s, local); /* node 0 is the reference clock */
	if ((survey->status != NULL && fetch_local_events(c, s, opts)) ||
	    read_local_recorder(c, s, opts))
		survey_add(survey, local)->is_skipped = true;
	else
		(void)survey_add(survey, local);
	fetch_remote_events(survey, s, opts);
	for (size_t i = 0; i < s->n_nodes; i++) {
		if (s->n_events > 0 || s->nodes[i].source == INCIDENT_LIVE)
			return CLI_OK;
	}
	(void)fprintf(
	    stderr, "%s: no node responded, and %s has no flight recorder events for that period\n",
	    c->program, c->config.values.data_dir);
	return CLI_DOWN;
}

/* --- Output ---------------------------------------------------------------------------------- */

static int write_timeline(struct incident *s, const struct timeline_options *opts)
{
	AUTO_BUF b = buf_with_limit(OUTPUT_MAX);
	int code = CLI_OK;

	if (opts->json)
		incident_format_json(s, &b);
	else
		incident_format_text(s, cli_use_color(stdout), &b);
	if (buf_status(&b) != ST_OK) {
		(void)fprintf(stderr, "erlmcp-admin: the timeline is too long: choose a later "
		                      "--since\n");
		code = CLI_FAILED;
	} else {
		(void)fwrite(b.base, 1, b.len, stdout);
		if (s->is_cut)
			list_cut_report(&(struct list_cut){.items = "events",
			                                   .shown = incident_count_visible(s)});
	}
	return code;
}

static int set_node_filter(struct cli *c, struct incident *s, const struct timeline_options *opts)
{
	char name[NODE_NAME_MAX];

	if (opts->node == NULL)
		return CLI_OK;
	remote_node_name(c, opts->node, name, sizeof name);
	for (size_t i = 0; i < s->n_nodes; i++) {
		if (strcmp(s->nodes[i].name, name) == 0)
			s->node_filter = (int)i;
	}
	if (s->node_filter >= 0)
		return CLI_OK;
	(void)fprintf(stderr, "%s: %s is not in this timeline; available nodes:", c->program, name);
	for (size_t i = 0; i < s->n_nodes; i++)
		(void)fprintf(stderr, " %s", s->nodes[i].name);
	(void)fprintf(stderr, "\n");
	return CLI_USAGE;
}

/* Print what the selected nodes lack, and which did not respond. Returns CLI_OK if all did. */
static int report_missing_nodes(const struct survey *survey, const struct incident *s)
{
	json_auto_t *gaps = json_array();
	int code = CLI_OK;

	(void)fflush(stdout);
	for (size_t i = 0; i < s->n_nodes; i++) {
		const bool is_selected = s->node_filter < 0 || s->node_filter == (int)i;

		if (is_selected)
			node_lines_add_gap(gaps, incident_node_missing(s, i));
		if (!is_selected || s->nodes[i].source != INCIDENT_NO_RESPONSE)
			continue;
		survey_report_member(survey, s->nodes[i].name, "events");
		code = CLI_FAILED;
	}
	node_lines_report_gaps(gaps, "events");
	return code;
}

int timeline_show(struct cli *c)
{
	AUTO_SURVEY survey = {0};
	struct timeline_options opts;
	struct incident s;
	int code;

	if (!parse_options(c, &opts))
		return CLI_USAGE;
	incident_init(&s);
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK && c->n_args > 0) {
		code = load_files(c, &s, &opts);
	} else if (code == CLI_OK) {
		survey = survey_of_members(c);
		code = load_from_cluster(&survey, &s, &opts);
	}
	if (code == CLI_OK)
		code = set_node_filter(c, &s, &opts);
	s.since_ms = opts.since_ms;
	if (code == CLI_OK && incident_sort(&s) != ST_OK) {
		(void)fprintf(stderr, "%s: out of memory\n", c->program);
		code = CLI_FAILED;
	}
	if (code == CLI_OK)
		code = write_timeline(&s, &opts);
	if (code == CLI_OK && c->n_args == 0)
		code = report_missing_nodes(&survey, &s);
	incident_close(&s);
	return code;
}
