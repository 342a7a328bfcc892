#include "replication/cluster/standby.h"

#include <stdio.h>

#include "replication/cluster/change_quorum.h"
#include "replication/cluster/detectors.h"
#include "replication/cluster/duration.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

/* Return true if observer, which must be a reachable voter or this node, recently reported
 * receiving heartbeats from m. */
static bool is_reachable_from(const struct cluster *c, const struct member *m,
                              const struct member *observer)
{
	return c->rows[observer - c->members].edges[m - c->members].up && observer != m &&
	       (is_self(c, observer) || view_mutually_reachable(c, observer)) &&
	       detectors_row_is_fresh(c, observer) && view_is_voter(c, c->raft, observer);
}

static bool is_reachable_from_any(const struct cluster *c, const struct member *m)
{
	/* Fast path: this node can usually reach m itself. */
	if (is_reachable_from(c, m, &c->members[c->self]))
		return true;
	for (size_t i = 0; i < c->n_members; i++) {
		if (is_reachable_from(c, m, &c->members[i]))
			return true;
	}
	return false;
}

static bool is_voter_by_name(const struct cluster *c, const struct member *m)
{
	const struct raft_member *entry = raft_view_find_name(c->raft, m->name);

	return entry != NULL && entry->voter;
}

void standby_track_voters(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (is_self(c, m) || is_reachable_from_any(c, m) || !is_voter_by_name(c, m))
			m->down_since_us = -1;
		else if (m->down_since_us < 0)
			m->down_since_us = c->now_us;
	}
}

/* Return the voter that has been down longest, or NULL if none has been down for
 * standby_after_us. */
static const struct member *longest_down_voter(const struct cluster *c)
{
	const struct member *found = NULL;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->down_since_us >= 0 &&
		    c->now_us - m->down_since_us >= c->config.standby_after_us &&
		    (found == NULL || m->down_since_us < found->down_since_us))
			found = m;
	}
	return found;
}

/* Return the reachable standby with the highest match index, or NULL if none has caught up. */
static const struct raft_member *best_standby(const struct cluster *c)
{
	const struct raft_member *found = NULL;

	for (size_t i = 0; i < c->raft->n_members; i++) {
		const struct raft_member *v = &c->raft->members[i];
		const struct member *m = view_find(c, v->name);

		if (v->voter || v->spare || m == NULL || m->header.raft_id != v->id ||
		    !change_member_is_reachable(c, c->raft, v->id) || !detectors_is_caught_up(c, m))
			continue;
		if (found == NULL || v->match > found->match)
			found = v;
	}
	return found;
}

/* Return the number of voters below which an automatic change does not demote any. */
static size_t min_voters(const struct cluster *c)
{
	return c->config.quorum_size > VOTERS_MIN ? c->config.quorum_size : VOTERS_MIN;
}

bool standby_plan_takeover(const struct cluster *c, struct raft_plan *ret,
                           char reason[STATUS_REASON_MAX])
{
	const struct member *down;
	const struct raft_member *down_entry;
	const struct raft_member *standby;
	char span[CLUSTER_DURATION_MAX];
	struct change_quorum s;

	if (c->config.standby_after_us == 0 || !detectors_leader_is_stable(c))
		return false;
	down = longest_down_voter(c);
	standby = best_standby(c);
	if (down == NULL || standby == NULL)
		return false;
	down_entry = raft_view_find_name(c->raft, down->name);
	s = change_quorum_after(c, c->raft, 0, standby->id);
	if (!change_quorum_is_met(&s))
		return false;
	*ret = (struct raft_plan){
	    .kind = PLAN_TAKEOVER, .subject = standby->id, .other = down_entry->id};
	if (c->raft->n_voters < min_voters(c)) {
		ret->kind = PLAN_PROMOTE;
		ret->other = 0;
	}
	(void)snprintf(reason, STATUS_REASON_MAX,
	               "voter %.100s has been unreachable for %s, standby %.100s is ready",
	               down->name, cluster_format_duration(c->now_us - down->down_since_us, span),
	               standby->name);
	return true;
}
