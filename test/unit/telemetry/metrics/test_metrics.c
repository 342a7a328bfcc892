#include "testing.h"

#include <string.h>

#include "telemetry/metrics/metrics.h"
#include "telemetry/metrics/metrics_runbook.h"

#define SECOND ((int64_t)1000000)

/* Initialize the metrics of a node that is serving with all members reachable. */
static void init_serving(struct metrics *m, struct raft_view *raft)
{
	const struct metrics_tick_input tick = {
	    .now_us = SECOND, .wall_us = 1000 * SECOND, .state = CLUSTER_SERVING, .raft = raft};

	memset(raft, 0, sizeof *raft);
	metrics_init(m);
	metrics_tick(m, &tick);
}

static void tick_in_state(struct metrics *m, const struct raft_view *raft, int64_t now_us,
                          enum cluster_state state)
{
	const struct metrics_tick_input tick = {.now_us = now_us,
	                                        .wall_us = now_us + 999 * SECOND,
	                                        .state = state,
	                                        .may_serve = state == CLUSTER_SERVING ||
	                                                     state == CLUSTER_DEGRADED,
	                                        .raft = raft,
	                                        .guard_us = 10000};

	metrics_tick(m, &tick);
}

TEST(duration_is_counted_in_the_first_matching_bucket)
{
	struct histogram h = {.scale = SCALE_REQUEST};
	const int64_t *bounds = histogram_bounds_us(SCALE_REQUEST);

	histogram_add(&h, bounds[0]);
	histogram_add(&h, bounds[0] + 1);
	histogram_add(&h, bounds[HISTOGRAM_BUCKETS - 1] + 1);
	histogram_add(&h, -5); /* negative durations count as zero */
	assert_int_equal(h.counts[0], 2);
	assert_int_equal(h.counts[1], 1);
	assert_int_equal(h.counts[HISTOGRAM_BUCKETS], 1);
	assert_int_equal(h.n, 4);
	for (unsigned i = 1; i < HISTOGRAM_BUCKETS; i++)
		assert_true(bounds[i] > bounds[i - 1]);
}

TEST(runbook_targets_are_bucket_bounds)
{
	static const int64_t targets[] = {15 * SECOND, 30 * SECOND, 300 * SECOND};
	const int64_t *bounds = histogram_bounds_us(SCALE_INCIDENT);

	for (unsigned t = 0; t < 3; t++) {
		unsigned found = 0;

		for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
			found += bounds[i] == targets[t];
		assert_int_equal(found, 1);
	}
}

TEST(losing_several_members_counts_as_one_partition)
{
	struct raft_view raft;
	struct metrics m;

	init_serving(&m, &raft);
	metrics_record_reachability(&m, 10 * SECOND, "b", false, SECOND / 4, 100);
	metrics_record_reachability(&m, 11 * SECOND, "c", false, SECOND / 2, 100);
	assert_int_equal(m.partitions, 1);
	assert_int_equal(m.detection.n, 1);
	assert_int_equal(m.detection.sum_us, SECOND / 4);
	tick_in_state(&m, &raft, 20 * SECOND, CLUSTER_FENCED);
	assert_true(m.incident.active);

	metrics_record_reachability(&m, 30 * SECOND, "b", true, 0, 120);
	metrics_record_reachability(&m, 31 * SECOND, "c", true, 0, 125);
	assert_true(metrics_is_awaiting_sync(&m));
	tick_in_state(&m, &raft, 32 * SECOND, CLUSTER_SERVING);
	assert_false(m.incident.active);
	assert_int_equal(m.heal.sum_us, 2 * SECOND);
	assert_int_equal(m.duration.sum_us, 22 * SECOND + SECOND / 4);
	assert_int_equal(m.auto_recoveries, 1);
	assert_int_equal(m.manual_recoveries, 0);
	assert_int_equal(m.in_sync.n, 0);
	metrics_record_applied(&m, 33 * SECOND, 119);
	assert_int_equal(m.in_sync.n, 0);
	metrics_record_applied(&m, 34 * SECOND, 120);
	assert_int_equal(m.in_sync.sum_us, 4 * SECOND);
	assert_false(metrics_is_awaiting_sync(&m));
}

