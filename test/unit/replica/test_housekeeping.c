/* Tests for background maintenance of the store. They run in virtual time, with a fake Raft view
 * and a real store. */
#include "replica/housekeeping.h"

#include <stdlib.h>
#include <string.h>

#include "store/command.h"
#include "store/objects.h"
#include "support/state.h"
#include "testing.h"

enum { SELF = 1, OTHER = 2, THIRD = 3, SECOND_US = 1000000 };
enum { PROCESS = 100 }; /* member n has origin ID ORIGIN_BASE + n */

struct world {
	struct housekeeping housekeeping;
	struct store *store;
	struct raft_view raft;
	int64_t now_us;
	uint64_t index;
	uint64_t seq;
	uint32_t takes; /* highest state version that the peers support */
	struct store_limits limits;
};

static struct world *world_new(void)
{
	struct world *w = calloc(1, sizeof *w);
	unsigned i;

	assert_non_null(w);
	assert_int_equal(state_new(&w->store), ST_OK);
	housekeeping_init(&w->housekeeping);
	w->takes = STATE_VERSION_FIRST;
	w->now_us = 1000 * (int64_t)SECOND_US;
	w->index = 1;
	w->raft = (struct raft_view){.started = true,
	                             .role = ROLE_LEADER,
	                             .self_id = SELF,
	                             .leader_id = SELF,
	                             .term = 5,
	                             .term_committed = true,
	                             .config_committed = true,
	                             .n_members = 3,
	                             .n_voters = 3};
	for (i = 0; i < 3; i++)
		w->raft.members[i].id = i + 1;
	return w;
}

static void world_free(struct world *w)
{
	store_free(w->store);
	free(w);
}

static struct housekeeping_view view_of(struct world *w)
{
	const struct housekeeping_view v = {.now_us = w->now_us,
	                                    .log_ms = w->now_us / 1000,
	                                    .raft = &w->raft,
	                                    .store = w->store,
	                                    .limits = w->limits};

	return v;
}

static struct store_answer apply(struct world *w, const struct buf *b)
{
	struct store_answer answer;
	struct buf result;

	buf_init(&result, STORE_RESULT_MAX);
	assert_int_equal(buf_status(b), ST_OK);
	assert_int_equal(store_apply(w->store, ++w->index, b->base, b->len, &result), ST_OK);
	assert_int_equal(store_result_decode(result.base, result.len, &answer), ST_OK);
	buf_close(&result);
	return answer;
}

static struct command_head head_of(struct world *w)
{
	const struct command_head h = {.origin = {PROCESS + SELF, ++w->seq},
	                               .now_ms = w->now_us / 1000};

	return h;
}

static struct session_id id_of(unsigned n)
{
	struct session_id id = {{0}};

	id.bytes[0] = (uint8_t)(n >> 8);
	id.bytes[15] = (uint8_t)n;
	return id;
}

static void session(struct world *w, unsigned n, uint64_t ttl_ms)
{
	const struct session_attrs a = {.ttl_ms = ttl_ms};
	const struct session_id id = id_of(n);
	const struct command_head h = head_of(w);
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_create(&b, &h, &id, &a);
	assert_int_equal(apply(w, &b).result, RESULT_OK);
	buf_close(&b);
}

static bool is_there(struct world *w, unsigned n)
{
	const struct session_id id = id_of(n);
	struct session_view v;

	return store_get(w->store, &id, &v) == ST_OK;
}

/* Run one loop iteration, applying every housekeeping command that is due. Returns the number of
 * commands applied. */
static unsigned turn(struct world *w)
{
	const struct housekeeping_view v = view_of(w);
	enum background_job background_job;
	unsigned n = 0;

	while (housekeeping_next(&w->housekeeping, &v, &background_job)) {
		const struct command_head h = head_of(w);
		struct buf b;

		buf_init(&b, COMMAND_MAX);
		housekeeping_command(&w->housekeeping, background_job, &h, &b);
		assert_int_equal(apply(w, &b).result, RESULT_OK);
		buf_close(&b);
		w->housekeeping.under_way[background_job] = false;
		n++;
	}
	return n;
}

static void hear(struct world *w, uint64_t member, uint32_t version)
{
	const struct presence p = {.version = version};

	housekeeping_heard(&w->housekeeping, &w->raft, member, &p, w->now_us);
}

/* Advance virtual time by the given number of seconds, running housekeeping every 250 ms. The
 * second and third members report their presence once per second, unless their argument is 0.
 * Returns the number of commands applied. */
static unsigned pass(struct world *w, unsigned seconds, uint64_t second, uint64_t third)
{
	unsigned n = 0;
	unsigned i;

	for (i = 0; i < 4 * seconds; i++) {
		w->now_us += SECOND_US / 4;
		if (i % 4 == 0 && second != 0)
			hear(w, OTHER, w->takes);
		if (i % 4 == 0 && third != 0)
			hear(w, THIRD, w->takes);
		n += turn(w);
	}
	return n;
}

