/* Writes cluster events to the log and the flight recorder.
 *
 * The log lines specified by runbook RB-008 must appear verbatim after the timestamp, because
 * scripts and operators grep for them. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "node/explain.h"
#include "node/explain_json.h"
#include "node/node_internal.h"
#include "node/node_metrics.h"

/* Add the peer's clock offset, estimated from heartbeats, to the current event. It is used to align
 * the two nodes' flight recorders. */
static void record_clock(struct node *n, const char *peer)
{
	const struct clock_offset clock = core_clock(n->core, peer);

	if (clock.error_us < 0)
		return;
	recorder_int(n->recorder, "offset_us", clock.us);
	recorder_int(n->recorder, "error_us", clock.error_us);
}

/* Add the inputs that caused a state transition to the current flight recorder event. */
static void record_inputs(struct node *n, const struct cluster_explanation *e)
{
	recorder_text(n->recorder, "cause", cause_text(e->cause)->word);
	recorder_text(n->recorder, "leader", e->confirmed);
	recorder_int(n->recorder, "leader_term", (int64_t)e->confirmed_term);
	recorder_int(n->recorder, "counted", e->counted);
	recorder_int(n->recorder, "voters", (int64_t)e->n_votes);
	if (e->lease_left_us != INT64_MIN)
		recorder_int(n->recorder, "lease_us", e->lease_left_us);
}

static void record(struct node *n, const char *event, const struct core_event *ev)
{
	const int64_t boot_us = node_now_us(NULL);

	recorder_begin(n->recorder, event, boot_us, node_wall_ms(NULL));
	if (ev->peer != NULL && ev->peer[0] != '\0')
		recorder_text(n->recorder, "peer", ev->peer);
	if (ev->type == CORE_MEMBER)
		record_clock(n, ev->peer);
	if (ev->type == CORE_MEMBER && ev->force)
		recorder_int(n->recorder, "dead", 1);
	else if (ev->type == CORE_MEMBER && !ev->up)
		recorder_int(n->recorder, "silent_us", ev->span_us);
	if (ev->type == CORE_STATE && n->decision != NULL)
		record_inputs(n, &n->decision->inputs);
	if (ev->type == CORE_STATE) {
		recorder_text(n->recorder, "from", cluster_state_name(ev->from));
		recorder_text(n->recorder, "to", cluster_state_name(ev->to));
		recorder_int(n->recorder, "reachable", ev->reachable);
		recorder_int(n->recorder, "needed", ev->needed);
	}
	if (ev->term != 0)
		recorder_int(n->recorder, "term", (int64_t)ev->term);
	recorder_int(n->recorder, "up", ev->up ? 1 : 0);
	if (ev->type == CORE_SHUTDOWN)
		recorder_int(n->recorder, "force", ev->force ? 1 : 0);
	if (ev->text != NULL && ev->text[0] != '\0')
		recorder_text(n->recorder, "why", ev->text);
	recorder_end(n->recorder);
}

static void say_minority(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_WARNING, "⚠️  MINORITY PARTITION DETECTED");
	log_line(n->log, LOG_WARNING, "Reachable nodes: %u (need %u for majority)", ev->reachable,
	         ev->needed);
}

static void say_majority(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "✅ MAJORITY PARTITION: Continue operations");
	log_line(n->log, LOG_INFO, "This node is part of the majority partition (%u >= %u)",
	         ev->reachable, ev->needed);
}

/* On entering a serving state, record the clock offset of each reachable peer. Their heartbeats are
 * recent at that point. */
static void record_clocks(struct node *n, const struct core_event *ev)
{
	char names[MEMBERS_MAX][NODE_NAME_MAX];
	size_t n_names;

	if (ev->to != CLUSTER_SERVING && ev->to != CLUSTER_DEGRADED)
		return;
	n_names = core_members_in_sight(n->core, names, MEMBERS_MAX);
	for (size_t i = 0; i < n_names; i++) {
		if (strcmp(names[i], n->config->node_name) == 0)
			continue;
		recorder_begin(n->recorder, "clock", node_now_us(NULL), node_wall_ms(NULL));
		recorder_text(n->recorder, "peer", names[i]);
		record_clock(n, names[i]);
		recorder_end(n->recorder);
	}
}

