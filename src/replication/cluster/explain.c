#include "replication/cluster/explain.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "replication/cluster/change_quorum.h"
#include "replication/cluster/conflict.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/lease.h"
#include "replication/cluster/lifecycle.h"
#include "replication/cluster/refused.h"
#include "replication/cluster/state_reason.h"
#include "replication/cluster/view.h"

static const struct cause_text texts[CAUSE_COUNT] = {
#define CAUSE_TEXT(name, word, rule, section, remedy) {word, rule, section, remedy},
    CAUSE_MAP(CAUSE_TEXT)
#undef CAUSE_TEXT
};

const struct cause_text *cause_text(enum cause cause)
{
	assert(cause < CAUSE_COUNT);
	return &texts[cause];
}

static void copy_member_name(const struct cluster *c, const struct raft_view *raft,
                             uint64_t raft_id, char ret[NODE_NAME_MAX])
{
	if (raft_id != 0)
		(void)snprintf(ret, NODE_NAME_MAX, "%s", change_member_name(c, raft, raft_id));
}

static void describe_voter(const struct cluster *c, const struct raft_view *raft,
                           const struct raft_member *voter, int64_t now_us,
                           struct explain_voter *ret)
{
	const struct member *m = change_find_member(c, voter->id);
	const struct member *named = view_find(c, voter->name);
	const int64_t promise = lease_promise_end_us(c, raft, voter);

	memcpy(ret->name, voter->name, sizeof ret->name);
	ret->self = voter->id == raft->self_id;
	ret->reachable = change_member_is_reachable(c, raft, voter->id);
	ret->contact_age_us = ret->self ? 0 : -1;
	if (m != NULL && !ret->self && m->last_contact_us >= 0)
		ret->contact_age_us = now_us - m->last_contact_us;
	ret->rejection = named == NULL ? REFUSAL_NONE : refused_reason(named, now_us);
	ret->promise_us = -1;
	if (raft->role == ROLE_LEADER && !ret->self && promise > 0)
		ret->promise_us = promise > now_us ? promise - now_us : 0;
	ret->counts_for_quorum = raft->role == ROLE_LEADER ? promise > now_us : ret->reachable;
	if (ret->self && conflict_is_fenced(c))
		ret->counts_for_quorum = false;
	if (!ret->self && m != NULL && m->conflict.fenced)
		ret->counts_for_quorum = false;
}

/* Describe an expected member in place of a voter. There are no voters before bootstrap. */
static void describe_expected_member(const struct cluster *c, const struct member *m,
                                     int64_t now_us, struct explain_voter *ret)
{
	memcpy(ret->name, m->name, sizeof ret->name);
	ret->self = is_self(c, m);
	ret->reachable = ret->self || view_mutually_reachable(c, m);
	ret->counts_for_quorum = ret->reachable;
	ret->promise_us = -1;
	if (ret->self)
		ret->contact_age_us = 0;
	else
		ret->contact_age_us = m->last_contact_us < 0 ? -1 : now_us - m->last_contact_us;
	ret->rejection = refused_reason(m, now_us);
}

static void describe_voters(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                            struct cluster_explanation *ret)
{
	for (size_t i = 0; i < raft->n_members; i++) {
		if (raft->members[i].voter)
			describe_voter(c, raft, &raft->members[i], now_us,
			               &ret->voters[ret->n_voters++]);
	}
	for (size_t i = 0; raft->n_members == 0 && i < c->n_members; i++) {
		if (c->members[i].expected)
			describe_expected_member(c, &c->members[i], now_us,
			                         &ret->voters[ret->n_voters++]);
	}
	for (size_t i = 0; i < ret->n_voters; i++)
		ret->counted += ret->voters[i].counts_for_quorum;
	ret->majority = (unsigned)ret->n_voters / 2 + 1;
}

void cluster_explain(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                     struct cluster_explanation *ret)
{
	const int64_t countdown = lifecycle_countdown_end_us(c);
	int64_t lease = lease_confirmed_until_us(c, raft);

	memset(ret, 0, sizeof *ret);
	ret->state = c->state;
	ret->cause = state_reason_cause(c, raft, now_us, c->state);
	state_reason_format(c, raft, now_us, c->state, ret->reason);
	ret->role = raft->role;
	ret->term = raft->term;
	copy_member_name(c, raft, raft->leader_id, ret->leader);
	copy_member_name(c, raft, c->confirmed_leader, ret->confirmed_leader);
	ret->confirmed_term = c->confirmed_term;
	lease = lease > 0 ? lease : c->confirmed_end_us;
	ret->lease_left_us = lease > 0 ? lease - now_us : INT64_MIN;
	if (ret->lease_left_us > c->config.promise_max_us)
		/* a sole voter's lease never expires */
		ret->lease_left_us = c->config.promise_max_us;
	ret->voting_suspended = cluster_must_abstain(c, now_us);
	ret->reachable = view_reachable_voters(c, raft);
	ret->needed = view_current_quorum(c, raft);
	ret->countdown_left_us = countdown < 0 ? -1 : MAX(countdown - now_us, 0);
	ret->longest_rtt_us = cluster_longest_rtt_us(c);
	describe_voters(c, raft, now_us, ret);
}
