/* Tests for the expiry of the leader's lease and of a follower's confirmation. */
#include "replication/cluster/lease.h"

#include "node_fixture.h"
#include "testing.h"

/* The lease is the 200 ms promise minus 1% for clock drift and a 10 ms guard interval. */
enum { PROMISE_US = 200000, LEASE_US = 200000 - 2000 - 10000 };

static void deliver_promise(struct node_fixture *r, char peer, int64_t promise_us)
{
	struct wire_heartbeat heartbeat = fixture_make_heartbeat(r, peer);

	heartbeat.promise_us = promise_us;
	fixture_recv_heartbeat(r, peer, 1, &heartbeat);
}

static int64_t lease_duration_us(const struct node_fixture *r)
{
	int64_t end = lease_end_us(r->c, &r->view);

	return end == 0 ? 0 : end - FIXTURE_START_US;
}

TEST(lease_runs_from_send_time_for_quorum_promise)
{
	struct node_fixture r;

	fixture_open(&r, 5, 5, true);
	assert_int_equal(lease_duration_us(&r), 0);
	deliver_promise(&r, 'b', PROMISE_US + 50000);
	assert_int_equal(lease_duration_us(&r), 0); /* only 2 of 5, including the leader */
	r.now_us += 30000;                          /* c replies late to the first heartbeat */
	{
		struct wire_heartbeat heartbeat = fixture_make_heartbeat(&r, 'c');

		heartbeat.echo_us = FIXTURE_START_US;
		heartbeat.promise_us = PROMISE_US;
		fixture_recv_heartbeat(&r, 'c', 1, &heartbeat);
	}
	assert_int_equal(lease_duration_us(&r), LEASE_US);
	r.now_us = FIXTURE_START_US;
	deliver_promise(&r, 'd', PROMISE_US + 20000);
	assert_int_equal(lease_duration_us(&r), LEASE_US + 20000 - 200);
	fixture_close(&r);
}

TEST(promise_with_wrong_term_leader_or_role_is_ignored)
{
	struct node_fixture r;
	struct wire_heartbeat heartbeat;

	fixture_open(&r, 3, 3, true);
	heartbeat = fixture_make_heartbeat(&r, 'b');
	heartbeat.promise_us = PROMISE_US;
	heartbeat.term = 4;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	heartbeat.term = 5;
	heartbeat.leader_id = 3;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	heartbeat.leader_id = 1;
	heartbeat.role = ROLE_CANDIDATE;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(lease_duration_us(&r), 0);
	heartbeat.role = ROLE_FOLLOWER;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(lease_duration_us(&r), LEASE_US);
	r.view.term = 6;
	assert_int_equal(lease_duration_us(&r), 0);
	fixture_close(&r);
}

/* Such a peer sends zeros in the Raft fields, but the decoder does not require that. */
TEST(promise_of_peer_without_raft_is_ignored)
{
	struct node_fixture r;
	struct wire_heartbeat heartbeat;

	fixture_open(&r, 3, 3, true);
	heartbeat = fixture_make_heartbeat(&r, 'b');
	heartbeat.promise_us = PROMISE_US;
	heartbeat.started = false;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(lease_duration_us(&r), 0);
	heartbeat.started = true;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(lease_duration_us(&r), LEASE_US);
	fixture_close(&r);
}

TEST(step_down_ends_lease_immediately)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, true);
	deliver_promise(&r, 'b', PROMISE_US);
	assert_true(cluster_may_serve(r.c, &r.view, r.now_us));
	assert_true(cluster_may_serve(r.c, &r.view, r.now_us + LEASE_US - 1));
	assert_false(cluster_may_serve(r.c, &r.view, r.now_us + LEASE_US));
	r.view.role = ROLE_FOLLOWER;
	r.view.leader_id = 0;
	assert_false(cluster_may_serve(r.c, &r.view, r.now_us));
	fixture_close(&r);
}

