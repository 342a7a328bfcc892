/* Tests for the verdict on an upstream's health, on three nodes that exchange their records. */
#include "testing.h"
#include "upstream/diagnostics/verdict.h"

enum { NODES = 3 };

static struct call_evidence nodes[NODES];
static int64_t now_ms;

/* The nodes' monotonic clocks have nothing in common. */
static int64_t clock_of(int node)
{
	return now_ms + (int64_t)node * 86400000;
}

static void open_nodes(void)
{
	now_ms = 1;
	for (int i = 0; i < NODES; i++)
		nodes[i] = (struct call_evidence){.streak = streak_new()};
}

static void close_nodes(void)
{
	for (int i = 0; i < NODES; i++)
		streak_free(nodes[i].streak);
}

static void add_calls(int node, int n, enum streak_outcome outcome, const char *principal)
{
	while (n-- > 0) {
		evidence_add_attempt(&nodes[node], clock_of(node),
		                     (struct judged_call){outcome, principal, 0});
		streak_add(nodes[node].streak, clock_of(node), outcome, principal);
	}
	now_ms++;
}

static void exchange_records(void)
{
	for (int from = 0; from < NODES; from++) {
		AUTO_BUF b = buf_with_limit(SIZE_MAX);

		streak_encode(nodes[from].streak, clock_of(from), &b);
		for (int to = 0; to < NODES; to++) {
			struct cursor c = cursor_of(b.base, b.len);

			if (to != from)
				assert_true(streak_merge(nodes[to].streak, clock_of(to),
				                         (uint64_t)from + 1, &c));
		}
	}
}

static enum verdict verdict_after(int64_t wait_ms, int node)
{
	now_ms += wait_ms;
	exchange_records();
	return evidence_judge(&nodes[node], clock_of(node), false);
}

TEST(ten_failures_count_however_slow_and_spread_out)
{
	open_nodes();
	for (int i = 0; i < 10; i++) {
		assert_int_equal(verdict_after(600000, i % NODES), VERDICT_HEALTHY);
		add_calls(i % NODES, 1, STREAK_FAILURE, "user:ann");
	}
	for (int i = 0; i < NODES; i++)
		assert_int_equal(verdict_after(STREAK_SETTLE_MS, i), VERDICT_FAILURES);
	assert_int_equal(verdict_after(STREAK_EXPIRY_MS - NODES * STREAK_SETTLE_MS - 1000, 0),
	                 VERDICT_FAILURES);
	assert_int_equal(verdict_after(1000, 0), VERDICT_HEALTHY);
	add_calls(0, 1, STREAK_FAILURE, "user:ann");
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_FAILURES);
	close_nodes();
}

TEST(success_on_another_node_ends_a_streak)
{
	open_nodes();
	add_calls(0, 9, STREAK_FAILURE, "user:ann");
	add_calls(1, 1, STREAK_SUCCESS, "user:ann");
	add_calls(0, 9, STREAK_FAILURE, "user:ann");
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_HEALTHY);
	add_calls(0, 1, STREAK_FAILURE, "user:ann");
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_FAILURES);
	assert_int_equal(verdict_after(0, 1), VERDICT_HEALTHY); /* none of its calls failed */
	close_nodes();
}

/* Two users get tool errors on node 0. */
static void add_error_pairs(int n, bool with_successes)
{
	while (n-- > 0) {
		add_calls(0, 1, STREAK_TOOL_ERROR, "user:ann");
		add_calls(0, 1, STREAK_TOOL_ERROR, "user:bob");
		if (with_successes)
			add_calls(1, 1, STREAK_SUCCESS, "user:eve");
	}
}

TEST(successes_whose_news_is_late_prevent_the_flag)
{
	open_nodes();
	add_error_pairs(12, true);
	assert_int_equal(evidence_judge(&nodes[0], clock_of(0), false), VERDICT_HEALTHY);
	for (int i = 0; i < 10; i++)
		assert_int_equal(verdict_after(1000, 0), VERDICT_HEALTHY);
	add_error_pairs(5, false);
	assert_int_equal(verdict_after(0, 0), VERDICT_HEALTHY);
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_TOOL_ERRORS);
	close_nodes();
}

TEST(further_failures_do_not_put_off_the_flag)
{
	open_nodes();
	for (int i = 0; i < STREAK_SETTLE_MS / 1000; i++) {
		add_error_pairs(10, false);
		assert_int_equal(verdict_after(0, 0), VERDICT_HEALTHY);
		now_ms += 1000;
	}
	add_error_pairs(10, false);
	assert_int_equal(verdict_after(0, 0), VERDICT_TOOL_ERRORS);
	close_nodes();
}

