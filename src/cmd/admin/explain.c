#include "cmd/admin/explain.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/admin/timeline/incident.h"
#include "erlang/term/term.h"
#include "lib/base/json_text.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"
#include "node/cli/status.h"
#include "node/cli/survey.h"
#include "node/recorder/recorder.h"

enum {
	REQUEST_TIMEOUT_MS = 5000,
	TEXT_MAX = 1 << 20,
	RECORDER_MAX = 64 << 20,
	LAST_EVENTS_MS = 10000, /* span of final events shown for a node that is down */
	LABEL_WIDTH = 10,       /* in columns */
	NAME_MAX_WIDTH = 30,
};

static const json_t *field(const json_t *j, const char *key)
{
	return json_object_get(j, key);
}

/* Print a label and its text, wrapped with a hanging indent. Prints nothing if the text is
 * empty. */
static void print_field(const struct formatter *p, const char *label, const char *s)
{
	if (s[0] == '\0')
		return;
	buf_printf(p->out, "%-*s", LABEL_WIDTH - 1, label);
	format_wrapped(p, s, LABEL_WIDTH, LABEL_WIDTH - 1 > 0 ? 1 : 0);
}

static void print_summary(const struct formatter *p)
{
	const json_t *rule = field(p->status, "rule");
	const json_t *timing = field(p->status, "timing");
	const char *state = json_get_str(p->status, "state");
	const json_t *alarm;
	const json_t *link;
	char age[32];
	size_t i;

	buf_printf(p->out, "%s: ", json_get_str(p->status, "node"));
	format_colored(p, format_state_color(state), state);
	buf_printf(p->out, " for %s\n",
	           format_duration_field(p->status, "state_age_ms", age, sizeof age));
	format_wrapped(p, json_get_str(p->status, "why"), 2, 0);
	buf_u8(p->out, '\n');
	print_field(p, "Rule", json_get_str(rule, "text"));
	print_field(p, "Runbook", json_get_str(rule, "runbook"));
	print_field(p, "Remedy", json_get_str(rule, "remedy"));
	if (json_get_str(timing, "remedy")[0] != '\0') {
		print_field(p, "Timing", json_get_str(timing, "text"));
		print_field(p, "Fix", json_get_str(timing, "remedy"));
	}
	json_array_foreach (field(p->status, "alarms"), i, alarm)
		print_field(p, "Alarm", json_get_str(alarm, "text"));
	json_array_foreach (field(p->status, "link_errors"), i, link) {
		char line[1024];

		(void)snprintf(line, sizeof line, "%s: %s", json_get_str(link, "node"),
		               json_get_str(link, "error"));
		print_field(p, "Link", line);
	}
}

static const char *yes_or_no(const json_t *j, const char *key)
{
	return json_get_bool(j, key) ? "yes" : "no";
}

/* Print the table of voters from the current status or from a recorded state change. */
static void print_votes(const struct formatter *p, const json_t *report)
{
	const json_t *v;
	size_t i;

	buf_printf(p->out, "   %-*s  %-6s  %-8s  %11s  %9s\n", NAME_MAX_WIDTH, "Voter", "Counts",
	           "Two-way", "Silent", "Promise");
	json_array_foreach (field(report, "votes"), i, v) {
		char idle[32] = "-";
		char promise[32];
		char name[NODE_NAME_MAX + 4];

		(void)snprintf(name, sizeof name, "%s%s", json_get_str(v, "name"),
		               json_get_bool(v, "self") ? " *" : "");
		if (!json_get_bool(v, "self"))
			(void)format_duration_field(v, "silent_ms", idle, sizeof idle);
		if (!json_get_bool(v, "self") && !json_is_number(field(v, "silent_ms")))
			(void)snprintf(idle, sizeof idle, "no contact");
		if (json_get_str(v, "refused")[0] != '\0')
			(void)snprintf(idle, sizeof idle, "refused");
		buf_printf(p->out, "   %-*.*s  %-6s  %-8s  %11s  %9s\n", NAME_MAX_WIDTH,
		           NAME_MAX_WIDTH, name, yes_or_no(v, "counts"), yes_or_no(v, "in_sight"),
		           idle, format_duration_field(v, "promise_ms", promise, sizeof promise));
	}
}

