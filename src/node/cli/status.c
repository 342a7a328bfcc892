#include "node/cli/status.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "config/config.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "node/cli/format.h"
#include "node/cli/text_table.h"

/* Append the table of cluster members to the status page. Replication lag is shown only if
 * lag_known is true, meaning that the queried node knows the current commit index. */
static void status_print_members(const struct formatter *p, bool lag_known);
/* Append a line with the queried node's software version to the status page, followed by any
 * reachable members that run a different version. */
static void status_print_versions(const struct formatter *p);
/* Append the active alarms of the queried node and all reachable members to the status page. Alarms
 * about the same problem are printed once. */
static void status_print_alarms(const struct formatter *p);

/* True if an element of the status's "members" is reachable and reports a stalled HTTP thread. */
static bool status_member_is_stalled(const json_t *member);

enum {
	LINE_MAX_BYTES = 600, /* fits a sentence with two long node names */
	TEXT_MAX = 1024 * 1024,
	LIMIT_WARN_PERCENT = 80, /* report a limit once its usage exceeds this */
};

/* Render the shutdown countdown of a node in a minority partition. A node that still responds after
 * the countdown has expired is not going to shut down. */
static void render_countdown(const struct formatter *p, double left_ms)
{
	char left[32];

	(void)format_duration_ms(left_ms, left, sizeof left);
	if (json_get_bool(p->status, "quorum_stalled"))
		buf_printf(p->out,
		           "  a quorum is connected but slow: check disks and processors\n");
	else if (left_ms > 0 && json_get_bool(p->status, "force_shutdown"))
		buf_printf(p->out, "  node shuts down in %s unless the partition heals\n", left);
	else
		buf_printf(p->out,
		           "  node keeps running but remains fenced (FORCE_SHUTDOWN=false)\n");
}

static bool has_stalled_member(const json_t *status)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, m) {
		if (status_member_is_stalled(m))
			return true;
	}
	return false;
}

static void render_drain(const struct formatter *p, const json_t *drain)
{
	char left[32];

	buf_printf(p->out, "  ");
	format_colored(p, "33;1", json_get_bool(drain, "drained") ? "drained" : "draining");
	buf_printf(p->out, ": %lld call(s), %lld request(s) and %lld upstream instance(s) remain\n",
	           json_get_int(drain, "calls"), json_get_int(drain, "requests"),
	           json_get_int(drain, "instances"));
	if (json_get_bool(drain, "stopping"))
		buf_printf(p->out, "  node stops within %s\n",
		           format_duration_field(drain, "left_ms", left, sizeof left));
	else
		buf_printf(p->out, "  `erlmcp-admin drain --cancel` returns it to service\n");
}

/* True if the node has a quorum, but is not ready for another reason, such as a hanging disk. */
static bool is_unready_with_quorum(const json_t *status)
{
	return cli_status_has_quorum(status) && json_is_false(json_object_get(status, "serving"));
}

static void render_health(const struct formatter *p)
{
	const json_t *health = json_object_get(p->status, "health");
	const char *reason = json_get_str(health, "reason");
	const bool draining = strcmp(reason, "draining") == 0;

	format_colored(p, draining ? "33;1" : "31;1", "not ready");
	buf_printf(p->out, ": %s\n", reason);
	format_wrapped(p, json_get_str(health, "message"), 2, 0);
	if (!draining)
		format_wrapped(p, json_get_str(health, "remedy"), 2, 0);
}

static void render_state(const struct formatter *p)
{
	const json_t *left = json_object_get(p->status, "countdown_left_ms");
	const char *remedy = json_opt_str(json_object_get(p->status, "health"), "remedy");
	const char *state = json_get_str(p->status, "state");
	char age[32];

	buf_printf(p->out, "%s: ", json_get_str(p->status, "node"));
	if (is_unready_with_quorum(p->status)) {
		render_health(p);
	} else {
		format_colored(p, format_state_color(state), state);
		buf_printf(p->out, " for %s\n",
		           format_duration_field(p->status, "state_age_ms", age, sizeof age));
	}
	format_wrapped(p, json_get_str(p->status, "why"), 2, 0);
	if (!cli_status_has_quorum(p->status) && remedy != NULL)
		format_wrapped(p, remedy, 2, 0);
	if (json_is_number(left))
		render_countdown(p, json_number_value(left));
	if (json_is_object(json_object_get(p->status, "drain")))
		render_drain(p, json_object_get(p->status, "drain"));
}

