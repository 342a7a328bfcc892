/* Writes cluster events to the log and the flight recorder.
 *
 * The log lines specified by runbook RB-008 must appear verbatim after the timestamp, because
 * scripts and operators grep for them. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "node/metrics/node_metrics.h"
#include "node/node_internal.h"
#include "node/start_check.h"
#include "node/status/explain.h"
#include "node/status/explain_json.h"

/* Add the peer's clock offset, estimated from heartbeats, to the current event. It is used to align
 * the two nodes' flight recorders. */
static void record_clock_offset(struct node *n, const char *peer)
{
	const struct clock_offset clock = core_clock_offset(n->core, peer);

	if (clock.error_us < 0)
		return;
	recorder_add_int(n->recorder, "offset_us", clock.us);
	recorder_add_int(n->recorder, "error_us", clock.error_us);
}

/* Add the inputs that caused a state transition to the current flight recorder event. */
static void record_transition_inputs(struct node *n, const struct cluster_explanation *e)
{
	recorder_add_string(n->recorder, "cause", cause_text(e->cause)->name);
	recorder_add_string(n->recorder, "leader", e->confirmed_leader);
	recorder_add_int(n->recorder, "leader_term", (int64_t)e->confirmed_term);
	recorder_add_int(n->recorder, "counted", e->counted);
	recorder_add_int(n->recorder, "voters", (int64_t)e->n_voters);
	if (e->lease_left_us != INT64_MIN)
		recorder_add_int(n->recorder, "lease_us", e->lease_left_us);
}

static void record_event(struct node *n, const char *event, const struct core_event *ev)
{
	const int64_t boot_us = node_now_us(NULL);

	recorder_begin(n->recorder, event, boot_us, node_wall_ms(NULL));
	if (ev->peer != NULL && ev->peer[0] != '\0')
		recorder_add_string(n->recorder, "peer", ev->peer);
	if (ev->type == CORE_EV_MEMBER)
		record_clock_offset(n, ev->peer);
	if (ev->type == CORE_EV_MEMBER && ev->force)
		recorder_add_int(n->recorder, "dead", 1);
	else if (ev->type == CORE_EV_MEMBER && !ev->up)
		recorder_add_int(n->recorder, "silent_us", ev->span_us);
	if (ev->type == CORE_EV_STATE && n->decision != NULL)
		record_transition_inputs(n, &n->decision->inputs);
	if (ev->type == CORE_EV_STATE) {
		recorder_add_string(n->recorder, "from", cluster_state_name(ev->from));
		recorder_add_string(n->recorder, "to", cluster_state_name(ev->to));
		recorder_add_int(n->recorder, "reachable", ev->reachable);
		recorder_add_int(n->recorder, "needed", ev->needed);
	}
	if (ev->term != 0)
		recorder_add_int(n->recorder, "term", (int64_t)ev->term);
	recorder_add_int(n->recorder, "up", ev->up ? 1 : 0);
	if (ev->type == CORE_EV_SHUTDOWN)
		recorder_add_int(n->recorder, "force", ev->force ? 1 : 0);
	if (ev->text != NULL && ev->text[0] != '\0')
		recorder_add_string(n->recorder, "why", ev->text);
	recorder_end(n->recorder);
}

static void log_minority(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_WARNING, "⚠️  MINORITY PARTITION DETECTED");
	log_line(n->log, LOG_WARNING, "Reachable nodes: %u (need %u for majority)", ev->reachable,
	         ev->needed);
}

static void log_majority(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "✅ MAJORITY PARTITION: Continue operations");
	log_line(n->log, LOG_INFO, "This node is part of the majority partition (%u >= %u)",
	         ev->reachable, ev->needed);
}

/* On entering a serving state, record the clock offset of each reachable peer. Their heartbeats are
 * recent at that point. */
static void record_peer_clocks(struct node *n, const struct core_event *ev)
{
	char names[MEMBERS_MAX][NODE_NAME_MAX];
	size_t n_names;

	if (ev->to != CLUSTER_SERVING && ev->to != CLUSTER_DEGRADED)
		return;
	n_names = core_reachable_members(n->core, names, MEMBERS_MAX);
	for (size_t i = 0; i < n_names; i++) {
		if (strcmp(names[i], n->config->node_name) == 0)
			continue;
		recorder_begin(n->recorder, "clock", node_now_us(NULL), node_wall_ms(NULL));
		recorder_add_string(n->recorder, "peer", names[i]);
		record_clock_offset(n, names[i]);
		recorder_end(n->recorder);
	}
}

static void notify_service_manager(const struct node *n, const struct core_event *ev)
{
	char line[LOG_LINE_MAX];

	(void)snprintf(line, sizeof line, "%s: %s", cluster_state_name(ev->to), ev->text);
	notify_status(n->notifier, line);
}

