/* Tests for the verdict on an upstream's health, on three nodes that exchange their records. */
#include <sys/param.h>

#include "testing.h"
#include "upstream/diagnostics/verdict.h"

enum { NODES = 3, HOUR_MS = 3600000, TIMEOUT_MS = 300000 };

static struct call_evidence nodes[NODES];
static uint32_t stalled[NODES];
static int64_t now_ms;

/* The nodes' monotonic clocks have nothing in common. */
static int64_t clock_of(int node)
{
	return now_ms + (int64_t)node * 86400000;
}

static void open_nodes(void)
{
	now_ms = 1;
	for (int i = 0; i < NODES; i++) {
		evidence_init(&nodes[i]);
		stalled[i] = 0;
	}
}

static void close_nodes(void)
{
	for (int i = 0; i < NODES; i++)
		evidence_close(&nodes[i]);
}

static void add_calls(int node, int n, enum call_ending ending, const char *principal)
{
	while (n-- > 0)
		call_history_add(nodes[node].history, clock_of(node), ending, principal);
	now_ms++;
}

static void exchange_records(void)
{
	for (int from = 0; from < NODES; from++) {
		AUTO_BUF b = buf_with_limit(SIZE_MAX);

		call_history_encode(nodes[from].history, clock_of(from), &b);
		for (int to = 0; to < NODES; to++) {
			struct cursor c = cursor_of(b.base, b.len);

			if (to == from)
				continue;
			assert_true(call_history_merge(nodes[to].history, clock_of(to),
			                               (uint64_t)from + 1, &c));
			if (stalled[from] > 0)
				call_history_set_peer_stalls(nodes[to].history, clock_of(to),
				                             (uint64_t)from + 1, stalled[from]);
		}
	}
}

/* Let the nodes report and judge once per second for wait_ms, and return one node's verdict. */
static enum verdict verdict_after(int64_t wait_ms, int node)
{
	for (const int64_t end_ms = now_ms + wait_ms;; now_ms = MIN(now_ms + 1000, end_ms)) {
		enum verdict verdicts[NODES];

		exchange_records();
		for (int i = 0; i < NODES; i++)
			verdicts[i] = evidence_judge(&nodes[i], clock_of(i), stalled[i]);
		if (now_ms == end_ms)
			return verdicts[node];
	}
}

TEST(five_failures_count_however_slow_and_spread_out)
{
	open_nodes();
	add_calls(0, 100, ENDING_SUCCESS, "user:bob");
	for (int i = 0; i < 5; i++) {
		assert_int_equal(verdict_after(600000, i % NODES), VERDICT_HEALTHY);
		add_calls(i % NODES, 1, ENDING_FAILURE, "user:ann");
	}
	for (int i = 0; i < NODES; i++)
		assert_int_equal(verdict_after(0, i), VERDICT_FAILURES);
	assert_int_equal(verdict_after(HOUR_MS - 1000, 1), VERDICT_FAILURES);
	assert_int_equal(verdict_after(1000, 1), VERDICT_HEALTHY);
	add_calls(1, 1, ENDING_FAILURE, "user:ann");
	assert_int_equal(verdict_after(0, 1), VERDICT_FAILURES);
	close_nodes();
}

TEST(calls_that_have_all_failed_are_enough_however_the_users_share_them)
{
	for (int of_bob = 0; of_bob <= 8; of_bob++) {
		open_nodes();
		add_calls(0, 8 - of_bob, ENDING_FAILURE, "user:ann");
		add_calls(1, of_bob, ENDING_FAILURE, "user:bob");
		assert_int_equal(verdict_after(0, 0),
		                 of_bob < 8 ? VERDICT_FAILURES : VERDICT_HEALTHY);
		assert_int_equal(verdict_after(0, 1),
		                 of_bob > 0 ? VERDICT_FAILURES : VERDICT_HEALTHY);
		assert_int_equal(verdict_after(0, 2),
		                 VERDICT_HEALTHY); /* none of its calls failed */
		close_nodes();
	}
}

TEST(occasional_failures_flag_nothing)
{
	open_nodes();
	for (int i = 0; i < 100; i++) {
		add_calls(0, 1, ENDING_FAILURE, i % 2 == 0 ? "user:ann" : "user:bob");
		assert_int_equal(verdict_after(1000, 0), VERDICT_HEALTHY);
		add_calls(0, 2, ENDING_SUCCESS, "user:eve");
	}
	close_nodes();
}

