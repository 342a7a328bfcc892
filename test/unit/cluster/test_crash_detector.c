/* Tests for which events prove that a peer process has exited. The node under test is a, its leader
 * is b, and c is another follower. */
#include "cluster/crash_detector.h"

#include <string.h>

#include "node_fixture.h"
#include "testing.h"

enum { LEADER_ID = 2, TERM = 5 };

/* Endpoints of the liveness connection to b, as seen by this node and by b. */
static const struct link_ends here = {0x10001, 0x20002};
static const struct wire_ends there = {0x20002, 0x10001};

static void say_ends(struct one_room *r, const struct wire_ends *ends)
{
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_ends(&b, ends);
	room_message(r, 'b', 2, WIRE_ENDS, &b);
	buf_close(&b);
}

static void say_ended(struct one_room *r, char peer, uint64_t raft_id, uint64_t run)
{
	const struct wire_ended ended = {raft_id, run};
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_ended(&b, &ended);
	room_message(r, peer, 1, WIRE_ENDED, &b);
	buf_close(&b);
}

static void say_heartbeat(struct one_room *r, char peer, uint64_t epoch)
{
	const struct wire_heartbeat heartbeat = room_heartbeat(r, peer);

	room_say(r, peer, epoch, &heartbeat);
}

/* Set up the fixture with a link to b in epoch 2, on which b reports the given endpoints and sends
 * a leader heartbeat. */
static void open_link(struct one_room *r, const struct wire_ends *ends)
{
	room_open(r, 3, 3, false);
	say_heartbeat(r, 'c', 1);
	room_link(r, CLUSTER_LINK_UP, 'b', 2);
	say_ends(r, ends); /* may arrive before the liveness connection is up */
	room_link_life(r, 'b', 2, &here);
	say_heartbeat(r, 'b', 2);
	assert_null(room_action(r, CLUSTER_ORPHANED, 0));
}

static bool told_dead(const struct one_room *r, char peer)
{
	const struct cluster_action *a;

	for (size_t i = 0; (a = room_action(r, CLUSTER_SEND, i)) != NULL; i++) {
		struct cursor c = cursor_of(a->bytes, a->len);
		struct wire_ended ended;
		struct wire_head head;

		if (a->peer[strlen("erlmcp@")] == peer && wire_get_head(&c, &head) == ST_OK &&
		    head.type == WIRE_ENDED && wire_get_ended(&c, &ended) == ST_OK)
			return ended.raft_id == LEADER_ID && ended.run == 1;
	}
	return false;
}

static void assert_orphaned(const struct one_room *r)
{
	const struct cluster_action *a = room_action(r, CLUSTER_ORPHANED, 0);

	assert_non_null(a);
	assert_int_equal(a->raft_id, LEADER_ID);
	assert_int_equal(a->term, TERM);
}

static bool evidence_was_wrong(const struct one_room *r)
{
	const struct cluster_action *a;

	for (size_t i = 0; (a = room_action(r, CLUSTER_ALARM, i)) != NULL; i++) {
		if (strncmp(a->text, "taken for dead", 14) == 0)
			return true;
	}
	return false;
}

TEST(an_orderly_end_of_a_direct_life_line_frees_the_followers_and_is_told_to_all)
{
	const struct cluster_action *lost;
	struct one_room r;

	open_link(&r, &there);
	room_link(&r, CLUSTER_LINK_DEAD, 'b', 2);
	assert_orphaned(&r);
	assert_true(told_dead(&r, 'c'));
	lost = room_action(&r, CLUSTER_MEMBER, 0);
	assert_non_null(lost);
	assert_false(lost->up);
	assert_string_equal(lost->peer, "erlmcp@b");
	/* The action repeats as long as Raft follows the dead leader, which a delayed message can
	 * also cause. */
	room_tick(&r);
	assert_orphaned(&r);
	r.view.leader_id = 0;
	room_tick(&r);
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	room_close(&r);
}