static void render_warnings(const struct formatter *p)
{
	const char *warning = json_get_str(json_object_get(p->status, "quorum"), "warning");

	if (warning[0] != '\0') {
		format_colored(p, "33;1", "WARNING");
		format_wrapped(p, warning, 2, 6);
	}
	status_print_alarms(p);
}

/* Render the last successful consistency check and the progress of any snapshot transfer. */
static void render_consistency(const struct formatter *p)
{
	const json_t *check = json_object_get(p->status, "audit");
	const json_t *sync = json_object_get(p->status, "sync");
	const double total = json_number_value(json_object_get(sync, "bytes_all"));

	if (json_is_integer(json_object_get(check, "verified_index")))
		buf_printf(p->out, "Checked  matches a majority at index %lld, digest %s\n",
		           json_get_int(check, "verified_index"),
		           json_get_str(check, "verified_digest"));
	if (json_is_integer(json_object_get(sync, "fetching")) && total > 0)
		buf_printf(p->out, "Sync     fetching the state at index %lld, %.0f %%\n",
		           json_get_int(sync, "fetching"),
		           100.0 * (double)json_get_int(sync, "bytes_done") / total);
}

static bool has_lease(const struct formatter *p)
{
	const json_t *raft = json_object_get(p->status, "raft");

	return json_number_value(json_object_get(raft, "lease_left_ms")) > 0;
}

/* Render the removals that wait for a handover, which precedes their membership change. */
static void render_handovers(const struct formatter *p)
{
	const json_t *removal;
	size_t i;

	json_array_foreach (json_object_get(p->status, "removals"), i, removal) {
		if (!json_is_str(json_object_get(removal, "state"), "waiting"))
			continue;
		buf_printf(p->out, "Removal ");
		format_wrapped(p, json_get_str(removal, "text"), 9, 8);
	}
}

static void render_details(const struct formatter *p)
{
	const json_t *quorum = json_object_get(p->status, "quorum");
	const json_t *raft = json_object_get(p->status, "raft");
	const json_t *store = json_object_get(p->status, "store");
	const char *leader = json_get_str(p->status, "leader");
	const long long sessions = json_get_int(store, "sessions");
	const long long unapplied = json_get_int(raft, "stored") - json_get_int(raft, "applied");
	char lease[32] = "none";

	buf_printf(
	    p->out, "\nQuorum   %lld reachable, %lld needed; %lld voter%s, quorum size %lld; %s\n",
	    json_get_int(p->status, "reachable"), json_get_int(p->status, "needed"),
	    json_get_int(quorum, "configured"), json_get_int(quorum, "configured") == 1 ? "" : "s",
	    json_get_int(quorum, "size"), json_get_str(p->status, "side"));
	if (has_lease(p))
		(void)format_duration_field(raft, "lease_left_ms", lease, sizeof lease);
	buf_printf(p->out, "Leader   %s, term %lld; lease left: %s\n",
	           leader[0] == '\0' ? "none known" : leader, json_get_int(raft, "term"), lease);
	if (json_get_str(p->status, "change")[0] != '\0') {
		buf_printf(p->out, "Change  ");
		format_wrapped(p, json_get_str(p->status, "change"), 9, 8);
	}
	render_handovers(p);
	buf_printf(p->out, "Log      stored %lld, committed %lld, applied %lld\n",
	           json_get_int(raft, "stored"), json_get_int(raft, "commit"),
	           json_get_int(raft, "applied"));
	buf_printf(p->out, "State    %lld MCP session%s, index %lld, digest %s\n", sessions,
	           sessions == 1 ? "" : "s", json_get_int(store, "index"),
	           json_get_str(store, "digest"));
	if (!cli_status_has_quorum(p->status) && unapplied > 0)
		buf_printf(p->out,
		           "         incomplete: %lld more log entr%s on disk, not yet applied\n",
		           unapplied, unapplied == 1 ? "y is" : "ies are");
	if (json_get_int(p->status, "revision") > 0)
		buf_printf(p->out, "Config   revision %lld\n", json_get_int(p->status, "revision"));
	render_consistency(p);
	status_print_versions(p);
	if (json_get_str(p->status, "files")[0] != '\0') {
		buf_printf(p->out, "Files   ");
		format_wrapped(p, json_get_str(p->status, "files"), 9, 8);
	}
	if (json_get_str(p->status, "key_rotation")[0] != '\0') {
		buf_printf(p->out, "Keys    ");
		format_wrapped(p, json_get_str(p->status, "key_rotation"), 9, 8);
	}
}