TEST(interrupted_heal_restarts_the_heal_timer)
{
	struct raft_view raft;
	struct metrics m;

	init_serving(&m, &raft);
	metrics_record_reachability(&m, 10 * SECOND, "b", false, 0, 1);
	metrics_record_reachability(&m, 20 * SECOND, "b", true, 0, 1);
	metrics_record_reachability(&m, 21 * SECOND, "b", false, 0, 1);
	metrics_record_reachability(&m, 40 * SECOND, "b", true, 0, 1);
	tick_in_state(&m, &raft, 41 * SECOND, CLUSTER_SERVING);
	assert_int_equal(m.partitions, 1);
	assert_int_equal(m.heal.sum_us, SECOND);
	assert_int_equal(m.duration.sum_us, 31 * SECOND);
	assert_int_equal(m.members[0].down_count, 2);
	assert_int_equal(m.members[0].up_count, 2);
}

TEST(operator_command_during_partition_makes_recovery_manual)
{
	struct runbook_metric all[RUNBOOK_METRICS];
	struct raft_view raft;
	struct metrics m;

	init_serving(&m, &raft);
	metrics_record_intervention(&m, 5 * SECOND); /* ignored outside an incident */
	metrics_record_reachability(&m, 10 * SECOND, "b", false, 0, 1);
	metrics_record_intervention(&m, 20 * SECOND);
	metrics_record_intervention(&m, 25 * SECOND);
	metrics_record_reachability(&m, 30 * SECOND, "b", true, 0, 1);
	tick_in_state(&m, &raft, 32 * SECOND, CLUSTER_SERVING);
	assert_int_equal(m.manual_recoveries, 1);
	assert_int_equal(m.manual_recovery_time.sum_us, 12 * SECOND);
	runbook_metrics_compute(&m, all);
	assert_true(all[1].value < all[1].target);
	assert_true(all[2].value == 12.0 && all[2].target == 300.0 && all[2].worst == 15.0);
}

TEST(rejected_operator_command_keeps_recovery_automatic)
{
	struct raft_view raft;
	struct metrics m;

	init_serving(&m, &raft);
	metrics_record_reachability(&m, 10 * SECOND, "b", false, 0, 1);
	metrics_record_intervention(&m, 20 * SECOND);
	metrics_discard_intervention(&m, 20 * SECOND);
	metrics_record_reachability(&m, 30 * SECOND, "b", true, 0, 1);
	tick_in_state(&m, &raft, 32 * SECOND, CLUSTER_SERVING);
	assert_int_equal(m.manual_recoveries, 0);
	assert_int_equal(m.auto_recoveries, 1);

	/* A rejected command does not cancel the effect of an earlier accepted one. */
	metrics_record_reachability(&m, 40 * SECOND, "b", false, 0, 1);
	metrics_record_intervention(&m, 41 * SECOND);
	metrics_record_intervention(&m, 42 * SECOND);
	metrics_discard_intervention(&m, 42 * SECOND);
	metrics_record_reachability(&m, 43 * SECOND, "b", true, 0, 1);
	tick_in_state(&m, &raft, 44 * SECOND, CLUSTER_SERVING);
	assert_int_equal(m.manual_recoveries, 1);
}

TEST(member_unreachable_at_startup_is_not_a_partition)
{
	struct metrics m;

	metrics_init(&m);
	metrics_record_reachability(&m, SECOND, "b", true, 0, 1);
	metrics_record_reachability(&m, 2 * SECOND, "b", false, SECOND, 1);
	assert_int_equal(m.partitions, 0);
	assert_int_equal(m.members[0].down_count, 1);
}

TEST(failover_is_measured_from_last_contact_with_old_leader)
{
	struct raft_view raft;
	struct metrics m;

	init_serving(&m, &raft);
	metrics_record_leader(&m, "old");
	metrics_record_leader(&m, "");
	metrics_record_leader(&m, "self");
	assert_string_equal(metrics_previous_leader(&m, "self"), "old");
	assert_int_equal(m.leader_changes, 1);
	raft.started = true;
	raft.role = ROLE_LEADER;
	raft.term = 3;
	assert_true(metrics_is_newly_elected(&m, &raft));
	metrics_record_election(&m, 10 * SECOND, &raft, SECOND);
	assert_false(metrics_is_newly_elected(&m, &raft));
	tick_in_state(&m, &raft, 10 * SECOND, CLUSTER_DEGRADED);
	assert_int_equal(m.takeover.n, 0); /* no entry of the new term is committed yet */
	raft.term_committed = true;
	tick_in_state(&m, &raft, 11 * SECOND, CLUSTER_DEGRADED);
	tick_in_state(&m, &raft, 12 * SECOND, CLUSTER_DEGRADED);
	assert_int_equal(m.takeover.n, 1);
	assert_int_equal(m.takeover.sum_us, 2 * SECOND);
	assert_int_equal(m.fence_margin.sum_us, SECOND + 10000);
}