static void tell_manager(const struct node *n, const struct core_event *ev)
{
	char line[LOG_LINE_MAX];

	(void)snprintf(line, sizeof line, "%s: %s", cluster_state_name(ev->to), ev->text);
	notify_status(n->manager, line);
}

static void on_state(struct node *n, const struct core_event *ev)
{
	if ((ev->to == CLUSTER_SERVING || ev->to == CLUSTER_DEGRADED) && n->served_us == 0)
		n->served_us = node_now_us(NULL);
	log_line(n->log, ev->to == CLUSTER_FENCED ? LOG_WARNING : LOG_INFO, "State %s -> %s: %s",
	         cluster_state_name(ev->from), cluster_state_name(ev->to), ev->text);
	node_note_decision(n, ev);
	tell_manager(n, ev);
	record(n, "state", ev);
	record_clocks(n, ev);
	if (ev->to == CLUSTER_STOPPED)
		node_stop(n, EXIT_REMOVED, ev->text);
}

static void on_member(struct node *n, const struct core_event *ev)
{
	if (ev->up)
		log_line(n->log, LOG_INFO, "Node '%s' connected", ev->peer);
	else
		log_line(n->log, LOG_WARNING, "Node '%s' lost: %s", ev->peer, ev->text);
	record(n, "member", ev);
}

/* Return the most likely cause of an event loop stall, as a static string. */
static const char *pause_reason(const struct node *n, const struct core_event *ev)
{
	if (ev->work_us >= ev->span_us / 2)
		return "it waited for its disk";
	return node_cpu_us() - n->cpu_us >= ev->span_us / 2
	           ? "one piece of work took so long"
	           : "its process did not run (stopped, suspended, or no CPU time left)";
}

/* Report an event loop stall, so that the unreachable members and expired leases logged after it
 * are not blamed on the network. */
static void on_paused(struct node *n, const struct core_event *ev)
{
	const char *why = pause_reason(n, ev);

	n->paused_ms = ev->span_us / 1000;
	n->resumed_us = node_now_us(NULL);
	log_line(n->log, LOG_WARNING, "This node was paused for %lld ms and heard nobody: %s",
	         (long long)n->paused_ms, why);
	recorder_begin(n->recorder, "paused", n->resumed_us, node_wall_ms(NULL));
	recorder_int(n->recorder, "span_us", ev->span_us);
	recorder_text(n->recorder, "why", why);
	recorder_end(n->recorder);
	core_report_soon(n->core);
}

static void on_countdown(struct node *n, const struct core_event *ev)
{
	const long long delay = n->config->shutdown_delay_ms / 1000;
	const long long left = ev->span_us / 1000000;
	const char *early = left > delay ? ", after the rest of ERLMCP_START_PERIOD" : "";

	/* The countdown starts once the node is certain to be in a minority: it is fenced and too
	 * few members are reachable. */
	if (ev->up)
		say_minority(n, ev);

	if (!ev->up)
		log_line(n->log, LOG_INFO, "%s: %u of the members are in sight, %u are needed",
		         n->countdown_over ? "Minority partition is over"
		                           : "Minority countdown aborted",
		         ev->reachable, ev->needed);
	else if (n->config->force_shutdown)
		log_line(n->log, LOG_WARNING,
		         "Minority countdown: this node stops in %lld s unless the "
		         "network heals (SHUTDOWN_DELAY=%lld%s)",
		         left, delay, early);
	else
		log_line(n->log, LOG_INFO,
		         "Minority countdown (dry run): FORCE_SHUTDOWN=false, this node "
		         "would stop in %lld s (SHUTDOWN_DELAY=%lld%s)",
		         left, delay, early);
	n->countdown_over = false;
	record(n, "countdown", ev);
}

