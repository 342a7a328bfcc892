#include "replication/cluster/stalled_disk.h"

#include <inttypes.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

/* A member's log progress, taken from its latest heartbeat or, for this node, from Raft. */
struct log_progress {
	bool started;
	bool disk_low;
	uint64_t stored;
	uint64_t commit;
	uint64_t applied;
};

static struct log_progress progress_of(const struct cluster *c, const struct member *m)
{
	const struct raft_view *raft = c->raft;
	const struct peer_report *reported = &m->reported;

	if (is_self(c, m))
		return (struct log_progress){raft->started, raft->disk_low || raft->disk_hung,
		                             raft->last_stored, raft->commit, raft->last_applied};
	return (struct log_progress){reported->started && view_mutually_reachable(c, m),
	                             reported->disk_low, reported->stored, reported->commit,
	                             reported->applied};
}

bool member_is_writable(const struct member *m, int64_t now_us)
{
	return m->disk_stall_since_us == 0 || now_us - m->disk_stall_since_us < DISK_STALL_US;
}

bool stalled_disk_suspected(const struct member *m, int64_t now_us)
{
	return !member_is_writable(m, now_us + DISK_STALL_US / 2);
}

static void raise_stall_alarm(struct cluster *c, struct member *m, const struct log_progress *p)
{
	alarm_raise(c, m, ALARM_NOT_STORING,
	            "%.100s has stored nothing after entry %" PRIu64
	            ", so one more failure may block writes: its disk is full, hung or missing; "
	            "see its own alarm in `erlmcp-admin cluster status` for the cause and remedy",
	            m->name, p->stored);
}

static void track_disk_stall(struct cluster *c, struct member *m)
{
	const struct log_progress p = progress_of(c, m);
	const bool stalled = p.stored < p.commit && p.stored == m->stored;

	m->stored = p.stored;
	if (!p.started || (!stalled && !p.disk_low))
		m->disk_stall_since_us = 0;
	else if (m->disk_stall_since_us == 0)
		m->disk_stall_since_us = c->now_us;
	if (member_is_writable(m, c->now_us))
		alarm_clear(c, m, ALARM_NOT_STORING);
	else
		raise_stall_alarm(c, m, &p);
}

/* Return the highest commit index known to this node or any reachable peer. */
static uint64_t max_commit_index(const struct cluster *c)
{
	uint64_t newest = c->raft->commit;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (!is_self(c, m) && view_mutually_reachable(c, m) && m->reported.commit > newest)
			newest = m->reported.commit;
	}
	return newest;
}

/* Track whether a disk stall keeps m from applying entries. The condition holds until m stores
 * entries again, because it may occasionally receive and apply some in memory. */
static void track_apply_stall(const struct cluster *c, struct member *m, uint64_t commit)
{
	const struct log_progress p = progress_of(c, m);
	const bool lagging = p.applied == m->applied && p.applied < commit;
	const bool still_stalled = stalled_disk_blocks_apply(m, c->now_us) && p.stored == m->stored;

	m->applied = p.applied;
	if (m->disk_stall_since_us == 0 || (!lagging && !still_stalled))
		m->apply_stall_since_us = 0;
	else if (m->apply_stall_since_us == 0)
		m->apply_stall_since_us = c->now_us;
}

bool stalled_disk_blocks_apply(const struct member *m, int64_t now_us)
{
	return m->apply_stall_since_us != 0 && now_us - m->apply_stall_since_us >= APPLY_STALL_US;
}

bool cluster_log_is_stalled(const struct cluster *c)
{
	return c->n_members > 0 && stalled_disk_blocks_apply(&c->members[c->self], c->now_us);
}

void stalled_disk_check(struct cluster *c)
{
	const uint64_t commit = max_commit_index(c);

	for (size_t i = 0; i < c->n_members; i++) {
		/* must run before the stored index is updated */
		track_apply_stall(c, &c->members[i], commit);
		track_disk_stall(c, &c->members[i]);
	}
}

unsigned count_writable_voters(const struct cluster *c, const struct raft_view *raft,
                               int64_t now_us)
{
	unsigned n = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		n += (is_self(c, m) || view_mutually_reachable(c, m)) &&
		     view_is_voter(c, raft, m) && member_is_writable(m, now_us);
	}
	return n;
}
