/* Tests for questions to several node processes. */
#include "testing.h"

#include "gateway/frontend/peer_round.h"

enum { A = 101, B = 102, C = 103, DEADLINE_US = 1000 };

TEST(each_awaited_process_replies_once_to_its_own_round)
{
	struct peer_round first = {.id = 1, .awaited = {2, {A, B}}};
	struct peer_round second = {.id = 2, .awaited = {2, {A, B}}};
	struct queue rounds;

	queue_init(&rounds);
	queue_push(&rounds, &first.link);
	queue_push(&rounds, &second.link);
	assert_null(peer_round_take_reply(&rounds, 3, A));
	assert_null(peer_round_take_reply(&rounds, 2, C));
	assert_ptr_equal(peer_round_take_reply(&rounds, 2, A), &second);
	assert_null(peer_round_take_reply(&rounds, 2, A));
	assert_int_equal(second.awaited.n, 1);
	assert_ptr_equal(peer_round_take_reply(&rounds, 2, B), &second);
	assert_int_equal(second.awaited.n, 0);
	assert_int_equal(first.awaited.n, 2);
	queue_remove(&first.link);
	assert_null(peer_round_take_reply(&rounds, 1, A));
}

TEST(a_round_waits_for_serving_processes_until_its_deadline)
{
	const struct peer_round round = {.deadline_us = DEADLINE_US, .awaited = {2, {A, B}}};
	const struct peer_set one_serves = {2, {C, B}};
	const struct peer_set none_serves = {1, {C}};

	assert_false(peer_round_is_over(&round, &one_serves, DEADLINE_US - 1));
	assert_true(peer_round_is_over(&round, &one_serves, DEADLINE_US));
	assert_true(peer_round_is_over(&round, &none_serves, 0));
}
