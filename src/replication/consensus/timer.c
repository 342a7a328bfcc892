/* Randomized election timeouts, which determine when this node starts an election and how long it
 * can promise not to vote for another candidate.
 *
 * libraft picks a random value between one and two election timeouts. This module overrides every
 * such value, to make failover prompt and to avoid split votes:
 *
 *  - A follower waits one election timeout, plus a delay that grows with its rank among the
 *    voters other than the leader (so that they campaign one at a time), plus some jitter.
 *  - A follower without a leader waits about half as long, as it expects no heartbeats.
 *  - A candidate retries its pre-vote at short intervals. Voters reject it while their own
 *    timers are running, and the election should follow soon after enough have expired.
 *  - On slow links, two candidates can win their pre-votes before either receives the other's
 *    vote request. The one with the higher ID therefore yields briefly, once per term.
 *  - A candidate in a real election waits long enough for the voters to store their votes, plus a
 *    delay that grows with its rank. It then returns to pre-vote, so its term increases at most
 *    once per successful pre-vote.
 *  - After a failed election, candidates and followers without a leader both wait longer.
 *    Otherwise, nodes with fast disks would keep starting new terms before a slow one has voted.
 *
 * A follower promises its leader not to vote until its timer expires, so a running timer is never
 * shortened. The only exception is a leader that is known to have exited: the promise is void, and
 * the followers campaign immediately, in rank order. */
#include "replication/consensus/internal.h"

#include <sys/param.h>

#include "lib/base/backoff.h"

/* Return the time from which the short delays within an election are derived. These only have to
 * keep candidates apart, so a long election timeout need not slow down the failover after a crash.
 */
static unsigned campaign_pace_ms(const struct consensus *c)
{
	return MIN(c->raft.election_timeout, CAMPAIGN_PACE_MAX_MS);
}

static unsigned *randomized_timeout_field(struct raft *r)
{
	return r->state == RAFT_CANDIDATE ? &r->candidate_state.randomized_election_timeout
	                                  : &r->follower_state.randomized_election_timeout;
}

/* Return the number of voters, excluding leader, whose ID is lower than this node's. */
static unsigned voter_rank(const struct consensus *c, raft_id leader)
{
	const struct raft_configuration *conf = &c->raft.configuration;
	unsigned rank = 0;
	unsigned i;

	for (i = 0; i < conf->n; i++) {
		const struct raft_server *s = &conf->servers[i];

		if (s->role == RAFT_VOTER && s->id < c->raft.id && s->id != leader)
			rank++;
	}
	return rank;
}

static unsigned random_jitter(struct consensus *c, unsigned max)
{
	return (unsigned)prng_range(&c->prng, 0, max);
}

/* Return an election timeout in milliseconds: base, plus a fraction of spread proportional to this
 * node's rank, plus jitter. Capped at the longest time a follower may promise not to vote. */
static unsigned ranked_timeout_ms(struct consensus *c, unsigned base, unsigned spread,
                                  raft_id leader)
{
	size_t voters = configuration_voter_count(&c->raft.configuration);
	unsigned n = voters == 0 ? 1 : (unsigned)voters;
	unsigned max = 2 * c->raft.election_timeout;
	unsigned ms =
	    base + voter_rank(c, leader) * spread / n + random_jitter(c, spread / (2 * n));

	if (max > c->config.election_max_ms)
		max = c->config.election_max_ms;
	return ms < max ? ms : max;
}

/* Return true if this node is a follower and the leader of the current term is known to have
 * exited. */
static bool leader_is_dead(const struct consensus *c)
{
	return c->raft.state == RAFT_FOLLOWER && c->dead_leader_term == c->raft.current_term &&
	       c->dead_leader_term != 0;
}

/* Return the election timeout to use after the leader has exited, relative to the start of the
 * election timer. The first-ranked voter campaigns immediately, and each later one allows its
 * predecessor enough time to win. libraft restarts the timer while entries are being persisted; the
 * attempt is then repeated shortly afterward. */
static unsigned failover_timeout_ms(struct consensus *c)
{
	const int64_t waited_ms = consensus_now_ms(c) - (int64_t)c->raft.election_timer_start;
	const unsigned step = campaign_pace_ms(c) / ELECTION_STAGGER_DIVISOR;

	return (unsigned)(waited_ms > 0 ? waited_ms : 0) + 1 +
	       voter_rank(c, c->dead_leader_id) * step;
}

/* Return how long a node without a leader waits for the current election, which may depend on a
 * slow link or on a voter with a slow disk. The wait is short at first, to recover quickly from a
 * split vote, and doubles with each further election, up to election_max_ms. */
static unsigned election_backoff_ms(struct consensus *c)
{
	const unsigned initial_ms = c->raft.election_timeout / 2;
	const unsigned doublings = c->campaign.elections == 0 ? 0 : c->campaign.elections - 1;

	return (unsigned)backoff_delay(initial_ms, doublings, c->config.election_max_ms) +
	       ranked_timeout_ms(c, 0, initial_ms, 0);
}

/* Return how long a candidate waits for the votes of a real election. Votes that arrive later are
 * discarded, so a timeout shorter than the exchange would fail every election (Raft thesis, 3.9).
 *
 * libraft starts the timer before the term and vote are stored, so the time elapsed so far is the
 * duration of those writes. Each voter makes the same writes before it responds. */
