/* Checks that MCP clients observe only the behavior that doc/reference/mcp.md permits. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/internal.h"
#include "sim/checkers/outcome.h"
#include "sim/environment/network.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/mcp_client.h"
#include "sim/workloads/policy_engine.h"

enum {
	SETTLE_US = 3000000,        /* a fault may still affect calls for this long after it ends */
	HEARD_US = 500000,          /* healthy nodes have heard from each other within this time */
	CALL_IDLE_MAX_US = 4000000, /* longer than any tool execution, including a restart */
	TASK_WORK_MAX_US = 8000000, /* also allows for polling and for an owner with a hung disk */
	DEADLINE_SLACK_US = 2000000, /* for ticks, elections and commits on slow disks */
	DEADLINE_US = SIM_UPSTREAM_TIMEOUT_US + TOOL_PARTITION_GRACE_MS * 1000 + DEADLINE_SLACK_US,
	BACKOFF_US = 8000000, /* a node may delay restarting a failed upstream for this long */
	/* The reads and commits that place an instance and record its session, at a follower. */
	PLACEMENT_ROUND_TRIPS = 16,
	/* How long after it has the result a node may store it (doc/concepts/limitations.md). */
	SENDER_WINDOW_US = 100000,
	EXECUTOR_WINDOW_US = 1100000,
	COMMIT_US = 150000, /* a commit without faults, apart from distance */
	COMMIT_ROUND_TRIPS = 4,
};

static const struct tool *called_tool(const struct tool_call *t)
{
	return tools_ledger_entry(t->caller->world, t->number)->tool;
}

static bool calls_cluster_upstream(const struct tool_call *t)
{
	const struct world *w = t->caller->world;

	return called_tool(t)->upstream &&
	       w->plan.upstreams[tools_ledger_entry(w, t->number)->upstream].state ==
	           PLAN_STATE_CLUSTER;
}

/* Return true if the call's own upstream has recently failed or been removed. */
static bool was_upstream_disrupted(const struct tool_call *t)
{
	const struct world *w = t->caller->world;

	return called_tool(t)->upstream &&
	       sim_upstream_disrupted_since(w, tools_ledger_entry(w, t->number)->upstream,
	                                    t->started_us - BACKOFF_US);
}

/* Return true if all nodes have been healthy and mutually reachable since SETTLE_US before the call
 * started. */
static bool was_fault_free(const struct tool_call *t)
{
	const struct world *w = t->caller->world;
	const int64_t since_us = t->started_us - SETTLE_US;
	const struct checks *k = w->checks;

	for (unsigned i = 0; i < w->n; i++) {
		if (w->nodes[i].state != PROCESS_UP || w->nodes[i].start_us >= since_us)
			return false;
	}
	return k->clique == (1U << w->n) - 1 && k->clique_us < since_us &&
	       sim_http_all_reachable_since(w, since_us);
}

/* Return true if a request of the call reached a node that had just exited, and the load balancer
 * does not retry. No server can prevent that. */
static bool lost_unread_request(const struct tool_call *t)
{
	return t->caller->balancer != BALANCER_RETRIES &&
	       (t->conn.unread_us >= t->started_us || t->side_conn.unread_us >= t->started_us);
}

/* Return true if a restarted node has been catching up for so long that requests to it time out. */
static bool has_slow_restart(const struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		const struct node *n = &w->nodes[i];

		if (n->state == PROCESS_UP && core_state(n->core) == CLUSTER_SYNCING &&
		    w->now_us - n->start_us >= n->config.request_timeout_us)
			return true;
	}
	return false;
}

/* Fail the run if a call went wrong although nodes were only drained, within their deadline. */
static void check_not_caused_by_drain(const struct tool_call *t, const char *what)
{
	struct world *w = t->caller->world;

	if (plan_is_rolling_restart(&w->plan) &&
	    t->started_us >= w->plan.faults[0].at_us - 500000 &&
	    w->mcp_clients->drain_expired_us + SETTLE_US < t->started_us &&
	    !lost_unread_request(t) && !has_slow_restart(w))
		world_fail(w, CHECK_CALL_DRAINED,
		           "call %" PRIu64 " failed in a rolling restart: %s", t->number, what);
}

