/* Tests for the admission of new members and of members whose disk was lost or rolled back. */
#include <string.h>

#include "node_fixture.h"
#include "sim_cluster.h"
#include "testing.h"

TEST(wiped_member_is_replaced_by_new_incarnation)
{
	struct sim *s = sim_new_serving(3, NULL);
	uint64_t lost = sim_node(s, 'c')->disk.raft_id;

	sim_kill(s, 'c');
	sim_run_ms(s, 1000);
	sim_trace_clear(s);
	sim_wipe(s, 'c');
	sim_start(s, "c");
	sim_await(s, "abc", CLUSTER_SERVING, 5000);
	assert_trace(s, "[ 1282] c: a connected\n"
	                "[ 1282] c: b connected\n"
	                "[ 1282] a: c connected\n"
	                "[ 1282] b: c connected\n"
	                "[ 1283] b: admits c\n"
	                "[ 1286] c: starts as a learner\n"
	                "[ 1286] c: forming -> syncing\n"
	                "[ 1333] c: syncing -> degraded\n"
	                "[ 1383] b: promotes c\n"
	                "[ 1483] b: expels c\n"
	                "[ 1484] b: degraded -> serving\n"
	                "[ 1485] a: degraded -> serving\n"
	                "[ 1485] c: degraded -> serving\n");
	assert_true(sim_node(s, 'c')->disk.raft_id != lost);
	assert_int_equal(sim_node(s, 'c')->disk.state, IDENTITY_ADMITTED);
	assert_true(sim_node(s, 'c')->disk.cluster_id == sim_node(s, 'a')->disk.cluster_id);
	sim_free(s);
}

/* A newly admitted member may vote immediately: no earlier process can have made promises under its
 * ID. */
TEST(new_member_withholds_votes_only_after_restart)
{
	struct sim *s = sim_new_serving(3, NULL);
	const struct sim_node *c = sim_node(s, 'c');

	sim_kill(s, 'c');
	sim_wipe(s, 'c');
	sim_start(s, "c");
	sim_await(s, "c", CLUSTER_SERVING, 5000);
	assert_false(cluster_must_abstain(c->cluster, sim_clock_us(c)));
	sim_kill(s, 'c');
	sim_start(s, "c");
	assert_true(cluster_must_abstain(c->cluster, sim_clock_us(c)));
	sim_free(s);
}

/* The quorum is 2 of 2, so the removal of the lost incarnation cannot be committed. */
TEST(wiped_member_of_two_is_not_removed_and_status_gives_reason)
{
	const struct sim_options options = {.quorum_size = 2, .seed = 1};
	struct sim *s = sim_new_serving(2, &options);
	struct cluster_status status;

	sim_kill(s, 'b');
	sim_wipe(s, 'b');
	sim_start(s, "b");
	sim_run_ms(s, 3000);
	assert_trace(s, "[  264] b: killed\n"
	                "[  315] b: a connected\n"
	                "[  315] a: serving -> degraded\n"
	                "[  498] a: degraded -> fenced\n"
	                "[  498] a: countdown begins, 1 of 2\n");
	sim_status(s, 'a', &status);
	assert_string_equal(status.reason, "lease of leader erlmcp@b in term 2 expired 2.8 s ago; "
	                                   "1 reachable, 2 needed; erlmcp@b is not admitted yet");
	assert_int_equal(status.side, SIDE_MINORITY);
	sim_free(s);
}

/* Restore a backup taken two restarts ago: the node reports boot 2, but its peers have seen boot
 * 3. */