static void on_state_change(struct node *n, const struct core_event *ev)
{
	if ((ev->to == CLUSTER_SERVING || ev->to == CLUSTER_DEGRADED) && n->first_served_us == 0)
		n->first_served_us = node_now_us(NULL);
	log_line(n->log, ev->to == CLUSTER_FENCED ? LOG_WARNING : LOG_INFO, "State %s -> %s: %s",
	         cluster_state_name(ev->from), cluster_state_name(ev->to), ev->text);
	node_save_transition(n, ev);
	notify_service_manager(n, ev);
	record_event(n, "state", ev);
	record_peer_clocks(n, ev);
	if (ev->to == CLUSTER_STOPPED)
		node_stop(n, EXIT_REMOVED, ev->text);
}

static void on_member_reachability(struct node *n, const struct core_event *ev)
{
	if (ev->up)
		log_line(n->log, LOG_INFO, "Node '%s' connected", ev->peer);
	else
		log_line(n->log, LOG_WARNING, "Node '%s' lost: %s", ev->peer, ev->text);
	record_event(n, "member", ev);
}

/* Return the most likely cause of an event loop stall, as a static string. */
static const char *pause_reason(const struct node *n, const struct core_event *ev)
{
	if (storage_blocked_us(n->storage, ev->span_us) >= ev->span_us / 2)
		return "blocked on disk I/O while storing its term or vote";
	if (ev->work_us >= ev->span_us / 2)
		return "blocked on disk I/O";
	return node_cpu_us() - n->cpu_us >= ev->span_us / 2
	           ? "a long-running operation blocked the event loop"
	           : "the process was not scheduled (stopped, suspended or starved of CPU)";
}

/* Report an event loop stall, so that the unreachable members and expired leases logged after it
 * are not blamed on the network. */
static void on_paused(struct node *n, const struct core_event *ev)
{
	const char *reason = pause_reason(n, ev);

	n->paused_ms = ev->span_us / 1000;
	n->resumed_us = node_now_us(NULL);
	log_line(n->log, LOG_WARNING,
	         "This node was paused for %lld ms and processed no heartbeats: %s",
	         (long long)n->paused_ms, reason);
	recorder_begin(n->recorder, "paused", n->resumed_us, node_wall_ms(NULL));
	recorder_add_int(n->recorder, "span_us", ev->span_us);
	recorder_add_string(n->recorder, "why", reason);
	recorder_end(n->recorder);
	core_schedule_report(n->core);
}

static void on_countdown(struct node *n, const struct core_event *ev)
{
	const long long delay = n->config->shutdown_delay_ms / 1000;
	const long long remaining = ev->span_us / 1000000;
	const char *start_period_note =
	    remaining > delay ? ", after the rest of ERLMCP_START_PERIOD" : "";

	/* The countdown starts once the node is certain to be in a minority: it is fenced and too
	 * few members are reachable. */
	if (ev->up)
		log_minority(n, ev);

	if (!ev->up)
		log_line(n->log, LOG_INFO, "%s: %u members reachable, quorum is %u",
		         n->countdown_expired ? "Minority partition healed"
		                              : "Minority countdown aborted",
		         ev->reachable, ev->needed);
	else if (n->config->force_shutdown)
		log_line(n->log, LOG_WARNING,
		         "Minority countdown: this node stops in %lld s unless the "
		         "network heals (SHUTDOWN_DELAY=%lld%s)",
		         remaining, delay, start_period_note);
	else
		log_line(n->log, LOG_INFO,
		         "Minority countdown (dry run): FORCE_SHUTDOWN=false, this node "
		         "would stop in %lld s (SHUTDOWN_DELAY=%lld%s)",
		         remaining, delay, start_period_note);
	n->countdown_expired = false;
	record_event(n, "countdown", ev);
}

static void on_postponed(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "Minority countdown extended by %lld ms: %s",
	         (long long)(ev->span_us / 1000), ev->text);
}

static void on_shutdown(struct node *n, const struct core_event *ev)
{
	record_event(n, "shutdown", ev);
	n->countdown_expired = true;
	if (!ev->force) {
		log_line(n->log, LOG_WARNING,
		         "Dry run: this minority node would shut down now; set FORCE_SHUTDOWN=true "
		         "to enable the shutdown");
		return;
	}
	log_line(n->log, LOG_WARNING, "Shutting down minority partition...");
	node_stop(n, EXIT_MINORITY, "minority partition for longer than SHUTDOWN_DELAY");
}

/* Return the index of the active alarm that matches ev, or n->n_alarms if there is none. */
static size_t find_alarm(const struct node *n, const struct core_event *ev)
{
	size_t i = 0;

	while (i < n->n_alarms &&
	       (n->alarms[i].alarm != ev->alarm || strcmp(n->alarms[i].peer, ev->peer) != 0))
		i++;
	return i;
}

