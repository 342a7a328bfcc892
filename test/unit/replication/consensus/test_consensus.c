#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raft_cluster.h"
#include "replication/consensus/limits.h"
#include "replication/store/command.h"
#include "testing.h"

enum { SEEDS = 200 };

static struct raft_cluster rc;

static unsigned elect_leader(void)
{
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 3000));
	return (unsigned)rc_leader(&rc);
}

static bool all_have_session_count(struct raft_cluster *c, unsigned count)
{
	unsigned i;

	for (i = 0; i < c->n; i++) {
		if (c->nodes[i].up && store_session_count(c->nodes[i].store) != count)
			return false;
	}
	return true;
}

static void assert_same_digests(void)
{
	uint64_t digest = 0;
	unsigned i;

	for (i = 0; i < rc.n; i++) {
		if (!rc.nodes[i].up)
			continue;
		if (digest == 0)
			digest = store_digest(rc.nodes[i].store);
		assert_true(store_digest(rc.nodes[i].store) == digest);
	}
}

TEST(elected_leader_commits_entry_in_its_term)
{
	struct raft_view view;
	unsigned leader;

	rc_init(&rc, 3, 1);
	rc_start_all(&rc);
	leader = elect_leader();
	view = rc_view(&rc, leader);
	assert_true(view.term_committed);
	assert_int_equal(view.n_voters, 3);
	assert_string_equal(view.members[0].name, "n0@test");
	assert_true(view.leader_id == rc.nodes[leader].id);
	assert_true(view.promise_us == 0);
	rc_run_ms(&rc, 100);
	view = rc_view(&rc, (leader + 1) % 3);
	assert_true(view.leader_id == rc.nodes[leader].id);
	assert_true(view.promise_us > 200000 && view.promise_us <= 500000);
	rc_close(&rc);
}

/* Traffic sent to member `to`. `bytes` counts only messages that carry entries. */
static struct {
	unsigned to;
	size_t bytes;
	unsigned empty; /* number of messages without entries */
} traffic;

static void count_traffic(unsigned from, unsigned to, const uint8_t *bytes, size_t len)
{
	(void)from;
	(void)bytes;
	if (to != traffic.to)
		return;
	if (len > 120)
		traffic.bytes += len;
	else
		traffic.empty++;
}

static bool has_all_sessions(struct raft_cluster *c, unsigned at)
{
	return store_session_count(c->nodes[at].store) == 400;
}

TEST(slow_link_sends_entries_once_and_prioritizes_heartbeats)
{
	struct raft_view view;
	uint64_t tag = 0;
	enum status st;
	unsigned leader;
	unsigned slow;
	size_t all;

	rc_init(&rc, 3, 77);
	rc_start_all(&rc);
	leader = elect_leader();
	slow = (leader + 1) % 3;
	rc_isolate(&rc, slow, true);
	rc_stop(&rc, slow);
	for (unsigned i = 0; i < 400; i++) {
		tag = rc_create_session(&rc, leader, i, &st);
		if (i % 20 == 0)
			rc_run_ms(&rc, 5);
	}
	assert_true(rc_wait(&rc, tag, 1000));
	view = rc_view(&rc, leader);
	all = 400 * 100;
	rc_isolate(&rc, slow, false);
	rc_start(&rc, slow);
	consensus_on_link_reset(rc.nodes[leader].consensus, rc.nodes[slow].name);
	traffic.to = slow;
	traffic.bytes = 0;
	traffic.empty = 0;
	rc.on_send = count_traffic;
	rc.byte_us = 100; /* sending the whole backlog takes 3 to 4 seconds */
	assert_true(rc_run_until(&rc, has_all_sessions, slow, 12000));
	assert_in_range(traffic.bytes, all / 3, 2 * all);
	assert_true(traffic.empty > 60);
	assert_true(rc_view(&rc, leader).term == view.term);
	assert_true(rc_view(&rc, slow).leader_id == rc.nodes[leader].id);
	rc.on_send = NULL;
	rc_close(&rc);
}

