/* Tests for a member that cannot write to its disk: every node reports it, along with the effect of
 * one more failure. */
#include <string.h>

#include "replication/cluster/explain.h"
#include "replication/cluster/limits.h"
#include "sim_cluster.h"
#include "testing.h"

static char pick_follower(struct sim *s)
{
	return sim_leader(s) == 'a' ? 'b' : 'a';
}

/* Assert that all n nodes report the given storage state for member, and that their status reason
 * contains text. */
static void assert_storage_status(struct sim *s, unsigned n, char member, bool storing,
                                  const char *text)
{
	for (unsigned i = 0; i < n; i++) {
		struct cluster_status status;

		sim_status(s, (char)('a' + i), &status);
		assert_int_equal(status.members[member - 'a'].writable, storing);
		assert_int_equal(status.n_unwritable, !storing);
		if (strstr(status.reason, text) == NULL)
			fail_msg("%c: %s", (char)('a' + i), status.reason);
	}
}

TEST(all_nodes_report_stalled_disk_and_failure_tolerance)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char stalled = pick_follower(s);

	sim_node(s, stalled)->raft.unstored = 1;
	sim_run_ms(s, DISK_STALL_US / 1000 + 1000);
	assert_storage_status(s, 3, stalled, false,
	                      "cannot write to disk: one more failure stops writes");
	assert_non_null(strstr(sim_trace(s), "member cannot write its log: "));
	sim_node(s, stalled)->raft.unstored = 0;
	sim_run_ms(s, 1000);
	assert_storage_status(s, 3, stalled, true, "is confirmed");
	assert_non_null(strstr(sim_trace(s), "alarm cleared: member cannot write its log"));
	sim_free(s);
}

TEST(status_reports_blocked_writes_after_second_failure)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char leader = sim_leader(s);
	const char stalled = pick_follower(s);
	const char other = (char)('a' + 'b' + 'c' - leader - stalled);
	struct cluster_status status;

	sim_node(s, stalled)->raft.unstored = 1;
	sim_run_ms(s, DISK_STALL_US / 1000 + 1000);
	sim_kill(s, other);
	sim_run_ms(s, 2000);
	sim_status(s, leader, &status);
	assert_int_equal(status.n_writable, 1);
	assert_non_null(strstr(status.reason,
	                       "cannot write to disk: writes are blocked, 1 writable, 2 needed"));
	sim_free(s);
}

TEST(member_that_cannot_store_new_entries_serves_no_reads)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char stalled = pick_follower(s);
	struct cluster_status status;

	sim_node(s, stalled)->raft.disk_full = true;
	sim_run_ms(s, DISK_STALL_US / 1000 + 1000);
	sim_status(s, stalled, &status);
	assert_false(status.log_stalled); /* no entries have been appended since */
	assert_true(sim_raft_append(&sim_node(s, sim_leader(s))->raft, 0));
	sim_run_ms(s, 2000);
	sim_status(s, stalled, &status);
	assert_true(status.log_stalled);
	sim_status(s, sim_leader(s), &status);
	assert_false(status.log_stalled);
	sim_node(s, stalled)->raft.disk_full = false;
	sim_run_ms(s, 1000);
	sim_status(s, stalled, &status);
	assert_false(status.log_stalled);
	sim_free(s);
}

TEST(new_leader_reports_missing_write_quorum)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char leader = sim_leader(s);
	const char stalled = pick_follower(s);
	struct cluster_status status;

	sim_node(s, stalled)->raft.disk_full = true;
	assert_true(sim_raft_append(&sim_node(s, leader)->raft, 0));
	sim_run_ms(s, DISK_STALL_US / 1000 + 1000);
	sim_kill(s, leader);
	sim_run_ms(s, 5000);
	sim_status(s, (char)('a' + 'b' + 'c' - leader - stalled), &status);
	assert_int_equal(status.state, CLUSTER_SYNCING);
	assert_non_null(strstr(status.reason, "cannot commit; "));
	assert_non_null(strstr(status.reason,
	                       "cannot write to disk: writes are blocked, 1 writable, 2 needed"));
	sim_node(s, stalled)->raft.disk_full = false;
	sim_run_ms(s, 2000);
	sim_status(s, stalled, &status);
	assert_int_equal(status.state, CLUSTER_DEGRADED);
	sim_free(s);
}

TEST(five_members_keep_quorum_with_stalled_disk)
{
	struct sim *s = sim_new_serving(5, NULL);
	const char stalled = pick_follower(s);

	sim_node(s, stalled)->raft.unstored = 1;
	sim_run_ms(s, DISK_STALL_US / 1000 + 1000);
	assert_storage_status(s, 5, stalled, false, "cannot write to disk");
	assert_storage_status(s, 5, stalled, false, "5 reachable, 3 needed");
	sim_free(s);
}

TEST(unreachable_member_is_not_reported_as_stalled)
{
	struct sim *s = sim_new_serving(3, NULL);
	const char stalled = pick_follower(s);

	sim_node(s, stalled)->raft.unstored = 1;
	sim_run_ms(s, DISK_STALL_US / 1000 + 1000);
	s->trace_reasons = true;
	sim_kill(s, stalled);
	sim_run_ms(s, 2000);
	assert_non_null(strstr(sim_trace(s), "has been unreachable"));
	assert_null(strstr(sim_trace(s), "one more failure stops writes"));
	sim_free(s);
}
