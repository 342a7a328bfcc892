#include "replication/replica/leader_pending.h"
#include "testing.h"

static const struct requester requester = {.local = true, .request_id = 1};

TEST(request_is_confirmed_only_by_round_it_joined)
{
	struct leader_pending s;
	struct pending_reply *early;
	struct pending_reply *late;

	leader_pending_init(&s);
	early = leader_pending_add_reply(&s, &requester, 3, 10, NULL, 0);
	assert_true(leader_pending_needs_round(&s));
	leader_pending_assign_round(&s, 5);
	assert_false(leader_pending_needs_round(&s));
	late = leader_pending_add_reply(&s, &requester, 3, 11, NULL, 0);
	assert_true(leader_pending_needs_round(&s));
	assert_null(leader_pending_peek_confirmed(&s, 3, 4));
	assert_ptr_equal(leader_pending_peek_confirmed(&s, 3, 5), early);
	leader_pending_remove_reply(&s, early);
	/* Round 5 started before the late request arrived, so it cannot confirm that request. */
	assert_null(leader_pending_peek_confirmed(&s, 3, 5));
	leader_pending_assign_round(&s, 6);
	assert_ptr_equal(leader_pending_peek_confirmed(&s, 3, 6), late);
	leader_pending_close(&s);
}

TEST(round_from_another_term_confirms_nothing)
{
	struct leader_pending s;
	struct pending_reply *a;

	leader_pending_init(&s);
	a = leader_pending_add_reply(&s, &requester, 3, 10, NULL, 0);
	leader_pending_assign_round(&s, 5);
	assert_null(leader_pending_peek_confirmed(&s, 4, 9));
	assert_ptr_equal(leader_pending_peek_stale(&s, 4), a);
	assert_null(leader_pending_peek_stale(&s, 3));
	leader_pending_close(&s);
}

TEST(write_keeps_result_until_confirmed)
{
	struct leader_pending s;
	struct pending_reply *a;

	leader_pending_init(&s);
	a = leader_pending_add_reply(&s, &requester, 1, 2, (const uint8_t *)"ok", 2);
	assert_true(a->write);
	assert_int_equal(a->len, 2);
	assert_memory_equal(a->result, "ok", 2);
	leader_pending_close(&s);
}