TEST(disk_rollback_is_detected_by_boot_counter_and_resets_node)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct identity backup;

	backup = sim_node(s, 'c')->disk;
	for (int i = 0; i < 2; i++) {
		sim_kill(s, 'c');
		sim_start(s, "c");
		sim_await(s, "c", CLUSTER_SERVING, 1500);
	}
	sim_kill(s, 'c');
	sim_node(s, 'c')->disk = backup;
	sim_run_ms(s, 500);
	sim_trace_clear(s);
	sim_start(s, "c");
	sim_run_ms(s, 500);
	assert_trace(s, "[  935] c: forming -> syncing\n"
	                "[  936] c: a connected\n"
	                "[  936] c: b connected\n"
	                "[  936] a: alarm raised: rolled-back disk: the member reports boot "
	                "counter 2, but boot counter 3 and log entries up to 2 were seen earlier; "
	                "it will restart with an empty data directory\n"
	                "[  936] a: c connected\n"
	                "[  936] b: alarm raised: rolled-back disk: the member reports boot "
	                "counter 2, but boot counter 3 and log entries up to 2 were seen earlier; "
	                "it will restart with an empty data directory\n"
	                "[  936] b: c connected\n"
	                "[  937] c: syncing -> stopped\n"
	                "[  937] c: resets\n"
	                "[ 1185] a: c lost\n"
	                "[ 1185] b: c lost\n");
	assert_true(sim_node(s, 'c')->disk.raft_id != backup.raft_id);
	sim_start(s, "c"); /* supervisor restart: a new incarnation with an empty disk */
	sim_await(s, "abc", CLUSTER_SERVING, 5000);
	sim_free(s);
}

/* Restore a backup taken one restart ago: the boot counter matches the one that the peers saw, but
 * the run ID differs. */
TEST(disk_rollback_by_one_boot_is_detected_by_run_id)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct identity backup = sim_node(s, 'c')->disk;

	sim_kill(s, 'c');
	sim_start(s, "c");
	sim_await(s, "c", CLUSTER_SERVING, 1500);
	sim_kill(s, 'c');
	sim_node(s, 'c')->disk = backup;
	sim_run_ms(s, 500);
	sim_trace_clear(s);
	sim_start(s, "c");
	sim_run_ms(s, 500);
	assert_trace(s, "[  858] c: forming -> syncing\n"
	                "[  859] c: a connected\n"
	                "[  859] c: b connected\n"
	                "[  859] a: alarm raised: rolled-back disk: the member reports boot "
	                "counter 2, but boot counter 2 of another process and log entries up to 2 "
	                "were seen earlier; it will restart with an empty data directory\n"
	                "[  859] a: c connected\n"
	                "[  859] b: alarm raised: rolled-back disk: the member reports boot "
	                "counter 2, but boot counter 2 of another process and log entries up to 2 "
	                "were seen earlier; it will restart with an empty data directory\n"
	                "[  859] b: c connected\n"
	                "[  860] c: syncing -> stopped\n"
	                "[  860] c: resets\n"
	                "[ 1108] a: c lost\n"
	                "[ 1108] b: c lost\n");
	assert_int_equal(sim_state(s, 'c'), CLUSTER_STOPPED);
	sim_free(s);
}

/* The identity file is intact but the log is truncated. The leader knows which entries the member
 * had stored. */
TEST(leader_detects_loss_of_committed_entries)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct sim_node *leader = sim_node(s, sim_leader(s));

	for (int i = 0; i < 10; i++) {
		assert_true(sim_raft_append(&leader->raft, SIM_NO_CONFIG));
		sim_run_ms(s, 50);
	}
	sim_kill(s, 'c');
	sim_node(s, 'c')->raft.last = 5;
	sim_run_ms(s, 500);
	sim_trace_clear(s);
	sim_start(s, "c");
	sim_run_ms(s, 500);
	assert_trace(s, "[ 1281] c: forming -> syncing\n"
	                "[ 1282] c: a connected\n"
	                "[ 1282] c: b connected\n"
	                "[ 1282] a: alarm raised: rolled-back disk: the member reports boot "
	                "counter 2, but boot counter 1 and log entries up to 12 were seen earlier; "
	                "it will restart with an empty data directory\n"
	                "[ 1282] a: c connected\n"
	                "[ 1282] b: alarm raised: rolled-back disk: the member reports boot "
	                "counter 2, but boot counter 1 and log entries up to 12 were seen earlier; "
	                "it will restart with an empty data directory\n"
	                "[ 1282] b: c connected\n"
	                "[ 1283] c: syncing -> stopped\n"
	                "[ 1283] c: resets\n"
	                "[ 1531] b: c lost\n"
	                "[ 1531] a: c lost\n");
	assert_int_equal(sim_state(s, 'c'), CLUSTER_STOPPED);
	sim_free(s);
}

