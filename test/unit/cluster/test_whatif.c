/* Tests for what-if analysis: parsing failure scenarios and predicting the resulting cluster
 * state. */
#include "cluster/whatif.h"

#include <stdio.h>
#include <string.h>

#include "testing.h"

static struct whatif_input make_query(size_t n, unsigned quorum_size)
{
	struct whatif_input q = {
	    .config =
	        {
	            .quorum_size = quorum_size,
	            .heartbeat_interval_us = 100000,
	            .detection_us = 1000000,
	            .shutdown_delay_us = 120000000,
	            .force_shutdown = true,
	            .lease_guard_us = 50000,
	            .promise_max_us = 2000000,
	        },
	    .election_us = 1000000,
	    .n = n,
	    .leader_id = 1,
	};

	for (size_t i = 0; i < n; i++) {
		(void)snprintf(q.members[i].name, sizeof q.members[i].name,
		               "erlmcp@host-%c.example", (char)('a' + (char)i));
		q.members[i].id = i + 1;
		q.members[i].voter = true;
	}
	return q;
}

static void predict(const struct whatif_input *q, const char *text, struct whatif_result *ret)
{
	struct whatif_faults scenario;
	char error[WHATIF_TEXT_MAX];

	if (whatif_parse(q, text, &scenario, error) != ST_OK ||
	    whatif_run(q, &scenario, ret, error) != ST_OK)
		fail_msg("%s: %s", text, error);
}

/* Assert the predicted states, one character per member: L leader, s serving, d degraded, f fenced,
 * - dead. */
static void assert_states(const struct whatif_result *a, const char *expected)
{
	char got[MEMBERS_MAX + 1] = "";

	for (size_t i = 0; i < a->n; i++) {
		const struct whatif_node *n = &a->nodes[i];

		got[i] = cluster_state_name(n->explanation.state)[0];
		if (n->dead)
			got[i] = '-';
		else if (n->is_leader)
			got[i] = 'L';
	}
	assert_string_equal(got, expected);
}

static void assert_parse_error(const char *text, const char *expected)
{
	const struct whatif_input q = make_query(3, 3);
	struct whatif_faults scenario;
	char error[WHATIF_TEXT_MAX];

	assert_int_equal(whatif_parse(&q, text, &scenario, error), ST_INVALID);
	assert_string_equal(error, expected);
}

#define ALL "; members are: erlmcp@host-a.example, erlmcp@host-b.example, erlmcp@host-c.example"

TEST(invalid_scenario_is_rejected_with_reason)
{
	assert_parse_error("host-a,host-b|host-x", "\"host-x\" is not a member" ALL);
	assert_parse_error("host-|host-c", "\"host-\" matches several members" ALL);
	assert_parse_error("host-a|host-b",
	                   "erlmcp@host-c.example is not on any side of the partition: add it, or "
	                   "end the last side with \"*\" for all others");
	assert_parse_error("host-a|host-a,*",
	                   "erlmcp@host-a.example is on two sides of the partition");
	assert_parse_error("host-a", "invalid scenario \"host-a\": use a,b|c (partition), a>b "
	                             "(one-way block) or -c (crash)");
	assert_parse_error(
	    "", "empty scenario: use a,b|c (partition), a>b (one-way block) or -c (crash)");
	assert_parse_error("host-a||host-b", "a name is missing");
	assert_parse_error("-*", "\"-*\" is not supported: name each member that crashes");
}

TEST(scenario_accepts_short_names_and_multiple_faults)
{
	const struct whatif_input q = make_query(4, 4);
	struct whatif_faults scenario;
	char error[WHATIF_TEXT_MAX];

	assert_int_equal(whatif_parse(&q, "host-a|erlmcp@host-b.example,* -host-c host-d>host-b",
	                              &scenario, error),
	                 ST_OK);
	assert_true(scenario.dead[2] && !scenario.dead[0] && !scenario.dead[3]);
	assert_true(scenario.blocked[0][1] && scenario.blocked[1][0] && scenario.blocked[0][3]);
	assert_true(scenario.blocked[3][1] && !scenario.blocked[1][3]);
}

TEST(majority_replaces_isolated_leader)
{
	const struct whatif_input q = make_query(3, 3);
	struct whatif_result a;

	predict(&q, "host-a|host-b,host-c", &a);
	assert_states(&a, "fLd");
	assert_int_equal(a.nodes[0].explanation.cause, CAUSE_MINORITY);
	assert_int_equal(a.nodes[0].explanation.reachable, 1);
	assert_int_equal(a.nodes[0].explanation.needed, 2);
	assert_true(a.nodes[0].fenced_us > 0);
	assert_true(a.nodes[0].fenced_us < a.nodes[1].elected_us);
	assert_true(a.nodes[0].explanation.countdown_left_us > 0);
}

TEST(leader_in_majority_remains_leader)
{
	const struct whatif_input q = make_query(5, 5);
	struct whatif_result a;

	predict(&q, "host-a,host-b,host-c|host-d,host-e", &a);
	assert_states(&a, "Lddff");
	assert_int_equal(a.nodes[0].elected_us, -1);
	assert_string_equal(a.leave_reply[1], "");
	assert_non_null(strstr(a.leave_reply[3], "4 voters"));
}