TEST(the_end_of_a_link_alone_proves_nothing)
{
	struct one_room r;

	open_link(&r, &there);
	room_link(&r, CLUSTER_LINK_DOWN, 'b', 2);
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	assert_null(room_action(&r, CLUSTER_MEMBER, 0));
	room_close(&r);
}

TEST(an_end_by_somebody_between_the_two_proves_nothing)
{
	const struct wire_ends relayed[] = {{0x20002, 0x30003}, {0x30003, 0x10001}};
	struct one_room r;

	for (size_t i = 0; i < 2; i++) {
		open_link(&r, &relayed[i]);
		room_link(&r, CLUSTER_LINK_DEAD, 'b', 2);
		assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
		assert_false(told_dead(&r, 'c'));
		room_close(&r);
	}
}

TEST(the_end_of_a_link_that_did_not_say_who_is_there_proves_nothing)
{
	struct one_room r;

	open_link(&r, &there);
	room_link(&r, CLUSTER_LINK_DOWN, 'b', 2);
	room_link(&r, CLUSTER_LINK_UP, 'b', 3);
	room_link_life(&r, 'b', 3, &here);
	room_link(&r, CLUSTER_LINK_DEAD, 'b', 2); /* delayed event from the old link */
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	room_link(&r, CLUSTER_LINK_DEAD, 'b', 3);
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	room_close(&r);
}

TEST(the_word_of_another_member_counts_for_that_very_process)
{
	struct one_room r;

	open_link(&r, &there);
	say_ended(&r, 'c', LEADER_ID, 9);
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	say_ended(&r, 'c', 1, 1); /* a report about this node itself is ignored */
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	say_ended(&r, 'c', LEADER_ID, 1);
	assert_orphaned(&r);
	room_close(&r);
}

TEST(who_comes_back_is_another_one)
{
	struct one_room r;

	open_link(&r, &there);
	room_link(&r, CLUSTER_LINK_DEAD, 'b', 2);
	r.now_us += 1000;
	room_link(&r, CLUSTER_LINK_UP, 'b', 3);
	r.run = 2;
	say_heartbeat(&r, 'b', 3);
	assert_true(room_action(&r, CLUSTER_MEMBER, 0)->up);
	assert_false(evidence_was_wrong(&r));
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	say_ended(&r, 'c', LEADER_ID, 1);
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	room_close(&r);
}

/* Simulates a transparent proxy that closes the connection while the peer is still running. */
TEST(who_answers_after_its_death_ends_all_belief_in_evidence)
{
	struct one_room r;

	open_link(&r, &there);
	room_link(&r, CLUSTER_LINK_DEAD, 'b', 2);
	assert_orphaned(&r);
	room_link(&r, CLUSTER_LINK_UP, 'b', 3);
	say_heartbeat(&r, 'b', 3); /* could have been sent before the exit */
	assert_false(evidence_was_wrong(&r));
	r.now_us += 1000;
	say_heartbeat(&r, 'b', 3);
	assert_true(evidence_was_wrong(&r));
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	say_ended(&r, 'c', LEADER_ID, 1);
	assert_null(room_action(&r, CLUSTER_ORPHANED, 0));
	room_close(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(
	        an_orderly_end_of_a_direct_life_line_frees_the_followers_and_is_told_to_all),
	    cmocka_unit_test(the_end_of_a_link_alone_proves_nothing),
	    cmocka_unit_test(an_end_by_somebody_between_the_two_proves_nothing),
	    cmocka_unit_test(the_end_of_a_link_that_did_not_say_who_is_there_proves_nothing),
	    cmocka_unit_test(the_word_of_another_member_counts_for_that_very_process),
	    cmocka_unit_test(who_comes_back_is_another_one),
	    cmocka_unit_test(who_answers_after_its_death_ends_all_belief_in_evidence),
	};

	return RUN_TESTS(tests);
}