/* Return true if an earlier, identical request may have ended without effect although no node has
 * failed lately. */
static bool may_have_been_cut_short(const struct tool_call *t)
{
	const struct tool *tool = called_tool(t);

	return tool->upstream &&
	       (tool->behavior >= TOOL_SLOW || tool->elicitations > 0 || was_upstream_disrupted(t));
}

static void check_success(const struct tool_call *t, const char *text, const json_t *result)
{
	struct world *w = t->caller->world;
	const struct ledger_entry *d = tools_ledger_entry(w, t->number);

	if (!tools_returned(w, t->number, text)) {
		world_fail(w, CHECK_CALL_RESULT,
		           "call %" PRIu64 " of %s received result \"%s\", which it did not return",
		           t->number, d->name, text);
	} else if (d->tool->upstream && !t->replayed) {
		w->stats.calls[SIM_CALL_UPSTREAM_RESULT]++;
		check_upstream_result(t, result);
	}
	/* A request that the client sends again is a new call, unless the record of the first
	 * call's completion was lost. An earlier one with an unknown outcome need not have had an
	 * effect. */
	if (!d->tool->read_only &&
	    (d->effects == 0 || d->effects > d->requested ||
	     d->effects + d->unknown + d->denials < d->requested) &&
	    (d->effects == 0 || (was_fault_free(t) && !may_have_been_cut_short(t))))
		world_fail(w, CHECK_CALL_ONCE,
		           "a client issued %u requests for mutating call %" PRIu64
		           " and received success, but the call took effect %u times",
		           d->requested, t->number, d->effects);
}

bool check_all_nodes_healthy(const struct world *w)
{
	const int64_t since_us = w->now_us - HEARD_US;

	/* Links can take a while to recover after a fault, during which nodes are degraded. */
	return w->checks->impaired_us < since_us && w->mcp_clients->not_serving_us < since_us;
}

/* Return true if the call's owner can only have been unreachable, and for less than the grace
 * period. Its result must then still be awaited. */
static bool is_within_grace(const struct tool_call *t)
{
	const struct world *w = t->caller->world;

	for (unsigned i = 0; i < w->n; i++) {
		if (w->nodes[i].state != PROCESS_UP || w->nodes[i].start_us >= t->started_us)
			return false;
	}
	/* A hung disk has a shorter timeout, and a refused connection counts as an exit. */
	for (size_t i = 0; i < w->plan.n; i++) {
		if (w->plan.faults[i].kind != FAULT_SPLIT && w->plan.faults[i].kind != FAULT_FREEZE)
			return false;
	}
	return t->started_healthy && !calls_cluster_upstream(t) &&
	       w->now_us - t->started_us < (int64_t)TOOL_PARTITION_GRACE_MS * 1000 - HEARD_US;
}

static void check_result_unavailable(const struct tool_call *t)
{
	struct world *w = t->caller->world;
	const struct ledger_entry *d = tools_ledger_entry(w, t->number);

	if (d->tool->read_only || d->effects == 0 || !tools_result_is_large(t->number) ||
	    was_fault_free(t) || is_within_grace(t))
		world_fail(w, CHECK_CALL_ANSWERED,
		           "call %" PRIu64 " reported an unavailable result without cause",
		           t->number);
}

/* Only a full store discards a result, and only after a node has sent it. */
static void check_result_discarded(const struct tool_call *t)
{
	struct world *w = t->caller->world;

	w->stats.calls[SIM_CALL_DISCARDED]++;
	if (w->stats.calls[SIM_CALL_RESULT_CUT] == 0 ||
	    tools_ledger_entry(w, t->number)->completed_variants == 0 ||
	    (!t->resent && !t->resuming && was_fault_free(t)))
		world_fail(w, CHECK_ROOM,
		           "call %" PRIu64 " reported a discarded result without cause", t->number);
}

/* Return true if the holder has been able to commit from before the call to the end of its window.
 */
