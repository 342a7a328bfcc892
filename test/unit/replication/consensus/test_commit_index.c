/* Tests, in virtual time, that followers and standbys learn the commit index without waiting for a
 * heartbeat. */
#include "raft_cluster.h"
#include "testing.h"

enum { HEARTBEAT_MS = 1000, SETTLE_MS = 30 * HEARTBEAT_MS, APPLY_MS = 20, WRITES = 20 };

static struct raft_cluster rc;
static unsigned messages_to[RC_MAX];

static void count_message(unsigned from, unsigned to, const uint8_t *bytes, size_t len)
{
	(void)from;
	(void)bytes;
	(void)len;
	messages_to[to]++;
}

/* Start the voters and one standby. Returns the leader. */
static unsigned start_cluster(unsigned voters, uint64_t seed)
{
	const struct rc_node *standby;
	unsigned leader;

	rc_init(&rc, voters, seed);
	rc.config.heartbeat_ms = HEARTBEAT_MS;
	rc.config.election_ms = 5 * HEARTBEAT_MS;
	rc.config.election_max_ms = 10 * HEARTBEAT_MS;
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, SETTLE_MS));
	leader = (unsigned)rc_leader(&rc);
	standby = rc_add_node(&rc);
	rc_start(&rc, standby->index);
	assert_int_equal(consensus_add_learner(rc.nodes[leader].consensus, standby->id,
	                                       standby->name, rc_change_cb, &rc),
	                 ST_OK);
	rc_run_ms(&rc, SETTLE_MS);
	return leader;
}

static void expect_prompt_writes(unsigned leader)
{
	for (unsigned n = 1; n <= WRITES; n++) {
		enum status st;

		assert_int_not_equal(rc_create_session(&rc, leader, n, &st), 0);
		rc_run_ms(&rc, APPLY_MS);
		for (unsigned i = 0; i < rc.n; i++)
			assert_int_equal(store_session_count(rc.nodes[i].store), n);
	}
}

TEST(every_member_applies_a_write_before_the_next_heartbeat)
{
	for (unsigned voters = 1; voters <= 5; voters++) {
		for (uint64_t seed = 1; seed <= 5; seed++) {
			expect_prompt_writes(start_cluster(voters, seed));
			rc_close(&rc);
		}
	}
}

TEST(a_commit_costs_one_extra_message_per_member)
{
	const unsigned leader = start_cluster(3, 1);

	rc.on_send = count_message;
	expect_prompt_writes(leader);
	for (unsigned i = 0; i < rc.n; i++) {
		/* Each entry, its commit index, and at most one heartbeat in total. */
		if (i != leader)
			assert_in_range(messages_to[i], 2 * WRITES, 2 * WRITES + 1);
	}
	rc_close(&rc);
}

TEST(the_commit_index_is_not_acknowledged)
{
	const unsigned leader = start_cluster(3, 1);

	rc.on_send = count_message;
	messages_to[leader] = 0;
	expect_prompt_writes(leader);
	/* Each member acknowledges each entry, and at most one heartbeat. */
	assert_in_range(messages_to[leader], (rc.n - 1) * WRITES, (rc.n - 1) * (WRITES + 1));
	rc_close(&rc);
}

TEST(every_heartbeat_is_acknowledged)
{
	enum { HEARTBEATS = 10 };
	const unsigned leader = start_cluster(3, 1);

	rc.on_send = count_message;
	messages_to[leader] = 0;
	rc_run_ms(&rc, HEARTBEATS * HEARTBEAT_MS);
	assert_in_range(messages_to[leader], (rc.n - 1) * (HEARTBEATS - 1),
	                (rc.n - 1) * (HEARTBEATS + 1));
	rc_close(&rc);
}

enum waiter { WAITER_NONE, WAITER_FOLLOWER, WAITER_OTHER_FOLLOWER };

/* Commit one write after another, and count the messages sent to one follower meanwhile. */
static unsigned messages_for_consecutive_writes(enum waiter waiter)
{
	const unsigned leader = start_cluster(3, 1);
	const unsigned follower = (leader + 1) % 3;
	const unsigned other = (leader + 2) % 3;
	struct consensus *c = rc.nodes[leader].consensus;

	rc.latency_us = 0;
	rc.on_send = count_message;
	messages_to[follower] = 0;
	for (unsigned n = 1; n <= WRITES; n++) {
		enum status st;

		assert_true(rc_wait(&rc, rc_create_session(&rc, leader, n, &st), APPLY_MS));
		if (waiter == WAITER_FOLLOWER)
			consensus_expedite_commit(c, rc.nodes[follower].name);
		if (waiter == WAITER_OTHER_FOLLOWER)
			consensus_expedite_commit(c, rc.nodes[other].name);
		consensus_announce_commit(c);
	}
	rc_close(&rc);
	return messages_to[follower];
}

TEST(consecutive_writes_cost_no_extra_messages_unless_expedited)
{
	assert_in_range(messages_for_consecutive_writes(WAITER_NONE), WRITES, WRITES + 1);
	assert_in_range(messages_for_consecutive_writes(WAITER_OTHER_FOLLOWER), WRITES, WRITES + 1);
	assert_in_range(messages_for_consecutive_writes(WAITER_FOLLOWER), 2 * WRITES,
	                2 * WRITES + 1);
}