/* Return the connectivity edge between the members from and to, or NULL. */
static const json_t *find_edge(const json_t *edges, const char *from, const char *to)
{
	const json_t *e;
	size_t i;

	json_array_foreach (edges, i, e) {
		if (strcmp(json_get_str(e, "from"), from) == 0 &&
		    strcmp(json_get_str(e, "to"), to) == 0)
			return e;
	}
	return NULL;
}

static const json_t *find_member(const struct formatter *p, const char *name)
{
	return json_find(json_object_get(p->status, "members"), "name", name);
}

static bool is_rejected(const json_t *m)
{
	return json_get_str(m, "refused")[0] != '\0';
}

/* Return the connectivity matrix label for an edge. A link that is down because of a rejected
 * connection or a dead member is not shown as a partition. */
static const char *edge_label(const struct formatter *p, const json_t *e)
{
	const json_t *up = json_object_get(e, "up");
	const json_t *from = find_member(p, json_get_str(e, "from"));

	if (json_is_true(up))
		return "ok";
	if (!json_is_false(up))
		return "?";
	if (is_rejected(from) || is_rejected(find_member(p, json_get_str(e, "to"))))
		return "REF";
	if (json_get_bool(from, "dead"))
		return "OFF";
	return json_get_bool(e, "stalled") ? "STL" : "CUT";
}

static void render_rejected_members(const struct formatter *p)
{
	const json_t *m;
	char line[LINE_MAX_BYTES];
	size_t i;

	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		const char *reason = json_get_str(m, "refused");

		if (reason[0] == '\0')
			continue;
		(void)snprintf(
		    line, sizeof line, "REF: %s is running, but the connection is rejected: %s",
		    json_get_str(m, "name"),
		    strcmp(reason, "wrong_cookie") == 0 ? "wrong cookie" : "duplicate node name");
		format_wrapped(p, line, 3, 0);
	}
}

static void render_dead_members(const struct formatter *p)
{
	const json_t *m;
	char line[LINE_MAX_BYTES];
	size_t i;

	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		if (!json_get_bool(m, "dead") || is_rejected(m))
			continue;
		(void)snprintf(line, sizeof line, "OFF: %s is dead: its process ended",
		               json_get_str(m, "name"));
		format_wrapped(p, line, 3, 0);
	}
}

static void render_link_failures(const struct formatter *p)
{
	const json_t *edges = json_object_get(p->status, "edges");
	const json_t *e;
	char line[LINE_MAX_BYTES];
	char age[32];
	size_t i;

	render_rejected_members(p);
	render_dead_members(p);
	json_array_foreach (edges, i, e) {
		if (strcmp(edge_label(p, e), "STL") == 0) {
			(void)snprintf(line, sizeof line,
			               "STL: traffic from %s to %s stalled after the opposite "
			               "direction was cut, which suggests one-way loss",
			               json_get_str(e, "from"), json_get_str(e, "to"));
			format_wrapped(p, line, 3, 0);
		}
		if (strcmp(edge_label(p, e), "CUT") != 0)
			continue;
		(void)snprintf(line, sizeof line, "seen from %s: %s has been unreachable for %s",
		               json_get_str(e, "to"), json_get_str(e, "from"),
		               format_duration_field(e, "age_ms", age, sizeof age));
		format_wrapped(p, line, 3, 0);
	}
}

/* Return true if the links between all n members are known to be up in both directions. */
static bool is_fully_connected(const json_t *edges, size_t n)
{
	const json_t *e;
	size_t up = 0;
	size_t i;

	json_array_foreach (edges, i, e)
		up += json_get_bool(e, "up");
	return up == n * (n - 1);
}

