#include "sim_raft.h"

#include <assert.h>
#include <string.h>

int sim_configs_add(struct sim_configs *configs, const struct sim_config *config)
{
	assert(configs->n < SIM_CONFIGS_MAX);
	configs->list[configs->n] = *config;
	return (int)configs->n++;
}

void sim_raft_init(struct sim_raft *r, uint64_t id, struct sim_configs *configs, uint64_t seed)
{
	memset(r, 0, sizeof *r);
	r->id = id;
	r->configs = configs;
	r->random.state = seed;
}

const struct sim_config *sim_raft_config(const struct sim_raft *r)
{
	for (size_t i = r->last; i > 0; i--) {
		if (r->log[i].config != SIM_NO_CONFIG)
			return &r->configs->list[r->log[i].config];
	}
	return NULL;
}

static bool is_voter(const struct sim_raft *r, uint64_t id)
{
	const struct sim_config *config = sim_raft_config(r);

	for (size_t i = 0; config != NULL && i < config->n; i++) {
		if (config->members[i].id == id)
			return config->members[i].voter;
	}
	return false;
}

/* Rearrange peers[] to match the latest configuration, preserving the progress of known peers. */
static void sync_peers_with_config(struct sim_raft *r)
{
	const struct sim_config *config = sim_raft_config(r);
	size_t n = config == NULL ? 0 : config->n;

	for (size_t i = 0; i < n; i++) {
		uint64_t id = config->members[i].id;
		size_t j = i;

		while (j < MEMBERS_MAX && r->peers[j].id != id)
			j++;
		if (j == i)
			continue;
		if (j < MEMBERS_MAX) {
			r->peers[i] = r->peers[j];
			continue;
		}
		memset(&r->peers[i], 0, sizeof r->peers[i]);
		r->peers[i].id = id;
	}
	for (size_t i = n; i < MEMBERS_MAX; i++)
		r->peers[i].id = 0;
}

static void become_follower(struct sim_raft *r, int64_t now_us)
{
	r->role = ROLE_FOLLOWER;
	r->leader_id = 0;
	r->disrupt = false;
	r->transfer_to = 0;
	r->timer_us = now_us;
	r->timeout_us = prng_range(&r->random, SIM_ELECTION_US, 2 * (int64_t)SIM_ELECTION_US);
}

static void set_term(struct sim_raft *r, uint64_t term, int64_t now_us)
{
	r->term = term;
	r->voted_for = 0;
	become_follower(r, now_us);
}

void sim_raft_crash(struct sim_raft *r)
{
	r->started = false;
	r->commit = 0;
	become_follower(r, 0);
}

void sim_raft_bootstrap(struct sim_raft *r, int config)
{
	if (r->last > 0)
		return;
	r->last = 1;
	r->term = 1;
	r->log[1] = (struct sim_entry){.term = 1, .config = config};
}

static void send_message(struct sim_raft *r, struct sim_raft_message *m, enum sim_raft_type type,
                         uint64_t to, uint64_t term)
{
	m->type = type;
	m->from = r->id;
	m->to = to;
	m->term = term;
	r->send(r->arg, m);
}

/* --- Leader ---------------------------------------------------------------------------------- */

static void send_log(struct sim_raft *r, uint64_t to)
{
	struct sim_raft_message m = {.last = r->last, .commit = r->commit};

	memcpy(m.log, r->log, sizeof m.log);
	send_message(r, &m, SIM_APPEND, to, r->term);
}

static void advance_commit(struct sim_raft *r)
{
	const struct sim_config *config = sim_raft_config(r);

	for (size_t idx = r->last; idx > r->commit && r->log[idx].term == r->term; idx--) {
		size_t voters = 0;
		size_t replicated = 0;

		for (size_t i = 0; i < config->n; i++) {
			voters += config->members[i].voter;
			replicated += config->members[i].voter &&
			              (config->members[i].id == r->id || r->peers[i].match >= idx);
		}
		if (replicated > voters / 2) {
			r->commit = idx;
			return;
		}
	}
}

static void send_heartbeats(struct sim_raft *r, int64_t now_us)
{
	sync_peers_with_config(r);
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		if (r->peers[i].id != 0 && r->peers[i].id != r->id)
			send_log(r, r->peers[i].id);
	}
	advance_commit(r);
	r->heartbeat_us = now_us + SIM_HEARTBEAT_US;
}

bool sim_raft_append(struct sim_raft *r, int config)
{
	if (!r->started || r->role != ROLE_LEADER || r->transfer_to != 0)
		return false;
	assert(r->last + 1 < SIM_LOG_MAX);
	r->log[++r->last] = (struct sim_entry){.term = r->term, .config = config};
	r->heartbeat_us = 0;
	return true;
}

static void become_leader(struct sim_raft *r, int64_t now_us)
{
	r->role = ROLE_LEADER;
	r->leader_id = r->id;
	r->timer_us = now_us;
	r->disrupt = false;
	sync_peers_with_config(r);
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		r->peers[i].match = 0;
		r->peers[i].contact_us = now_us;
	}
	(void)sim_raft_append(r, SIM_NO_CONFIG);
	send_heartbeats(r, now_us);
}