static void format_lease(const json_t *report, char *ret, size_t cap)
{
	const json_t *left = field(report, "lease_left_ms");
	const double ms = json_number_value(left);
	char span[32];

	if (!json_is_number(left))
		(void)snprintf(ret, cap, "this node has never had a confirmed lease");
	else if (ms > 0)
		(void)snprintf(ret, cap, "the lease expires in %s",
		               format_duration_ms(ms, span, sizeof span));
	else
		(void)snprintf(ret, cap, "the lease expired %s ago",
		               format_duration_ms(-ms, span, sizeof span));
}

static void print_leadership(const struct formatter *p)
{
	const json_t *s = p->status;
	const char *leader = json_get_str(s, "leader");
	const char *confirmed = json_get_str(s, "confirmed");
	char left[96];
	char line[1024];

	format_lease(s, left, sizeof left);
	(void)snprintf(line, sizeof line, "%s; last confirmed: %s in term %lld; %s",
	               leader[0] == '\0' ? "none known" : leader,
	               confirmed[0] == '\0' ? "no member" : confirmed,
	               json_get_int(s, "confirmed_term"), left);
	print_field(p, "Leader", line);
	(void)snprintf(line, sizeof line, "%s in term %lld%s", json_get_str(s, "role"),
	               json_get_int(s, "term"),
	               json_get_bool(s, "muted")
	                   ? "; it was restarted and will not request or grant votes until its "
	                     "earlier promises to the leader expire"
	                   : "");
	print_field(p, "Role", line);
}

/* Every member reports the cause log_conflict, but only the fenced one loses its vote. */
static bool is_fenced_by_conflict(const json_t *report)
{
	const json_t *vote;
	size_t i;

	if (strcmp(json_get_str(report, "cause"), "log_conflict") != 0)
		return false;
	json_array_foreach (field(report, "votes"), i, vote) {
		if (json_get_bool(vote, "self"))
			return !json_get_bool(vote, "counts");
	}
	return false;
}

static void print_quorum(const struct formatter *p)
{
	char line[256];

	(void)snprintf(
	    line, sizeof line,
	    "%lld of %zu votes count; %lld needed to serve (ERLMCP_QUORUM_SIZE %lld), "
	    "%lld to elect%s",
	    json_get_int(p->status, "counted"), json_array_size(field(p->status, "votes")),
	    json_get_int(p->status, "needed"),
	    json_get_int(field(p->status, "settings"), "quorum_size"),
	    json_get_int(p->status, "majority"),
	    is_fenced_by_conflict(p->status)
	        ? ". Whatever the count, this node neither votes nor serves while its log conflicts"
	        : "");
	print_field(p, "Quorum", line);
	print_votes(p, p->status);
	format_wrapped(p,
	               "Silent: time since the voter's last heartbeat. Promise: how long it will "
	               "not vote for another leader.",
	               3, 0);
}

static void print_countdown(const struct formatter *p)
{
	const bool force = json_get_bool(field(p->status, "settings"), "force_shutdown");
	char span[32];
	char line[200];

	if (!json_is_number(field(p->status, "countdown_left_ms")))
		return;
	if (json_number_value(field(p->status, "countdown_left_ms")) <= 0)
		(void)snprintf(line, sizeof line, "expired: this node %s",
		               force ? "stops now (FORCE_SHUTDOWN=true)"
		                     : "stays fenced (FORCE_SHUTDOWN=false: a dry run)");
	else
		(void)snprintf(
		    line, sizeof line, "%s left; then this node %s",
		    format_duration_field(p->status, "countdown_left_ms", span, sizeof span),
		    force ? "stops (FORCE_SHUTDOWN=true)"
		          : "logs the expiry and stays fenced (FORCE_SHUTDOWN=false)");
	print_field(p, "Countdown", line);
}

static void print_clocks(const struct formatter *p)
{
	const json_t *o;
	size_t i;

	json_array_foreach (field(field(p->status, "clock"), "others"), i, o) {
		char line[NODE_NAME_MAX + 64];

		(void)snprintf(line, sizeof line, "%s is %+.3f ms off, to within %.3f ms",
		               json_get_str(o, "node"), (double)json_get_int(o, "offset_us") / 1000,
		               (double)json_get_int(o, "error_us") / 1000);
		print_field(p, i == 0 ? "Clock" : "", line);
	}
}