static void render_connectivity(const struct formatter *p)
{
	const json_t *members = json_object_get(p->status, "members");
	const json_t *edges = json_object_get(p->status, "edges");
	const size_t n = json_array_size(members);
	AUTO_TEXT_TABLE table = {.is_compact = true, .min_widths = {2}, .is_right_aligned = {true}};

	static_assert((int)MEMBERS_MAX < (int)TEXT_TABLE_COLUMNS_MAX, "each member has a column");
	if (n < 2 || n > MEMBERS_MAX)
		return;
	if (is_fully_connected(edges, n)) {
		buf_printf(p->out, "\nAll members can reach each other.\n");
		return;
	}
	buf_printf(p->out,
	           "\nConnectivity: row N shows which members are reachable from member N\n");
	text_table_add_row(&table, " ");
	for (size_t column = 1; column <= n; column++) {
		table.min_widths[column] = 3;
		table.is_right_aligned[column] = true;
		text_table_add_cellf(&table, "%zu", column);
	}
	for (size_t row = 0; row < n; row++) {
		const char *to = json_get_str(json_array_get(members, row), "name");

		text_table_add_row_of(&table, NULL, 0);
		text_table_add_cellf(&table, "%zu", row + 1);
		for (size_t i = 0; i < n; i++) {
			const char *from = json_get_str(json_array_get(members, i), "name");

			text_table_add_cell(
			    &table, i == row ? "." : edge_label(p, find_edge(edges, from, to)));
		}
	}
	text_table_format(&table, p->out);
	render_link_failures(p);
}

static void render_link_errors(const struct formatter *p)
{
	const json_t *list = json_object_get(p->status, "link_errors");
	const json_t *item;
	char line[LINE_MAX_BYTES];
	size_t i;

	if (json_array_size(list) > 0)
		buf_printf(p->out, "\nConnection errors\n");
	json_array_foreach (list, i, item) {
		(void)snprintf(line, sizeof line, "%s: %s", json_get_str(item, "node"),
		               json_get_str(item, "error"));
		format_wrapped(p, line, 3, 0);
	}
}

/* Render the inconsistencies that the node found between its sources of cluster information. */
static void render_inconsistencies(const struct formatter *p)
{
	const json_t *list = json_object_get(p->status, "disagreements");
	const json_t *item;
	size_t i;

	if (json_array_size(list) > 0)
		buf_printf(p->out, "\nInconsistencies\n");
	json_array_foreach (list, i, item)
		format_wrapped(p, json_string_value(item), 3, 0);
}

/* Render the limits that are nearly exhausted or have caused rejections. */
static void render_limits(const struct formatter *p)
{
	const json_t *list = json_object_get(p->status, "limits");
	const json_t *limit;
	AUTO_TEXT_TABLE table = {.indent = 3, .is_compact = true, .min_widths = {19}};
	size_t i;

	json_array_foreach (list, i, limit) {
		const long long max = json_get_int(limit, "limit");
		const long long used = json_get_int(limit, "in_use");
		const long long rejected = json_get_int(limit, "refused");
		AUTO_BUF text = buf_with_limit(SIZE_MAX);

		if (rejected == 0 && used * 100 <= max * LIMIT_WARN_PERCENT)
			continue;
		if (json_is_integer(json_object_get(limit, "in_use")))
			buf_printf(&text, "%lld of %lld in use", used, max);
		else if (strcmp(json_get_str(limit, "name"), "principal_server_rate") == 0)
			buf_printf(&text, "each server's callsPerMinute");
		else
			buf_printf(&text, "at most %lld", max);
		if (rejected > 0)
			buf_printf(&text, "; rejected or closed since startup: %lld", rejected);
		text_table_add_row(&table, json_get_str(limit, "name"), buf_text(&text));
	}
	if (table.n_cells > 0)
		buf_printf(p->out, "\nLimits\n");
	text_table_format(&table, p->out);
}

static json_t *parse_status(const struct buf *json)
{
	json_t *status = json_parse(buf_view(json));

	if (json_is_object(status) && json_get_str(status, "state")[0] != '\0')
		return status;
	json_decref(status);
	return NULL;
}

enum status cli_status_render(const struct buf *json, bool color, bool detailed, struct buf *b)
{
	json_auto_t *status = parse_status(json);
	const struct formatter p = {status, b, color};

	if (status == NULL)
		return ST_MALFORMED;
	render_state(&p);
	render_warnings(&p);
	if (detailed)
		render_details(&p);
	status_print_members(&p, has_lease(&p));
	if (detailed) {
		render_connectivity(&p);
		render_inconsistencies(&p);
		render_limits(&p);
	}
	render_link_errors(&p);
	return buf_status(b);
}