static void on_shutdown(struct node *n, const struct core_event *ev)
{
	record(n, "shutdown", ev);
	n->countdown_over = true;
	if (!ev->force) {
		log_line(n->log, LOG_WARNING,
		         "Dry run: this minority node would shut down now; set "
		         "FORCE_SHUTDOWN=true to let it");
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
	struct standing_alarm *a;

	if (find_alarm(n, ev) < n->n_alarms || n->n_alarms == ALARMS_MAX)
		return; /* the caller still logs and records it */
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
	const size_t at = find_alarm(n, ev);

	if (ev->up) {
		raise_alarm(n, ev);
		log_line(n->log, LOG_ERROR, "ALARM: %s", ev->text);
	} else {
		if (at < n->n_alarms)
			n->alarms[at] = n->alarms[--n->n_alarms];
		log_line(n->log, LOG_INFO, "Alarm over: %s", ev->text);
	}
	core_report_soon(n->core);
	record(n, "alarm", ev);
}

static void on_fatal(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_ERROR,
	         "FATAL: %s; stopping, so that nothing unsafe is said or written", ev->text);
	record(n, "fatal", ev);
	node_stop(n, EXIT_DISK, ev->text);
}

void node_refused(struct node *n)
{
	const struct store *s = core_store(n->core);
	const uint32_t takes = store_newest(s);

	log_line(n->log, LOG_ERROR,
	         "REFUSED: the state of this node's cluster has version %u, %s takes up to %u. %s. "
	         "Nothing was changed",
	         store_beyond(s), n->config->node_name, takes,
	         takes < state_version_newest
	             ? "Remove ERLMCP_STATE_VERSION_MAX (state_version_max) and start it again"
	             : "Install the release of the other members, and start it again");
}

static void on_refused(struct node *n, const struct core_event *ev)
{
	node_refused(n);
	record(n, "refused", ev);
	node_stop(n, EXIT_REMOVED, ev->text);
}

static void on_trace(struct node *n, const struct core_event *ev)
{
	static const enum log_level levels[] = {LOG_ERROR, LOG_ERROR, LOG_WARNING, LOG_DEBUG};

	log_line(n->log, ev->level >= 0 && ev->level < 4 ? levels[ev->level] : LOG_DEBUG, "%s",
	         ev->text);
}

static void say_expected(struct node *n)
{
	struct buf names;
	size_t i;

	buf_init(&names, MEMBERS_MAX * NODE_NAME_MAX + 64);
	for (i = 0; i < n->config->n_expected; i++)
		buf_printf(&names, "%s%s", i == 0 ? "" : ", ", n->config->expected[i]);
	if (buf_text(&names) != NULL)
		log_line(n->log, LOG_INFO, "Expected members: %s; ERLMCP_QUORUM_SIZE is %u",
		         buf_text(&names), n->config->quorum_size);
	buf_close(&names);
}

void node_log_start(struct node *n)
{
	const struct identity *id = core_identity(n->core);

	log_line(n->log, LOG_INFO, "erlmcp %s: node '%s' is up, distribution port %u, data in %s",
	         ERLMCP_VERSION, n->config->node_name, net_port(n->net), n->config->data_dir);
	if (n->config->alone)
		log_line(n->log, LOG_WARNING,
		         "A cluster of its own: neither ERLMCP_SEED_NODES nor "
		         "ERLMCP_QUORUM_SIZE is set, so this node serves alone, without fault "
		         "tolerance");
	else
		say_expected(n);
	if (id->state != IDENTITY_EMPTY)
		log_line(n->log, LOG_INFO,
		         "Member of cluster %016llx, start number %llu of this incarnation",
		         (unsigned long long)id->cluster_id, (unsigned long long)id->boot);
	recorder_begin(n->recorder, "start", node_now_us(NULL), node_wall_ms(NULL));
	recorder_text(n->recorder, "version", ERLMCP_VERSION);
	recorder_text(n->recorder, "node", n->config->node_name);
	recorder_int(n->recorder, "boot", (int64_t)id->boot);
	recorder_int(n->recorder, "empty", id->state == IDENTITY_EMPTY);
	recorder_end(n->recorder);
}