static void print_disk(const struct formatter *p)
{
	const json_t *d = field(p->status, "disk");
	const char *warning = "";
	char space[96] = "free space not known";
	char sizes[2][32];
	char line[1400];

	if (json_is_integer(field(d, "free_bytes")))
		(void)snprintf(space, sizeof space, "%s of %s free",
		               format_disk_size((double)json_get_int(d, "free_bytes"), sizes[0],
		                                sizeof sizes[0]),
		               format_disk_size((double)json_get_int(d, "all_bytes"), sizes[1],
		                                sizeof sizes[1]));
	if (json_get_bool(d, "full"))
		warning = " (a majority of voters is low on disk space: writes are rejected)";
	else if (json_get_bool(d, "short"))
		warning = " (low on disk space)";
	(void)snprintf(line, sizeof line, "%s: %s%s; stored %lld, committed %lld",
	               json_get_str(d, "path"), space, warning, json_get_int(d, "stored"),
	               json_get_int(d, "commit"));
	print_field(p, "Disk", line);
}

static void print_settings(const struct formatter *p)
{
	const json_t *s = field(p->status, "settings");
	char line[400];
	char spans[5][32];

	(void)snprintf(line, sizeof line,
	               "heartbeat %s, detection %s, promises up to %s, lease guard %s, shutdown "
	               "delay %s",
	               format_duration_field(s, "heartbeat_ms", spans[0], sizeof spans[0]),
	               format_duration_field(s, "detection_ms", spans[1], sizeof spans[1]),
	               format_duration_field(s, "promise_max_ms", spans[2], sizeof spans[2]),
	               format_duration_field(s, "lease_guard_ms", spans[3], sizeof spans[3]),
	               format_duration_field(s, "shutdown_delay_ms", spans[4], sizeof spans[4]));
	print_field(p, "Settings", line);
}

static void print_last_transition(const struct formatter *p)
{
	const json_t *d = field(p->status, "decision");
	const time_t at = (time_t)(json_get_int(d, "wall_ms") / 1000);
	char stamp[32] = "";
	char left[96];
	char span[32];
	struct tm tm;

	if (!json_is_object(d)) {
		buf_printf(p->out, "\nNo state change since this process started.\n");
		return;
	}
	if (gmtime_r(&at, &tm) != NULL)
		(void)strftime(stamp, sizeof stamp, "%Y-%m-%d %H:%M:%S", &tm);
	buf_printf(p->out, "\nDecided %s.%03lld UTC, %s ago: %s -> %s\n", stamp,
	           json_get_int(d, "wall_ms") % 1000,
	           format_duration_field(d, "age_ms", span, sizeof span), json_get_str(d, "from"),
	           json_get_str(d, "state"));
	format_wrapped(p, json_get_str(d, "why"), 2, 0);
	format_lease(d, left, sizeof left);
	buf_printf(p->out, "  cause %s; %lld of %zu votes counted, %lld needed;\n  %s\n",
	           json_get_str(d, "cause"), json_get_int(d, "counted"),
	           json_array_size(field(d, "votes")), json_get_int(d, "needed"), left);
	print_votes(p, d);
}

/* Render a node's JSON response to `explain` as text and append it to b, with ANSI colors if color
 * is set. Returns ST_MALFORMED if json is not such a response, otherwise the status of b. */
static enum status explain_render(const struct buf *json, bool color, struct buf *b)
{
	json_auto_t *status = json_parse(buf_view(json));
	const struct formatter p = {status, b, color};

	if (!json_is_object(field(status, "rule")))
		return ST_MALFORMED;
	print_summary(&p);
	buf_u8(b, '\n');
	print_quorum(&p);
	print_leadership(&p);
	print_countdown(&p);
	print_clocks(&p);
	print_disk(&p);
	print_settings(&p);
	print_last_transition(&p);
	return buf_status(b);
}

/* --- Querying the node ----------------------------------------------------------------------- */