static void raise_alarm(struct node *n, const struct core_event *ev)
{
	struct active_alarm *a;

	if (find_alarm(n, ev) < n->n_alarms)
		return;
	n->alarms = xreallocarray(n->alarms, n->n_alarms + 1, sizeof *a);
	a = &n->alarms[n->n_alarms++];
	/* Peers receive only the first few alarms, and `cluster status` depends on this one. */
	if (ev->alarm == ALARM_HTTP_STALLED) {
		memmove(n->alarms + 1, n->alarms, (n->n_alarms - 1) * sizeof *a);
		a = n->alarms;
	}
	a->alarm = ev->alarm;
	(void)snprintf(a->peer, sizeof a->peer, "%s", ev->peer);
	(void)snprintf(a->text, sizeof a->text, "%s", ev->text);
	a->since_ms = node_wall_ms(NULL);
}

static void on_alarm(struct node *n, const struct core_event *ev)
{
	const size_t pos = find_alarm(n, ev);

	if (ev->up) {
		raise_alarm(n, ev);
		log_line(n->log, LOG_ERROR, "ALARM: %s", ev->text);
	} else {
		if (pos < n->n_alarms)
			n->alarms[pos] = n->alarms[--n->n_alarms];
		log_line(n->log, LOG_INFO, "Alarm cleared: %s", ev->text);
	}
	core_schedule_report(n->core);
	record_event(n, "alarm", ev);
}

static void on_fatal(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_ERROR,
	         "FATAL: %s; stopping to avoid sending or writing inconsistent data", ev->text);
	record_event(n, "fatal", ev);
	node_stop(n, EXIT_DISK, ev->text);
}

void node_log_unsupported_version(struct node *n)
{
	const uint32_t version = store_unsupported_version(core_store(n->core));
	AUTO_ERROR error = {0};

	if (start_check_state_version(n->config, version, &error) != ST_OK)
		log_line(n->log, LOG_ERROR, "REFUSED: %s. %s. Nothing was changed", error.message,
		         error.fix);
}

static void on_unsupported_version(struct node *n, const struct core_event *ev)
{
	node_log_unsupported_version(n);
	record_event(n, "refused", ev);
	node_stop(n, EXIT_CONFIG, ev->text);
}

static void on_trace(struct node *n, const struct core_event *ev)
{
	static const enum log_level levels[] = {LOG_ERROR, LOG_ERROR, LOG_WARNING, LOG_DEBUG};

	log_line(n->log, ev->level >= 0 && ev->level < 4 ? levels[ev->level] : LOG_DEBUG, "%s",
	         ev->text);
}

static void log_expected_members(struct node *n)
{
	AUTO_BUF names = buf_with_limit(MEMBERS_MAX * NODE_NAME_MAX + 64);
	size_t i;

	for (i = 0; i < n->config->n_expected; i++)
		buf_printf(&names, "%s%s", i == 0 ? "" : ", ", n->config->expected[i]);
	if (buf_text(&names) != NULL)
		log_line(n->log, LOG_INFO, "Expected members: %s; ERLMCP_QUORUM_SIZE is %u",
		         buf_text(&names), n->config->quorum_size);
}

void node_log_start(struct node *n)
{
	const struct identity *id = core_identity(n->core);
	char warning[LOG_LINE_MAX];

	log_line(n->log, LOG_INFO, "erlmcp %s: node '%s' is up, distribution port %u, data in %s",
	         ERLMCP_VERSION, n->config->node_name, net_port(n->net), n->config->data_dir);
	if (n->config->standalone)
		log_line(n->log, LOG_WARNING,
		         "Running as a single-node cluster without fault tolerance: neither "
		         "ERLMCP_SEED_NODES nor ERLMCP_QUORUM_SIZE is set");
	else
		log_expected_members(n);
	if (id->state == IDENTITY_EMPTY &&
	    config_quorum_warning(n->config, warning, sizeof warning))
		log_line(n->log, LOG_WARNING, "configuration: %s", warning);
	if (id->state != IDENTITY_EMPTY)
		log_line(n->log, LOG_INFO,
		         "Member of cluster %016llx, boot count %llu for this data directory",
		         (unsigned long long)id->cluster_id, (unsigned long long)id->boot);
	recorder_begin(n->recorder, "start", node_now_us(NULL), node_wall_ms(NULL));
	recorder_add_string(n->recorder, "version", ERLMCP_VERSION);
	recorder_add_string(n->recorder, "node", n->config->node_name);
	recorder_add_int(n->recorder, "boot", (int64_t)id->boot);
	recorder_add_int(n->recorder, "empty", id->state == IDENTITY_EMPTY);
	recorder_end(n->recorder);
}