TEST(even_split_fences_all_nodes)
{
	const struct whatif_input q = make_query(4, 4);
	struct whatif_result a;

	predict(&q, "host-a,host-b|host-c,host-d", &a);
	assert_states(&a, "ffff");
	assert_int_equal(a.leader, -1);
}

TEST(a_quorum_size_that_is_too_large_fences_a_majority)
{
	const struct whatif_input q = make_query(3, 5);
	struct whatif_result a;

	predict(&q, "host-a,host-b|host-c", &a);
	assert_states(&a, "fff");
	assert_int_equal(a.nodes[0].explanation.needed, 3);
}

TEST(three_nodes_survive_one_crash_but_not_two)
{
	const struct whatif_input q = make_query(3, 3);
	struct whatif_result a;

	predict(&q, "-host-a", &a);
	assert_states(&a, "-Ld");
	predict(&q, "-host-a,-host-c", &a);
	assert_states(&a, "-f-");
}

/* The prediction includes failures that already exist. */
TEST(existing_failures_are_included)
{
	struct whatif_input q = make_query(3, 3);
	struct whatif_result a;

	q.current_faults.dead[2] = true;
	predict(&q, "-host-b", &a);
	assert_int_equal(a.leader, -1);
	assert_states(&a, "f--");
	/* Node c is running but already partitioned. */
	q = make_query(3, 3);
	q.current_faults.blocked[2][0] = q.current_faults.blocked[2][1] = true;
	predict(&q, "-host-b", &a);
	assert_states(&a, "f-f");
	assert_int_equal(a.nodes[2].fenced_us, -1); /* already fenced */
	assert_true(a.nodes[0].fenced_us > 0);
}

TEST(member_with_stalled_disk_does_not_count_for_writes)
{
	struct whatif_input q = make_query(3, 3);
	struct whatif_result a;

	predict(&q, "-host-b", &a);
	assert_true(a.can_write && a.n_writable == 2);
	q.unwritable[2] = true;
	predict(&q, "-host-b", &a);
	assert_states(&a, "L-d");
	assert_true(!a.can_write && a.n_writable == 1);
	/* A new leader must first store an entry, and a lagging member cannot win the election. */
	predict(&q, "-host-a", &a);
	assert_int_equal(a.leader, -1);
	assert_true(a.blocked_on_disks);
	predict(&q, "host-a|host-b,host-c", &a);
	assert_int_equal(a.leader, -1);
}

TEST(one_way_partition_counts_as_two_way)
{
	const struct whatif_input q = make_query(3, 3);
	struct whatif_result a;

	predict(&q, "host-a>*", &a);
	assert_states(&a, "fLd");
	predict(&q, "host-a>host-c", &a);
	assert_false(a.nodes[0].reaches[2]);
	assert_false(a.nodes[2].reaches[0]);
	assert_true(a.nodes[1].reaches[0] && a.nodes[1].reaches[2]);
	/* b reaches both: leadership moves there, and all three serve. */
	assert_states(&a, "dLd");
}

TEST(standby_is_promoted_but_does_not_count_toward_quorum)
{
	struct whatif_input q = make_query(4, 3);
	struct whatif_result a;

	q.members[3].voter = false;
	q.config.standby_after_us = 600000000;
	predict(&q, "host-a,host-b,host-d|host-c", &a);
	assert_states(&a, "Ldfd");
	assert_non_null(strstr(a.promotion, "standby erlmcp@host-d.example is ready"));
	predict(&q, "host-a,host-d|host-b,host-c", &a);
	assert_states(&a, "fLdf");
	assert_string_equal(a.promotion, "");
}

TEST(a_member_whose_disk_hangs_neither_votes_nor_follows_a_new_leader)
{
	struct whatif_input q = make_query(3, 3);
	struct whatif_result a;

	q.disk_stalled[2] = q.unwritable[2] = true;
	predict(&q, "-host-b", &a);
	assert_true(a.leader == 0 && !a.can_write);
	predict(&q, "-host-a", &a);
	assert_states(&a, "-ff");
	q.fenced[2] = true;
	predict(&q, "-host-b", &a);
	assert_states(&a, "f-f");
	assert_int_equal(a.nodes[2].explanation.cause, CAUSE_DISK_HUNG);
	predict(&q, "-host-c", &a);
	assert_states(&a, "Ld-");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(invalid_scenario_is_rejected_with_reason),
	    cmocka_unit_test(scenario_accepts_short_names_and_multiple_faults),
	    cmocka_unit_test(majority_replaces_isolated_leader),
	    cmocka_unit_test(leader_in_majority_remains_leader),
	    cmocka_unit_test(even_split_fences_all_nodes),
	    cmocka_unit_test(a_quorum_size_that_is_too_large_fences_a_majority),
	    cmocka_unit_test(three_nodes_survive_one_crash_but_not_two),
	    cmocka_unit_test(existing_failures_are_included),
	    cmocka_unit_test(member_with_stalled_disk_does_not_count_for_writes),
	    cmocka_unit_test(one_way_partition_counts_as_two_way),
	    cmocka_unit_test(standby_is_promoted_but_does_not_count_toward_quorum),
	    cmocka_unit_test(a_member_whose_disk_hangs_neither_votes_nor_follows_a_new_leader),
	};

	return RUN_TESTS(tests);
}
