#include "cluster/nonmembers.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/alarm.h"
#include "cluster/expected.h"
#include "cluster/heartbeats.h"
#include "cluster/internal.h"
#include "cluster/lifecycle.h"
#include "cluster/view.h"

/* --- Member table ---------------------------------------------------------------------------- */

static bool is_nonmember(const struct cluster *c, const struct member *m)
{
	return !is_self(c, m) && !m->expected && !view_wanted(c->raft, m);
}

static void tell(struct cluster *c, enum cluster_action_type type, const char *name)
{
	struct cluster_action *action = outbox_add(&c->out, type);

	/* copied because the table entry may be removed */
	action->peer = outbox_text(&c->out, name);
}

static void forget(struct cluster *c, struct member *m)
{
	alarm_clear_all(c, m);
	tell(c, CLUSTER_PART, m->name);
	view_remove(c, m);
}

/* Free a slot for a configured member if the table is full. Evict a non-member if possible,
 * otherwise a seed node that is no longer in the configuration. */
static void make_room(struct cluster *c)
{
	struct member *victim = NULL;

	if (c->n_members < MEMBERS_MAX)
		return;
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (is_self(c, m) || view_wanted(c->raft, m))
			continue;
		if (victim == NULL || (victim->expected && !m->expected))
			victim = m;
	}
	if (victim != NULL)
		forget(c, victim);
}

static void add(struct cluster *c, const char *name)
{
	if (view_find(c, name) != NULL || view_add(c, name, false) == NULL)
		return;
	tell(c, CLUSTER_MEET, name);
}

void nonmembers_follow_config(struct cluster *c)
{
	for (size_t i = 0; i < c->raft->n_members; i++) {
		const char *name = c->raft->members[i].name;

		if (view_incarnation(c, &c->raft->members[i]) != NULL || view_find(c, name) != NULL)
			continue;
		make_room(c);
		add(c, name);
	}
}

static size_t count_nonmembers(const struct cluster *c)
{
	size_t n = 0;

	for (size_t i = 0; i < c->n_members; i++)
		n += is_nonmember(c, &c->members[i]);
	return n;
}

void nonmembers_meet(struct cluster *c, const char *name)
{
	/* Reserve the last slot for a member. */
	if (count_nonmembers(c) >= NONMEMBERS_MAX || c->n_members + 1 >= MEMBERS_MAX)
		return;
	add(c, name);
}

void nonmembers_take_roster(struct cluster *c, struct member *m, const struct wire_roster *roster)
{
	if (c->identity.state != IDENTITY_EMPTY || m->head.identity == IDENTITY_EMPTY)
		return;
	expected_take_roster(c, m, roster);
	if (m->meant != MEANT_HERE)
		return;
	for (size_t i = 0; i < roster->n; i++) {
		if (strchr(roster->names[i], '@') != NULL)
			add(c, roster->names[i]);
	}
}

/* --- Join messages --------------------------------------------------------------------------- */

void nonmembers_say_roster(struct cluster *c, const struct member *m)
{
	struct wire_roster roster;

	expected_roster(c, &roster);
	if (roster.n == 0)
		return;
	message_begin(c, WIRE_ROSTER);
	wire_put_roster(&c->scratch, &roster);
	message_send(c, m);
}

static void say_petition(struct cluster *c, const struct member *m)
{
	const struct wire_petition petition = {.voter = c->config.join == JOIN_VOTER};

	message_begin(c, WIRE_PETITION);
	wire_put_petition(&c->scratch, &petition);
	message_send(c, m);
}

/* Send m the member list or a membership request, on the same schedule as the hello. */
static void talk(struct cluster *c, const struct member *m)
{
	const bool empty = c->identity.state == IDENTITY_EMPTY;

	if (!m->linked || !m->known || m->foreign || m->next_hello_us > c->now_us)
		return;
	if (!empty && m->head.identity == IDENTITY_EMPTY && c->raft->leader_id != 0)
		nonmembers_say_roster(c, m);
	if (empty && c->config.join != JOIN_NO && m->head.identity != IDENTITY_EMPTY &&
	    m->meant != MEANT_ELSEWHERE)
		say_petition(c, m);
}

static void forget_nonmembers(struct cluster *c, int64_t silent_us)
{
	for (size_t i = c->n_members; i > 0; i--) {
		struct member *m = &c->members[i - 1];

		if (is_nonmember(c, m) && !m->linked && c->now_us - m->nonmember_us >= silent_us)
			forget(c, m);
	}
}

void nonmembers_forget(struct cluster *c)
{
	forget_nonmembers(c, NONMEMBER_FORGET_US);
}

void nonmembers_forget_all(struct cluster *c)
{
	forget_nonmembers(c, 0);
}

void nonmembers_advance(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		talk(c, m);
		if (m->linked || !is_nonmember(c, m))
			m->nonmember_us = c->now_us;
	}
}

/* --- Removal notices ------------------------------------------------------------------------- */

void nonmembers_tell_removed(struct cluster *c, struct member *m)
{
	const struct wire_removed removed = {.raft_id = m->head.raft_id, .commit = c->raft->commit};

	assert(c->raft->config_committed);
	if (m->next_offer_us > c->now_us)
		return;
	message_begin(c, WIRE_REMOVED);
	wire_put_removed(&c->scratch, &removed);
	message_send(c, m);
	m->next_offer_us = c->now_us + OFFER_INTERVAL_US;
}

void nonmembers_take_removed(struct cluster *c, struct member *m,
                             const struct wire_removed *removed)
{
	char why[STATUS_WHY_MAX];

	if (c->identity.state == IDENTITY_EMPTY || removed->raft_id != c->identity.raft_id ||
	    m->head.identity == IDENTITY_EMPTY)
		return;
	(void)snprintf(why, sizeof why,
	               "removed from the cluster, as leader %.80s says at index %" PRIu64
	               "; to join again it begins with an empty data directory: rename the old one",
	               m->name, removed->commit);
	lifecycle_stop(c, why);
}