TEST(closing_leader_frees_queued_messages)
{
	enum status st;
	unsigned leader;
	unsigned i;

	rc_init(&rc, 3, 78);
	rc_start_all(&rc);
	leader = elect_leader();
	rc.byte_us = 1000;
	for (i = 0; i < 100; i++) {
		(void)rc_create_session(&rc, leader, i, &st);
		rc_run_ms(&rc, 2);
	}
	rc_stop(&rc, leader);
	rc_close(&rc);
}

TEST(proposal_is_applied_everywhere_and_completes_once)
{
	enum status st;
	unsigned leader;
	uint64_t first;
	uint64_t last = 0;
	unsigned i;

	rc_init(&rc, 3, 2);
	rc_start_all(&rc);
	leader = elect_leader();
	(void)rc_create_session(&rc, (leader + 1) % 3, 1, &st);
	assert_int_equal(st, ST_NOT_LEADER);
	first = rc.next_tag;
	for (i = 0; i < 100; i++)
		last = rc_create_session(&rc, leader, i, &st);
	assert_true(rc_wait(&rc, last, 1000));
	assert_true(rc_run_until(&rc, all_have_session_count, 100, 1000));
	for (i = 0; i < 100; i++) {
		assert_int_equal(rc.outcomes[first + i].n_callbacks, 1);
		assert_int_equal(rc.outcomes[first + i].st, ST_OK);
		assert_true(rc.outcomes[first + i].index == rc.outcomes[last].index);
	}
	assert_same_digests();
	rc_close(&rc);
}

TEST(single_voter_serves_immediately_even_when_muted)
{
	enum status st;
	uint64_t tag;

	rc_init(&rc, 1, 3);
	rc.nodes[0].voting_suppressed = true;
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 100));
	tag = rc_create_session(&rc, 0, 1, &st);
	assert_int_equal(st, ST_OK);
	assert_true(rc_wait(&rc, tag, 100));
	assert_int_equal(rc.outcomes[tag].st, ST_OK);
	rc_close(&rc);
}

/* Isolate the leader of an n-node cluster at a random time. Returns the milliseconds until a new
 * leader can serve requests. */
static int64_t failover_ms(unsigned n, int64_t latency_us, uint64_t seed)
{
	int64_t start_us;
	unsigned leader;

	rc_init(&rc, n, seed);
	rc_start_all(&rc);
	leader = elect_leader();
	rc.latency_us = latency_us;
	rc_run_ms(&rc, prng_range(&rc.prng, 300, 400));
	leader = (unsigned)rc_leader(&rc);
	start_us = rc.now_us;
	rc_isolate(&rc, leader, true);
	assert_true(rc_run_until(&rc, rc_has_other_leader, leader, 5000));
	start_us = rc.now_us - start_us;
	rc_close(&rc);
	return start_us / 1000;
}

static int compare_int64(const void *a, const void *b)
{
	const int64_t *x = a;
	const int64_t *y = b;

	return (*x > *y) - (*x < *y);
}

static void measure_failover(unsigned n, int64_t latency_us, int64_t median_ms, int64_t max_ms)
{
	int64_t took[SEEDS];
	unsigned i;

	for (i = 0; i < SEEDS; i++) {
		took[i] = failover_ms(n, latency_us, 1000 + i);
		if (took[i] > max_ms)
			print_message("# %u nodes, seed %u: %d ms\n", n, 1000 + i, (int)took[i]);
	}
	qsort(took, SEEDS, sizeof took[0], compare_int64);
	print_message("# failover with %u voters: min %d median %d p99 %d max %d ms\n", n,
	              (int)took[0], (int)took[SEEDS / 2], (int)took[SEEDS * 99 / 100],
	              (int)took[SEEDS - 1]);
	assert_true(took[SEEDS / 2] < median_ms);
	assert_true(took[SEEDS - 1] < max_ms);
}

