#include "sim/environment/system.h"

#include <assert.h>
#include <string.h>

#include "replication/consensus/snapshotter.h"
#include "sim/checkers/check.h"
#include "sim/environment/growth.h"
#include "sim/environment/network.h"
#include "sim/environment/process.h"

static int64_t ops_now_us(void *arg)
{
	struct node *node = arg;

	return clock_read_cached(node, process_now(node));
}

static int64_t ops_wall_ms(void *arg)
{
	struct node *node = arg;

	return ops_now_us(arg) / 1000 + node->clock.wall_offset_ms;
}

static uint64_t ops_random(void *arg)
{
	struct node *node = arg;

	return prng_next(&node->random);
}

static void ops_send(void *arg, const char *peer, enum traffic_class traffic, const uint8_t *bytes,
                     size_t len)
{
	struct node *node = arg;

	if (process_fault_point(node))
		network_send(node, peer, traffic, bytes, len, process_now(node));
}

static size_t ops_backlog(void *arg, const char *peer)
{
	return network_backlog(arg, peer);
}

static enum status ops_persist(void *arg, const struct identity *id)
{
	struct node *node = arg;
	enum status st;

	if (!process_fault_point(node))
		return ST_OK;
	st = disk_write_identity(&node->disk, id);
	if (st == ST_OK)
		check_identity(node, id);
	return st;
}

static void ops_reset(void *arg, const char *reason)
{
	struct node *node = arg;

	world_trace(node->world, node, "reset", "%s", reason);
	node->reset = true;
	node->fatal = true;
}

static void ops_keep(void *arg, const char *peer, bool keep)
{
	network_keep_link(arg, peer, keep);
}

static void trace_countdown(struct node *node, const struct core_event *ev)
{
	struct world *w = node->world;

	if (ev->type == CORE_EV_COUNTDOWN)
		world_trace(w, node, "countdown", "%s: %s", ev->up ? "began" : "aborted", ev->text);
	else if (ev->type == CORE_EV_POSTPONED)
		world_trace(w, node, "countdown", "extended: %s", ev->text);
	else
		world_trace(w, node, "shutdown", "%s", ev->force ? "forced" : "dry run");
}

static void trace_event(struct node *node, const struct core_event *ev)
{
	struct world *w = node->world;

	switch (ev->type) {
	case CORE_EV_STATE:
		world_trace(w, node, "state", "%s -> %s, %u reachable, quorum is %u: %s",
		            cluster_state_name(ev->from), cluster_state_name(ev->to), ev->reachable,
		            ev->needed, ev->text);
		break;
	case CORE_EV_MEMBER:
		world_trace(w, node, "member", "%s %s", ev->peer, ev->up ? "heard" : "lost");
		break;
	case CORE_EV_LEADER:
		world_trace(w, node, "leader", "%s in term %llu",
		            ev->peer[0] == '\0' ? "none" : ev->peer, (unsigned long long)ev->term);
		break;
	case CORE_EV_LEADER_DEAD:
		w->stats.orphaned++;
		world_trace(w, node, "orphaned", "%s, leader of term %llu, is dead", ev->peer,
		            (unsigned long long)ev->term);
		break;
	case CORE_EV_COUNTDOWN:
	case CORE_EV_POSTPONED:
	case CORE_EV_SHUTDOWN:
		trace_countdown(node, ev);
		break;
	case CORE_EV_ALARM:
		world_trace(w, node, "alarm", "%s: %s", ev->up ? "raised" : "over", ev->text);
		break;
	case CORE_EV_INCOMPATIBLE:
	case CORE_EV_FATAL:
		world_trace(w, node, "fatal", "%s", ev->text);
		break;
	case CORE_EV_QUORUM:
	case CORE_EV_STALLED:
	case CORE_EV_VOTE:
		break; /* already traced by state changes, the simulator and the disk */
	case CORE_EV_TRACE:
		if (ev->level <= 2 || w->options.messages)
			world_trace(w, node, "note", "%s", ev->text);
		break;
	case CORE_EV_BOOTSTRAPPED:
		world_trace(w, node, "founded", "%s", ev->text);
		break;
	case CORE_EV_SYNC:
		world_trace(w, node, "sync", "%s", ev->text);
		break;
	case CORE_EV_SNAPSHOT:
		if (w->options.messages)
			world_trace(w, node, "snapshot", "%s", ev->text);
		break;
	case CORE_EV_MEMBERSHIP:
		w->stats.membership_steps++;
		w->stats.standby_promotions += strstr(ev->text, "has been unreachable") != NULL;
		world_trace(w, node, "members", "%s", ev->text);
		break;
	}
}