static bool has_quorum_contact(const struct sim_raft *r, int64_t now_us)
{
	const struct sim_config *config = sim_raft_config(r);
	size_t voters = 0;
	size_t reachable = 0;

	for (size_t i = 0; i < config->n; i++) {
		voters += config->members[i].voter;
		reachable +=
		    config->members[i].voter && (config->members[i].id == r->id ||
		                                 now_us - r->peers[i].contact_us < SIM_ELECTION_US);
	}
	return reachable > voters / 2;
}

static void tick_leader(struct sim_raft *r, int64_t now_us)
{
	sync_peers_with_config(r);
	if (r->transfer_to != 0 && now_us >= r->transfer_end_us)
		r->transfer_to = 0;
	if (!has_quorum_contact(r, now_us))
		become_follower(r, now_us);
	else if (now_us >= r->heartbeat_us)
		send_heartbeats(r, now_us);
}

void sim_raft_transfer(struct sim_raft *r, int64_t now_us, uint64_t to)
{
	struct sim_raft_message m = {.last = r->last};

	if (r->role != ROLE_LEADER)
		return;
	send_log(r, to);
	r->transfer_to = to;
	r->transfer_end_us = now_us + SIM_ELECTION_US;
	send_message(r, &m, SIM_TIMEOUT_NOW, to, r->term);
}

/* --- Elections ------------------------------------------------------------------------------- */

static void tally_votes(struct sim_raft *r, int64_t now_us);

static void request_votes(struct sim_raft *r, int64_t now_us)
{
	struct sim_raft_message m = {
	    .pre_vote = r->pre_vote, .disrupt = r->disrupt, .last = r->last};

	if (!r->pre_vote) {
		r->term++;
		r->voted_for = r->id;
	}
	r->timer_us = now_us;
	r->timeout_us = prng_range(&r->random, SIM_ELECTION_US, 2 * (int64_t)SIM_ELECTION_US);
	sync_peers_with_config(r);
	memcpy(m.log, r->log, sizeof m.log);
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		r->peers[i].granted = r->peers[i].id == r->id;
		if (r->peers[i].id != 0 && r->peers[i].id != r->id && is_voter(r, r->peers[i].id))
			send_message(r, &m, SIM_REQUEST_VOTE, r->peers[i].id,
			             r->term + (r->pre_vote ? 1 : 0));
	}
	tally_votes(r, now_us);
}

static void tally_votes(struct sim_raft *r, int64_t now_us)
{
	const struct sim_config *config = sim_raft_config(r);
	size_t voters = 0;
	size_t granted = 0;

	for (size_t i = 0; i < config->n; i++) {
		voters += config->members[i].voter;
		granted += config->members[i].voter && r->peers[i].granted;
	}
	if (granted <= voters / 2)
		return;
	if (!r->pre_vote) {
		become_leader(r, now_us);
		return;
	}
	r->pre_vote = false;
	request_votes(r, now_us);
}

static void become_candidate(struct sim_raft *r, int64_t now_us, bool disrupt)
{
	r->role = ROLE_CANDIDATE;
	r->leader_id = 0;
	r->disrupt = disrupt;
	r->pre_vote = !disrupt;
	request_votes(r, now_us);
}

static bool log_is_older(const struct sim_raft_message *m, const struct sim_raft *r)
{
	uint64_t theirs = m->last == 0 ? 0 : m->log[m->last].term;
	uint64_t ours = r->last == 0 ? 0 : r->log[r->last].term;

	return theirs < ours || (theirs == ours && m->last < r->last);
}

static void on_request_vote(struct sim_raft *r, int64_t now_us, const struct sim_raft_message *m)
{
	struct sim_raft_message reply = {.pre_vote = m->pre_vote};
	bool has_leader = r->role == ROLE_LEADER || (r->role == ROLE_FOLLOWER && r->leader_id != 0);

	if (r->votes_as_learner && !is_voter(r, r->id) && r->role == ROLE_FOLLOWER &&
	    now_us - r->timer_us >= r->timeout_us)
		has_leader = false;
	if (has_leader && !m->disrupt)
		goto reply;
	if (!m->pre_vote && m->term > r->term)
		set_term(r, m->term, now_us);
	if (m->term < r->term || log_is_older(m, r))
		goto reply;
	if (!is_voter(r, r->id) && !r->votes_as_learner)
		goto reply;
	if (m->pre_vote) {
		reply.granted = true;
	} else if (r->voted_for == 0 || r->voted_for == m->from) {
		r->voted_for = m->from;
		r->timer_us = now_us;
		reply.granted = true;
	}
reply:
	send_message(r, &reply, SIM_VOTE_RESULT, m->from, m->pre_vote ? m->term : r->term);
}

static void on_vote_result(struct sim_raft *r, int64_t now_us, const struct sim_raft_message *m)
{
	if (r->role != ROLE_CANDIDATE || m->pre_vote != r->pre_vote || !m->granted ||
	    m->term != r->term + (r->pre_vote ? 1 : 0))
		return;
	for (size_t i = 0; i < MEMBERS_MAX; i++)
		r->peers[i].granted |= r->peers[i].id == m->from;
	tally_votes(r, now_us);
}

