#include "replication/cluster/nonmembers.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/expected.h"
#include "replication/cluster/heartbeats.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/lifecycle.h"
#include "replication/cluster/view.h"

/* --- Member table ---------------------------------------------------------------------------- */

static bool is_nonmember(const struct cluster *c, const struct member *m)
{
	return !is_self(c, m) && !m->expected && !view_is_configured(c->raft, m);
}

static void emit_peer_action(struct cluster *c, enum cluster_action_type type, const char *name)
{
	struct cluster_action *action = outbox_add(&c->out, type);

	/* copied because the table entry may be removed */
	action->peer = outbox_strdup(&c->out, name);
}

static void remove_peer(struct cluster *c, struct member *m)
{
	alarm_clear_all(c, m);
	emit_peer_action(c, CLUSTER_DISCONNECT, m->name);
	view_remove(c, m);
}

/* Free a slot for a configured member if the table is full. Evict a non-member if possible,
 * otherwise a seed node that is no longer in the configuration. */
static void evict_if_full(struct cluster *c)
{
	struct member *victim = NULL;

	if (c->n_members < MEMBERS_MAX)
		return;
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (is_self(c, m) || view_is_configured(c->raft, m))
			continue;
		if (victim == NULL || (victim->expected && !m->expected))
			victim = m;
	}
	if (victim != NULL)
		remove_peer(c, victim);
}

static void add_peer(struct cluster *c, const char *name)
{
	if (view_find(c, name) != NULL || view_add(c, name, false) == NULL)
		return;
	emit_peer_action(c, CLUSTER_CONNECT, name);
}

void nonmembers_sync_config(struct cluster *c)
{
	for (size_t i = 0; i < c->raft->n_members; i++) {
		const char *name = c->raft->members[i].name;

		if (view_find_incarnation(c, &c->raft->members[i]) != NULL ||
		    view_find(c, name) != NULL)
			continue;
		evict_if_full(c);
		add_peer(c, name);
	}
}

static size_t count_nonmembers(const struct cluster *c)
{
	size_t n = 0;

	for (size_t i = 0; i < c->n_members; i++)
		n += is_nonmember(c, &c->members[i]);
	return n;
}

void nonmembers_add(struct cluster *c, const char *name)
{
	/* Reserve the last slot for a member. */
	if (count_nonmembers(c) >= NONMEMBERS_MAX || c->n_members + 1 >= MEMBERS_MAX)
		return;
	add_peer(c, name);
}

void nonmembers_handle_roster(struct cluster *c, struct member *m, const struct wire_roster *roster)
{
	if (c->identity.state != IDENTITY_EMPTY || m->header.identity == IDENTITY_EMPTY)
		return;
	expected_check_roster(c, m, roster);
	if (m->seed_match != SEEDS_MATCH)
		return;
	for (size_t i = 0; i < roster->n; i++) {
		if (strchr(roster->names[i], '@') != NULL)
			add_peer(c, roster->names[i]);
	}
}

/* --- Join messages --------------------------------------------------------------------------- */

void nonmembers_send_roster(struct cluster *c, const struct member *m)
{
	struct wire_roster roster;

	expected_build_roster(c, &roster);
	if (roster.n == 0)
		return;
	cluster_message_begin(c, WIRE_ROSTER);
	wire_put_roster(&c->scratch, &roster);
	cluster_message_send(c, m);
}

static void send_membership_request(struct cluster *c, const struct member *m)
{
	const struct wire_membership_request request = {.voter = c->config.join != JOIN_STANDBY};

	cluster_message_begin(c, WIRE_MEMBERSHIP_REQUEST);
	wire_put_membership_request(&c->scratch, &request);
	cluster_message_send(c, m);
}

static bool sees_other_cluster(const struct cluster *c, uint64_t cluster_id)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->linked && m->header.cluster_id != 0 && m->header.cluster_id != cluster_id)
			return true;
	}
	return false;
}

/* Return true if this empty node should ask m to be admitted. Without ERLMCP_JOIN, it does so only
 * to bring a recovered or restored cluster back to its size, and only if each is a seed of the
 * other. Between two clusters, the choice is the operator's. */
static bool wants_to_join(const struct cluster *c, const struct member *m)
{
	if (m->header.identity == IDENTITY_EMPTY || m->seed_match == SEEDS_MISMATCH)
		return false;
	if (c->config.join != JOIN_NONE)
		return true;
	if (c->config.lost_disk) /* it has set its data aside, and that may be the newest */
		return false;
	if (!m->recovering || !m->has_us_as_seed || m->seed_match != SEEDS_MATCH)
		return false;
	return !sees_other_cluster(c, m->header.cluster_id);
}

/* Send m the member list or a membership request, on the same schedule as the hello. */
static void send_join_messages(struct cluster *c, const struct member *m)
{
	const bool empty = c->identity.state == IDENTITY_EMPTY;

	if (!m->linked || !m->identified || m->foreign || m->next_hello_us > c->now_us)
		return;
	if (!empty && m->header.identity == IDENTITY_EMPTY && c->raft->leader_id != 0)
		nonmembers_send_roster(c, m);
	if (empty && wants_to_join(c, m))
		send_membership_request(c, m);
}

static void drop_idle_nonmembers(struct cluster *c, int64_t min_idle_us)
{
	for (size_t i = c->n_members; i > 0; i--) {
		struct member *m = &c->members[i - 1];

		if (is_nonmember(c, m) && !m->linked && c->now_us - m->nonmember_us >= min_idle_us)
			remove_peer(c, m);
	}
}

void nonmembers_expire(struct cluster *c)
{
	drop_idle_nonmembers(c, NONMEMBER_TTL_US);
}

void nonmembers_drop_disconnected(struct cluster *c)
{
	drop_idle_nonmembers(c, 0);
}

void nonmembers_advance(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		send_join_messages(c, m);
		if (m->linked || !is_nonmember(c, m))
			m->nonmember_us = c->now_us;
	}
}

/* --- Removal notices ------------------------------------------------------------------------- */

void nonmembers_send_removed(struct cluster *c, struct member *m)
{
	const struct wire_removed removed = {.raft_id = m->header.raft_id,
	                                     .commit = c->raft->commit};

	assert(c->raft->config_committed);
	if (m->next_resend_us > c->now_us || m->unlisted)
		return;
	cluster_message_begin(c, WIRE_REMOVED);
	wire_put_removed(&c->scratch, &removed);
	cluster_message_send(c, m);
	m->next_resend_us = c->now_us + RESEND_INTERVAL_US + m->path_rtt.us;
}

void nonmembers_handle_removed(struct cluster *c, struct member *m,
                               const struct wire_removed *removed)
{
	char reason[STATUS_REASON_MAX];

	if (c->identity.state == IDENTITY_EMPTY || removed->raft_id != c->identity.raft_id ||
	    m->header.identity == IDENTITY_EMPTY)
		return;
	(void)snprintf(reason, sizeof reason,
	               "removed from the cluster, as reported by leader %.100s at index %" PRIu64
	               "; to rejoin, rename the data directory and start with an empty one",
	               m->name, removed->commit);
	lifecycle_stop(c, reason);
}
