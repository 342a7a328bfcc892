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

#include "cmd/admin/explain.h"
#include "cmd/admin/timeline/incident.h"
#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "lib/os/clock.h"
#include "node/cli/cli.h"
#include "node/cli/node_lines.h"
#include "node/cli/remote.h"
#include "node/cli/since.h"
#include "node/cli/status.h"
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
	bool since_given;
	const char *node;
	bool json;
	const char *files[INCIDENT_NODES_MAX];
	size_t n_files;
};

/* --- Options --------------------------------------------------------------------------------- */

/* Convert an age such as "90" (seconds), "5m", "2h" or "1d" to Unix milliseconds. */
/* Store the value of --since or --node. Returns false if it is invalid. */
static bool parse_option(struct timeline_options *opts, const char *flag, const char *value)
{
	if (strcmp(flag, "--since") == 0) {
		opts->since_given = true;
		return cli_parse_since(value, &opts->since_ms);
	}
	opts->node = value;
	return true;
}

static bool parse_args(struct timeline_options *opts, int argc, char **argv)
{
	for (int i = 0; i < argc; i++) {
		if (strcmp(argv[i], "--json") == 0) {
			opts->json = true;
		} else if (strncmp(argv[i], "--", 2) == 0) {
			if (i + 1 == argc || !parse_option(opts, argv[i], argv[i + 1])) {
				(void)fprintf(stderr, "erlmcp-admin: %s %s: expected %s\n", argv[i],
				              i + 1 == argc ? "(nothing)" : argv[i + 1],
				              strcmp(argv[i], "--since") == 0
				                  ? "a time: 5m, 2h, 1d, 03:10 or "
				                    "2026-11-22T03:10:00 (UTC)"
				                  : "a value");
				return false;
			}
			i++;
		} else if (opts->n_files < INCIDENT_NODES_MAX) {
			opts->files[opts->n_files++] = argv[i];
		}
	}
	if (!opts->since_given && opts->n_files == 0)
		return cli_parse_since("1h", &opts->since_ms);
	return true;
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

static int load_files(struct incident *s, const struct timeline_options *opts)
{
	bool ok = true;

	for (size_t i = 0; i < opts->n_files; i++) {
		errno = 0;
		ok &= load_path(s, opts, opts->files[i]);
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

static bool sample_clock(struct dist_client *t, struct incident_node *n)
{
	const struct remote_call call = {.node = n->name,
	                                 .module = "erlmcp_flight_recorder",
	                                 .function = "clock",
	                                 .timeout_ms = REQUEST_TIMEOUT_MS};
	const int64_t sent_us = clock_us(CLOCK_BOOTTIME);
	AUTO_BUF b = buf_with_limit(64);
	bool ok = remote_call_text(t, &call, &b) == ST_OK && buf_text(&b) != NULL;

	if (ok)
		update_clock_offset(n, sent_us, clock_us(CLOCK_BOOTTIME),
		                    strtoll(buf_text(&b), NULL, 10));
	return ok;
}

static void fetch_remote_events(struct dist_client *t, struct incident *s, const char *name,
                                const struct timeline_options *opts)
{
	struct remote_call call = {.node = name,
	                           .module = "erlmcp_flight_recorder",
	                           .function = "read",
	                           .n_args = 1,
	                           .timeout_ms = REQUEST_TIMEOUT_MS};
	const int node = incident_find_or_add_node(s, name);
	const struct term *since;
	struct arena arena = arena_with_limit(4096);
	enum status st;
	AUTO_BUF b = buf_with_limit(RECORDER_MAX);

	if (node < 0 || t == NULL)
		return;
	since = term_int(&arena, read_from_ms(opts));
	call.args = &since;
	st = remote_call_text(t, &call, &b);
	arena_close(&arena);
	if (st == ST_OK) {
		(void)incident_add_events(s, &b, name, INCIDENT_LIVE);
		for (int i = 0; i < CLOCK_SAMPLES && sample_clock(t, &s->nodes[node]); i++)
			;
	}
}

/* Fetch the events of the other members, as listed by the local node or, if it is down, by the
 * configuration. */
static void fetch_peer_events(struct cli *c, struct incident *s,
                              const struct timeline_options *opts, bool local_up)
{
	const struct node_config *v = &c->config.values;
	struct dist_client *t = remote_open(c);
	json_auto_t *status = NULL;
	struct buf json;
	const json_t *m;
	size_t i;

	if (local_up && explain_fetch(c, NULL, &json) == CLI_OK) {
		status = json_parse(buf_view(&json));
		buf_close(&json);
	}
	json_array_foreach (json_object_get(status, "members"), i, m) {
		if (strcmp(json_get_str(m, "name"), v->node_name) != 0)
			fetch_remote_events(t, s, json_get_str(m, "name"), opts);
	}
	for (i = 0; status == NULL && i < v->n_expected; i++) {
		if (strcmp(v->expected[i], v->node_name) != 0)
			fetch_remote_events(t, s, v->expected[i], opts);
	}
	dist_client_close(t);
}

/* Read the local recorder files when the control socket does not respond. If they are missing, the
 * node may be running without its data directory, so query it over the network. */
static void read_local_recorder(struct cli *c, struct incident *s,
                                const struct timeline_options *opts)
{
	const struct node_config *v = &c->config.values;
	struct dist_client *t;
	AUTO_BUF b = buf_with_limit(RECORDER_MAX);
	enum status st = recorder_read(v->data_dir, read_from_ms(opts), &b);

	if (st == ST_OK)
		(void)incident_add_events(s, &b, v->node_name, INCIDENT_FILE);
	t = st == ST_NOT_FOUND ? remote_open(c) : NULL;
	if (t == NULL)
		return;
	fetch_remote_events(t, s, v->node_name, opts);
	dist_client_close(t);
}

static int load_from_cluster(struct cli *c, struct incident *s, const struct timeline_options *opts)
{
	bool local_up;

	(void)incident_find_or_add_node(
	    s, c->config.values.node_name); /* node 0 is the reference clock */
	local_up = fetch_local_events(c, s, opts);
	if (!local_up && cli_disk_is_responsive(c))
		read_local_recorder(c, s, opts);
	fetch_peer_events(c, s, opts, local_up);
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
static int report_missing_nodes(const struct incident *s)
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
		(void)fprintf(stderr,
		              "erlmcp-admin: %s did not respond, so its events are missing\n",
		              s->nodes[i].name);
		code = CLI_FAILED;
	}
	node_lines_report_gaps(gaps, "events");
	return code;
}

int timeline_show(struct cli *c, int argc, char **argv)
{
	struct timeline_options opts = {0};
	struct incident s;
	int code;

	if (!parse_args(&opts, argc, argv))
		return CLI_USAGE;
	incident_init(&s);
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = opts.n_files > 0 ? load_files(&s, &opts) : load_from_cluster(c, &s, &opts);
	if (code == CLI_OK)
		code = set_node_filter(c, &s, &opts);
	s.since_ms = opts.since_ms;
	if (code == CLI_OK && incident_sort(&s) != ST_OK) {
		(void)fprintf(stderr, "%s: out of memory\n", c->program);
		code = CLI_FAILED;
	}
	if (code == CLI_OK)
		code = write_timeline(&s, &opts);
	if (code == CLI_OK && opts.n_files == 0)
		code = report_missing_nodes(&s);
	incident_close(&s);
	config_close(&c->config);
	return code;
}