TEST(longer_log_wins_election_despite_older_term)
{
	enum status st;
	unsigned leader;
	unsigned other;

	rc_init(&rc, 3, 31);
	rc_start_all(&rc);
	leader = elect_leader();
	other = (leader + 1) % 3;
	rc_isolate(&rc, leader, true);
	assert_true(rc_create_session(&rc, leader, 1, &st) != 0);
	rc_run_ms(&rc, 20);
	rc_stop(&rc, 0);
	rc_stop(&rc, 1);
	rc_stop(&rc, 2);
	rc_isolate(&rc, leader, false);
	/* Give the follower a higher term, as if it had started elections that no other node
	 * saw. */
	rc.nodes[other].disk.image.term += 7;
	rc.nodes[other].disk.image.vote = rc.nodes[other].id;
	rc_start(&rc, leader);
	rc_start(&rc, other);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 2000));
	assert_int_equal(rc_leader(&rc), leader);
	assert_int_equal(store_session_count(rc.nodes[leader].store), 1);
	rc_close(&rc);
}

TEST(isolated_follower_rejoins_without_election)
{
	struct raft_view before;
	unsigned leader;
	unsigned other;

	rc_init(&rc, 3, 32);
	rc_start_all(&rc);
	leader = elect_leader();
	rc_run_ms(&rc, 300);
	other = (leader + 1) % 3;
	before = rc_view(&rc, leader);
	rc_isolate(&rc, other, true);
	rc_run_ms(&rc, 5000);
	assert_int_equal(rc_view(&rc, other).role, ROLE_CANDIDATE);
	assert_true(rc_view(&rc, other).leader_id == 0);
	rc_isolate(&rc, other, false);
	rc_run_ms(&rc, 60);
	assert_true(rc_view(&rc, other).leader_id == rc.nodes[leader].id);
	assert_true(rc_view(&rc, leader).term == before.term);
	assert_int_equal(rc_view(&rc, leader).role, ROLE_LEADER);
	rc_close(&rc);
}

TEST(isolated_leader_steps_down_with_outcome_unknown)
{
	enum status st;
	unsigned leader;
	uint64_t tag;

	rc_init(&rc, 3, 33);
	rc_start_all(&rc);
	leader = elect_leader();
	rc_run_ms(&rc, 300);
	rc_isolate(&rc, leader, true);
	tag = rc_create_session(&rc, leader, 1, &st);
	assert_true(rc_wait(&rc, tag, 1000));
	assert_int_equal(rc.outcomes[tag].st, ST_UNKNOWN);
	assert_int_not_equal(rc_view(&rc, leader).role, ROLE_LEADER);
	rc_close(&rc);
}

enum { LARGE_VALUE_BYTES = 60000 };

/* Propose the given write of a large value to session 1, and return its tag. */
static uint64_t put_large_value(unsigned leader, unsigned number)
{
	static uint8_t value[LARGE_VALUE_BYTES];
	const struct command_header head = {.origin = {77, number + 1}, .now_ms = 1};
	const struct session_id id = {.bytes = {0, 0, 0, 1}};
	const struct command_key key = {.bytes = value, .len = 1 + number % 10};
	const uint64_t tag = rc.next_tag++;
	uint8_t *proposed;
	struct buf b;

	buf_init(&b, 1 << 20);
	value[0] = (uint8_t)number;
	command_put(&b, &head, &id, &key, value, sizeof value);
	assert_int_equal(
	    consensus_propose(rc.nodes[leader].consensus, tag, b.base, b.len, &proposed), ST_OK);
	assert_memory_equal(proposed, b.base, b.len);
	buf_close(&b);
	return tag;
}