bool cli_use_color(FILE *stream)
{
	/* See hints_add_directory() for why this does not use fileno(). */
	return isatty(stream == stderr ? STDERR_FILENO : STDOUT_FILENO) &&
	       getenv("NO_COLOR") == NULL;
}

bool cli_status_has_quorum(const json_t *status)
{
	const char *state = json_get_str(status, "state");

	return strcmp(state, "serving") == 0 || strcmp(state, "degraded") == 0;
}

bool cli_status_is_serving(const struct buf *json)
{
	json_auto_t *status = parse_status(json);

	return json_get_bool(status, "serving");
}

bool cli_status_any_stalled(const struct buf *json)
{
	json_auto_t *status = parse_status(json);

	return has_stalled_member(status);
}

static bool print_status(const struct buf *json, bool color, bool detailed)
{
	AUTO_BUF b = buf_with_limit(TEXT_MAX);

	if (cli_status_render(json, color, detailed, &b) == ST_OK)
		(void)fwrite(b.base, 1, b.len, stdout);
	else
		(void)fprintf(stderr, "invalid status response from the node: %.*s\n",
		              (int)(json->len < 200 ? json->len : 200),
		              json->len == 0 ? "" : (const char *)json->base);
	(void)fflush(stdout);
	return cli_status_is_serving(json);
}

bool cli_status_print_summary(const struct buf *json, bool color)
{
	return print_status(json, color, false);
}

bool cli_status_print_cluster(const struct buf *json, bool color)
{
	return print_status(json, color, true);
}

/* Member table, version line and alarm list of the status output. */

enum { ALARM_LINE_MAX = 600 }; /* fits a sentence with two long node names */

/* All output numbers the members in name order. The number is followed by "!" if the member has
 * active alarms, or by "*" if it is the queried node. */
static bool is_reachable(const json_t *m)
{
	return json_get_bool(m, "self") || json_get_bool(m, "heard");
}

bool cli_status_has_alarm(const json_t *status, const char *word)
{
	const json_t *alarm;
	size_t i;

	json_array_foreach (json_object_get(status, "alarms"), i, alarm) {
		if (strcmp(json_get_str(alarm, "word"), word) == 0)
			return true;
	}
	return false;
}

static bool status_member_is_stalled(const json_t *member)
{
	return cli_status_has_alarm(json_object_get(member, "report"), "http_stalled") &&
	       is_reachable(member);
}

/* Return the text for the State column: the state that the member reports or, if it is unreachable,
 * why or for how long. "degraded" is shown as "serving" because the member itself is healthy. */
static const char *state_label(const json_t *status, const json_t *m, char ret[32])
{
	const char *state = json_get_str(m, "state");
	char age[32];

	if (status_member_is_stalled(m))
		return "stalled";
	if (is_reachable(m) && json_is_false(json_object_get(m, "storing")))
		return "not storing";
	if (is_reachable(m) && strcmp(state, "degraded") != 0 && strcmp(state, "serving") != 0)
		return state;
	if (is_reachable(m) && json_get_bool(json_object_get(m, "report"), "draining"))
		return "draining";
	if (is_reachable(m))
		return json_get_bool(m, "self") && is_unready_with_quorum(status) ? "not ready"
		                                                                  : "serving";
	if (json_get_str(m, "refused")[0] != '\0')
		return "refused";
	if (json_is_null(json_object_get(m, "last_contact_ms")))
		return "never seen";
	(void)snprintf(ret, 32, "lost %s",
	               format_duration_field(m, "last_contact_ms", age, sizeof age));
	return ret;
}

static const char *role_label(const json_t *m)
{
	const char *role = json_get_str(m, "role");

	/* An unreachable voter may have changed its Raft role since it last reported. */
	if (!is_reachable(m) && strcmp(role, "follower") == 0)
		return "voter";
	return strcmp(role, "learner") == 0 ? "standby" : role;
}

static void add_integer_cell(struct text_table *table, const json_t *j, const char *key)
{
	if (json_is_integer(json_object_get(j, key)))
		text_table_add_cellf(table, "%lld", json_get_int(j, key));
	else
		text_table_add_cell(table, NULL);
}