TEST(tool_errors_need_two_users)
{
	open_nodes();
	add_calls(0, 100, STREAK_TOOL_ERROR, "user:ann");
	add_calls(0, 4, STREAK_FAILURE, "user:ann");
	assert_int_equal(verdict_after(60000, 0), VERDICT_HEALTHY);
	add_calls(1, 1, STREAK_TOOL_ERROR, "oauth:bob");
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_TOOL_ERRORS);
	assert_int_equal(verdict_after(0, 1), VERDICT_TOOL_ERRORS);
	close_nodes();
}

TEST(flood_of_one_user_does_not_hide_another)
{
	open_nodes();
	add_calls(0, 1, STREAK_TOOL_ERROR, "user:bob");
	add_calls(0, 100, STREAK_TOOL_ERROR, "user:ann");
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_TOOL_ERRORS);
	add_calls(0, 5, STREAK_SUCCESS, "user:bob");
	add_calls(0, 100, STREAK_TOOL_ERROR, "user:ann");
	assert_int_equal(verdict_after(60000, 0), VERDICT_HEALTHY);
	close_nodes();
}

TEST(shared_principal_counts_as_several_users)
{
	open_nodes();
	add_calls(0, 10, STREAK_TOOL_ERROR, NULL);
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_TOOL_ERRORS);
	close_nodes();
}

TEST(one_user_flags_nothing_while_others_succeed)
{
	open_nodes();
	for (int i = 0; i < 10; i++) {
		add_calls(1, 1, STREAK_SUCCESS, "user:bob");
		add_calls(0, 100, STREAK_FAILURE, "user:ann");
		assert_int_equal(verdict_after(20000, 0), VERDICT_HEALTHY);
	}
	assert_int_equal(verdict_after(10000, 0), VERDICT_FAILURES);
	close_nodes();
}

TEST(five_successes_anywhere_clear_the_flag)
{
	open_nodes();
	add_calls(0, 20, STREAK_FAILURE, "user:ann");
	add_calls(0, 20, STREAK_FAILURE, "user:bob");
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_MOSTLY_FAILS);
	for (int i = 0; i < 5; i++) {
		assert_int_not_equal(verdict_after(1000, 0), VERDICT_HEALTHY);
		add_calls(i % NODES, 1, STREAK_SUCCESS, "user:ann");
	}
	assert_int_equal(verdict_after(0, 0), VERDICT_HEALTHY);
	close_nodes();
}

TEST(streak_that_ends_between_verdicts_counts)
{
	open_nodes();
	add_calls(0, 10, STREAK_FAILURE, "user:ann");
	add_calls(0, 4, STREAK_SUCCESS, "user:ann");
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_FAILURES);
	close_nodes();
}

TEST(fault_of_one_host_shows_while_others_succeed)
{
	open_nodes();
	add_calls(0, 3, STREAK_FAILURE, "user:ann");
	add_calls(0, 3, STREAK_FAILURE, "user:bob");
	add_calls(1, 100, STREAK_SUCCESS, "user:bob");
	assert_int_equal(verdict_after(0, 0), VERDICT_MOSTLY_FAILS);
	assert_int_equal(verdict_after(0, 1), VERDICT_HEALTHY);
	assert_int_equal(evidence_judge(&nodes[1], clock_of(1), true), VERDICT_LIST_FAILS);
	close_nodes();
}

TEST(malformed_record_changes_nothing)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	struct cursor c;

	open_nodes();
	add_calls(0, 1, STREAK_FAILURE, "user:ann");
	add_calls(1, 9, STREAK_FAILURE, "user:ann");
	streak_encode(nodes[1].streak, clock_of(1), &b);
	for (size_t len = 0; len < b.len; len++) {
		c = cursor_of(b.base, len);
		assert_false(streak_merge(nodes[0].streak, clock_of(0), 2, &c));
	}
	b.base[0] = 200;
	c = cursor_of(b.base, b.len);
	assert_false(streak_merge(nodes[0].streak, clock_of(0), 2, &c));
	assert_int_equal(evidence_judge(&nodes[0], clock_of(0), false), VERDICT_HEALTHY);
	close_nodes();
}

TEST(records_of_many_processes_replace_the_oldest)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	open_nodes();
	streak_encode(nodes[2].streak, clock_of(2), &b);
	for (uint64_t process = 100; process < 200; process++) {
		struct cursor c = cursor_of(b.base, b.len);

		assert_true(streak_merge(nodes[0].streak, now_ms++, process, &c));
	}
	add_calls(0, 1, STREAK_FAILURE, "user:ann");
	add_calls(1, 9, STREAK_FAILURE, "user:ann");
	assert_int_equal(verdict_after(STREAK_SETTLE_MS, 0), VERDICT_FAILURES);
	close_nodes();
}
