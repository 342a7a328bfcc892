#include "cmd/admin/whatif.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/format.h"
#include "cli/status.h"
#include "cluster/whatif.h"
#include "cmd/admin/explain.h"
#include "config/settings.h"

enum { TEXT_MAX = 1 << 20, NAME_MAX_WIDTH = 30, SPEC_MAX = 4096 };

struct prediction {
	struct whatif_input input;
	struct whatif_faults fault;
	struct whatif_result result;
	bool live;     /* settings and members come from a running node */
	bool minority; /* that node has no quorum, so its view of its peers is unreliable */
};

/* --- Simulation input ------------------------------------------------------------------------ */

static int64_t setting_us(const json_t *settings, const char *key, int64_t default_us)
{
	const json_t *v = json_object_get(settings, key);

	return json_is_number(v) ? (int64_t)(json_number_value(v) * 1000) : default_us;
}

static size_t find_member(const struct whatif_input *q, const char *name)
{
	size_t i = 0;

	while (i < q->n && strcmp(q->members[i].name, name) != 0)
		i++;
	return i;
}

/* Load the faults that exist now. A member that is unreachable from all others is treated as dead;
 * each reported loss of heartbeats becomes a blocked link. */
static void load_current_faults(struct whatif_input *q, const json_t *members)
{
	const json_t *name;
	const json_t *m;
	size_t idx;
	size_t i;

	json_array_foreach (members, idx, m) {
		const json_t *unreachable_from = json_object_get(m, "unheard_by");

		if (idx == q->n)
			break;
		q->disk_stalled[idx] = json_get_bool(m, "disk_hangs");
		q->fenced[idx] = json_get_bool(m, "fenced");
		q->unwritable[idx] =
		    q->disk_stalled[idx] || json_is_false(json_object_get(m, "storing"));
		q->current_faults.dead[idx] =
		    q->n > 1 && json_array_size(unreachable_from) >= q->n - 1;
		json_array_foreach (unreachable_from, i, name) {
			const size_t to = find_member(q, json_string_value(name));

			if (to < q->n)
				q->current_faults.blocked[idx][to] = true;
		}
	}
}

/* Load settings and members from the running node's status, since its configuration files may have
 * changed after it started. */
static bool load_from_status(struct prediction *a, const struct buf *json)
{
	json_t *all = json_loadb((const char *)json->base, json->len, 0, NULL);
	const json_t *s = json_object_get(all, "settings");
	struct cluster_config *c = &a->input.config;
	const json_t *m;
	size_t i;

	if (!json_is_object(s)) {
		json_decref(all);
		return false;
	}
	c->quorum_size = (unsigned)json_get_int(s, "quorum_size");
	c->heartbeat_interval_us = setting_us(s, "heartbeat_ms", c->heartbeat_interval_us);
	c->detection_us = setting_us(s, "detection_ms", c->detection_us);
	c->lease_guard_us = setting_us(s, "lease_guard_ms", c->lease_guard_us);
	c->promise_max_us = setting_us(s, "promise_max_ms", c->promise_max_us);
	c->shutdown_delay_us = setting_us(s, "shutdown_delay_ms", c->shutdown_delay_us);
	c->start_period_us = setting_us(s, "start_period_ms", c->start_period_us);
	c->standby_after_us = setting_us(s, "standby_after_ms", c->standby_after_us);
	c->force_shutdown = json_get_bool(s, "force_shutdown");
	a->input.election_us = setting_us(s, "election_ms", a->input.election_us);
	a->input.term = (uint64_t)json_get_int(all, "term");
	json_array_foreach (json_object_get(all, "members"), i, m) {
		struct raft_member *v = &a->input.members[a->input.n];

		if (a->input.n == MEMBERS_MAX)
			break;
		*v = (struct raft_member){.id = ++a->input.n, .voter = json_get_bool(m, "voter")};
		(void)snprintf(v->name, sizeof v->name, "%s", json_get_str(m, "name"));
		if (json_get_bool(m, "leads"))
			a->input.leader_id = v->id;
	}
	load_current_faults(&a->input, json_object_get(all, "members"));
	a->minority = json_get_int(all, "reachable") < json_get_int(all, "needed");
	json_decref(all);
	a->live = true;
	return a->input.n > 0;
}

static void load_from_config(struct prediction *a, const struct node_config *v)
{
	for (size_t i = 0; i < v->n_expected; i++) {
		struct raft_member *m = &a->input.members[a->input.n];

		*m = (struct raft_member){.id = ++a->input.n, .voter = true};
		memcpy(m->name, v->expected[i], sizeof m->name);
	}
}

