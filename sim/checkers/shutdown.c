/* Checkers for the minority shutdown countdown. It must start, run and expire as configured, on the
 * node's own clock, and must never run while the node is part of a healthy majority. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "replication/cluster/limits.h"
#include "sim/checkers/internal.h"
#include "sim/environment/member.h"
#include "sim/environment/process.h"
#include "sim/environment/system.h"

/* Return the expiry time, on the node's clock, of a countdown that started at began_us. */
static int64_t countdown_deadline_us(const struct node *node, int64_t began_us)
{
	const struct cluster_config *c = &node->config.cluster;
	const struct node_watch *watch = &node->world->checks->watches[node->index];

	if (!watch->served && began_us < node->start_local_us + c->start_period_us)
		began_us = node->start_local_us + c->start_period_us;
	return began_us + c->shutdown_delay_us;
}

/* Return true if the node is in a majority that has been fault-free long enough for all its members
 * to detect that. */
static bool in_healthy_majority(const struct node *node)
{
	const struct checks *k = node->world->checks;

	return (k->clique >> node->index & 1) &&
	       node->world->now_us - k->clique_us >= SIM_SETTLED_US;
}

static void on_countdown_changed(struct node *node, bool running)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];

	node->countdown = running;
	watch->shutdown_reported = false;
	watch->extension.was_paused = false;
	/* The countdown started between the beginning of this loop iteration and now. */
	watch->countdown_from_us = clock_read(node, node->world->now_us);
	watch->countdown_to_us = clock_read(node, process_now(node));
}

void check_on_receive(const struct node *node, const struct node *from)
{
	struct node_watch *watches = node->world->checks->watches;
	const int64_t now_us = process_now(node);

	watches[node->index].extension.received_us[from->index] = clock_read(node, now_us);
	watches[from->index].extension.delivered_us[node->index] = clock_read(from, now_us);
}

/* Return true if, for the whole shutdown delay, the node has exchanged messages with too few peers
 * for a majority. Simulated kernels do not respond for a paused peer, so only messages count. */
static bool was_cut_off(const struct node *node)
{
	const struct world *w = node->world;
	const struct extension_evidence *evidence = &w->checks->watches[node->index].extension;
	const int64_t since_us =
	    clock_read(node, w->now_us) - node->config.cluster.shutdown_delay_us;
	size_t connected = 1;

	for (unsigned i = 0; i < w->n; i++) {
		if (evidence->received_us[i] > since_us && evidence->delivered_us[i] > since_us)
			connected++;
	}
	return connected <= core_raft_view(node->core)->n_voters / 2;
}

/* A node takes a long gap between two steps for a pause. It sleeps by choice for only a part of it.
 */
static void record_pause(const struct node *node, struct extension_evidence *evidence)
{
	const int64_t late_us = clock_read(node, process_now(node)) - evidence->due_us;

	if (late_us >= PAUSE_THRESHOLD_US - IDLE_TICK_US)
		evidence->was_paused = true;
}

/* An extension moves the latest permitted expiry, by no more than a new countdown would. It needs a
 * cause (doc/internals/safety.md), for which the node's own report is no evidence. */
static void on_countdown_extended(struct node *node, int64_t left_us)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];
	const int64_t elapsed_us = node->config.cluster.shutdown_delay_us - left_us;

	if (!node->countdown || elapsed_us < 0)
		world_fail(node->world, CHECK_SHUTDOWN,
		           "%s wrongly extended its countdown by %" PRId64 " us", node->name,
		           left_us);
	record_pause(node, &watch->extension);
	if (!watch->extension.was_paused && was_cut_off(node))
		world_fail(node->world, CHECK_SHUTDOWN,
		           "%s extended its countdown although it was running and cut off for the "
		           "whole delay",
		           node->name);
	watch->extension.was_paused = false;
	watch->countdown_to_us = clock_read(node, process_now(node)) - elapsed_us;
}

static void on_countdown_expired(struct node *node, const struct core_event *ev)
{
	struct world *w = node->world;
	struct node_watch *watch = &w->checks->watches[node->index];
	int64_t left_us = countdown_deadline_us(node, watch->countdown_from_us) -
	                  clock_read(node, process_now(node));

	if (!node->countdown || watch->shutdown_reported)
		world_fail(w, CHECK_SHUTDOWN, "%s shut down without a countdown", node->name);
	if (left_us > 0)
		world_fail(w, CHECK_SHUTDOWN,
		           "%s shut down %" PRId64 " us before its countdown expired%s", node->name,
		           left_us, watch->served ? "" : ", and it has never served");
	if (ev->force != node->config.cluster.force_shutdown)
		world_fail(w, CHECK_SHUTDOWN,
		           "%s: shutdown mode does not match the FORCE_SHUTDOWN setting",
		           node->name);
	if (in_healthy_majority(node))
		world_fail(w, CHECK_SHUTDOWN, "%s shut down while in a healthy majority (mask %x)",
		           node->name, w->checks->clique);
	if (w->healed && w->now_us - w->healed_us > SIM_HEAL_US / 2 &&
	    member_is_current(w, node->index))
		world_fail(w, CHECK_SHUTDOWN, "%s shut down %" PRId64 " ms after all faults healed",
		           node->name, (w->now_us - w->healed_us) / 1000);
	watch->shutdown_reported = true;
	watch->stopped = false;
}