TEST(a_session_expires_when_it_was_not_used_and_others_stay)
{
	struct world *w = world_new();
	const struct session_id used = id_of(2);
	unsigned i;

	session(w, 1, 10000);
	session(w, 2, 10000);
	session(w, 3, 0);
	for (i = 0; i < 20; i++) {
		assert_true(housekeeping_use(&w->housekeeping, &used, w->now_us));
		(void)pass(w, 1, PROCESS + OTHER, PROCESS + THIRD);
		if (i < 9)
			assert_true(is_there(w, 1));
	}
	assert_false(is_there(w, 1));
	assert_true(is_there(w, 2));
	(void)pass(w, 20, PROCESS + OTHER, PROCESS + THIRD);
	assert_false(is_there(w, 2));
	assert_true(is_there(w, 3));
	world_free(w);
}

TEST(many_uses_of_many_sessions_are_one_command_a_second)
{
	struct world *w = world_new();
	unsigned i;
	unsigned k;

	for (k = 0; k < 100; k++) {
		for (i = 0; i < 1000; i++) {
			const struct session_id id = id_of(i);

			assert_true(housekeeping_use(&w->housekeeping, &id, w->now_us));
		}
	}
	assert_int_equal(w->housekeeping.n_used, 1000);
	assert_int_equal(turn(w), 0);
	assert_int_equal(pass(w, 1, 0, 0), 1);
	assert_int_equal(pass(w, 5, 0, 0), 0);
	world_free(w);
}

TEST(a_full_batch_does_not_wait)
{
	struct world *w = world_new();
	struct session_id id = id_of(0);
	unsigned i;

	for (i = 0; i < TOUCH_MAX; i++) {
		id = id_of(i);
		assert_true(housekeeping_use(&w->housekeeping, &id, w->now_us));
	}
	id = id_of(TOUCH_MAX);
	assert_false(housekeeping_use(&w->housekeeping, &id, w->now_us));
	assert_int_equal(turn(w), 1);
	assert_true(housekeeping_use(&w->housekeeping, &id, w->now_us));
	world_free(w);
}

TEST(who_does_not_lead_expires_nothing)
{
	struct world *w = world_new();

	session(w, 1, 1000);
	w->raft.role = ROLE_FOLLOWER;
	w->raft.leader_id = OTHER;
	assert_int_equal(pass(w, 60, 0, 0), 0);
	assert_true(is_there(w, 1));
	w->raft.role = ROLE_LEADER;
	w->raft.term_committed = false;
	assert_int_equal(pass(w, 60, 0, 0), 0);
	w->raft.term_committed = true;
	assert_int_equal(pass(w, 5, 0, 0), 1);
	assert_false(is_there(w, 1));
	world_free(w);
}

TEST(more_than_one_command_can_tell_expires_in_several)
{
	struct world *w = world_new();
	unsigned i;

	for (i = 0; i < EXPIRE_MAX + 10; i++)
		session(w, i, 1000);
	assert_true(pass(w, 10, 0, 0) >= 2);
	assert_int_equal(store_count(w->store), 0);
	world_free(w);
}

/* State versions after the first simulate future releases. */
TEST(the_state_is_upgraded_when_every_member_knows_the_new_version)
{
	struct world *w = world_new();

	store_take_up_to(w->store, 2);
	w->takes = 2;
	assert_int_equal(pass(w, 10, PROCESS + OTHER, 0), 0);
	hear(w, THIRD, 1);
	hear(w, OTHER, 2);
	assert_int_equal(turn(w), 0);
	/* The third member is upgraded, but by then the second member's report is stale. */
	w->now_us += HOUSEKEEPING_FRESH_US + 1;
	hear(w, THIRD, 2);
	assert_int_equal(turn(w), 0);
	hear(w, OTHER, 2);
	assert_int_equal(turn(w), 1);
	assert_int_equal(store_version(w->store), 2);
	assert_int_equal(pass(w, 10, PROCESS + OTHER, PROCESS + THIRD), 0);
	world_free(w);
}

TEST(the_state_is_upgraded_to_what_all_take_and_no_further)
{
	struct world *w = world_new();

	store_take_up_to(w->store, 3);
	hear(w, THIRD, 2);
	hear(w, OTHER, 3);
	assert_int_equal(turn(w), 1);
	assert_int_equal(store_version(w->store), 2);
	hear(w, THIRD, 3);
	/* The leader itself does not support version 3 yet. */
	store_take_up_to(w->store, 2);
	assert_int_equal(turn(w), 0);
	store_take_up_to(w->store, 3);
	assert_int_equal(turn(w), 1);
	assert_int_equal(store_version(w->store), 3);
	world_free(w);
}

TEST(the_leaders_settings_are_the_limits_of_the_state)
{
	struct world *w = world_new();
	struct store_usage usage;

	(void)pass(w, 3, PROCESS + OTHER, PROCESS + THIRD);
	w->limits = (struct store_limits){.session_bytes = SESSION_BYTES_MAX};
	assert_int_equal(turn(w), 1);
	store_usage(w->store, &usage);
	assert_int_equal(usage.limits.session_bytes, SESSION_BYTES_MAX);
	assert_int_equal(usage.limits.value_bytes, VALUE_BYTES_MAX);
	assert_int_equal(turn(w), 0);
	world_free(w);
}