TEST(reelection_of_the_same_leader_is_not_a_failover)
{
	struct raft_view raft;
	struct metrics m;

	init_serving(&m, &raft);
	metrics_record_leader(&m, "old");
	metrics_record_leader(&m, "self");
	metrics_record_leader(&m, "");
	metrics_record_leader(&m, "self");
	assert_string_equal(metrics_previous_leader(&m, "self"), "");
	assert_int_equal(m.leader_changes, 1);
	raft.started = true;
	raft.role = ROLE_LEADER;
	raft.term = 3;
	raft.term_committed = true;
	metrics_record_election(&m, 10 * SECOND, &raft, -1);
	tick_in_state(&m, &raft, 11 * SECOND, CLUSTER_SERVING);
	assert_int_equal(m.takeover.n, 0);
}

TEST(wall_clock_jump_is_detected_but_slew_is_not)
{
	struct metrics_tick_input tick = {.state = CLUSTER_SERVING};
	struct raft_view raft;
	struct metrics m;

	init_serving(&m, &raft);
	tick.raft = &raft;
	tick.now_us = 2 * SECOND;
	tick.wall_us = 1001 * SECOND + 400000;
	metrics_tick(&m, &tick);
	assert_int_equal(m.clock_jumps, 0);
	tick.now_us = 3 * SECOND;
	tick.wall_us = 992 * SECOND + 400000;
	metrics_tick(&m, &tick);
	assert_int_equal(m.clock_jumps, 1);
	assert_int_equal(m.clock_jump_us, -10 * SECOND);
}

TEST(late_loop_iteration_counts_as_a_stall)
{
	struct raft_view raft;
	struct metrics m;

	init_serving(&m, &raft);
	m.due_us = 2 * SECOND;
	tick_in_state(&m, &raft, 2 * SECOND + 9000, CLUSTER_SERVING);
	assert_int_equal(m.stall.n, 0);
	m.due_us = 3 * SECOND;
	tick_in_state(&m, &raft, 4 * SECOND, CLUSTER_SERVING);
	assert_int_equal(m.stall.sum_us, SECOND);
}

TEST(alarm_names_and_subjects_are_unique)
{
	for (enum alarm a = 0; a < ALARM_COUNT; a++) {
		for (enum alarm b = 0; b < a; b++) {
			assert_string_not_equal(alarm_label(a), alarm_label(b));
			assert_string_not_equal(alarm_title(a), alarm_title(b));
		}
	}
}

TEST(unlisted_status_code_is_counted_as_other)
{
	struct metrics m;

	metrics_init(&m);
	metrics_record_http_status(m.http, 200);
	metrics_record_http_status(m.http, 418);
	assert_int_equal(m.http[0], 1);
	assert_int_equal(m.http[METRIC_HTTP_CODES - 1], 1);
}

TEST(runbook_table_shows_which_targets_were_met)
{
	struct metrics m;
	struct buf b;

	metrics_init(&m);
	histogram_add(&m.detection, 40 * SECOND);
	m.auto_recoveries = 98;
	m.manual_recoveries = 2;
	buf_init(&b, 4096);
	runbook_metrics_print(&m, &b);
	assert_string_equal(
	    buf_text(&b),
	    "Metric                    Target    Current      Worst       Count  Met\n"
	    "Partition Detection Time  < 30 sec  40.000 sec   <= 60 s         1  NO\n"
	    "Auto-Recovery Success     > 95%     98.0%        -             100  yes\n"
	    "Manual Recovery Time      < 5 min   none yet     -               0  -\n"
	    "\n"
	    "Detection: unreachable members took too long to detect;\n"
	    "run `erlmcp-admin doctor` to check for slow disks and hosts.\n"
	    "\n"
	    "Measured by this node since it started. The Current column shows the mean.\n");
	m.manual_recoveries = 98;
	buf_reset(&b);
	runbook_metrics_print(&m, &b);
	assert_non_null(strstr(buf_text(&b), "98 of 196 recoveries count as manual"));
	buf_close(&b);
}

TEST(quantiles_end_at_the_longest_duration)
{
	struct histogram h = {.scale = SCALE_CALL};

	histogram_add(&h, 19000000);
	assert_in_range((uint64_t)(histogram_quantile_s(&h, 0.99) * 1000), 18000, 19000);
	histogram_add(&h, 1000000000);
	assert_in_range((uint64_t)histogram_quantile_s(&h, 0.99), 900, 1000);
}