static bool ping_local_node(const struct cli *c)
{
	const struct control_request ping = {c->config.values.data_dir, "ping", NULL, 0, 2000};
	struct control_result a;

	if (control_call(&ping, &a) != ST_OK)
		return false;
	buf_close(&a.out);
	buf_close(&a.err);
	return true;
}

static void load_input(struct cli *c, struct prediction *a)
{
	struct buf json;

	config_to_cluster_config(&c->config.values, &a->input.config);
	a->input.election_us = (int64_t)c->config.values.election_ms * 1000;
	if (ping_local_node(c) && explain_fetch(c, NULL, &json) == CLI_OK) {
		(void)load_from_status(a, &json);
		buf_close(&json);
	}
	if (a->input.n == 0)
		load_from_config(a, &c->config.values);
}

/* --- Text output ----------------------------------------------------------------------------- */

static const char *member_name(const struct prediction *a, size_t idx)
{
	return a->input.members[idx].name;
}

/* Return a node's state name. An unreachable member is simulated as dead but may only be
 * partitioned, so it is shown as "away". */
static const char *member_state_name(const struct prediction *a, size_t idx)
{
	const struct whatif_node *n = &a->result.nodes[idx];

	if (n->dead)
		return a->fault.dead[idx] ? "dead" : "away";
	return cluster_state_name(n->explanation.state);
}

static void print_node_row(const struct formatter *p, const struct prediction *a, size_t idx)
{
	const struct whatif_node *n = &a->result.nodes[idx];
	const char *role = n->is_leader                  ? "leader"
	                   : a->input.members[idx].voter ? "voter"
	                                                 : "standby";
	const char *state = member_state_name(a, idx);
	char when[32] = "-";
	char reachable[32];

	if (n->fenced_us >= 0 && !n->dead)
		(void)format_duration_ms((double)n->fenced_us / 1000, when, sizeof when);
	buf_printf(p->out, "   %-*.*s  %-8s  ", NAME_MAX_WIDTH, NAME_MAX_WIDTH, member_name(a, idx),
	           role);
	format_colored(p, n->dead ? "31;1" : format_state_color(state), state);
	(void)snprintf(reachable, sizeof reachable, "%u (%u needed)", n->explanation.reachable,
	               n->explanation.needed);
	if (n->dead)
		buf_printf(p->out, "\n");
	else
		buf_printf(p->out, "%*s %-13s %10s\n",
		           (int)(strlen(state) < 9 ? 9 - strlen(state) : 0), "", reachable, when);
}

static void print_node_reason(const struct formatter *p, const struct prediction *a, size_t idx)
{
	const struct whatif_node *n = &a->result.nodes[idx];
	char heading[NODE_NAME_MAX + 256];

	if (n->dead)
		return;
	(void)snprintf(heading, sizeof heading, "%s: %s", member_name(a, idx),
	               cause_text(n->explanation.cause)->rule);
	buf_u8(p->out, '\n');
	format_wrapped(p, heading, 0, 0);
	format_wrapped(p, n->explanation.reason, 2, 0);
	if (n->explanation.countdown_left_us >= 0 && a->input.config.force_shutdown)
		buf_printf(p->out, "  It shuts down %" PRId64 " s later (FORCE_SHUTDOWN).\n",
		           a->input.config.shutdown_delay_us / 1000000);
}

static unsigned count_serving(const struct prediction *a)
{
	unsigned n = 0;

	for (size_t i = 0; i < a->result.n; i++) {
		const struct whatif_node *node = &a->result.nodes[i];

		n += !node->dead && (node->explanation.state == CLUSTER_SERVING ||
		                     node->explanation.state == CLUSTER_DEGRADED);
	}
	return n;
}

static const char *outage_reason(const struct prediction *a)
{
	if (a->result.blocked_on_disks)
		return "a new leader must commit an entry, but too few disks are writable";
	for (size_t i = 0; i < a->input.n; i++) {
		if (a->input.disk_stalled[i])
			return "no side has a majority of members with working disks";
	}
	return "no side has a majority";
}

/* Return how many more voters the leader can lose and keep a quorum. Voters with a stalled disk are
 * not counted. */
static unsigned failure_tolerance(const struct prediction *a, const struct whatif_node *leader)
{
	unsigned n = leader->explanation.reachable;

	for (size_t i = 0; i < a->input.n; i++)
		n -= leader->reaches[i] && a->input.members[i].voter && a->input.disk_stalled[i];
	return n > leader->explanation.needed ? n - leader->explanation.needed : 0;
}