void node_on_waiting(void *arg, const char *peer, const char *why)
{
	static const struct {
		const char *why;
		const char *remedy;
	} remedies[] = {
	    {NET_NAME_UNKNOWN,
	     ". Is its host up? If so, correct the name in ERLMCP_SEED_NODES, or let DNS or "
	     "/etc/hosts "
	     "know it"},
	    {NET_NAME_UNANSWERED,
	     ". Look at the name server and the network to it, or write the members to /etc/hosts"},
	    {NET_NOT_REGISTERED, ". Start the node there"},
	    {NET_UNANSWERED,
	     ". Is its host up? Are ports 4369 and 9100-9105 open between the members?"},
	};
	const struct node *n = arg;
	size_t i = 0;

	while (i < sizeof remedies / sizeof remedies[0] && strcmp(why, remedies[i].why) != 0)
		i++;
	log_line(n->log, LOG_INFO, "Waiting for '%s': %s%s", peer, why,
	         i < sizeof remedies / sizeof remedies[0] ? remedies[i].remedy : "");
}

/* Report that the leader's process has exited, which explains why failover starts before the
 * timeout. */
static void on_leader_dead(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO,
	         "The process of '%s', leader of term %llu, is dead, says the system there: no "
	         "timeout is awaited",
	         ev->peer, (unsigned long long)ev->term);
	record(n, "leader_dead", ev);
}

static void on_leader(struct node *n, const struct core_event *ev)
{
	if (ev->peer[0] == '\0')
		log_line(n->log, LOG_INFO, "No leader is known since term %llu",
		         (unsigned long long)ev->term);
	else
		log_line(n->log, LOG_INFO, "Leader of term %llu: %s", (unsigned long long)ev->term,
		         ev->peer);
	record(n, "leader", ev);
}

static void on_vote(struct node *n, const struct core_event *ev)
{
	record(n, "vote", ev);
}

static void on_founded(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "%s", ev->text);
	record(n, "founded", ev);
}

static void on_change(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "Members: %s", ev->text);
	record(n, "change", ev);
}

static void on_sync(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "Synchronisation: %s", ev->text);
	record(n, "sync", ev);
}

static void on_snapshot(struct node *n, const struct core_event *ev)
{
	log_line(n->log, LOG_INFO, "Snapshot: %s", ev->text);
}

void node_on_core_event(void *arg, const struct core_event *ev)
{
	static void (*const tell[])(struct node * n, const struct core_event *ev) = {
	    [CORE_STATE] = on_state,
	    [CORE_MEMBER] = on_member,
	    [CORE_LEADER] = on_leader,
	    [CORE_VOTE] = on_vote,
	    [CORE_ORPHANED] = on_leader_dead,
	    [CORE_MAJORITY] = say_majority,
	    [CORE_PAUSED] = on_paused,
	    [CORE_COUNTDOWN] = on_countdown,
	    [CORE_SHUTDOWN] = on_shutdown,
	    [CORE_ALARM] = on_alarm,
	    [CORE_FOUNDED] = on_founded,
	    [CORE_CHANGE] = on_change,
	    [CORE_SYNC] = on_sync,
	    [CORE_SNAPSHOTTER] = on_snapshot,
	    [CORE_TRACE] = on_trace,
	    [CORE_FATAL] = on_fatal,
	    [CORE_REFUSED] = on_refused,
	};
	struct node *n = arg;

	assert(ev->type < sizeof tell / sizeof tell[0]);
	node_metrics_event(n, ev);
	tell[ev->type](n, ev);
}
