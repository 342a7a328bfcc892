/* Tests for when a log conflict fences a node, and for how its peers treat it. */
#include "node_fixture.h"
#include "testing.h"

static struct node_fixture f;

/* Deliver two heartbeats, of which the second echoes a time after the first. Returns the index of
 * the conflict that has fenced the node, or 0. */
static uint64_t hear_twice(char peer, struct wire_heartbeat heartbeat)
{
	for (int i = 0; i < 2; i++) {
		f.now_us += 1000;
		heartbeat.echo_us = f.now_us;
		fixture_recv_heartbeat(&f, peer, 1, &heartbeat);
	}
	return cluster_identity(f.c)->conflict_index;
}

/* Start as a serving follower of 'b', and return that leader's heartbeat. */
static struct wire_heartbeat follow_leader(void)
{
	struct wire_heartbeat heartbeat;

	fixture_open(&f, 3, 3, false);
	heartbeat = fixture_make_heartbeat(&f, 'b');
	heartbeat.lease_left_us = 100000;
	assert_int_equal(hear_twice('b', heartbeat), 0);
	assert_true(cluster_may_serve(f.c, &f.view, f.now_us));
	return heartbeat;
}

TEST(disputed_leader_fences_node_only_once_it_serves)
{
	struct wire_heartbeat heartbeat = follow_leader();

	f.view.dispute = (struct raft_dispute){.leader_id = 2, .term = f.view.term, .index = 7};
	fixture_tick(&f);
	assert_int_equal(fixture_action(&f, CLUSTER_ALARM, 0)->alarm, ALARM_LOG_CONFLICT);
	assert_false(cluster_may_serve(f.c, &f.view, f.now_us));
	heartbeat.state = CLUSTER_SYNCING;
	assert_int_equal(hear_twice('b', heartbeat), 0);
	heartbeat.state = CLUSTER_DEGRADED;
	assert_int_equal(hear_twice('b', heartbeat), 7);
	fixture_close(&f);
}

TEST(shorter_log_of_leader_counts_only_in_a_fresh_heartbeat)
{
	struct wire_heartbeat heartbeat = follow_leader();

	heartbeat.commit = heartbeat.last_stored = 9;
	fixture_recv_heartbeat(&f, 'b', 1, &heartbeat);
	assert_int_equal(cluster_identity(f.c)->conflict_index, 0);
	heartbeat.term--;
	assert_int_equal(hear_twice('b', heartbeat), 0);
	heartbeat.term++;
	assert_int_equal(hear_twice('b', heartbeat), 10);
	fixture_close(&f);
}

TEST(second_leader_of_a_term_fences_node_which_then_never_stops)
{
	struct buf removed = buf_with_limit(64);

	assert_int_equal(hear_twice('c', follow_leader()), 10);
	wire_put_removed(&removed, &(struct wire_removed){.raft_id = 1, .commit = 20});
	fixture_recv_message(&f, 'c', 1, WIRE_REMOVED, &removed);
	f.now_us += 60000000;
	fixture_tick(&f);
	assert_null(fixture_action(&f, CLUSTER_COUNTDOWN, 0));
	assert_int_equal(cluster_state(f.c), CLUSTER_FENCED);
	buf_close(&removed);
	fixture_close(&f);
}

TEST(peer_in_conflict_is_ignored_and_does_not_stop_node)
{
	const struct wire_hello hello = {.n = 1, .names = {"erlmcp@c"}, .conflict = {7, true}};
	struct buf body = buf_with_limit(CLUSTER_MESSAGE_MAX);

	(void)follow_leader();
	wire_put_hello(&body, &hello);
	fixture_recv_message(&f, 'c', 1, WIRE_HELLO, &body);
	assert_int_equal(fixture_action(&f, CLUSTER_ALARM, 0)->alarm, ALARM_LOG_CONFLICT);
	assert_int_equal(hear_twice('c', fixture_make_heartbeat(&f, 'c')), 0);
	assert_int_equal(cluster_peer_id(f.c, "erlmcp@c"), 0);
	assert_int_equal(cluster_state(f.c), CLUSTER_DEGRADED);
	buf_close(&body);
	fixture_close(&f);
}
