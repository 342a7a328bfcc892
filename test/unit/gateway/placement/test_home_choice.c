/* Which node has a user's files. test/sandbox/test_homes.py covers the search itself. */
#include "testing.h"

#include "gateway/frontend/members.h"
#include "gateway/placement/home_choice.h"

static const struct member_names three = {.n = 3, .names = {"a", "b", "c"}};
static const struct member_names without_c = {.n = 2, .names = {"a", "b"}};

TEST(any_node_will_do_without_files)
{
	const struct home_answer answers[] = {{1, {0, "a"}, {0}, true}, {2, {0, "b"}, {0}, true}};
	const struct home_choice choice = home_choose(answers, 2, &three);

	assert_int_equal(choice.process, 0);
	assert_int_equal(choice.original.rank, 0);
	assert_false(choice.is_news);
}

TEST(copy_serves_while_the_original_cannot_start)
{
	struct home_answer answers[] = {{1, {20, "a"}, {10, "b"}, true},
	                                {2, {10, "b"}, {10, "b"}, false}};
	const struct home_choice choice = home_choose(answers, 2, &three);

	assert_int_equal(choice.process, 1);
	assert_string_equal(choice.original.node, "b");
	assert_false(choice.is_news);
	assert_true(choice.has_copies);
	answers[1].can_start = true;
	assert_int_equal(home_choose(answers, 2, &three).process, 2);
}

TEST(claim_holds_while_its_node_is_a_member)
{
	const struct home_answer answers[] = {{1, {20, "a"}, {0}, true},
	                                      {2, {0, "b"}, {10, "c"}, true}};
	struct home_choice choice = home_choose(answers, 2, &three);

	assert_string_equal(choice.original.node, "c");
	assert_true(choice.is_news);
	choice = home_choose(answers, 2, &without_c);
	assert_string_equal(choice.original.node, "a");
}

TEST(answer_overrules_a_claim)
{
	const struct home_answer answers[] = {{1, {0, "a"}, {10, "b"}, true},
	                                      {2, {0, "b"}, {10, "b"}, true}};
	const struct home_choice choice = home_choose(answers, 2, &three);

	assert_int_equal(choice.original.rank, 0);
	assert_true(choice.is_news);
}

TEST(shared_disk_keeps_the_instance_on_the_asking_node)
{
	const struct home_answer answers[] = {{2, {10, "b"}, {10, "a"}, true},
	                                      {1, {10, "a"}, {10, "a"}, true}};
	const struct home_choice choice = home_choose(answers, 2, &three);

	assert_int_equal(choice.process, 2);
	assert_false(choice.is_news);
	assert_false(choice.has_copies);
}
