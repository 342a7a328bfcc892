/* Status queries and leadership transfer for the administrative endpoints. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/cluster/clocks.h"
#include "replication/cluster/explain.h"
#include "replication/replica/core_clock.h"
#include "replication/replica/core_internal.h"

void core_status(const struct core *c, struct cluster_status *status, struct raft_view *raft)
{
	memset(raft, 0, sizeof *raft);
	if (c->consensus != NULL && c->started)
		consensus_get_view(c->consensus, raft);
	raft->disk_low |= c->disk_lost;
	cluster_status(c->cluster, raft, c->ops.now_us(c->ops.arg), status);
	if (!c->consistency.stats.corrupt)
		return;
	status->state = CLUSTER_FENCED;
	(void)snprintf(status->reason, sizeof status->reason,
	               "this node's state has diverged or its memory is corrupt: it will resync "
	               "once a majority of the other members agrees on the state");
}

void core_explain(const struct core *c, struct cluster_explanation *ret)
{
	cluster_explain(c->cluster, &c->view, c->ops.now_us(c->ops.arg), ret);
}

struct clock_offset core_clock_offset(const struct core *c, const char *name)
{
	return cluster_clock_offset(c->cluster, name, c->ops.now_us(c->ops.arg));
}

const struct raft_view *core_raft_view(const struct core *c)
{
	return &c->view;
}

enum cluster_state core_state(const struct core *c)
{
	return cluster_state(c->cluster);
}

bool core_may_serve(const struct core *c)
{
	return cluster_may_serve(c->cluster, &c->view, c->ops.now_us(c->ops.arg));
}

uint64_t core_process_id(const struct core *c)
{
	return cluster_run_id(c->cluster);
}

size_t core_reachable_members(const struct core *c, char ret[][NODE_NAME_MAX], size_t cap)
{
	struct cluster_status status;
	struct raft_view raft;
	size_t i;
	size_t n = 0;

	core_status(c, &status, &raft);
	for (i = 0; i < status.n_members && n < cap; i++) {
		if (status.members[i].member &&
		    (status.members[i].self || status.members[i].reachable))
			memcpy(ret[n++], status.members[i].name, NODE_NAME_MAX);
	}
	return n;
}

/* A member that abstains after a restart ignores TimeoutNow, so the transfer would time out. */
static bool is_better_successor(const struct member_status *a, const struct member_status *b)
{
	return a->may_abstain != b->may_abstain ? b->may_abstain : a->stored > b->stored;
}

uint64_t core_find_successor(struct core *c)
{
	const struct member_status *best = NULL;
	struct cluster_status status;

	core_refresh_view(c);
	if (c->view.role != ROLE_LEADER)
		return 0;
	cluster_status(c->cluster, &c->view, c->ops.now_us(c->ops.arg), &status);
	for (size_t i = 0; i < status.n_members; i++) {
		const struct member_status *m = &status.members[i];
		const struct core_report *member = core_member_report(c, m->name);

		if (m->self || !m->voter || !m->reachable || m->dead || !m->sees_local_node ||
		    !m->writable || (m->state != CLUSTER_SERVING && m->state != CLUSTER_DEGRADED) ||
		    (member != NULL && member->report.draining != 0))
			continue;
		if (best == NULL || is_better_successor(m, best))
			best = m;
	}
	return best == NULL ? 0 : best->raft_id;
}

struct transfer_waiter {
	void (*done_cb)(void *arg);
	void *arg;
};

static void on_transfer_done(void *arg, enum status st)
{
	struct transfer_waiter copy = *(struct transfer_waiter *)arg;

	(void)st; /* shutdown proceeds even if the transfer failed; an election follows */
	free(arg);
	copy.done_cb(copy.arg);
}

void core_transfer_leadership(struct core *c, void (*done_cb)(void *arg), void *arg)
{
	const uint64_t successor = core_find_successor(c);
	struct transfer_waiter *waiter;

	if (c->view.role != ROLE_LEADER || c->view.n_voters < 2)
		goto out;
	waiter = malloc(sizeof *waiter);
	if (waiter == NULL)
		goto out;
	waiter->done_cb = done_cb;
	waiter->arg = arg;
	cluster_release_lease(c->cluster);
	if (consensus_transfer_leadership(c->consensus, successor, on_transfer_done, waiter) ==
	    ST_OK)
		return;
	free(waiter);
out:
	done_cb(arg);
}

uint64_t core_rejected_count(const struct core *c)
{
	return c->requests.rejected;
}

int64_t core_agreed_wall_offset_us(const struct core *c)
{
	return clocks_agreed_wall_offset_us(c->cluster);
}