static bool has_outlived_window(const struct tool_call *t, struct result_holder holder,
                                int64_t window_us)
{
	const struct world *w = t->caller->world;
	const int64_t commit_us = COMMIT_US + (int64_t)COMMIT_ROUND_TRIPS * w->plan.rtt_ms * 1000;
	const struct node_watch *watch;

	if (holder.node == NULL || w->now_us - holder.since_us < window_us + commit_us)
		return false;
	watch = &w->checks->watches[holder.node->index];
	return watch->commits_term != 0 && holder.node->state == PROCESS_UP &&
	       watch->commits_us + HEARD_US < t->started_us &&
	       w->mcp_clients->outage_us < t->started_us;
}

/* The ledger cannot tell identical requests apart. */
void check_call_window(struct tool_call *t)
{
	const struct ledger_entry *entry = tools_ledger_entry(t->caller->world, t->number);

	if (entry->tool->read_only || entry->requested > 1)
		return;
	if (has_outlived_window(t, entry->sender, SENDER_WINDOW_US) ||
	    has_outlived_window(t, entry->executor, EXECUTOR_WINDOW_US))
		t->must_be_stored = true;
}

/* A takeover may find no result only if the nodes that had it failed within their windows. */
static void check_taken_over(const struct tool_call *t)
{
	struct world *w = t->caller->world;

	if (tools_ledger_entry(w, t->number)->sender.node != NULL)
		w->stats.calls[SIM_CALL_UNKNOWN_AFTER_RESPONSE]++;
	if (t->must_be_stored)
		world_fail(w, CHECK_CALL_UNKNOWN,
		           "call %" PRIu64 " reported an unknown outcome although a node had the "
		           "time to store its result",
		           t->number);
}

static void check_outcome_unknown(const struct tool_call *t)
{
	struct world *w = t->caller->world;

	/* After an eviction, only the dispatch marker is left. */
	if (t->resent && w->stats.calls[SIM_CALL_JOURNAL_EVICTED] > 0)
		return;
	check_not_caused_by_drain(t, "outcome unknown");
	if (called_tool(t)->read_only)
		world_fail(w, CHECK_CALL_UNKNOWN,
		           "read-only call %" PRIu64 " reported an unknown outcome", t->number);
	if (was_upstream_disrupted(t))
		return;
	if (was_fault_free(t))
		world_fail(w, CHECK_CALL_UNKNOWN,
		           "call %" PRIu64 " reported an unknown outcome although no node failed",
		           t->number);
	if (is_within_grace(t))
		world_fail(w, CHECK_CALL_UNKNOWN,
		           "call %" PRIu64 " reported an unknown outcome within the grace period",
		           t->number);
}

static void check_attempts_exhausted(const struct tool_call *t)
{
	check_not_caused_by_drain(t, "failover limit");
	if (!called_tool(t)->read_only || was_fault_free(t))
		world_fail(t->caller->world, CHECK_CALL_ANSWERED,
		           "call %" PRIu64
		           " reached the failover limit, but cannot have been restarted",
		           t->number);
}

/* Return true if a failover was possible, and two executions of the call may have carried different
 * elicitations. A call to an upstream also carries those of the client's other calls. */
static bool has_diverged(const struct tool_call *t)
{
	const unsigned variants =
	    tools_ledger_entry(t->caller->world, t->number)->elicited_variants;

	return ((variants & (variants - 1)) != 0 || called_tool(t)->upstream) && !was_fault_free(t);
}

/* Check an error that a tool returned, which ends with its call number. */
static void check_tool_error(const struct tool_call *t, const char *text)
{
	struct world *w = t->caller->world;
	const struct ledger_entry *entry = tools_ledger_entry(w, t->number);
	const bool failed = strstr(text, TOOL_FAILURE) == text;

	if (strtoull(strrchr(text, ' '), NULL, 10) != t->number || (failed && entry->failures == 0))
		world_fail(w, CHECK_CALL_RESULT,
		           "call %" PRIu64 " of %s received error \"%s\", which it did not return",
		           t->number, entry->name, text);
	else if (failed)
		w->stats.calls[SIM_CALL_UPSTREAM_FAILED]++;
	/* The gateway rejects an elicitation that may be for another client of the same user. */
	else if (!entry->tool->upstream ||
	         w->plan.upstreams[entry->upstream].state != PLAN_STATE_USER)
		check_call_failed(t, text);
}