TEST(large_backlog_is_split_into_messages_and_entries)
{
	enum status st = ST_OK;
	unsigned leader;
	unsigned behind;
	uint64_t last = 0;

	rc_init(&rc, 3, 34);
	rc_start_all(&rc);
	leader = elect_leader();
	behind = (leader + 1) % 3;
	rc_isolate(&rc, behind, true);
	assert_true(rc_wait(&rc, rc_create_session(&rc, leader, 1, &st), 1000));
	for (unsigned i = 0; i < 100; i++)
		last = put_large_value(leader, i);
	assert_true(rc_wait(&rc, last, 1000));
	rc_isolate(&rc, behind, false);
	rc_run_ms(&rc, 500);
	assert_same_digests();
	rc_close(&rc);
}

/* Start a cluster with one session, hang a follower's disk and return that follower. */
static unsigned start_with_hung_follower(uint64_t seed)
{
	enum status st = ST_OK;
	unsigned hung;

	rc_init(&rc, 3, seed);
	rc.config.snapshot_threshold = 2 * INFLIGHT_ENTRIES_MAX;
	rc_start_all(&rc);
	assert_true(rc_wait(&rc, rc_create_session(&rc, elect_leader(), 1, &st), 1000));
	hung = rc_follower(&rc);
	assert_true(rc_run_until(&rc, rc_in_sync, hung, 1000));
	rc.nodes[hung].disk.hung = true;
	return hung;
}

TEST(follower_with_hung_disk_queues_a_bounded_number_of_bytes)
{
	const unsigned fit = INFLIGHT_BYTES_MAX / LARGE_VALUE_BYTES;
	const unsigned hung = start_with_hung_follower(35);
	struct raft_view view;

	for (unsigned i = 0; i < fit + 100; i++)
		assert_true(rc_wait(&rc, put_large_value((unsigned)rc_leader(&rc), i), 1000));
	rc_run_ms(&rc, 1000);
	view = rc_view(&rc, hung);
	assert_in_range(view.last_applied - view.last_stored, fit - 10, fit);
	rc.nodes[hung].disk.hung = false;
	assert_true(rc_run_until(&rc, rc_in_sync, hung, 5000));
	rc_close(&rc);
}

TEST(follower_with_hung_disk_keeps_receiving_small_entries)
{
	const unsigned hung = start_with_hung_follower(36);
	enum status st = ST_OK;

	for (unsigned i = 2; i < 1000; i++)
		assert_true(
		    rc_wait(&rc, rc_create_session(&rc, (unsigned)rc_leader(&rc), i, &st), 1000));
	assert_true(rc_run_until(&rc, rc_in_sync, hung, 1000));
	rc.nodes[hung].disk.hung = false;
	rc_close(&rc);
}

TEST(excess_proposals_are_rejected_and_others_complete_once)
{
	enum status st = ST_OK;
	unsigned leader;
	uint64_t first;
	uint64_t tag;
	unsigned n = 0;

	rc_init(&rc, 3, 35);
	rc_start_all(&rc);
	leader = elect_leader();
	rc_isolate(&rc, leader, true);
	first = rc.next_tag;
	while (n <= INFLIGHT_ENTRIES_MAX && rc_create_session(&rc, leader, n, &st) != 0) {
		consensus_flush(rc.nodes[leader].consensus);
		n++;
	}
	assert_int_equal(n, INFLIGHT_ENTRIES_MAX);
	assert_int_equal(st, ST_BUSY);
	rc_run_ms(&rc, 1000);
	for (tag = first; tag < first + n; tag++) {
		assert_int_equal(rc.outcomes[tag % RC_TAGS].n_callbacks, 1);
		assert_int_equal(rc.outcomes[tag % RC_TAGS].st, ST_UNKNOWN);
	}
	rc_close(&rc);
}

TEST(leader_failover_time_is_bounded)
{
	measure_failover(3, 400, 375, 400);
	measure_failover(5, 400, 375, 400);
}

TEST(failover_time_is_bounded_on_slow_links)
{
	measure_failover(3, 30000, 650, 700);
	measure_failover(5, 30000, 650, 1300);
	measure_failover(3, 60000, 850, 1300);
	measure_failover(5, 60000, 1150, 1300);
}

