#include "replication/cluster/disks.h"

#include <assert.h>
#include <stdio.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/remedies.h"
#include "replication/cluster/view.h"

/* Return the bit for m in a bitmask indexed by position in the member table. */
static unsigned member_bit(const struct cluster *c, const struct member *m)
{
	return 1U << (m - c->members);
}

static unsigned count_bits(unsigned mask)
{
	unsigned n = 0;

	for (; mask != 0; mask &= mask - 1)
		n++;
	return n;
}

static bool is_serving(enum cluster_state state)
{
	return state == CLUSTER_SERVING || state == CLUSTER_DEGRADED;
}

/* Return true if this node serves, or a reachable peer serves or leads, which proves that a quorum
 * of disks exists. A sole voter leads without serving while it admits new nodes. */
static bool has_quorum_of_disks(const struct cluster *c)
{
	if (is_serving(c->state))
		return true;
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (is_self(c, m) || !view_mutually_reachable(c, m))
			continue;
		if (is_serving(m->reported.state) || m->reported.role == ROLE_LEADER)
			return true;
	}
	return false;
}

/* On a node that still has its data, return the bitmask of voters that are reachable as new, empty
 * incarnations. Returns 0 if a new incarnation has been admitted, since that shows that the cluster
 * made progress. */
static unsigned lost_voters(const struct cluster *c)
{
	const struct raft_view *raft = c->raft;
	unsigned lost = 0;

	for (size_t i = 0; i < raft->n_members; i++) {
		const struct raft_member *voter = &raft->members[i];
		const struct member *m = view_find(c, voter->name);

		if (!voter->voter || m == NULL || is_self(c, m) || !view_mutually_reachable(c, m) ||
		    m->header.raft_id == voter->id)
			continue;
		if (m->header.identity != IDENTITY_EMPTY)
			return 0;
		lost |= member_bit(c, m);
	}
	return lost;
}

/* On an empty node, return the bitmask of empty expected members, or 0 if no reachable one has a
 * cluster identity. A bootstrap record lists all expected members, and each listed incarnation is
 * sent the record or an invitation. A node that stays empty while an existing member is reachable
 * therefore cannot count toward a quorum. */
static unsigned empty_members(const struct cluster *c)
{
	unsigned empty = member_bit(c, &c->members[c->self]);
	bool cluster_exists = false;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		/* Admission is blocked for another reason, which has its own alarm. */
		if (m->hello == HELLO_DIFFERS || (m->alarms & 1U << ALARM_PROMISE) != 0)
			return 0;
		if (is_self(c, m) || !m->expected || !view_mutually_reachable(c, m))
			continue;
		if (m->header.identity == IDENTITY_EMPTY)
			empty |= member_bit(c, m);
		else
			cluster_exists = true;
	}
	return cluster_exists ? empty : 0;
}

/* Return the number of voters, or the number of expected members if this node is empty. */
static unsigned voter_count(const struct cluster *c)
{
	bool empty = c->identity.state == IDENTITY_EMPTY;

	return (unsigned)(empty ? c->config.n_expected : c->raft->n_voters);
}

/* Return the bitmask of members that lost their disks, or 0 if a majority may still exist. */
static unsigned fatal_losses(const struct cluster *c)
{
	bool empty = c->identity.state == IDENTITY_EMPTY;
	unsigned lost;

	if (has_quorum_of_disks(c))
		return 0;
	lost = empty ? empty_members(c) : lost_voters(c);
	return voter_count(c) - count_bits(lost) > voter_count(c) / 2 ? 0 : lost;
}

static void raise_disks_lost_alarm(struct cluster *c)
{
	unsigned n = voter_count(c);
	unsigned left = n - count_bits(c->disks_lost);
	unsigned needed = n / 2 + 1;
	char names[ALARM_TEXT_MAX] = "";
	size_t len = 0;

	assert(left < needed);
	for (size_t i = 0; i < c->n_members && len < sizeof names; i++) {
		if ((c->disks_lost & 1U << i) != 0)
			len += (size_t)snprintf(names + len, sizeof names - len, "%s%.100s",
			                        len == 0 ? "" : ", ", c->members[i].name);
	}
	/* Put the names last so that truncation does not cut off the recovery instructions. */
	alarm_raise(
	    c, cluster_self(c), ALARM_DISKS,
	    "at most %u of %u voters still have their data, quorum is %u. " REMEDY_DISKS_LOST
	    " Empty nodes: %s",
	    left, n, needed, names);
}

void disks_advance(struct cluster *c)
{
	unsigned lost = fatal_losses(c);

	if (lost == 0 || lost != c->disks_lost)
		alarm_clear(c, cluster_self(c), ALARM_DISKS);
	if (lost != c->disks_lost) {
		c->disks_lost = lost;
		c->disks_lost_since_us = c->now_us;
	}
	if (lost != 0 &&
	    c->now_us - c->disks_lost_since_us > c->config.promise_max_us + DISKS_LOST_US)
		raise_disks_lost_alarm(c);
}