/* Only a silent or endless tool times out by itself. Others may wait for input, or for a node. */
static void check_timed_out(const struct tool_call *t)
{
	struct world *w = t->caller->world;
	const struct tool *tool = called_tool(t);

	w->stats.calls[SIM_CALL_TIMED_OUT]++;
	if (w->untrusted_clocks || tools_ledger_entry(w, t->number)->requested > 1)
		return;
	if (w->now_us - t->started_us < (int64_t)SIM_UPSTREAM_TIMEOUT_US / 100 * 99 ||
	    (tool->behavior < TOOL_SILENT && tool->elicitations == 0 && was_fault_free(t) &&
	     !was_upstream_disrupted(t)))
		world_fail(w, CHECK_CALL_ANSWERED, "call %" PRIu64 " timed out without cause",
		           t->number);
}

/* A drain holds the new calls of a busy instance, but only for as long as a call may wait for a
 * node (doc/guides/timeouts-and-retries.md). Return true if one drain has lasted for that whole
 * wait. */
static bool was_held_by_drain(const struct tool_call *t, const char *text)
{
	enum { NODE_WAIT_US = 4900000 }; /* five seconds, counted in ticks of 100 ms */
	const struct world *w = t->caller->world;
	const int64_t since_us = w->now_us - NODE_WAIT_US;

	if (strstr(text, "no node could take the call") == NULL || t->started_us > since_us)
		return false;
	for (unsigned i = 0; i < w->n; i++) {
		if (w->nodes[i].drain.phase != DRAIN_OFF && w->nodes[i].drain.since_us <= since_us)
			return true;
	}
	return false;
}

static struct outcome_request describe_request(const struct tool_call *t)
{
	return (struct outcome_request){.conn = &t->conn,
	                                .call = t->number,
	                                .id = t->id,
	                                .follows_up = t->resent || t->resume_token[0] != '\0'};
}

void check_call_rejected(const struct tool_call *t, const struct sim_http_part *response)
{
	const struct outcome_request request = describe_request(t);

	/* Repeating a resumption or a request about a task cannot start the call again. */
	if (!t->resuming && !t->is_task && !t->cancelled)
		check_outcome(&request, response->code, response->bytes);
}

/* Return true if a node without a quorum has ended a stream that its client cannot resume. */
static bool lost_unresumable_stream(const struct tool_call *t, const char *text)
{
	if (t->caller->version != MCP_2026_07_28 || !t->streaming || called_tool(t)->read_only)
		return false;
	return strstr(text, status_text(ST_FENCED)) != NULL ||
	       strstr(text, status_text(ST_NO_LEADER)) != NULL;
}

/* Once a tool is removed, a node cannot tell that a resent call of it was read-only. */
static bool lost_its_tool(const struct tool_call *t, const char *text)
{
	return was_upstream_disrupted(t) && strstr(text, "Unknown tool") != NULL;
}

/* The simulated upstreams have so short a timeout that, on a slow link, the round trips which
 * record a new session can use it up. Return true if the call has waited that long for them. */
static bool timed_out_by_distance(const struct tool_call *t, const char *text)
{
	const struct world *w = t->caller->world;
	const int64_t placement_us = (int64_t)PLACEMENT_ROUND_TRIPS * w->plan.rtt_ms * 1000;

	return strstr(text, "timed out establishing the upstream's session") != NULL &&
	       placement_us > SIM_UPSTREAM_TIMEOUT_US &&
	       w->now_us - t->started_us >= SIM_UPSTREAM_TIMEOUT_US;
}

/* Check an error that the gateway generated for a call. */
static void check_gateway_error(const struct tool_call *t, const char *text)
{
	struct world *w = t->caller->world;
	const struct outcome_request request = describe_request(t);
	const bool unknown = strstr(text, "Outcome unknown") != NULL;

	check_outcome_text(&request, text);
	if (unknown)
		tools_report_unknown(w, t->number);
	w->stats.calls[SIM_CALL_UNKNOWN] += unknown;
	if (unknown && strstr(text, "the node executing this call failed") != NULL)
		check_taken_over(t);
	if (strstr(text, "no response within") != NULL || strstr(text, "the timeout of") != NULL)
		check_timed_out(t);
	else if (unknown && !lost_unresumable_stream(t, text) && !lost_its_tool(t, text))
		check_outcome_unknown(t);
	else if (was_upstream_disrupted(t) || timed_out_by_distance(t, text))
		w->stats.calls[SIM_CALL_FAILED]++;
	else if (was_held_by_drain(t, text))
		check_not_caused_by_drain(t, text);
	else
		check_call_failed(t, text);
}