static int fetch_local(struct cli *c, struct buf *ret)
{
	const struct control_request request = {c->config.values.data_dir, "explain", NULL, 0,
	                                        REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	const int code = cli_request(c, &request, &response);

	if (code != CLI_OK)
		return code;
	buf_bytes(ret, response.out.base, response.out.len);
	if (response.exit_code != 0)
		(void)fprintf(stderr, "%.*s", (int)response.err.len,
		              (const char *)response.err.base);
	return response.exit_code;
}

static int fetch_remote(struct cli *c, const char *node, struct buf *ret)
{
	AUTO_SURVEY survey = survey_of_node(c, node);
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);

	survey.members[0].argument = term_atom(&arena, "json");
	if (survey_ask(&survey, &(struct remote_call){.module = "erlmcp_split_brain_detector",
	                                              .function = "explain",
	                                              .timeout_ms = REQUEST_TIMEOUT_MS}) > 0) {
		buf_bytes(ret, survey.members[0].reply.base, survey.members[0].reply.len);
		return CLI_OK;
	}
	survey_report_member(&survey, node, "details");
	(void)fprintf(stderr,
	              "%s: it is down, is unreachable or uses a different cookie; run "
	              "erlmcp-admin on its host\n",
	              c->program);
	return CLI_DOWN;
}

int explain_fetch(struct cli *c, const char *node, struct buf *ret)
{
	char name[NODE_NAME_MAX];
	int code;

	buf_init(ret, TEXT_MAX);
	remote_node_name(c, node == NULL ? c->config.values.node_name : node, name, sizeof name);
	code = strcmp(name, c->config.values.node_name) == 0 ? fetch_local(c, ret)
	                                                     : fetch_remote(c, name, ret);
	if (code != CLI_OK)
		buf_close(ret);
	return code;
}

static int print_explanation(const struct buf *json, bool as_json)
{
	AUTO_BUF b = buf_with_limit(TEXT_MAX);
	int code = CLI_OK;

	if (as_json) {
		(void)fwrite(json->base, 1, json->len, stdout);
		return CLI_OK;
	}
	if (explain_render(json, cli_use_color(stdout), &b) == ST_OK)
		(void)fwrite(b.base, 1, b.len, stdout);
	else
		code = CLI_FAILED;
	if (code != CLI_OK)
		(void)fprintf(stderr, "cannot parse the node's response to `explain`: it may run a "
		                      "different version\n");
	return code;
}

/* Return true if the node's most recent process recorded a stop request. */
static bool stopped_cleanly(const struct incident *s)
{
	bool stopped = false;

	for (size_t i = 0; i < s->n_events; i++) {
		if (incident_event_is(&s->events[i], "start"))
			stopped = false;
		stopped |= incident_event_is(&s->events[i], "stop");
	}
	return stopped;
}

/* Print the last flight recorder events of the local node, which is not running. */
static void print_last_events(const struct cli *c)
{
	struct incident s;
	AUTO_BUF b = buf_with_limit(RECORDER_MAX);

	incident_init(&s);
	if (cli_disk_is_responsive(c) && recorder_read(c->config.values.data_dir, 0, &b) == ST_OK)
		(void)incident_add_events(&s, &b, c->config.values.node_name, INCIDENT_FILE);
	buf_reset(&b);
	if (s.n_events > 0 && incident_sort(&s) == ST_OK) {
		s.since_ms = incident_wall_ms(&s, s.events[s.n_events - 1].at_us) - LAST_EVENTS_MS;
		(void)printf(stopped_cleanly(&s) ? "Last events recorded before the node stopped:\n"
		                                 : "Last events recorded before the node exited "
		                                   "uncleanly (killed or power loss):\n");
		incident_format_text(&s, cli_use_color(stdout), &b);
		(void)fwrite(b.base, 1, b.len, stdout);
	}
	incident_close(&s);
}

int explain_command(struct cli *c)
{
	const bool json = cli_flag_is_set(c, "--json");
	const char *node = c->args[0];
	struct buf response;
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK)
		code = explain_fetch(c, node, &response);
	if (code == CLI_DOWN && node == NULL && !json)
		print_last_events(c);
	if (code == CLI_OK) {
		code = print_explanation(&response, json);
		buf_close(&response);
	}
	return code;
}