static void print_outcome(const struct formatter *p, const struct prediction *a)
{
	const struct whatif_node *l;
	char when[32];

	if (a->result.leader < 0) {
		format_colored(p, "31;1", "No node would serve");
		buf_printf(p->out, ": %s.\n", outage_reason(a));
		return;
	}
	l = &a->result.nodes[a->result.leader];
	format_colored(p, a->result.can_write ? "32;1" : "33;1", "The cluster would keep serving");
	buf_printf(p->out, ", on %u of %zu nodes.\n", count_serving(a), a->result.n);
	if (!a->result.can_write) {
		format_colored(p, "31;1", "Only reads would succeed");
		buf_printf(p->out, ": writes would block, writable disks: %u.\n",
		           a->result.n_writable);
	}
	buf_printf(p->out, "Leader: %s", member_name(a, (size_t)a->result.leader));
	if (l->elected_us >= 0)
		buf_printf(p->out, ", elected about %s after the failure\n",
		           format_duration_ms((double)l->elected_us / 1000, when, sizeof when));
	else
		buf_printf(p->out, ", as before\n");
	if (failure_tolerance(a, l) == 0)
		buf_printf(p->out, "Losing one more voter would cause an outage.\n");
	else
		buf_printf(p->out, "The cluster could lose %u more voter%s.\n",
		           failure_tolerance(a, l), failure_tolerance(a, l) == 1 ? "" : "s");
}

static void print_advice(const struct formatter *p, const struct prediction *a)
{
	char heading[NODE_NAME_MAX + 64];

	if (a->result.promotion[0] != '\0') {
		char duration[32];

		buf_printf(p->out, "\nAfter %s (standby_after) a standby takes over:\n",
		           format_duration_ms((double)a->input.config.standby_after_us / 1000,
		                              duration, sizeof duration));
		format_wrapped(p, a->result.promotion, 2, 0);
	}
	for (size_t i = 0; i < a->result.n; i++) {
		if (a->result.leave_reply[i][0] == '\0')
			continue;
		(void)snprintf(heading, sizeof heading, "\n`cluster leave %s` would report:\n",
		               member_name(a, i));
		buf_printf(p->out, "%s", heading);
		format_wrapped(p, a->result.leave_reply[i], 2, 0);
	}
}

/* Print the faults that already exist before the simulated one. */
static void print_current_faults(const struct formatter *p, const struct prediction *a)
{
	for (size_t i = 0; i < a->input.n; i++) {
		if (a->input.current_faults.dead[i])
			buf_printf(p->out, "%s is already unreachable (down or partitioned).\n",
			           member_name(a, i));
		else if (a->input.disk_stalled[i])
			buf_printf(p->out, "The disk of %s is stalled, so it cannot vote.\n",
			           member_name(a, i));
		else if (a->input.unwritable[i])
			buf_printf(p->out, "%s currently cannot write to its log.\n",
			           member_name(a, i));
		for (size_t j = 0; j < a->input.n; j++) {
			if (a->input.current_faults.blocked[i][j] &&
			    !a->input.current_faults.dead[i] && !a->input.current_faults.dead[j])
				buf_printf(p->out, "%s receives no heartbeats from %s.\n",
				           member_name(a, j), member_name(a, i));
		}
	}
}

static void print_input_source(const struct formatter *p, const struct prediction *a)
{
	format_wrapped(
	    p,
	    a->live
	        ? "Simulated with the running node's settings and the current state of the members."
	        : "The node is not running: simulated with its configuration files and the "
	          "expected members.",
	    0, 0);
}

static void format_report(const struct formatter *p, const struct prediction *a)
{
	char when[32];

	if (a->minority)
		buf_printf(
		    p->out,
		    "This node has no quorum. Assuming that the unreachable members are up:\n");
	print_outcome(p, a);
	buf_printf(p->out, "\n%s after the failure:\n",
	           format_duration_ms((double)a->result.elapsed_us / 1000, when, sizeof when));
	buf_printf(p->out, "   %-*s  %-8s  %-9s %-13s %10s\n", NAME_MAX_WIDTH, "Member", "Role",
	           "State", "Reachable", "Fenced at");
	for (size_t i = 0; i < a->result.n; i++)
		print_node_row(p, a, i);
	for (size_t i = 0; i < a->result.n; i++)
		print_node_reason(p, a, i);
	print_advice(p, a);
	buf_u8(p->out, '\n');
	print_current_faults(p, a);
	print_input_source(p, a);
}