/* Three of five voters remain, so the two fast ones both depend on the slow one's vote. */
TEST(fast_candidates_wait_for_slow_voter)
{
	for (uint64_t seed = 0; seed < SEEDS / 4; seed++) {
		unsigned leader;
		uint64_t term;

		rc_init(&rc, 5, seed);
		rc_start_all(&rc);
		leader = elect_leader();
		rc_run_ms(&rc, 100);
		term = rc_view(&rc, leader).term;
		rc.nodes[(leader + 2 + seed % 3) % 5].vote_write_us = 600 * 1000;
		rc_stop(&rc, leader);
		rc_stop(&rc, (leader + 1) % 5);
		assert_true(rc_run_until(&rc, rc_has_leader, 0, 10 * 1000));
		rc_run_ms(&rc, 2000);
		assert_in_range(rc_view(&rc, elect_leader()).term, term + 1, term + 6);
		rc_close(&rc);
	}
}

TEST(commands_are_batched_briefly_while_entry_is_in_flight)
{
	struct consensus *c;
	unsigned leader;
	uint64_t first;
	uint64_t tag;
	enum status st;
	unsigned i;

	rc_init(&rc, 3, 36);
	rc_start_all(&rc);
	leader = elect_leader();
	rc_isolate(&rc, leader, true);
	c = rc.nodes[leader].consensus;
	first = rc.next_tag;
	for (i = 0; i < 10; i++) {
		assert_true(rc_create_session(&rc, leader, i, &st) != 0);
		consensus_flush_if_due(c);
		/* The first command is flushed immediately. The others are batched for at most
		 * GROUP_COMMIT_DELAY_MAX_US. */
		assert_true(i == 0 ||
		            (consensus_deadline_us(c) > rc.now_us &&
		             consensus_deadline_us(c) <= rc.now_us + GROUP_COMMIT_DELAY_MAX_US));
	}
	rc.now_us += GROUP_COMMIT_DELAY_MAX_US;
	assert_true(consensus_deadline_us(c) <= rc.now_us);
	consensus_flush_if_due(c);
	rc_isolate(&rc, leader, false);
	rc_run_ms(&rc, 1000);
	for (tag = first; tag < first + 10; tag++)
		assert_true(rc.outcomes[tag % RC_TAGS].done &&
		            rc.outcomes[tag % RC_TAGS].st == ST_OK);
	/* The nine batched commands share one log entry. */
	assert_true(rc.outcomes[(first + 1) % RC_TAGS].index > rc.outcomes[first % RC_TAGS].index);
	assert_true(rc.outcomes[(first + 9) % RC_TAGS].index ==
	            rc.outcomes[(first + 1) % RC_TAGS].index);
	rc_close(&rc);
}

/* Propose n commands as one loop iteration would, and flush the batch if it is due. Returns the tag
 * of the first command. */
static uint64_t propose_batch(unsigned leader, unsigned n)
{
	uint64_t first = rc.next_tag;
	enum status st;
	unsigned i;

	for (i = 0; i < n; i++)
		assert_true(rc_create_session(&rc, leader, 0, &st) != 0);
	consensus_flush_if_due(rc.nodes[leader].consensus);
	return first;
}

static uint64_t index_of(uint64_t tag)
{
	assert_true(rc.outcomes[tag % RC_TAGS].done);
	return rc.outcomes[tag % RC_TAGS].index;
}

static bool is_completed(struct raft_cluster *c, unsigned tag)
{
	return c->outcomes[tag % RC_TAGS].done;
}

static void run_until_completed(uint64_t tag)
{
	assert_true(rc_run_until(&rc, is_completed, (unsigned)tag, 1000));
}

