#include "replication/cluster/heartbeats.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>
#include <sys/param.h>

#include "replication/cluster/internal.h"
#include "replication/cluster/lease.h"
#include "replication/cluster/rounds.h"
#include "replication/cluster/view.h"

void cluster_message_begin(struct cluster *c, unsigned type)
{
	const struct wire_header header = {
	    .type = (enum wire_type)type,
	    .cluster_id = c->identity.cluster_id,
	    .raft_id = c->identity.raft_id,
	    .boot_count = c->identity.boot,
	    .run_id = c->run,
	    .identity = c->identity.state,
	};

	buf_reset(&c->scratch);
	wire_put_header(&c->scratch, &header);
}

void cluster_message_send(struct cluster *c, const struct member *m)
{
	assert(buf_status(&c->scratch) == ST_OK); /* preallocated for the largest message */
	outbox_send(&c->out, m->name, c->scratch.base, c->scratch.len);
}

/* A sole voter's own lease lasts until the configuration changes. A follower that is cut off would
 * not learn of that, so its copy must expire before any later voter can start an election. */
static int64_t shared_lease_left_us(const struct cluster *c)
{
	const int64_t left_us = lease_end_us(c, c->raft) - c->now_us;

	if (c->sole_voter)
		return MIN(left_us, c->config.detection_us - c->config.lease_guard_us);
	return left_us;
}

static void fill_consensus(const struct cluster *c, struct wire_heartbeat *heartbeat)
{
	const struct raft_view *raft = c->raft;
	const int64_t lease_left = shared_lease_left_us(c);

	heartbeat->started = true;
	heartbeat->role = raft->role;
	heartbeat->term = raft->term;
	heartbeat->leader_id = raft->leader_id;
	heartbeat->commit = raft->commit;
	heartbeat->applied = raft->last_applied;
	heartbeat->last_stored = raft->last_stored;
	heartbeat->disk_unwritable = raft->disk_low || raft->disk_hung;
	heartbeat->round = rounds_current(c, raft);
	if (raft->role == ROLE_FOLLOWER && raft->leader_id != 0 && raft->promise_us > 0)
		heartbeat->promise_us = raft->promise_us;
	if (lease_left > 0)
		heartbeat->lease_left_us = lease_left;
}

/* Fill in the fields shared by all heartbeats sent in this step. */
static void heartbeat_fill(const struct cluster *c, struct wire_heartbeat *heartbeat)
{
	memset(heartbeat, 0, offsetof(struct wire_heartbeat, name_hashes));
	view_fill_heartbeat(c, heartbeat);
	heartbeat->state = c->state;
	heartbeat->sent_us = c->now_us;
	heartbeat->wall_us = c->wall_us;
	if (c->raft->started)
		fill_consensus(c, heartbeat);
}

static void heartbeat_send(struct cluster *c, struct member *m, struct wire_heartbeat *heartbeat)
{
	const int64_t lease_left_us = heartbeat->lease_left_us;

	/* Request an immediate reply if this node is the leader and so needs fresh promises, if the
	 * peer has sent no heartbeat on this link yet, or if its view of the members differs. A
	 * reply never requests another reply. */
	heartbeat->reply_requested =
	    !m->reply_due && (c->raft->role == ROLE_LEADER || m->sent_us == 0 ||
	                      m->reported.view_hash != heartbeat->view_hash);
	heartbeat->echo_us = m->sent_us;
	heartbeat->echo_delay_us = m->sent_us == 0 ? 0 : c->now_us - m->arrived_us;
	cluster_message_begin(c, WIRE_HEARTBEAT);
	if (growth_hides_lease(c, m))
		heartbeat->lease_left_us = 0;
	wire_put_heartbeat(&c->scratch, heartbeat);
	heartbeat->lease_left_us = lease_left_us; /* for the next peer */
	cluster_message_send(c, m);
	m->reply_due = false;
	m->next_heartbeat_us = c->now_us + c->config.heartbeat_interval_us;
}

void heartbeats_send(struct cluster *c)
{
	struct wire_heartbeat heartbeat;
	bool filled = false;

	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (!m->linked || (!m->reply_due && m->next_heartbeat_us > c->now_us))
			continue;
		if (!filled)
			heartbeat_fill(c, &heartbeat);
		filled = true;
		heartbeat_send(c, m, &heartbeat);
	}
}

void heartbeat_schedule_now(const struct cluster *c, struct member *m)
{
	m->next_heartbeat_us = c->now_us;
	m->reply_due = false; /* not a reply, so it may request one */
}

void heartbeats_schedule_all(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++)
		heartbeat_schedule_now(c, &c->members[i]);
}

int64_t heartbeats_deadline_us(const struct cluster *c)
{
	int64_t deadline = c->hedge_us > c->now_us ? c->hedge_us : c->now_us + IDLE_TICK_US;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->linked && m->next_heartbeat_us < deadline)
			deadline = m->next_heartbeat_us;
	}
	return deadline;
}