static unsigned vote_timeout_ms(struct consensus *c)
{
	const int64_t elapsed_ms = consensus_now_ms(c) - (int64_t)c->raft.election_timer_start;
	const unsigned own_write_ms = (unsigned)(elapsed_ms > 0 ? elapsed_ms : 0);
	const unsigned max = c->config.election_max_ms;

	return own_write_ms + (own_write_ms < max ? own_write_ms : max) + election_backoff_ms(c);
}

/* Return how long a follower without a leader waits. libraft restarts the timer before it stores a
 * vote. On a slow disk, the wait would be over before the vote is sent, and the voters would
 * campaign against the leader that they have just elected. */
static unsigned leaderless_timeout_ms(struct consensus *c)
{
	const int64_t write_ms = consensus_now_ms(c) - (int64_t)c->raft.election_timer_start;

	if (c->raft.voted_for != 0 && write_ms > c->raft.election_timeout / 4)
		return (unsigned)write_ms + election_backoff_ms(c);
	return election_backoff_ms(c);
}

static unsigned choose_timeout_ms(struct consensus *c)
{
	unsigned election = c->raft.election_timeout;
	unsigned retry = campaign_pace_ms(c) / 12;

	if (leader_is_dead(c))
		return failover_timeout_ms(c);
	if (c->raft.state == RAFT_FOLLOWER && c->raft.follower_state.current_leader.id != 0)
		return ranked_timeout_ms(c, election, election,
		                         c->raft.follower_state.current_leader.id);
	if (c->raft.state == RAFT_FOLLOWER)
		return leaderless_timeout_ms(c);
	if (!c->raft.candidate_state.in_pre_vote)
		return vote_timeout_ms(c);
	if (retry < PRE_VOTE_RETRY_MIN_MS)
		retry = PRE_VOTE_RETRY_MIN_MS;
	return retry + random_jitter(c, retry);
}

/* Count an election if the term has changed, and make election_timer_update() choose a new timeout.
 * The term that was loaded at startup does not count. */
static void count_election(struct consensus *c)
{
	struct campaign *campaign = &c->campaign;

	if (campaign->term != 0 && campaign->term != c->raft.current_term) {
		campaign->elections++;
		c->chosen_timeout_ms = 0;
	}
	campaign->term = c->raft.current_term;
}

void election_timer_update(struct consensus *c)
{
	struct raft *r = &c->raft;
	int64_t start_ms = (int64_t)r->election_timer_start;
	raft_id leader = 0;
	unsigned *timeout;
	unsigned ms;

	if (r->state != RAFT_FOLLOWER && r->state != RAFT_CANDIDATE) {
		c->promise_end_ms = 0;
		c->leader_id = 0;
		c->chosen_timeout_ms = 0;
		c->campaign = (struct campaign){.term = r->current_term};
		return;
	}
	timeout = randomized_timeout_field(r);
	if (r->state == RAFT_FOLLOWER)
		leader = r->follower_state.current_leader.id;
	if (leader == 0)
		count_election(c);
	/* Recompute the timeout if libraft picked a new one, or if the leader changed or exited. */
	if (*timeout != c->chosen_timeout_ms || leader != c->leader_id ||
	    leader_is_dead(c) != c->failover_timeout) {
		ms = choose_timeout_ms(c);
		if (leader != 0 && start_ms + ms < c->promise_end_ms)
			ms = (unsigned)(c->promise_end_ms - start_ms);
		*timeout = ms;
		c->chosen_timeout_ms = ms;
		c->leader_id = leader;
		c->failover_timeout = leader_is_dead(c);
	}
	if (leader != 0)
		c->campaign = (struct campaign){.term = r->current_term};
	c->promise_end_ms = leader != 0 ? start_ms + *timeout : 0;
}

void election_timer_before_tick(struct consensus *c)
{
	struct raft *r = &c->raft;

	if (r->state != RAFT_CANDIDATE || r->candidate_state.in_pre_vote ||
	    consensus_now_ms(c) < (int64_t)raft_timeout(r))
		return;
	r->candidate_state.in_pre_vote = true;
	r->candidate_state.disrupt_leader = false;
}

void election_on_pre_vote_granted(struct consensus *c, raft_id candidate)
{
	if (candidate > c->raft.id || c->campaign.yield_term == c->raft.current_term)
		return;
	c->campaign.yield_term = c->raft.current_term;
	c->campaign.yield_end_ms = 0;
}

/* The rival receives its pre-votes at most one retry interval after this node does, so the wait
 * starts with the first pre-vote received and does not depend on the round-trip time. */
bool election_should_yield(struct consensus *c)
{
	struct campaign *campaign = &c->campaign;

	if (campaign->yield_term != c->raft.current_term)
		return false;
	if (campaign->yield_end_ms == 0)
		campaign->yield_end_ms = consensus_now_ms(c) + campaign_pace_ms(c) / 4;
	return consensus_now_ms(c) < campaign->yield_end_ms;
}

bool election_is_delayed(const struct consensus *c, const struct raft_request_vote *request)
{
	return c->ops.vote_delayed != NULL &&
	       c->ops.vote_delayed(c->ops.arg, request->last_log_term, request->last_log_index);
}