static struct world *new_cluster(void)
{
	struct world *w = world_new();

	store_free(w->store);
	assert_int_equal(store_new(&w->store), ST_OK);
	return w;
}

/* Members report their presence as soon as they know the leader, which is before any entry of its
 * term is committed. */
TEST(a_new_cluster_has_a_version_as_soon_as_its_members_have_spoken)
{
	struct world *w = new_cluster();

	w->raft.term_committed = false;
	assert_int_equal(turn(w), 0);
	hear(w, OTHER, STATE_VERSION_FIRST);
	hear(w, THIRD, STATE_VERSION_FIRST);
	assert_int_equal(turn(w), 0);
	w->raft.term_committed = true;
	assert_int_equal(turn(w), 1);
	assert_int_equal(store_version(w->store), STATE_VERSION_FIRST);
	world_free(w);
}

TEST(a_new_cluster_does_not_wait_for_ever_for_a_member_that_went)
{
	struct world *w = new_cluster();

	assert_int_equal(pass(w, HOUSEKEEPING_SETTLE_US / SECOND_US, PROCESS + OTHER, 0), 0);
	assert_int_equal(pass(w, 1, PROCESS + OTHER, 0), 1);
	assert_int_equal(store_version(w->store), STATE_VERSION_FIRST);
	world_free(w);
}

TEST(the_logs_time_is_written_down_while_nothing_else_is)
{
	struct world *w = world_new();

	/* The log clock is not recorded while no session can expire. */
	assert_int_equal(pass(w, 60, PROCESS + OTHER, PROCESS + THIRD), 0);
	session(w, 1, 3600000);
	assert_int_equal(pass(w, 60, PROCESS + OTHER, PROCESS + THIRD),
	                 60000 / HOUSEKEEPING_TIME_MS);
	assert_true(w->now_us / 1000 - store_time_ms(w->store) < HOUSEKEEPING_TIME_MS);
	world_free(w);
}

/* A new leader must record the log clock early. Otherwise sessions would never expire if every
 * leader lasted less than ten seconds. */
TEST(leaders_that_change_often_lose_half_of_the_time_at_most)
{
	struct world *w = world_new();
	int64_t since_ms;

	session(w, 1, 3600000);
	for (unsigned i = 0; i < 10; i++) {
		w->raft.term++;
		since_ms = w->now_us / 1000;
		(void)pass(w, 5, PROCESS + OTHER, PROCESS + THIRD);
		assert_true(store_time_ms(w->store) - since_ms >= 2000);
	}
	world_free(w);
}

TEST(the_leader_is_told_once_a_second_and_a_new_one_at_once)
{
	struct world *w = world_new();
	struct housekeeping_view v = view_of(w);

	assert_false(housekeeping_tells(&w->housekeeping, &v)); /* this node is the leader */
	w->raft.role = ROLE_FOLLOWER;
	w->raft.leader_id = OTHER;
	assert_true(housekeeping_tells(&w->housekeeping, &v));
	assert_false(housekeeping_tells(&w->housekeeping, &v));
	assert_true(housekeeping_deadline_us(&w->housekeeping, &w->raft) ==
	            w->now_us + HOUSEKEEPING_PRESENT_US);
	v.now_us += HOUSEKEEPING_PRESENT_US;
	assert_true(housekeeping_tells(&w->housekeeping, &v));
	w->raft.leader_id = THIRD;
	assert_true(housekeeping_tells(&w->housekeeping, &v));
	w->raft.leader_id = 0;
	assert_false(housekeeping_tells(&w->housekeeping, &v));
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_session_expires_when_it_was_not_used_and_others_stay),
	    cmocka_unit_test(many_uses_of_many_sessions_are_one_command_a_second),
	    cmocka_unit_test(a_full_batch_does_not_wait),
	    cmocka_unit_test(who_does_not_lead_expires_nothing),
	    cmocka_unit_test(more_than_one_command_can_tell_expires_in_several),
	    cmocka_unit_test(the_state_is_upgraded_when_every_member_knows_the_new_version),
	    cmocka_unit_test(the_state_is_upgraded_to_what_all_take_and_no_further),
	    cmocka_unit_test(the_leaders_settings_are_the_limits_of_the_state),
	    cmocka_unit_test(a_new_cluster_has_a_version_as_soon_as_its_members_have_spoken),
	    cmocka_unit_test(a_new_cluster_does_not_wait_for_ever_for_a_member_that_went),
	    cmocka_unit_test(the_logs_time_is_written_down_while_nothing_else_is),
	    cmocka_unit_test(leaders_that_change_often_lose_half_of_the_time_at_most),
	    cmocka_unit_test(the_leader_is_told_once_a_second_and_a_new_one_at_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