TEST(released_lease_is_not_renewed_in_same_term)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, true);
	deliver_promise(&r, 'b', PROMISE_US);
	cluster_release_lease(r.c);
	assert_int_equal(lease_duration_us(&r), 0);
	r.now_us += 1000;
	deliver_promise(&r, 'b', PROMISE_US);
	assert_int_equal(lease_duration_us(&r), 0);
	r.view.term = 6;
	{
		struct wire_heartbeat heartbeat = fixture_make_heartbeat(&r, 'b');

		heartbeat.term = 6;
		heartbeat.promise_us = PROMISE_US;
		fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	}
	assert_int_equal(lease_duration_us(&r), LEASE_US + 1000);
	fixture_close(&r);
}

/* libraft may remain leader after a failed transfer while its TimeoutNow message is still in
 * flight. */
TEST(leadership_transfer_releases_lease_permanently)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, true);
	deliver_promise(&r, 'b', PROMISE_US);
	r.view.transferring = true;
	fixture_tick(&r);
	assert_int_equal(lease_duration_us(&r), 0);
	r.view.transferring = false;
	deliver_promise(&r, 'b', PROMISE_US);
	assert_int_equal(lease_duration_us(&r), 0);
	fixture_close(&r);
}

TEST(lease_ignores_learners_and_honors_quorum_size)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, true);
	r.view.members[1].voter = false;
	r.view.n_voters = 2;
	deliver_promise(&r, 'b', PROMISE_US);
	assert_int_equal(lease_duration_us(&r), 0);
	deliver_promise(&r, 'c', PROMISE_US);
	assert_int_equal(lease_duration_us(&r), LEASE_US);
	fixture_close(&r);
	fixture_open(&r, 3, 5, true); /* all three are needed */
	deliver_promise(&r, 'b', PROMISE_US);
	assert_int_equal(lease_duration_us(&r), 0);
	deliver_promise(&r, 'c', PROMISE_US);
	assert_int_equal(lease_duration_us(&r), LEASE_US);
	fixture_close(&r);
}

TEST(stale_or_future_echo_is_ignored)
{
	struct node_fixture r;
	struct wire_heartbeat heartbeat;

	fixture_open(&r, 3, 3, true);
	heartbeat = fixture_make_heartbeat(&r, 'b');
	heartbeat.promise_us = PROMISE_US;
	heartbeat.echo_us = FIXTURE_START_US - 1; /* a reply to an earlier process */
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(lease_duration_us(&r), 0);
	heartbeat.echo_us = FIXTURE_START_US + 1;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(lease_duration_us(&r), 0);
	assert_non_null(fixture_action(&r, CLUSTER_ALARM, 0));
	heartbeat.echo_us = 0;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(lease_duration_us(&r), 0);
	fixture_close(&r);
}

TEST(message_with_wrong_link_epoch_is_dropped)
{
	struct node_fixture r;
	struct wire_heartbeat heartbeat;

	fixture_open(&r, 3, 3, true);
	heartbeat = fixture_make_heartbeat(&r, 'b');
	heartbeat.promise_us = PROMISE_US;
	fixture_recv_heartbeat(&r, 'b', 0, &heartbeat);
	fixture_recv_heartbeat(&r, 'b', 2, &heartbeat);
	assert_int_equal(lease_duration_us(&r), 0);
	assert_null(fixture_action(&r, CLUSTER_MEMBER, 0));
	fixture_close(&r);
}

/* The same boot counter with a different run ID means that the peer's disk was rolled back. */
TEST(promise_from_rolled_back_member_is_ignored)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, true);
	deliver_promise(&r, 'b', 0);
	r.run_id = 2;
	deliver_promise(&r, 'b', PROMISE_US);
	assert_int_equal(lease_duration_us(&r), 0);
	assert_non_null(fixture_action(&r, CLUSTER_ALARM, 0));
	assert_int_equal(cluster_peer_id(r.c, "erlmcp@b"), 0);
	r.run_id = 1;
	deliver_promise(&r, 'c', PROMISE_US);
	assert_int_equal(lease_duration_us(&r), LEASE_US);
	assert_int_equal(cluster_peer_id(r.c, "erlmcp@c"), 3);
	fixture_close(&r);
}