TEST(partial_outage_does_not_come_and_go)
{
	open_nodes();
	add_calls(0, 5, ENDING_FAILURE, NULL);
	for (int i = 0; i < 100; i++) {
		assert_int_equal(verdict_after(1000, 0), VERDICT_FAILURES);
		add_calls(0, 1, ENDING_FAILURE, NULL);
		add_calls(0, i % 5, ENDING_SUCCESS, NULL);
	}
	close_nodes();
}

/* Two users get tool errors on node 0. */
static void add_error_pairs(int n, bool with_successes)
{
	while (n-- > 0) {
		add_calls(0, 1, ENDING_TOOL_ERROR, "user:ann");
		add_calls(0, 1, ENDING_TOOL_ERROR, "user:bob");
		if (with_successes)
			add_calls(1, 1, ENDING_SUCCESS, "user:eve");
	}
}

TEST(successes_whose_news_is_late_prevent_the_flag)
{
	open_nodes();
	add_error_pairs(12, true);
	assert_int_equal(evidence_judge(&nodes[0], clock_of(0), 0), VERDICT_HEALTHY);
	for (int i = 0; i < 10; i++)
		assert_int_equal(verdict_after(1000, 0), VERDICT_HEALTHY);
	add_error_pairs(5, false);
	assert_int_equal(verdict_after(0, 0), VERDICT_HEALTHY);
	assert_int_equal(verdict_after(VERDICT_SETTLE_MS, 0), VERDICT_TOOL_ERRORS);
	close_nodes();
}