static void add_clock_cell(struct text_table *table, const json_t *m)
{
	const json_t *v = json_object_get(m, "wall_offset_ms");
	const double ms = json_number_value(v);
	char text[32] = "-";

	if (json_is_number(v) && !json_get_bool(m, "self"))
		(void)snprintf(text, sizeof text, ms > -1000 && ms < 1000 ? "%+.0f ms" : "%+.0f s",
		               ms > -1000 && ms < 1000 ? ms : ms / 1000);
	text_table_add_cell(table, text);
}

static void add_disk_cell(struct text_table *table, const json_t *report)
{
	const json_t *v = json_object_get(report, "disk_free_bytes");
	char text[32] = "-";

	if (json_is_integer(v))
		(void)format_disk_size(json_number_value(v), text, sizeof text);
	text_table_add_cell(table, text);
}

static int member_mark(const json_t *member, const json_t *report)
{
	if (json_get_int(report, "n_alarms") > 0)
		return '!';
	return json_get_bool(member, "self") ? '*' : ' ';
}

/* lag_known is true if the queried node knows the commit index. */
static void add_member_row(struct text_table *table, const json_t *status, const json_t *m,
                           size_t number, bool lag_known)
{
	const json_t *report = is_reachable(m) ? json_object_get(m, "report") : NULL;
	char state_text[32];
	const char *state = state_label(status, m, state_text);

	text_table_add_row_of(table, NULL, 0);
	text_table_add_cellf(table, "%2zu%c%s", number, member_mark(m, report),
	                     json_get_str(m, "name"));
	text_table_add_cell(table, role_label(m));
	text_table_add_colored(table, is_reachable(m) ? format_state_color(state) : "31;1", state);
	add_integer_cell(table, is_reachable(m) ? m : NULL, "stored");
	add_integer_cell(table, lag_known && is_reachable(m) ? m : NULL, "lag");
	add_disk_cell(table, report);
	add_clock_cell(table, m);
	add_integer_cell(table, report, "sessions");
}

/* With names of up to 19 characters, the table fits in 80 columns. */
static void status_print_members(const struct formatter *p, bool lag_known)
{
	AUTO_TEXT_TABLE table = {.is_compact = true,
	                         .has_color = p->color,
	                         .width_max = NODE_NAME_MAX,
	                         .min_widths = {0, 9, 11, 7, 3, 6, 7, 8},
	                         .is_right_aligned = {[3] = true, true, true, true, true}};
	const json_t *m;
	size_t i;

	text_table_add_row(&table, "   Member", "Role", "State", "Stored", "Lag", "Disk", "Clock",
	                   "Sessions");
	json_array_foreach (json_object_get(p->status, "members"), i, m)
		add_member_row(&table, p->status, m, i + 1, lag_known);
	buf_u8(p->out, '\n');
	text_table_format(&table, p->out);
}

static void status_print_versions(const struct formatter *p)
{
	const char *local_version = json_get_str(p->status, "software");
	const json_t *m;
	size_t i;

	if (local_version[0] == '\0')
		return;
	buf_printf(p->out, "Version  %s", local_version);
	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		const char *version = json_get_str(json_object_get(m, "report"), "software");

		if (is_reachable(m) && version[0] != '\0' && strcmp(version, local_version) != 0)
			buf_printf(p->out, ", but %s on %s", version, json_get_str(m, "name"));
	}
	buf_u8(p->out, '\n');
}

/* --- Alarms ---------------------------------------------------------------------------------- */

/* Return the length of "TITLE: UPSTREAM" if the alarm goes on to quote that upstream's error, or
 * else of its whole text. */
static size_t alarm_subject_length(const json_t *alarm)
{
	const char *word = json_get_str(alarm, "word");
	const char *text = json_get_str(alarm, "text");
	const char *colon = strchr(text, ':');
	const bool quotes_error =
	    strcmp(word, "upstream_down") == 0 || strcmp(word, "upstream_failing") == 0;

	if (!quotes_error || colon == NULL)
		return strlen(text);
	return (size_t)(strchrnul(colon + 1, ':') - text);
}

/* Return whether a number at this offset is an HTTP status, an exit status or a signal. */
static bool is_error_code(const char *text, size_t offset)
{
	static const char *const labels[] = {"HTTP ", "status ", "signal "};

	for (size_t i = 0; i < ARRAY_LEN(labels); i++) {
		const size_t len = strlen(labels[i]);

		if (offset >= len && strncmp(text + offset - len, labels[i], len) == 0)
			return true;
	}
	return false;
}

