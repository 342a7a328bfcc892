#include "cluster/stalled_disk.h"

#include <inttypes.h>

#include "cluster/alarm.h"
#include "cluster/internal.h"
#include "cluster/view.h"

/* A member's log progress, taken from its latest heartbeat or, for this node, from Raft. */
struct progress {
	bool started;
	bool disk_short;
	uint64_t stored;
	uint64_t commit;
	uint64_t applied;
};

static struct progress progress_of(const struct cluster *c, const struct member *m)
{
	const struct raft_view *raft = c->raft;
	const struct said *said = &m->said;

	if (is_self(c, m))
		return (struct progress){raft->started, raft->disk_short || raft->disk_hangs,
		                         raft->last_stored, raft->commit, raft->last_applied};
	return (struct progress){said->started && view_in_sight(c, m), said->disk_short,
	                         said->stored, said->commit, said->applied};
}

bool storing_is(const struct member *m, int64_t now_us)
{
	return m->unstored_us == 0 || now_us - m->unstored_us < NOT_STORING_US;
}

bool storing_is_doubted(const struct member *m, int64_t now_us)
{
	return !storing_is(m, now_us + NOT_STORING_US / 2);
}

static void tell(struct cluster *c, struct member *m, const struct progress *p)
{
	alarm_raise(
	    c, m, ALARM_NOT_STORING,
	    "%.100s has stored nothing behind entry %" PRIu64 ", and may not count for a "
	    "majority when one more member is lost: its disk is full, hangs or is gone; its "
	    "own alarm in `erlmcp-admin cluster status` says which, and what to do",
	    m->name, p->stored);
}

static void watch(struct cluster *c, struct member *m)
{
	const struct progress p = progress_of(c, m);
	const bool waits = p.stored < p.commit && p.stored == m->stored;

	m->stored = p.stored;
	if (!p.started || (!waits && !p.disk_short))
		m->unstored_us = 0;
	else if (m->unstored_us == 0)
		m->unstored_us = c->now_us;
	if (storing_is(m, c->now_us))
		alarm_clear(c, m, ALARM_NOT_STORING);
	else
		tell(c, m, &p);
}

/* Return the highest commit index known to this node or any reachable peer. */
static uint64_t newest_commit(const struct cluster *c)
{
	uint64_t newest = c->raft->commit;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (!is_self(c, m) && view_in_sight(c, m) && m->said.commit > newest)
			newest = m->said.commit;
	}
	return newest;
}

/* Track whether a disk stall keeps m from applying entries. The condition holds until m stores
 * entries again, because it may occasionally receive and apply some in memory. */
static void watch_lag(const struct cluster *c, struct member *m, uint64_t commit)
{
	const struct progress p = progress_of(c, m);
	const bool lacks = p.applied == m->applied && p.applied < commit;
	const bool stays = storing_left_behind(m, c->now_us) && p.stored == m->stored;

	m->applied = p.applied;
	if (m->unstored_us == 0 || (!lacks && !stays))
		m->unapplied_us = 0;
	else if (m->unapplied_us == 0)
		m->unapplied_us = c->now_us;
}

bool storing_left_behind(const struct member *m, int64_t now_us)
{
	return m->unapplied_us != 0 && now_us - m->unapplied_us >= LEFT_BEHIND_US;
}

bool cluster_left_behind(const struct cluster *c)
{
	return c->n_members > 0 && storing_left_behind(&c->members[c->self], c->now_us);
}

void storing_advance(struct cluster *c)
{
	const uint64_t commit = newest_commit(c);

	for (size_t i = 0; i < c->n_members; i++) {
		/* must run before the stored index is updated */
		watch_lag(c, &c->members[i], commit);
		watch(c, &c->members[i]);
	}
}

unsigned storing_voters(const struct cluster *c, const struct raft_view *raft, int64_t now_us)
{
	unsigned n = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		n += (is_self(c, m) || view_in_sight(c, m)) && view_is_voter(c, raft, m) &&
		     storing_is(m, now_us);
	}
	return n;
}