static void deliver_confirmation(struct node_fixture *r, int64_t echo_us, int64_t lease_left_us)
{
	struct wire_heartbeat heartbeat = fixture_make_heartbeat(r, 'b');

	heartbeat.echo_us = echo_us;
	heartbeat.lease_left_us = lease_left_us;
	fixture_recv_heartbeat(r, 'b', 1, &heartbeat);
}

TEST(follower_confirmation_runs_from_echoed_send_time)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, false);
	r.now_us += 80000; /* the heartbeat was delayed in a buffer */
	deliver_confirmation(&r, FIXTURE_START_US, 100000);
	assert_int_equal(lease_confirmed_until_us(r.c, &r.view), FIXTURE_START_US + 99000);
	assert_true(cluster_may_serve(r.c, &r.view, r.now_us));
	r.now_us += 19000;
	fixture_tick(&r);
	assert_int_equal(cluster_state(r.c), CLUSTER_FENCED);
	deliver_confirmation(&r, FIXTURE_START_US, 100000); /* a duplicate does not extend it */
	assert_int_equal(cluster_state(r.c), CLUSTER_FENCED);
	fixture_close(&r);
}

TEST(leader_without_lease_revokes_confirmation)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, false);
	deliver_confirmation(&r, FIXTURE_START_US, 100000);
	assert_true(cluster_may_serve(r.c, &r.view, r.now_us));
	deliver_confirmation(&r, FIXTURE_START_US, 0);
	assert_false(cluster_may_serve(r.c, &r.view, r.now_us));
	fixture_close(&r);
}

TEST(confirmation_ends_when_leader_or_term_changes)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, false);
	deliver_confirmation(&r, FIXTURE_START_US, 100000);
	r.view.leader_id = 3;
	assert_false(cluster_may_serve(r.c, &r.view, r.now_us));
	r.view.leader_id = 2;
	r.view.term = 6;
	assert_false(cluster_may_serve(r.c, &r.view, r.now_us));
	fixture_close(&r);
}

/* The leader may be configured with a smaller quorum size than the follower. */
TEST(follower_enforces_its_own_stricter_quorum)
{
	struct wire_heartbeat heartbeat;
	struct node_fixture r;

	fixture_open(&r, 3, 5, false);
	deliver_confirmation(&r, FIXTURE_START_US, 200000);
	assert_int_equal(cluster_state(r.c), CLUSTER_SYNCING);
	heartbeat = fixture_make_heartbeat(&r, 'c');
	fixture_recv_heartbeat(&r, 'c', 1, &heartbeat);
	assert_int_equal(cluster_state(r.c), CLUSTER_SERVING);
	r.now_us += 200000;
	deliver_confirmation(&r, r.now_us, 200000);
	assert_int_equal(cluster_state(r.c), CLUSTER_SERVING);
	r.now_us += 60000; /* c has exceeded the failure detection timeout */
	deliver_confirmation(&r, r.now_us, 200000);
	assert_int_equal(cluster_state(r.c), CLUSTER_FENCED);
	assert_non_null(strstr(fixture_action(&r, CLUSTER_STATE, 0)->text, "ERLMCP_QUORUM_SIZE=5"));
	fixture_close(&r);
}

TEST(sole_voter_needs_no_promises)
{
	struct node_fixture r;

	fixture_open(&r, 1, 1, true);
	fixture_tick(&r);
	assert_true(cluster_may_serve(r.c, &r.view, r.now_us + 3600 * INT64_C(1000000)));
	fixture_close(&r);
}

TEST(short_first_confirmation_does_not_fence_starting_node)
{
	struct node_fixture r;
	struct wire_heartbeat heartbeat;

	fixture_open(&r, 3, 3, false);
	heartbeat = fixture_make_heartbeat(&r, 'b');
	heartbeat.commit = 500;
	heartbeat.lease_left_us = 200000;
	r.now_us += 190000; /* time taken to open the log */
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	r.now_us += 15000;
	fixture_tick(&r);
	assert_int_equal(cluster_state(r.c), CLUSTER_SYNCING);
	r.now_us = FIXTURE_START_US + 800000; /* timeout for the first confirmation */
	fixture_tick(&r);
	assert_int_equal(cluster_state(r.c), CLUSTER_FENCED);
	fixture_close(&r);
}