void check_call_ended(const struct tool_call *t, const char *text, const json_t *result)
{
	struct sim_stats *stats = &t->caller->world->stats;

	if (policy_engine_check_response(t->caller->world, t->number, text))
		return;
	if (strstr(text, "has since been discarded") != NULL) {
		check_result_discarded(t);
	} else if (strstr(text, "its result is unavailable") != NULL) {
		stats->calls[SIM_CALL_UNAVAILABLE]++;
		check_result_unavailable(t);
	} else if (strstr(text, "failed after 3 attempts") != NULL) {
		stats->calls[SIM_CALL_EXHAUSTED]++;
		check_attempts_exhausted(t);
	} else if (strstr(text, "requested different input") != NULL && has_diverged(t)) {
		stats->calls[SIM_CALL_DIVERGED]++;
	} else if (strstr(text, TOOL_FAILURE) == text || strstr(text, TOOL_NO_INPUT) == text) {
		check_tool_error(t, text);
	} else if (result == NULL || json_is_true(json_object_get(result, "isError"))) {
		check_gateway_error(t, text);
	} else {
		stats->calls[SIM_CALL_ANSWERED]++;
		check_success(t, text, result);
	}
}

/* Return true if a healthy majority, not necessarily the same one, existed throughout the call. */
static bool had_quorum(const struct tool_call *t)
{
	return liveness_can_elect(t->caller->world) &&
	       t->caller->world->mcp_clients->outage_us + SETTLE_US < t->started_us;
}

/* Return true if doc/reference/mcp.md guarantees that a node failure is invisible to this call.
 * That requires a load balancer with health checks. */
static bool must_survive_failover(const struct tool_call *t)
{
	const struct mcp_caller *c = t->caller;

	if (c->balancer == BALANCER_TCP)
		return false;
	if (c->balancer == BALANCER_HEALTH_CHECKS && t->side_post_failed)
		return false;
	if (mcp_supports_resumption(c->version) && t->last_event_id[0] != '\0')
		return true;
	return c->balancer == BALANCER_RETRIES && !t->streaming;
}

void check_call_failed(const struct tool_call *t, const char *reason)
{
	const struct mcp_caller *c = t->caller;
	struct world *w = c->world;

	w->stats.calls[SIM_CALL_FAILED]++;
	callers_sample_availability(w); /* the quorum may have been lost since the last tick */
	if (t->failure_reason != NULL && strstr(t->failure_reason, "unknown") != NULL)
		world_fail(w, CHECK_CALL_SESSION, "active session %s was reported as unknown",
		           c->session);
	check_not_caused_by_drain(t, reason);
	if (was_fault_free(t) || (had_quorum(t) && must_survive_failover(t)))
		world_fail(w, CHECK_CALL_ANSWERED, "call %" PRIu64 " failed in a %s cluster: %s",
		           t->number, was_fault_free(t) ? "fault-free" : "serving", reason);
}

/* Return true if every node has been serving and reachable by clients since since_us. */
static bool all_served_since(const struct world *w, int64_t since_us)
{
	return w->mcp_clients->not_serving_us < since_us && w->mcp_clients->outage_us < since_us &&
	       sim_http_all_reachable_since(w, since_us);
}

/* Return true if the call may have to place a stateful instance: its session has not had a result
 * from that upstream yet, or the call has outlived a node's failure and its tool is now running. */
static bool may_place_instance(const struct tool_call *t)
{
	const struct world *w = t->caller->world;
	const bool node_failed = w->mcp_clients->not_serving_us >= t->started_us;
	const struct ledger_entry *entry = tools_ledger_entry(w, t->number);
	const bool tool_is_active = entry->active_us > w->now_us - CALL_IDLE_MAX_US;

	if (!entry->tool->upstream || w->plan.upstreams[entry->upstream].state == PLAN_STATE_SHARED)
		return false;
	return t->previous_server == 0 || (node_failed && tool_is_active);
}