/* The same error of an upstream has other durations, counts, times and PIDs on each node. */
static bool alarm_matches(const json_t *alarm, const char *other)
{
	static const char digits[] = "0123456789";
	const char *start = json_get_str(alarm, "text");
	const char *text = start;
	const size_t len = alarm_subject_length(alarm);

	if (strncmp(text, other, len + 1) != 0)
		return false;
	if (strcmp(json_get_str(alarm, "word"), "upstream_failing") == 0)
		return true; /* each node quotes another of its calls */
	text += len;
	other += len;
	while (*text != '\0' && *text == *other) {
		if (is_error_code(start, (size_t)(text + 1 - start)) &&
		    strncmp(text + 1, other + 1, strspn(text + 1, digits) + 1) != 0)
			return false;
		text += 1 + strspn(text + 1, digits);
		other += 1 + strspn(other + 1, digits);
	}
	return *text == *other;
}

/* Add an alarm to the list, merging it with an existing entry for the same problem. */
static void alarm_add(json_t *all, const json_t *alarm, const char *node)
{
	const char *text = json_get_str(alarm, "text");
	json_t *entry;
	size_t i;

	json_array_foreach (all, i, entry) {
		if (alarm_matches(alarm, json_get_str(entry, "text"))) {
			(void)json_array_append_new(json_object_get(entry, "who"),
			                            json_string(node));
			return;
		}
	}
	entry = json_pack("{s:s, s:I, s:[s]}", "text", text, "since_ms",
	                  (json_int_t)json_get_int(alarm, "since_ms"), "who", node);
	(void)json_array_append_new(all, entry);
}

static void alarms_add(json_t *all, const json_t *alarms, const char *node)
{
	const json_t *alarm;
	size_t i;

	json_array_foreach (alarms, i, alarm)
		alarm_add(all, alarm, node);
}

static void alarm_print(const struct formatter *p, const json_t *alarm)
{
	const json_t *nodes = json_object_get(alarm, "who");
	const long long wall_ms = json_get_int(p->status, "wall_ms");
	char line[ALARM_LINE_MAX];
	char age[32];

	format_colored(p, "31;1", "ALARM");
	format_wrapped(p, json_get_str(alarm, "text"), 2, 4);
	if (wall_ms == 0)
		return;
	(void)snprintf(line, sizeof line, "for %s, at %s",
	               format_duration_ms((double)(wall_ms - json_get_int(alarm, "since_ms")), age,
	                                  sizeof age),
	               json_string_value(json_array_get(nodes, 0)));
	if (json_array_size(nodes) > 1)
		(void)snprintf(line + strlen(line), sizeof line - strlen(line), " and %zu more",
		               json_array_size(nodes) - 1);
	format_wrapped(p, line, 6, 0);
}

/* A member's report has only its first alarms, and counts the others. */
static void print_cut_of_alarms(const struct formatter *p, const json_t *member)
{
	const json_t *report = json_object_get(member, "report");
	const struct list_cut cut = {.items = "alarms",
	                             .shown = json_array_size(json_object_get(report, "alarms")),
	                             .option = "`erlmcp-admin status` on that node"};
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (json_get_int(report, "n_alarms") <= (json_int_t)cut.shown)
		return;
	buf_printf(&text, "On %s, ", json_get_str(member, "name"));
	list_cut_describe(&cut, &text);
	if (buf_text(&text) != NULL)
		format_wrapped(p, buf_text(&text), 0, 0);
}

static void status_print_alarms(const struct formatter *p)
{
	json_auto_t *all = json_array();
	const json_t *m;
	size_t i;

	alarms_add(all, json_object_get(p->status, "alarms"), json_get_str(p->status, "node"));
	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		if (!json_get_bool(m, "self") && is_reachable(m))
			alarms_add(all, json_object_get(json_object_get(m, "report"), "alarms"),
			           json_get_str(m, "name"));
	}
	json_array_foreach (all, i, m)
		alarm_print(p, m);
	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		if (!json_get_bool(m, "self") && is_reachable(m))
			print_cut_of_alarms(p, m);
	}
}