TEST(rolled_back_member_does_not_count_toward_quorum)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct identity backup = sim_node(s, 'c')->disk;

	sim_kill(s, 'c');
	sim_start(s, "c");
	sim_await(s, "c", CLUSTER_SERVING, 1500);
	sim_kill(s, 'c');
	sim_kill(s, 'a');
	sim_run_ms(s, 500);
	assert_int_equal(sim_state(s, 'b'), CLUSTER_FENCED);
	/* b and c would form a quorum if the rolled-back c were counted. */
	sim_node(s, 'c')->disk = backup;
	sim_start(s, "c");
	sim_run_ms(s, 1000);
	assert_int_equal(sim_state(s, 'b'), CLUSTER_FENCED);
	assert_true(cluster_peer_id(sim_node(s, 'b')->cluster, "erlmcp@c") == 0);
	sim_free(s);
}

/* The new incarnation becomes leader after its promotion but before its old incarnation is removed,
 * so it must perform the removal itself. */
TEST(new_leader_removes_its_own_lost_incarnation)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct sim_node *c = sim_node(s, 'c');
	uint64_t lost = c->disk.raft_id;

	sim_kill(s, 'c');
	sim_run_ms(s, 1000);
	sim_wipe(s, 'c');
	sim_start(s, "c");
	for (int i = 0; i < 500 && strstr(sim_trace(s), "promotes c") == NULL; i++)
		sim_run_ms(s, 1);
	sim_transfer(s, 'c');
	sim_trace_clear(s);
	sim_await(s, "abc", CLUSTER_SERVING, 5000);
	assert_int_equal(sim_leader(s), 'c');
	assert_non_null(strstr(sim_trace(s), "c: expels c\n"));
	assert_true(c->raft.id != lost);
	sim_free(s);
}

/* Set up a leader that cannot remove a lost incarnation, and assert that it raises the alarm. Of
 * its four voters, the last is the old incarnation of c, which has rejoined. A quorum size of 5
 * requires three reachable voters, but b, although it sends promises, reports the leader as
 * unreachable. */
static void setup_lost_incarnation_alarm(struct node_fixture *r)
{
	fixture_open(r, 3, 5, true);
	r->view.members[3] = (struct raft_member){.name = "erlmcp@c", .id = 30, .voter = true};
	r->view.n_members = r->view.n_voters = 4;
	r->view.commit = 11;
	for (char peer = 'b'; peer <= 'c'; peer++) {
		struct wire_heartbeat heartbeat = fixture_make_heartbeat(r, peer);

		heartbeat.promise_us = 200000;
		heartbeat.rows[0].edges[1].up = peer == 'c';
		fixture_recv_heartbeat(r, peer, 1, &heartbeat);
	}
	for (size_t i = 0; i < r->actions.n; i++) {
		if (r->actions.items[i].type == CLUSTER_ALARM && r->actions.items[i].up &&
		    strstr(r->actions.items[i].text, "lost incarnation") != NULL)
			return;
	}
	fail_msg("no alarm was raised");
}

static void assert_alarm_cleared(const struct node_fixture *r)
{
	const struct cluster_action *a = fixture_action(r, CLUSTER_ALARM, 0);

	assert_non_null(a);
	assert_false(a->up);
	assert_string_equal(a->text, "lost incarnation cannot be removed");
	assert_string_equal(a->peer, "erlmcp@c");
}

TEST(lost_incarnation_alarm_clears_on_removal)
{
	struct node_fixture r;

	setup_lost_incarnation_alarm(&r);
	r.view.n_members = r.view.n_voters = 3;
	fixture_tick(&r);
	assert_alarm_cleared(&r);
	fixture_close(&r);
}

TEST(lost_incarnation_alarm_clears_on_step_down)
{
	struct node_fixture r;

	setup_lost_incarnation_alarm(&r);
	r.view.role = ROLE_FOLLOWER;
	fixture_tick(&r);
	assert_alarm_cleared(&r);
	fixture_close(&r);
}
