/* Tests for which replies complete a confirmation round and which are ignored. */
#include "node_fixture.h"
#include "testing.h"

static enum status open_round(struct one_room *r, uint64_t *round)
{
	const struct cluster_event ev = {
	    .type = CLUSTER_TICK, .now_us = r->now_us, .raft = &r->view, .random = 1};

	return cluster_open_round(r->c, &ev, round, &r->actions);
}

/* Deliver a heartbeat from a follower that acknowledges the round and carries a promise long enough
 * for a lease. */
static void answer(struct one_room *r, char peer, uint64_t round)
{
	struct wire_heartbeat heartbeat = room_heartbeat(r, peer);

	heartbeat.promise_us = 200000;
	heartbeat.round = round;
	room_say(r, peer, 1, &heartbeat);
}

static uint64_t confirmed(const struct one_room *r)
{
	const struct cluster_action *a = room_action(r, CLUSTER_CONFIRMED, 0);

	return a == NULL ? 0 : a->round;
}

TEST(a_round_is_asked_at_once_and_confirmed_by_the_needed_th_answer)
{
	struct one_room r;
	uint64_t round;

	room_open(&r, 5, 5, true);
	for (char peer = 'b'; peer <= 'e'; peer++)
		answer(&r, peer, 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(round, 1);
	for (char peer = 'b'; peer <= 'e'; peer++) {
		assert_int_equal(room_sent(&r, peer).round, 1);
		assert_true(room_sent(&r, peer).ask);
	}
	answer(&r, 'b', 1);
	assert_int_equal(confirmed(&r), 0);
	answer(&r, 'b', 1); /* a duplicate does not count */
	assert_int_equal(confirmed(&r), 0);
	answer(&r, 'e', 1);
	assert_int_equal(confirmed(&r), 1);
	answer(&r, 'c', 1); /* the confirmation is reported only once */
	assert_int_equal(confirmed(&r), 0);
	room_close(&r);
}

TEST(one_confirmation_covers_all_rounds_before_it)
{
	struct one_room r;
	uint64_t round;

	room_open(&r, 3, 3, true);
	answer(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(open_round(&r, &round), ST_OK);
	answer(&r, 'c', 2);
	assert_int_equal(confirmed(&r), 2);
	answer(&r, 'b', 3);
	assert_int_equal(confirmed(&r), 3);
	room_close(&r);
}

TEST(a_round_of_an_ended_leadership_is_never_confirmed)
{
	struct one_room r;
	struct wire_heartbeat heartbeat;
	uint64_t round;

	room_open(&r, 3, 3, true);
	answer(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	r.view.term = 7; /* leadership was lost and regained */
	heartbeat = room_heartbeat(&r, 'b');
	heartbeat.term = 7;
	heartbeat.promise_us = 200000;
	heartbeat.round = 1;
	room_say(&r, 'b', 1, &heartbeat);
	assert_int_equal(confirmed(&r), 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(round, 2);
	answer(&r, 'b', 2); /* stale reply from term 5 */
	assert_int_equal(confirmed(&r), 0);
	heartbeat.round = 2;
	room_say(&r, 'b', 1, &heartbeat);
	assert_int_equal(confirmed(&r), 2);
	room_close(&r);
}

TEST(a_number_that_was_never_opened_is_no_answer)
{
	struct one_room r;
	uint64_t round;

	room_open(&r, 3, 3, true);
	answer(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	answer(&r, 'b', UINT64_MAX);
	answer(&r, 'c', 2);
	assert_int_equal(confirmed(&r), 0);
	room_close(&r);
}

TEST(only_a_leader_with_a_lease_opens_rounds)
{
	struct one_room r;
	uint64_t round;

	room_open(&r, 3, 3, true);
	assert_int_equal(open_round(&r, &round), ST_FENCED);
	answer(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	r.now_us += 200000;
	assert_int_equal(open_round(&r, &round), ST_FENCED);
	r.view.role = ROLE_FOLLOWER;
	assert_int_equal(open_round(&r, &round), ST_NOT_LEADER);
	room_close(&r);
}

TEST(the_only_voter_confirms_at_once)
{
	struct one_room r;
	uint64_t round;

	room_open(&r, 1, 1, true);
	room_tick(&r);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(confirmed(&r), round);
	room_close(&r);
}

TEST(a_follower_repeats_the_round_of_its_leader_only_in_that_term)
{
	struct one_room r;
	struct wire_heartbeat heartbeat;

	room_open(&r, 3, 3, false);
	heartbeat = room_heartbeat(&r, 'b');
	heartbeat.ask = true;
	heartbeat.round = 9;
	room_say(&r, 'b', 1, &heartbeat);
	assert_int_equal(room_sent(&r, 'b').round, 9);
	assert_false(room_sent(&r, 'b').ask); /* a reply never requests a reply */
	r.view.term = 6;                      /* the node has since voted in a new term */
	r.view.leader_id = 0;
	room_say(&r, 'b', 1, &heartbeat);
	assert_int_equal(room_sent(&r, 'b').round, 0);
	room_close(&r);
}

TEST(the_quickest_are_asked_and_the_rest_when_these_are_late)
{
	struct one_room r;
	uint64_t round;

	room_open(&r, 3, 3, true);
	answer(&r, 'b', 0);
	assert_int_equal(open_round(&r, &round), ST_OK);
	answer(&r, 'c', 1);
	answer(&r, 'b', 1);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(room_sent(&r, 'c').round, 2);
	assert_null(room_action(&r, CLUSTER_SEND, 1));
	r.now_us += ROUND_HEDGE_US;
	assert_int_equal(cluster_deadline_us(r.c), r.now_us);
	room_tick(&r);
	assert_true(room_sent(&r, 'b').ask);
	answer(&r, 'b', 2);
	assert_int_equal(confirmed(&r), 2);
	assert_int_equal(open_round(&r, &round), ST_OK);
	assert_int_equal(room_sent(&r, 'b').round, 3);
	assert_int_equal(room_sent(&r, 'c').round, 3);
	room_close(&r);
}

static bool confirmed_by(const struct one_room *r, const char *peer)
{
	return cluster_confirmed_by(r->c, &r->view, peer, r->now_us);
}

static void open_followed(struct one_room *r, size_t n, unsigned quorum_size)
{
	room_open(r, n, quorum_size, true);
	for (size_t i = 1; i < n; i++)
		answer(r, (char)('a' + i), 0);
}

TEST(the_word_of_one_voter_is_enough_only_where_two_are_needed)
{
	struct one_room r;

	open_followed(&r, 4, 3);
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
	room_close(&r);
	open_followed(&r, 3, 5); /* a stricter quorum */
	assert_false(confirmed_by(&r, "erlmcp@b"));
	room_close(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_round_is_asked_at_once_and_confirmed_by_the_needed_th_answer),
	    cmocka_unit_test(one_confirmation_covers_all_rounds_before_it),
	    cmocka_unit_test(a_round_of_an_ended_leadership_is_never_confirmed),
	    cmocka_unit_test(a_number_that_was_never_opened_is_no_answer),
	    cmocka_unit_test(only_a_leader_with_a_lease_opens_rounds),
	    cmocka_unit_test(the_only_voter_confirms_at_once),
	    cmocka_unit_test(a_follower_repeats_the_round_of_its_leader_only_in_that_term),
	    cmocka_unit_test(the_quickest_are_asked_and_the_rest_when_these_are_late),
	    cmocka_unit_test(the_word_of_one_voter_is_enough_only_where_two_are_needed),
	};

	return RUN_TESTS(tests);
}