/* Return the microseconds that distance alone can add to the call. */
static int placement_delay_us(const struct tool_call *t)
{
	if (!may_place_instance(t))
		return 0;
	return PLACEMENT_ROUND_TRIPS * (int)t->caller->world->plan.rtt_ms * 1000;
}

/* Return true if a node that the call waits for may lag because of packet loss. Each lost packet
 * delays its link by at least 200 ms (doc/concepts/high-availability.md), so only
 * check_call_deadline() limits that wait. A stateful instance may run on any node. */
static bool is_delayed_by_loss(const struct tool_call *t, const struct node *node, int64_t since_us)
{
	const struct world *w = t->caller->world;
	const struct ledger_entry *entry = tools_ledger_entry(w, t->number);
	const bool is_stateful =
	    entry->tool->upstream && w->plan.upstreams[entry->upstream].state != PLAN_STATE_SHARED;

	for (unsigned i = 0; i < w->n; i++) {
		if ((i == node->index || is_stateful) && network_lost_packet_since(w, i, since_us))
			return true;
	}
	return false;
}

void check_call_not_stuck(const struct tool_call *t)
{
	struct world *w = t->caller->world;
	const struct node *n = sim_http_serving_node(&t->conn);
	const int idle_max_us = CALL_IDLE_MAX_US + placement_delay_us(t);
	const int64_t since_us = w->now_us - idle_max_us;

	/* The tool is waiting for an input response that was lost or was sent to a dead node. */
	if (t->side_post_failed ||
	    (!sim_http_is_idle(&t->side_conn) && sim_http_serving_node(&t->side_conn) == NULL))
		return;
	/* A call may wait one timeout for a failed server, and a silent tool then uses another.
	 * check_call_deadline() limits both waits. */
	if (called_tool(t)->behavior == TOOL_SILENT &&
	    sim_upstream_disrupted_since(w, tools_ledger_entry(w, t->number)->upstream, since_us))
		return;
	if (n != NULL && called_tool(t)->read_only && called_tool(t)->behavior != TOOL_SLOW &&
	    t->conn.last_activity_us < since_us && all_served_since(w, since_us) &&
	    !is_delayed_by_loss(t, n, since_us))
		world_fail(w, CHECK_CALL_ANSWERED,
		           "the client of call %" PRIu64 " has received no data from %s for %d ms",
		           t->number, n->name, idle_max_us / 1000);
}

/* Faults elsewhere in the cluster, even the loss of its quorum, do not stop this clock. It restarts
 * if the client connects again, so a fault that only closes the connection does not hide a hang. */
void check_call_deadline(struct tool_call *t)
{
	struct world *w = t->caller->world;
	const bool waiting = t->state == TOOL_CALL_ACTIVE && !t->ended && !t->cancelled &&
	                     sim_http_is_idle(&t->side_conn) &&
	                     !tools_builtin_awaits_input(w, t->number);
	const uint64_t attempt = waiting ? sim_http_live_attempt(&t->conn) : 0;
	int64_t since_us;

	if (attempt != t->watched_attempt)
		t->watched_us = w->now_us;
	t->watched_attempt = attempt;
	if (attempt == 0)
		return;
	since_us = tools_ledger_entry(w, t->number)->active_us;
	if (since_us < t->watched_us)
		since_us = t->watched_us;
	if (w->now_us - since_us > DEADLINE_US + placement_delay_us(t))
		world_fail(w, CHECK_CALL_DEADLINE,
		           "%s has kept call %" PRIu64 " of %s open for %" PRId64
		           " ms without progress",
		           t->conn.node->name, t->number, tools_ledger_entry(w, t->number)->name,
		           (w->now_us - since_us) / 1000);
}

void check_task_not_stuck(const struct tool_call *t)
{
	struct world *w = t->caller->world;
	const int64_t since_us = w->now_us - TASK_WORK_MAX_US;

	if (t->last_input_us < since_us && all_served_since(w, since_us))
		world_fail(w, CHECK_CALL_ANSWERED,
		           "task %" PRIu64 " is still working after %d ms in a serving cluster",
		           t->number, TASK_WORK_MAX_US / 1000);
}