TEST(further_failures_do_not_put_off_the_flag)
{
	open_nodes();
	for (int i = 0; i < VERDICT_SETTLE_MS / 1000; i++) {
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
	add_calls(0, 100, ENDING_TOOL_ERROR, "user:ann");
	add_calls(0, 4, ENDING_FAILURE, "user:ann");
	assert_int_equal(verdict_after(60000, 0), VERDICT_HEALTHY);
	add_calls(1, 1, ENDING_TOOL_ERROR, "oauth:bob");
	assert_int_equal(verdict_after(VERDICT_SETTLE_MS, 0), VERDICT_TOOL_ERRORS);
	assert_int_equal(verdict_after(0, 1), VERDICT_TOOL_ERRORS);
	close_nodes();
}

TEST(flood_of_one_user_does_not_hide_another)
{
	open_nodes();
	add_calls(0, 1, ENDING_TOOL_ERROR, "user:bob");
	add_calls(0, 100, ENDING_TOOL_ERROR, "user:ann");
	assert_int_equal(verdict_after(VERDICT_SETTLE_MS, 0), VERDICT_TOOL_ERRORS);
	add_calls(0, 5, ENDING_SUCCESS, "user:bob");
	add_calls(0, 100, ENDING_TOOL_ERROR, "user:ann");
	assert_int_equal(verdict_after(60000, 0), VERDICT_HEALTHY);
	close_nodes();
}

TEST(shared_principal_counts_as_several_users)
{
	open_nodes();
	add_calls(0, 10, ENDING_TOOL_ERROR, NULL);
	assert_int_equal(verdict_after(VERDICT_SETTLE_MS, 0), VERDICT_TOOL_ERRORS);
	close_nodes();
}

TEST(one_user_flags_nothing_while_others_succeed)
{
	open_nodes();
	for (int i = 0; i < 10; i++) {
		add_calls(1, 1, ENDING_SUCCESS, "user:bob");
		add_calls(0, 100, ENDING_FAILURE, "user:ann");
		assert_int_equal(verdict_after(20000, 0), VERDICT_HEALTHY);
	}
	assert_int_equal(verdict_after(10000, 0), VERDICT_FAILURES);
	close_nodes();
}

TEST(five_successes_anywhere_clear_the_flag)
{
	open_nodes();
	add_calls(0, 20, ENDING_FAILURE, "user:ann");
	add_calls(0, 20, ENDING_FAILURE, "user:bob");
	assert_int_equal(verdict_after(VERDICT_SETTLE_MS, 0), VERDICT_FAILURES);
	for (int i = 0; i < 5; i++) {
		assert_int_not_equal(verdict_after(1000, 0), VERDICT_HEALTHY);
		add_calls(i % NODES, 1, ENDING_SUCCESS, "user:ann");
	}
	assert_int_equal(verdict_after(0, 0), VERDICT_HEALTHY);
	close_nodes();
}

TEST(stray_failure_of_another_user_passes)
{
	open_nodes();
	add_calls(0, 1, ENDING_FAILURE, "user:bob");
	add_calls(0, 100, ENDING_FAILURE, "user:ann");
	assert_int_equal(verdict_after(0, 0), VERDICT_FAILURES);
	add_calls(0, 1, ENDING_SUCCESS, "user:bob");
	add_calls(0, 100, ENDING_FAILURE, "user:ann");
	assert_int_equal(verdict_after(1000, 0), VERDICT_HEALTHY);
	close_nodes();
}

TEST(fault_of_one_host_shows_while_others_succeed)
{
	open_nodes();
	add_calls(0, 3, ENDING_FAILURE, "user:ann");
	add_calls(0, 3, ENDING_FAILURE, "user:bob");
	add_calls(1, 100, ENDING_SUCCESS, "user:bob");
	assert_int_equal(verdict_after(0, 0), VERDICT_FAILURES);
	assert_int_equal(verdict_after(0, 1), VERDICT_HEALTHY);
	assert_int_equal(verdict_after(300000, 0), VERDICT_HEALTHY);
	close_nodes();
}

/* Return whether a call on node 0 has stalled if it has been silent since the test's time since_ms.
 */
static bool has_stalled(const char *tool, int64_t since_ms)
{
	exchange_records();
	return evidence_shows_stall(&nodes[0], clock_of(0), tool, since_ms, TIMEOUT_MS);
}

TEST(call_stalls_unless_another_succeeds_meanwhile)
{
	open_nodes();
	add_calls(1, 1, ENDING_SUCCESS, "user:bob");
	evidence_note_duration(&nodes[0], "search", 0);
	now_ms = 1000 + VERDICT_STALL_MS - 1;
	assert_false(has_stalled("search", 1000));
	now_ms++;
	assert_true(has_stalled("search", 1000));
	add_calls(1, 1, ENDING_TOOL_ERROR, "user:bob");
	assert_true(has_stalled("search", 1000));
	add_calls(1, 1, ENDING_SUCCESS, "user:bob");
	now_ms += TIMEOUT_MS;
	assert_false(has_stalled("search", 1000));
	close_nodes();
}

TEST(slow_tool_gets_more_time_and_others_do_not)
{
	open_nodes();
	evidence_note_duration(&nodes[0], "report", 40000);
	now_ms = 119999;
	assert_false(has_stalled("report", 0));
	assert_true(has_stalled("search", 0));
	now_ms++;
	assert_true(has_stalled("report", 0));
	for (int i = 0; i < 50; i++)
		evidence_note_duration(&nodes[0], "report", 10);
	assert_true(has_stalled("report", now_ms - VERDICT_STALL_MS));
	close_nodes();
}

TEST(new_tool_of_a_working_server_may_be_slow)
{
	open_nodes();
	now_ms = 1000 + VERDICT_STALL_MS;
	assert_true(has_stalled("report", 1000)); /* the server has never answered */
	add_calls(0, 1, ENDING_SUCCESS, "user:bob");
	evidence_note_duration(&nodes[0], "search", 0);
	now_ms += VERDICT_NEW_TOOL_MS;
	assert_true(has_stalled("search", now_ms - VERDICT_STALL_MS));
	assert_false(has_stalled("report", now_ms - VERDICT_NEW_TOOL_MS + 1));
	assert_true(has_stalled("report", now_ms - VERDICT_NEW_TOOL_MS));
	close_nodes();
}

/* Two users call a tool on node 0, and cancel after 8 s. Returns the verdict a second later. */
static enum verdict give_up_early(const char *tool)
{
	const int64_t since_ms = now_ms;

	while (now_ms < since_ms + 8000) {
		now_ms += 1000;
		stalled[0] = has_stalled(tool, since_ms) ? 2 : 0;
		(void)verdict_after(0, 0);
	}
	for (int i = 0; i < 2; i++) {
		evidence_note_abandoned(&nodes[0], now_ms, tool, since_ms);
		add_calls(0, stalled[0] > 0, ENDING_FAILURE, i == 0 ? "user:ann" : "user:bob");
	}
	stalled[0] = 0;
	return verdict_after(1000, 0);
}

TEST(silence_adds_up_across_abandoned_calls)
{
	open_nodes();
	for (int i = 0; i < 3; i++)
		assert_int_equal(give_up_early("search"), VERDICT_HEALTHY);
	for (int i = 0; i < 10; i++)
		assert_int_equal(give_up_early("search"), VERDICT_FAILURES);
	assert_false(has_stalled("search", now_ms - 10)); /* it is not overdue yet */
	close_nodes();
}

TEST(success_or_time_ends_the_added_silence)
{
	open_nodes();
	evidence_note_duration(&nodes[0], "search", 0);
	for (int i = 1; i <= 12; i++) {
		assert_int_equal(give_up_early("search"), VERDICT_HEALTHY);
		if (i % 6 == 0)
			now_ms += HOUR_MS;
		else if (i % 3 == 0)
			add_calls(1, 1, ENDING_SUCCESS, "user:eve");
	}
	close_nodes();
}

TEST(impatience_with_a_slow_tool_flags_nothing)
{
	open_nodes();
	evidence_note_duration(&nodes[0], "report", 40000);
	for (int i = 0; i < 50; i++)
		assert_int_equal(give_up_early("report"), VERDICT_HEALTHY);
	assert_false(has_stalled("search", now_ms - 5000));
	close_nodes();
}

TEST(short_timeout_makes_calls_stall_sooner)
{
	open_nodes();
	assert_false(evidence_shows_stall(&nodes[0], 4999, "search", 0, 10000));
	assert_true(evidence_shows_stall(&nodes[0], 5000, "search", 0, 10000));
	close_nodes();
}

TEST(three_stalled_calls_on_any_nodes_are_enough)
{
	open_nodes();
	stalled[0] = stalled[1] = 1;
	assert_int_equal(verdict_after(60000, 0), VERDICT_HEALTHY);
	stalled[1] = 2;
	assert_int_equal(verdict_after(0, 0), VERDICT_STALLS);
	assert_int_equal(verdict_after(0, 1), VERDICT_STALLS);
	assert_int_equal(verdict_after(0, 2), VERDICT_HEALTHY);
	stalled[0] = stalled[1] = 0;
	add_calls(1, 1, ENDING_SUCCESS, "user:bob");
	assert_int_equal(verdict_after(5000, 0), VERDICT_HEALTHY);
	stalled[0] = 1; /* the other node's number has expired */
	assert_int_equal(verdict_after(0, 0), VERDICT_HEALTHY);
	close_nodes();
}

TEST(verdict_lasts_while_clients_give_up_on_stalled_calls)
{
	open_nodes();
	add_calls(0, 100, ENDING_SUCCESS, "user:bob");
	now_ms += VERDICT_STALL_MS;
	for (stalled[0] = 3; stalled[0] > 0; stalled[0]--) {
		assert_int_equal(verdict_after(0, 0), VERDICT_STALLS);
		add_calls(0, 1, ENDING_FAILURE, "user:ann");
	}
	assert_int_equal(verdict_after(0, 0), VERDICT_FAILURES);
	assert_int_equal(verdict_after(600000, 0), VERDICT_FAILURES);
	add_calls(1, 5, ENDING_SUCCESS, "user:ann");
	assert_int_equal(verdict_after(0, 0), VERDICT_HEALTHY);
	close_nodes();
}

TEST(malformed_record_changes_nothing)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	struct cursor c;

	open_nodes();
	add_calls(0, 1, ENDING_FAILURE, "user:ann");
	add_calls(1, 9, ENDING_FAILURE, "user:ann");
	call_history_encode(nodes[1].history, clock_of(1), &b);
	for (size_t len = 0; len < b.len; len++) {
		c = cursor_of(b.base, len);
		assert_false(call_history_merge(nodes[0].history, clock_of(0), 2, &c));
	}
	b.base[0] = 200;
	c = cursor_of(b.base, b.len);
	assert_false(call_history_merge(nodes[0].history, clock_of(0), 2, &c));
	assert_int_equal(evidence_judge(&nodes[0], clock_of(0), 0), VERDICT_HEALTHY);
	close_nodes();
}

TEST(records_of_many_processes_replace_the_oldest)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	open_nodes();
	call_history_encode(nodes[2].history, clock_of(2), &b);
	for (uint64_t process = 100; process < 200; process++) {
		struct cursor c = cursor_of(b.base, b.len);

		assert_true(call_history_merge(nodes[0].history, now_ms++, process, &c));
	}
	add_calls(0, 1, ENDING_FAILURE, "user:ann");
	add_calls(1, 9, ENDING_FAILURE, "user:ann");
	assert_int_equal(verdict_after(VERDICT_SETTLE_MS, 0), VERDICT_FAILURES);
	close_nodes();
}