/* --- JSON output ----------------------------------------------------------------------------- */

static json_t *duration_ms_json(int64_t us)
{
	return us < 0 ? json_null() : json_real((double)us / 1000.0);
}

static json_t *reachable_json(const struct prediction *a, const struct whatif_node *n)
{
	json_t *list = json_array();

	for (size_t i = 0; i < a->result.n; i++) {
		if (n->reaches[i])
			(void)json_array_append_new(list, json_string(member_name(a, i)));
	}
	return list;
}

static json_t *node_json(const struct prediction *a, size_t idx)
{
	const struct whatif_node *n = &a->result.nodes[idx];

	if (n->dead)
		return json_pack("{s:s, s:b, s:s}", "name", member_name(a, idx), "voter",
		                 a->input.members[idx].voter, "state", member_state_name(a, idx));
	return json_pack(
	    "{s:s, s:b, s:s, s:b, s:s, s:s, s:i, s:i, s:o, s:o, s:o, s:o, s:o}", "name",
	    member_name(a, idx), "voter", a->input.members[idx].voter, "state",
	    member_state_name(a, idx), "leads", n->is_leader, "cause",
	    cause_text(n->explanation.cause)->name, "why", n->explanation.reason, "reachable",
	    (int)n->explanation.reachable, "needed", (int)n->explanation.needed, "reaches",
	    reachable_json(a, n), "fenced_after_ms", duration_ms_json(n->fenced_us), "led_after_ms",
	    duration_ms_json(n->elected_us), "countdown_left_ms",
	    duration_ms_json(n->explanation.countdown_left_us), "leave",
	    a->result.leave_reply[idx][0] == '\0' ? json_null()
	                                          : json_string(a->result.leave_reply[idx]));
}

static int print_json(const struct prediction *a)
{
	json_t *nodes = json_array();
	const int leader = a->result.leader;
	json_t *root;

	for (size_t i = 0; i < a->result.n; i++)
		(void)json_array_append_new(nodes, node_json(a, i));
	root = json_pack(
	    "{s:i, s:b, s:b, s:b, s:b, s:o, s:i, s:o, s:o}", "version", 1, "live", a->live,
	    "minority", a->minority, "survives", leader >= 0, "writes", a->result.can_write,
	    "leader", leader < 0 ? json_null() : json_string(member_name(a, (size_t)leader)),
	    "serving", (int)count_serving(a), "standby",
	    a->result.promotion[0] == '\0' ? json_null() : json_string(a->result.promotion),
	    "nodes", nodes);
	if (root == NULL)
		return CLI_FAILED;
	(void)json_dumpf(root, stdout, JSON_COMPACT);
	(void)printf("\n");
	json_decref(root);
	return CLI_OK;
}

static int print_text(const struct prediction *a)
{
	struct buf b;
	const struct formatter p = {NULL, &b, cli_use_color(stdout)};
	int code = CLI_OK;

	buf_init(&b, TEXT_MAX);
	format_report(&p, a);
	if (buf_status(&b) == ST_OK)
		(void)fwrite(b.base, 1, b.len, stdout);
	else
		code = CLI_FAILED;
	buf_close(&b);
	return code;
}

static int run_prediction(struct cli *c, struct prediction *a, const char *spec, bool json)
{
	char error[WHATIF_TEXT_MAX] = "out of memory";

	load_input(c, a);
	if (whatif_parse(&a->input, spec, &a->fault, error) != ST_OK) {
		(void)fprintf(stderr, "%s: %s\n", c->program, error);
		return CLI_USAGE;
	}
	if (whatif_run(&a->input, &a->fault, &a->result, error) != ST_OK) {
		(void)fprintf(stderr, "%s: invalid settings: %s\n", c->program, error);
		return CLI_CONFIG;
	}
	return json ? print_json(a) : print_text(a);
}

int whatif_show(struct cli *c, int argc, char **argv)
{
	struct prediction *a = calloc(1, sizeof *a);
	char spec[SPEC_MAX] = "";
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	for (int i = 0; i < argc; i++) {
		const size_t len = strlen(spec);

		if (strncmp(argv[i], "--", 2) != 0)
			(void)snprintf(spec + len, sizeof spec - len, "%s ", argv[i]);
	}
	if (code == CLI_OK)
		code = a == NULL ? CLI_FAILED
		                 : run_prediction(c, a, spec, cli_has_flag(argc, argv, "--json"));
	config_close(&c->config);
	free(a);
	return code;
}
