/* Tests for a member that cannot write to its disk: every node reports it, along with the effect of
 * one more failure. */
#include <string.h>

#include "cluster/explain.h"
#include "cluster/limits.h"
#include "sim_cluster.h"
#include "testing.h"

static char a_follower(struct sim *s)
{
	return sim_leader(s) == 'a' ? 'b' : 'a';
}

/* Assert that all n nodes report the given storage state for member, and that their status reason
 * contains text. */
static void assert_known(struct sim *s, unsigned n, char member, bool storing, const char *text)
{
	for (unsigned i = 0; i < n; i++) {
		struct cluster_status status;

		sim_status(s, (char)('a' + i), &status);
		assert_int_equal(status.members[member - 'a'].storing, storing);
		assert_int_equal(status.unstored, !storing);
		if (strstr(status.why, text) == NULL)
			fail_msg("%c: %s", (char)('a' + i), status.why);
	}
}

TEST(every_node_knows_a_member_that_stores_nothing_and_what_one_more_failure_means)
{
	struct sim *s = sim_serving(3, NULL);
	const char full = a_follower(s);

	sim_node(s, full)->raft.unstored = 1;
	sim_run_ms(s, NOT_STORING_US / 1000 + 1000);
	assert_known(s, 3, full, false, "stores nothing: one more failure stops writes");
	assert_non_null(strstr(sim_trace(s), "member stores nothing: "));
	sim_node(s, full)->raft.unstored = 0;
	sim_run_ms(s, 1000);
	assert_known(s, 3, full, true, "is confirmed");
	assert_non_null(strstr(sim_trace(s), "alarm cleared: member stores nothing"));
	sim_free(s);
}

TEST(with_one_more_member_lost_writes_are_said_to_wait)
{
	struct sim *s = sim_serving(3, NULL);
	const char leader = sim_leader(s);
	const char full = a_follower(s);
	const char other = (char)('a' + 'b' + 'c' - leader - full);
	struct cluster_status status;

	sim_node(s, full)->raft.unstored = 1;
	sim_run_ms(s, NOT_STORING_US / 1000 + 1000);
	sim_kill(s, other);
	sim_run_ms(s, 2000);
	sim_status(s, leader, &status);
	assert_int_equal(status.storing, 1);
	assert_non_null(
	    strstr(status.why, "stores nothing: writes wait, 1 can store and 2 are needed"));
	sim_free(s);
}

TEST(who_lacks_entries_that_it_cannot_store_answers_no_reads)
{
	struct sim *s = sim_serving(3, NULL);
	const char full = a_follower(s);
	struct cluster_status status;

	sim_node(s, full)->raft.full = true;
	sim_run_ms(s, NOT_STORING_US / 1000 + 1000);
	sim_status(s, full, &status);
	assert_false(status.left_behind); /* no entries have been appended since */
	assert_true(sim_raft_append(&sim_node(s, sim_leader(s))->raft, 0));
	sim_run_ms(s, 2000);
	sim_status(s, full, &status);
	assert_true(status.left_behind);
	sim_status(s, sim_leader(s), &status);
	assert_false(status.left_behind);
	sim_node(s, full)->raft.full = false;
	sim_run_ms(s, 1000);
	sim_status(s, full, &status);
	assert_false(status.left_behind);
	sim_free(s);
}

TEST(a_new_leader_that_no_majority_can_store_for_says_so)
{
	struct sim *s = sim_serving(3, NULL);
	const char leader = sim_leader(s);
	const char full = a_follower(s);
	struct cluster_status status;

	sim_node(s, full)->raft.full = true;
	assert_true(sim_raft_append(&sim_node(s, leader)->raft, 0));
	sim_run_ms(s, NOT_STORING_US / 1000 + 1000);
	sim_kill(s, leader);
	sim_run_ms(s, 5000);
	sim_status(s, (char)('a' + 'b' + 'c' - leader - full), &status);
	assert_int_equal(status.state, CLUSTER_SYNCING);
	assert_non_null(strstr(status.why, "cannot begin; "));
	assert_non_null(
	    strstr(status.why, "stores nothing: writes wait, 1 can store and 2 are needed"));
	sim_node(s, full)->raft.full = false;
	sim_run_ms(s, 2000);
	sim_status(s, full, &status);
	assert_int_equal(status.state, CLUSTER_DEGRADED);
	sim_free(s);
}

TEST(with_five_members_one_more_may_fail)
{
	struct sim *s = sim_serving(5, NULL);
	const char full = a_follower(s);

	sim_node(s, full)->raft.unstored = 1;
	sim_run_ms(s, NOT_STORING_US / 1000 + 1000);
	assert_known(s, 5, full, false, "stores nothing");
	assert_known(s, 5, full, false, "5 in sight, 3 needed");
	sim_free(s);
}

TEST(who_is_lost_is_not_said_to_store_nothing)
{
	struct sim *s = sim_serving(3, NULL);
	const char full = a_follower(s);

	sim_node(s, full)->raft.unstored = 1;
	sim_run_ms(s, NOT_STORING_US / 1000 + 1000);
	s->with_why = true;
	sim_kill(s, full);
	sim_run_ms(s, 2000);
	assert_non_null(strstr(sim_trace(s), "has been silent"));
	assert_null(strstr(sim_trace(s), "one more failure stops writes"));
	sim_free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(
	        every_node_knows_a_member_that_stores_nothing_and_what_one_more_failure_means),
	    cmocka_unit_test(with_one_more_member_lost_writes_are_said_to_wait),
	    cmocka_unit_test(who_lacks_entries_that_it_cannot_store_answers_no_reads),
	    cmocka_unit_test(a_new_leader_that_no_majority_can_store_for_says_so),
	    cmocka_unit_test(with_five_members_one_more_may_fail),
	    cmocka_unit_test(who_is_lost_is_not_said_to_store_nothing),
	};

	return RUN_TESTS(tests);
}