/* --- Follower -------------------------------------------------------------------------------- */

static void on_append(struct sim_raft *r, int64_t now_us, const struct sim_raft_message *m)
{
	struct sim_raft_message reply = {.last = 0};
	size_t idx = 1;

	if (m->term > r->term)
		set_term(r, m->term, now_us);
	if (m->term < r->term) {
		send_message(r, &reply, SIM_APPEND_RESULT, m->from, r->term);
		return;
	}
	if (r->role == ROLE_CANDIDATE)
		become_follower(r, now_us);
	r->leader_id = m->from;
	r->timer_us = now_us;
	if (r->disk_full) {
		reply.last = r->last < m->last ? r->last : m->last;
		send_message(r, &reply, SIM_APPEND_RESULT, m->from, r->term);
		return;
	}
	while (idx <= m->last && idx <= r->last && m->log[idx].term == r->log[idx].term)
		idx++;
	/* A message that holds only a prefix of the local log was delayed and must not truncate the
	 * log. */
	if (idx <= m->last) {
		assert(idx > r->commit);
		memcpy(r->log, m->log, sizeof r->log);
		r->last = m->last;
	}
	if (m->commit > r->commit)
		r->commit = m->commit;
	reply.last = m->last;
	send_message(r, &reply, SIM_APPEND_RESULT, m->from, r->term);
}

static void on_append_result(struct sim_raft *r, int64_t now_us, const struct sim_raft_message *m)
{
	if (m->term > r->term)
		set_term(r, m->term, now_us); /* a leader steps down on a higher term */
	if (r->role != ROLE_LEADER || m->term != r->term)
		return;
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		if (r->peers[i].id != m->from)
			continue;
		r->peers[i].contact_us = now_us;
		if (m->last > r->peers[i].match)
			r->peers[i].match = m->last;
	}
	advance_commit(r);
}

void sim_raft_receive(struct sim_raft *r, int64_t now_us, bool abstain,
                      const struct sim_raft_message *m)
{
	if (!r->started || m->to != r->id)
		return;
	if (m->type == SIM_REQUEST_VOTE && !abstain)
		on_request_vote(r, now_us, m);
	else if (m->type == SIM_VOTE_RESULT)
		on_vote_result(r, now_us, m);
	else if (m->type == SIM_APPEND)
		on_append(r, now_us, m);
	else if (m->type == SIM_APPEND_RESULT)
		on_append_result(r, now_us, m);
	else if (m->type == SIM_TIMEOUT_NOW && r->leader_id == m->from && m->term == r->term &&
	         m->last == r->last && is_voter(r, r->id) && !abstain)
		become_candidate(r, now_us, true);
}

void sim_raft_start(struct sim_raft *r, int64_t now_us)
{
	r->started = true;
	r->commit = r->last > 0 ? 1 : 0; /* the bootstrap entry counts as committed */
	become_follower(r, now_us);
}

void sim_raft_tick(struct sim_raft *r, int64_t now_us, bool abstain)
{
	const struct sim_config *config = sim_raft_config(r);
	bool alone = config != NULL && config->n == 1;

	if (!r->started)
		return;
	if (r->role == ROLE_LEADER)
		tick_leader(r, now_us);
	else if ((alone || now_us - r->timer_us >= r->timeout_us) && is_voter(r, r->id) && !abstain)
		become_candidate(r, now_us, false);
}

void sim_raft_view(const struct sim_raft *r, int64_t now_us, struct raft_view *ret)
{
	const struct sim_config *config = sim_raft_config(r);
	int64_t promise_us = r->timer_us + r->timeout_us - now_us;

	memset(ret, 0, sizeof *ret);
	if (!r->started)
		return;
	ret->started = true;
	ret->role = r->role;
	ret->self_id = r->id;
	ret->leader_id = r->leader_id;
	ret->term = r->term;
	ret->commit = r->commit;
	ret->last_stored = r->last > r->unstored ? r->last - r->unstored : 0;
	ret->disk_low = r->disk_full;
	ret->last_applied = r->commit;
	ret->term_committed = r->role == ROLE_LEADER && r->log[r->commit].term == r->term;
	ret->transferring = r->transfer_to != 0;
	ret->election_us = SIM_ELECTION_US;
	if (r->role == ROLE_FOLLOWER && r->leader_id != 0 && promise_us > 0)
		ret->promise_us = promise_us;
	for (size_t i = 0; config != NULL && i < config->n; i++) {
		ret->members[i] = config->members[i];
		ret->members[i].match = 0;
		if (r->role == ROLE_LEADER && r->peers[i].id == config->members[i].id)
			ret->members[i].match = r->peers[i].match;
		ret->n_voters += config->members[i].voter;
	}
	ret->n_members = config == NULL ? 0 : config->n;
	if (config != NULL)
		ret->plan = config->plan;
	ret->config_committed = true;
	for (size_t i = r->commit + 1; i <= r->last; i++)
		ret->config_committed &= r->log[i].config == SIM_NO_CONFIG;
}