/* Fail the run on alarms that must never be raised: memory corruption and divergence (the simulator
 * does not corrupt memory), or a live node being declared dead. */
static void on_alarm_raised(struct node *node, const char *text)
{
	static const char *const forbidden[] = {"memory corruption", "state divergence",
	                                        "this node's state differs", "this node's memory"};

	for (size_t i = 0; i < sizeof forbidden / sizeof forbidden[0]; i++) {
		if (strncmp(text, forbidden[i], strlen(forbidden[i])) == 0)
			world_fail(node->world, CHECK_STATE_MACHINE, "%s: %s", node->name, text);
	}
	if (strncmp(text, "wrongly declared dead", strlen("wrongly declared dead")) == 0)
		world_fail(node->world, CHECK_PROMISE, "%s: %s", node->name, text);
}

void check_event(struct node *node, const struct core_event *ev)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];

	if (ev->type == CORE_EV_ALARM && ev->up)
		on_alarm_raised(node, ev->text);
	if (ev->type == CORE_EV_VOTE)
		vote_check_reported_once(node, ev->term);
	if (ev->type == CORE_EV_LEADER_DEAD)
		vote_check_leader_dead(node, ev->term);
	conflict_check_alarm(node, ev);
	release_check_rejection(node, ev);
	if (ev->type == CORE_EV_COUNTDOWN)
		on_countdown_changed(node, ev->up);
	if (ev->type == CORE_EV_POSTPONED)
		on_countdown_extended(node, ev->span_us);
	if (ev->type == CORE_EV_ALARM && ev->alarm == ALARM_ROLLED_BACK &&
	    check_last_data_loss_us(node->world) < 0)
		world_fail(node->world, CHECK_LOST_LOG, "no disk lost data, but %s reports: %s",
		           node->name, ev->text);
	else if (ev->type == CORE_EV_SHUTDOWN)
		on_countdown_expired(node, ev);
	if (ev->type != CORE_EV_STATE)
		return;
	watch->served |= ev->to == CLUSTER_SERVING || ev->to == CLUSTER_DEGRADED;
	watch->stopped = ev->to == CLUSTER_STOPPED && !watch->shutdown_reported;
	if (!watch->stopped || !system_is_removal_reason(ev->text))
		return;
	member_check_removed(node);
	watch->stopped = false;
}

void shutdown_check_node(struct node *node)
{
	struct world *w = node->world;
	struct node_watch *watch = &w->checks->watches[node->index];

	record_pause(node, &watch->extension);
	watch->extension.due_us = MAX(clock_read(node, w->now_us), core_deadline_us(node->core));
	if (!node->countdown)
		return;
	if (core_state(node->core) == CLUSTER_SERVING || core_state(node->core) == CLUSTER_DEGRADED)
		world_fail(w, CHECK_SHUTDOWN,
		           "%s is serving while its shutdown countdown is running", node->name);
	if (!watch->shutdown_reported &&
	    clock_read(node, w->now_us) > countdown_deadline_us(node, watch->countdown_to_us))
		world_fail(w, CHECK_SHUTDOWN, "%s did not shut down when its countdown expired",
		           node->name);
}

/* Check that shutdown countdowns are aborted once a majority is restored. */
void shutdown_check_tick(struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		const struct node *node = &w->nodes[i];

		if (node->state == PROCESS_UP && node->countdown && in_healthy_majority(node))
			world_fail(w, CHECK_SHUTDOWN,
			           "shutdown countdown of %s is running although its majority "
			           "(mask %x) has been fault-free for %" PRId64 " ms",
			           node->name, w->checks->clique,
			           (w->now_us - w->checks->clique_us) / 1000);
	}
}

/* At startup, check how the node's previous process ended. Only an expired countdown, removal from
 * the cluster or a quarantined disk may stop a node permanently. */
void shutdown_check_on_start(struct node *node)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];

	if (watch->stopped)
		world_fail(node->world, CHECK_SHUTDOWN, "%s stopped by itself without a countdown",
		           node->name);
	watch->stopped = false;
	watch->served = false;
	watch->extension = (struct extension_evidence){.was_paused = false};
	watch->shutdown_reported = false;
}
