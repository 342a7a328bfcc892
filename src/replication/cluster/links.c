#include "replication/cluster/links.h"

#include <stdio.h>
#include <string.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/detectors.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

enum {
	/* the last heartbeats before a two-way cut are at most one interval apart, plus jitter */
	DIRECTION_MIN_HEARTBEATS = 2,
	/* TCP stalls well within this time, so a longer gap has another cause, such as a restart */
	DIRECTION_MAX_TIMEOUTS = 4,
};

bool links_reachable_via_peer(const struct cluster *c, const struct member *m)
{
	const size_t column = (size_t)(m - c->members);

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *peer = &c->members[i];

		if (peer != m && !is_self(c, peer) && view_mutually_reachable(c, peer) &&
		    c->rows[i].edges[column].up)
			return !m->foreign;
	}
	return false;
}

/* Return the leader under which a peer last reported that it serves, or NULL. */
static const struct member *leader_of_serving_peer(const struct cluster *c,
                                                   const struct member *peer)
{
	if (peer->reported.state != CLUSTER_SERVING && peer->reported.state != CLUSTER_DEGRADED)
		return NULL;
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (!is_self(c, m) && m->identified &&
		    m->header.raft_id == peer->reported.leader_id)
			return m;
	}
	return NULL;
}

/* Return whether m has been silent for too long to hope for a new leader. Had m failed, the peers
 * would have reported that by now, and otherwise m would have transferred its leadership. If m has
 * exited, they may not have noticed yet. */
static bool is_lost_to_this_node(const struct cluster *c, const struct member *m)
{
	const int64_t silence_us = c->now_us - m->last_contact_us;

	return !view_is_dead(c, m) && silence_us >= c->config.detection_us * 8 / 5;
}

bool cluster_is_cut_from_leader(const struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *peer = &c->members[i];
		const struct member *leader;

		if (is_self(c, peer) || !view_mutually_reachable(c, peer))
			continue;
		leader = leader_of_serving_peer(c, peer);
		if (leader == NULL || !is_lost_to_this_node(c, leader))
			continue;
		if (c->rows[i].edges[leader - c->members].up)
			return true;
	}
	return false;
}

static bool is_up(const struct cluster *c, const struct raft_view *raft, const struct member *m)
{
	return view_is_configured(raft, m) &&
	       (is_self(c, m) || m->alive || links_reachable_via_peer(c, m));
}

static bool receives_from(const struct cluster *c, const struct member *to,
                          const struct member *from)
{
	return !detectors_row_is_fresh(c, to) ||
	       c->rows[to - c->members].edges[from - c->members].up;
}

/* Return the first running member, in name order, that sorts before m and is partitioned from it in
 * either direction, or NULL. The ordering makes all nodes report the same pair, once. */
static const struct member *find_partitioned_peer(const struct cluster *c, const struct member *m)
{
	const struct member *first = NULL;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *other = &c->members[i];

		if (strcmp(other->name, m->name) < 0 && is_up(c, c->raft, other) &&
		    (!receives_from(c, m, other) || !receives_from(c, other, m)) &&
		    (first == NULL || strcmp(other->name, first->name) < 0))
			first = other;
	}
	return first;
}

bool links_failed_first(const struct cluster_config *config, int64_t lead_us, int64_t rtt_us)
{
	return lead_us > DIRECTION_MIN_HEARTBEATS * config->heartbeat_interval_us + rtt_us &&
	       lead_us < DIRECTION_MAX_TIMEOUTS * config->detection_us;
}

/* Return true if the evidence points to packet loss from one member to the other only. */
static bool is_one_way_loss(const struct cluster *c, const struct member *from,
                            const struct member *to)
{
	const struct reach_edge *forward = &c->rows[to - c->members].edges[from - c->members];
	const struct reach_edge *reverse = &c->rows[from - c->members].edges[to - c->members];
	int64_t rtt_us = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].alive && c->members[i].rtt_us > rtt_us)
			rtt_us = c->members[i].rtt_us;
	}
	return !forward->up && detectors_row_is_fresh(c, from) && detectors_row_is_fresh(c, to) &&
	       (reverse->up ||
	        links_failed_first(&c->config, reverse->since_us - forward->since_us, rtt_us));
}

static void raise_partition_alarm(struct cluster *c, struct member *m, const struct member *other)
{
	const struct member *from = is_one_way_loss(c, m, other) ? m : other;
	const struct member *to = from == m ? other : m;
	char direction[STATUS_REASON_MAX] = "";

	if (is_one_way_loss(c, from, to))
		(void)snprintf(
		    direction, sizeof direction,
		    " Traffic from %.100s to %.100s stopped first, which suggests one-way loss.",
		    from->name, to->name);
	alarm_raise(c, m, ALARM_PARTITION,
	            "%.100s and %.100s are up but cannot reach each other.%s Repair the network "
	            "between them; do not restart either",
	            other->name, m->name, direction);
}

void links_update_alarms(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];
		const struct member *other =
		    c->raft->started && is_up(c, c->raft, m) ? find_partitioned_peer(c, m) : NULL;

		if (other == NULL) {
			m->partition_since_us = -1;
			alarm_clear(c, m, ALARM_PARTITION);
		} else if (m->partition_since_us < 0) {
			m->partition_since_us = c->now_us;
		} else if (c->now_us - m->partition_since_us > detectors_grace_period_us(c)) {
			raise_partition_alarm(c, m, other);
		}
	}
}

bool links_any_cut(const struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		if (c->members[i].partition_since_us >= 0)
			return true;
	}
	return false;
}

bool links_partially_partitioned(const struct cluster *c, const struct raft_view *raft)
{
	bool partitioned = false;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (view_is_configured(raft, m) && !is_up(c, raft, m))
			return false;
		partitioned = partitioned || (m->alarms & 1U << ALARM_PARTITION) != 0;
	}
	return partitioned;
}