static unsigned start_three_nodes(uint64_t seed)
{
	unsigned leader;

	rc_init(&rc, 3, seed);
	rc_start_all(&rc);
	leader = elect_leader();
	run_until_completed(propose_batch(leader, 1));
	/* Keep the commit latency below GROUP_COMMIT_DELAY_MAX_US. */
	rc.latency_us = 50;
	return leader;
}

TEST(group_commit_waits_for_follow_up_commands)
{
	unsigned leader = start_three_nodes(37);
	uint64_t first = propose_batch(leader, 2);
	uint64_t second = propose_batch(leader, 2);
	uint64_t third;

	run_until_completed(first);
	assert_false(is_completed(&rc, (unsigned)second));
	third = propose_batch(leader, 1);
	assert_true(consensus_deadline_us(rc.nodes[leader].consensus) > rc.now_us);
	(void)propose_batch(leader, 1);
	run_until_completed(third + 1);
	assert_true(index_of(second) > index_of(first));
	assert_true(index_of(third) == index_of(second));
	assert_true(index_of(third + 1) == index_of(second));
	rc_close(&rc);
}

TEST(group_commit_waits_at_most_one_commit_latency)
{
	unsigned leader = start_three_nodes(38);
	int64_t before_us = rc.now_us;
	uint64_t first = propose_batch(leader, 2);
	uint64_t second = propose_batch(leader, 1);
	const struct consensus *c = rc.nodes[leader].consensus;
	int64_t took_us;

	run_until_completed(first);
	took_us = rc.now_us - before_us;
	assert_true(consensus_deadline_us(c) > rc.now_us);
	assert_true(consensus_deadline_us(c) <= rc.now_us + took_us);
	rc.now_us += took_us;
	assert_true(consensus_deadline_us(c) <= rc.now_us);
	(void)propose_batch(leader, 0);
	run_until_completed(second);
	rc_close(&rc);
}

static uint64_t propose_deferred(unsigned leader)
{
	enum status st;
	const uint64_t tag = rc_create_session(&rc, leader, 0, &st);

	assert_int_equal(st, ST_OK);
	consensus_defer_proposal(rc.nodes[leader].consensus);
	consensus_flush_if_due(rc.nodes[leader].consensus);
	return tag;
}

TEST(deferred_command_shares_next_commit_or_commits_alone)
{
	const unsigned leader = start_three_nodes(40);
	const struct consensus *c = rc.nodes[leader].consensus;
	uint64_t deferred = propose_deferred(leader);
	uint64_t next;

	rc.now_us += GROUP_COMMIT_DELAY_MAX_US;
	consensus_tick(rc.nodes[leader].consensus);
	next = propose_batch(leader, 1);
	run_until_completed(next);
	assert_true(index_of(deferred) == index_of(next));

	/* Group commit expects no follow-up for the deferred command. */
	next = propose_batch(leader, 1);
	deferred = propose_deferred(leader);
	assert_true(consensus_deadline_us(c) <= rc.now_us + DEFERRED_DELAY_MAX_US);
	run_until_completed(deferred);
	assert_true(index_of(deferred) > index_of(next));
	rc_close(&rc);
}

/* Open-loop load: commands arrive at a fixed rate per commit, so delaying a flush never makes the
 * batch larger. */
TEST(group_commit_stops_waiting_under_open_loop_load)
{
	unsigned leader = start_three_nodes(39);
	const struct consensus *c = rc.nodes[leader].consensus;
	uint64_t in_flight = propose_batch(leader, 2);
	unsigned waits = 0;
	unsigned i;

	for (i = 0; i < GROUP_COMMIT_COOLDOWN; i++) {
		uint64_t next = propose_batch(leader, 2);

		run_until_completed(in_flight);
		waits += consensus_deadline_us(c) > rc.now_us;
		rc.now_us += GROUP_COMMIT_DELAY_MAX_US;
		(void)propose_batch(leader, 0);
		in_flight = next;
	}
	assert_in_range(waits, 1, GROUP_COMMIT_MISSES_MAX);
	run_until_completed(in_flight);
	rc_close(&rc);
}