void node_on_peer_unreachable(void *arg, const char *peer, enum net_obstacle obstacle,
                              const char *reason)
{
	static const char *const remedies[] = {
	    [NET_OBSTACLE_OTHER] = "",
	    [NET_OBSTACLE_HOST_NOT_FOUND] = ". Is its host up? If so, correct the name in "
	                                    "ERLMCP_SEED_NODES, or add it to DNS or /etc/hosts",
	    [NET_OBSTACLE_DNS_TIMEOUT] = ". Check that the DNS server is running and reachable, or "
	                                 "add the members to /etc/hosts",
	    [NET_OBSTACLE_NOT_REGISTERED] = ". Start the node on that host",
	    [NET_OBSTACLE_EPMD_TIMEOUT] =
	        ". Is its host up? Are ports 4369 and 9100-9105 open between the members?",
	    [NET_OBSTACLE_STALLED] = ". Check its disk and processors",
	};
	const struct node *n = arg;

	log_line(n->log, LOG_INFO, "Waiting for '%s': %s%s", peer, reason, remedies[obstacle]);
}

/* Report that the leader's process has exited, which explains why failover starts before the
 * timeout. */
static void on_leader_dead(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO,
	         "Leader '%s' (term %llu) has exited, as reported by its host; failing over "
	         "without waiting for the timeout",
	         ev->peer, (unsigned long long)ev->term);
	record_event(n, "leader_dead", ev);
}

static void on_leader(struct node *n, const struct core_event *ev)
{
	if (ev->peer[0] == '\0')
		log_line(n->log, LOG_INFO, "No known leader as of term %llu",
		         (unsigned long long)ev->term);
	else
		log_line(n->log, LOG_INFO, "Leader of term %llu: %s", (unsigned long long)ev->term,
		         ev->peer);
	record_event(n, "leader", ev);
}

static void on_vote(struct node *n, const struct core_event *ev)
{
	record_event(n, "vote", ev);
}

static void on_bootstrapped(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "%s", ev->text);
	record_event(n, "bootstrapped", ev);
}

static void on_membership_change(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "Members: %s", ev->text);
	record_event(n, "change", ev);
}

static void on_sync(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "Synchronization: %s", ev->text);
	record_event(n, "sync", ev);
}

static void on_snapshot(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "Snapshot: %s", ev->text);
}

void node_on_core_event(void *arg, const struct core_event *ev)
{
	static void (*const handlers[])(struct node * n, const struct core_event *ev) = {
	    [CORE_EV_STATE] = on_state_change,
	    [CORE_EV_MEMBER] = on_member_reachability,
	    [CORE_EV_LEADER] = on_leader,
	    [CORE_EV_VOTE] = on_vote,
	    [CORE_EV_LEADER_DEAD] = on_leader_dead,
	    [CORE_EV_QUORUM] = log_majority,
	    [CORE_EV_STALLED] = on_paused,
	    [CORE_EV_COUNTDOWN] = on_countdown,
	    [CORE_EV_POSTPONED] = on_postponed,
	    [CORE_EV_SHUTDOWN] = on_shutdown,
	    [CORE_EV_ALARM] = on_alarm,
	    [CORE_EV_BOOTSTRAPPED] = on_bootstrapped,
	    [CORE_EV_MEMBERSHIP] = on_membership_change,
	    [CORE_EV_SYNC] = on_sync,
	    [CORE_EV_SNAPSHOT] = on_snapshot,
	    [CORE_EV_TRACE] = on_trace,
	    [CORE_EV_FATAL] = on_fatal,
	    [CORE_EV_INCOMPATIBLE] = on_unsupported_version,
	};
	struct node *n = arg;

	assert(ev->type < ARRAY_LEN(handlers));
	node_metrics_on_event(n, ev);
	if (ev->type == CORE_EV_STATE || ev->type == CORE_EV_MEMBERSHIP)
		n->keepers.check_due_us = 0;
	handlers[ev->type](n, ev);
}

void node_set_alarm(struct node *n, enum alarm alarm, const char *detail)
{
	char text[ALARM_TEXT_MAX];
	const struct core_event ev = {
	    .type = CORE_EV_ALARM, .alarm = alarm, .up = detail != NULL, .peer = "", .text = text};
	const size_t pos = find_alarm(n, &ev);

	(void)snprintf(text, sizeof text, "%.60s%s%.940s", alarm_title(alarm), ev.up ? ": " : "",
	               ev.up ? detail : "");
	if (ev.up != (pos < n->n_alarms))
		node_on_core_event(n, &ev);
	else if (ev.up)
		memcpy(n->alarms[pos].text, text, sizeof text);
}
