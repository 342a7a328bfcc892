/* Tests for which replies complete a confirmation round and which are ignored. */
#include "node_fixture.h"
#include "testing.h"

static enum status open_round(struct node_fixture *r, uint64_t *round)
{
	const struct cluster_event ev = {
	    .type = CLUSTER_TICK, .now_us = r->now_us, .raft = &r->view, .random = 1};

	return cluster_start_round(r->c, &ev, round, &r->actions);
}

/* Deliver a heartbeat from a follower that acknowledges the round and carries a promise long enough
 * for a lease. */
static void ack_round(struct node_fixture *r, char peer, uint64_t round)
{
	struct wire_heartbeat heartbeat = fixture_make_heartbeat(r, peer);

	heartbeat.promise_us = 200000;
	heartbeat.round = round;
	fixture_recv_heartbeat(r, peer, 1, &heartbeat);
}

static uint64_t confirmed_round(const struct node_fixture *r)
{
	const struct cluster_action *a = fixture_action(r, CLUSTER_CONFIRMED, 0);

	return a == NULL ? 0 : a->round;
}

TEST(round_is_sent_immediately_and_confirmed_by_quorum)
{
	struct node_fixture r;
	uint64_t round;

	fixture_open(&r, 5, 5, true);
	for (char peer = 'b'; peer <= 'e'; peer++)
		ack_round(&r, peer, 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(round, 1);
	for (char peer = 'b'; peer <= 'e'; peer++) {
		assert_int_equal(fixture_sent_heartbeat(&r, peer).round, 1);
		assert_true(fixture_sent_heartbeat(&r, peer).reply_requested);
	}
	ack_round(&r, 'b', 1);
	assert_int_equal(confirmed_round(&r), 0);
	ack_round(&r, 'b', 1); /* a duplicate does not count */
	assert_int_equal(confirmed_round(&r), 0);
	ack_round(&r, 'e', 1);
	assert_int_equal(confirmed_round(&r), 1);
	ack_round(&r, 'c', 1); /* the confirmation is reported only once */
	assert_int_equal(confirmed_round(&r), 0);
	fixture_close(&r);
}

TEST(learners_do_not_count_toward_confirmation)
{
	struct node_fixture r;
	uint64_t round;

	fixture_open(&r, 5, 3, true);
	r.view.members[3].voter = false;
	r.view.members[4].voter = false;
	r.view.n_voters = 3;
	ack_round(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	ack_round(&r, 'd', round);
	assert_int_equal(confirmed_round(&r), 0);
	ack_round(&r, 'e', round); /* a majority of the members, but only one voter */
	assert_int_equal(confirmed_round(&r), 0);
	ack_round(&r, 'b', round);
	assert_int_equal(confirmed_round(&r), round);
	assert_int_equal(open_round(&r, &round), ST_OK);
	ack_round(&r, 'c', round); /* nor do silent learners delay it */
	assert_int_equal(confirmed_round(&r), round);
	fixture_close(&r);
}

TEST(one_confirmation_covers_all_rounds_before_it)
{
	struct node_fixture r;
	uint64_t round;

	fixture_open(&r, 3, 3, true);
	ack_round(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(open_round(&r, &round), ST_OK);
	ack_round(&r, 'c', 2);
	assert_int_equal(confirmed_round(&r), 2);
	ack_round(&r, 'b', 3);
	assert_int_equal(confirmed_round(&r), 3);
	fixture_close(&r);
}

TEST(round_from_earlier_term_is_never_confirmed)
{
	struct node_fixture r;
	struct wire_heartbeat heartbeat;
	uint64_t round;

	fixture_open(&r, 3, 3, true);
	ack_round(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	r.view.term = 7; /* leadership was lost and regained */
	heartbeat = fixture_make_heartbeat(&r, 'b');
	heartbeat.term = 7;
	heartbeat.promise_us = 200000;
	heartbeat.round = 1;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(confirmed_round(&r), 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(round, 2);
	ack_round(&r, 'b', 2); /* stale reply from term 5 */
	assert_int_equal(confirmed_round(&r), 0);
	heartbeat.round = 2;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(confirmed_round(&r), 2);
	fixture_close(&r);
}

TEST(ack_of_unopened_round_is_ignored)
{
	struct node_fixture r;
	uint64_t round;

	fixture_open(&r, 3, 3, true);
	ack_round(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	ack_round(&r, 'b', UINT64_MAX);
	ack_round(&r, 'c', 2);
	assert_int_equal(confirmed_round(&r), 0);
	fixture_close(&r);
}

TEST(only_a_leader_with_a_lease_opens_rounds)
{
	struct node_fixture r;
	uint64_t round;

	fixture_open(&r, 3, 3, true);
	assert_int_equal(open_round(&r, &round), ST_FENCED);
	ack_round(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	r.now_us += 200000;
	assert_int_equal(open_round(&r, &round), ST_FENCED);
	r.view.role = ROLE_FOLLOWER;
	assert_int_equal(open_round(&r, &round), ST_NOT_LEADER);
	fixture_close(&r);
}

TEST(sole_voter_confirms_immediately)
{
	struct node_fixture r;
	uint64_t round;

	fixture_open(&r, 1, 1, true);
	fixture_tick(&r);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(confirmed_round(&r), round);
	fixture_close(&r);
}

TEST(follower_echoes_round_only_in_same_term)
{
	struct node_fixture r;
	struct wire_heartbeat heartbeat;

	fixture_open(&r, 3, 3, false);
	heartbeat = fixture_make_heartbeat(&r, 'b');
	heartbeat.reply_requested = true;
	heartbeat.round = 9;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(fixture_sent_heartbeat(&r, 'b').round, 9);
	assert_false(
	    fixture_sent_heartbeat(&r, 'b').reply_requested); /* a reply never requests a reply */
	r.view.term = 6; /* the node has since voted in a new term */
	r.view.leader_id = 0;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(fixture_sent_heartbeat(&r, 'b').round, 0);
	fixture_close(&r);
}

TEST(round_goes_to_fastest_peers_then_hedges_to_others)
{
	struct node_fixture r;
	uint64_t round;

	fixture_open(&r, 3, 3, true);
	ack_round(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	ack_round(&r, 'c', 1);
	ack_round(&r, 'b', 1);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(fixture_sent_heartbeat(&r, 'c').round, 2);
	assert_null(fixture_action(&r, CLUSTER_SEND, 1));
	r.now_us += ROUND_HEDGE_US;
	assert_int_equal(cluster_deadline_us(r.c), r.now_us);
	fixture_tick(&r);
	assert_true(fixture_sent_heartbeat(&r, 'b').reply_requested);
	ack_round(&r, 'b', 2);
	assert_int_equal(confirmed_round(&r), 2);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(fixture_sent_heartbeat(&r, 'b').round, 3);
	assert_int_equal(fixture_sent_heartbeat(&r, 'c').round, 3);
	fixture_close(&r);
}

static bool confirmed_by(const struct node_fixture *r, const char *peer)
{
	return cluster_has_quorum_with(r->c, &r->view, peer, r->now_us);
}

static void setup_leader_with_lease(struct node_fixture *r, size_t n, unsigned quorum_size)
{
	fixture_open(r, n, quorum_size, true);
	for (size_t i = 1; i < n; i++)
		ack_round(r, (char)('a' + i), 0);
}

TEST(one_voter_confirms_leader_only_if_quorum_is_two)
{
	struct node_fixture r;

	setup_leader_with_lease(&r, 4, 3);
	assert_false(confirmed_by(&r, "erlmcp@b"));
	r.view.members[3].voter = false;
	r.view.n_voters = 3;
	assert_true(confirmed_by(&r, "erlmcp@b"));
	assert_false(confirmed_by(&r, "erlmcp@d")); /* a learner */
	assert_false(confirmed_by(&r, "erlmcp@x"));
	r.view.members[2].id = 99; /* the voter is another incarnation */
	assert_false(confirmed_by(&r, "erlmcp@c"));
	r.view.role = ROLE_FOLLOWER;
	assert_false(confirmed_by(&r, "erlmcp@b"));
	fixture_close(&r);
	setup_leader_with_lease(&r, 3, 5); /* a stricter quorum */
	assert_false(confirmed_by(&r, "erlmcp@b"));
	fixture_close(&r);
}