bool system_is_removal_reason(const char *reason)
{
	static const char prefix[] = "removed from the cluster";

	return strncmp(reason, prefix, sizeof prefix - 1) == 0;
}

static void ops_event(void *arg, const struct core_event *ev)
{
	struct node *node = arg;
	struct world *w = node->world;

	if (node->dead)
		return;
	if (ev->type != CORE_EV_TRACE)
		world_hash_event(w, 200 + ev->type, node->index,
		                 (uint64_t)ev->from << 8 | (uint64_t)ev->to << 1 | ev->up);
	trace_event(node, ev);
	check_event(node, ev);
	if (ev->type == CORE_EV_STATE && ev->to == CLUSTER_STOPPED)
		node->removed = system_is_removal_reason(ev->text);
	if (ev->type == CORE_EV_FATAL || ev->type == CORE_EV_INCOMPATIBLE ||
	    (ev->type == CORE_EV_SHUTDOWN && ev->force) ||
	    (ev->type == CORE_EV_STATE && ev->to == CLUSTER_STOPPED))
		node->fatal = true;
}

static bool disk_fault_point(void *arg)
{
	return process_fault_point(arg);
}

static void disk_due(void *arg, int64_t at_us)
{
	process_wake_at(arg, at_us);
}

static void disk_appended(void *arg, raft_index index, const struct log_prefix *mark)
{
	if (!sim_growth_is_old_copy(arg))
		check_on_append(arg, index, mark);
}

static void disk_voted(void *arg, raft_term term, raft_id vote)
{
	if (!sim_growth_is_old_copy(arg))
		check_on_vote(arg, term, vote);
}

static void disk_committed(void *arg, raft_index index, struct log_prefix *ret)
{
	check_get_committed(arg, index, ret);
}

/* Crash injection point for snapshot chunk I/O, with separate countdowns for local and fetched
 * snapshots. Returns false if the process has crashed. */
static bool on_chunk_request(void *arg, uint64_t tag, bool lost_power)
{
	struct node *node = arg;
	unsigned requester = tag & ((1U << REQUESTER_BITS) - 1);
	unsigned *left = NULL;

	assert(node != NULL);
	if (requester == REQUESTER_SNAPSHOTTER)
		left = &node->snapshotter_crash_in;
	else if (requester == REQUESTER_FETCH)
		left = &node->fetch_crash_in;
	if (lost_power || (left != NULL && *left > 0 && --*left == 0))
		node->dead = true;
	return !node->dead;
}

struct core_ops system_core_ops(struct node *node)
{
	return (struct core_ops){.arg = node,
	                         .now_us = ops_now_us,
	                         .wall_ms = ops_wall_ms,
	                         .random = ops_random,
	                         .send = ops_send,
	                         .backlog = ops_backlog,
	                         .persist = ops_persist,
	                         .reset = ops_reset,
	                         .on_event = ops_event,
	                         .maintain_link = ops_keep};
}

struct disk_ops system_disk_ops(struct node *node)
{
	return (struct disk_ops){.arg = node,
	                         .before_effect = disk_fault_point,
	                         .on_append = disk_appended,
	                         .on_vote = disk_voted,
	                         .schedule = disk_due,
	                         .get_committed = disk_committed,
	                         .on_chunk_submit = on_chunk_request};
}
