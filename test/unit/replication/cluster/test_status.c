/* Tests for the cluster status shown to operators, and for alarms raised when failure detectors
 * disagree. */
#include <string.h>

#include "node_fixture.h"
#include "sim_cluster.h"
#include "testing.h"

TEST(healthy_cluster_shows_all_links_up)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct cluster_status status;

	sim_run_ms(s, 200);
	sim_status(s, 'a', &status);
	assert_int_equal(status.state, CLUSTER_SERVING);
	assert_int_equal(status.side, SIDE_MAJORITY);
	assert_int_equal(status.reachable, 3);
	assert_int_equal(status.needed, 2);
	assert_int_equal(status.configured, 3);
	assert_false(status.quorum_mismatch);
	assert_true(status.served);
	assert_in_range(status.lease_left_us, 1, 300000);
	assert_true(status.countdown_left_us == -1);
	assert_string_equal(status.reason,
	                    "leader erlmcp@b in term 2 is confirmed; 3 reachable, 2 needed");
	for (size_t i = 0; i < 3; i++) {
		assert_true(status.members[i].linked && status.members[i].reachable);
		assert_true(status.members[i].sees_local_node && status.members[i].voter);
		for (size_t j = 0; j < 3; j++)
			assert_true(status.edges[i][j].known && status.edges[i][j].up);
	}
	assert_in_range(status.members[1].rtt_us, 1000, 3000);
	sim_free(s);
}

TEST(one_way_partition_shows_direction_on_every_node)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct cluster_status status;

	sim_block_one_way(s, 'a', 'c');
	sim_run_ms(s, 600);
	for (int i = 0; i < 3; i++) {
		sim_status(s, (char)('a' + i), &status);
		assert_true(status.edges[0][2].known && !status.edges[0][2].up);
		assert_true(status.edges[2][0].known && status.edges[2][0].up);
	}
	sim_status(s, 'a', &status);
	assert_true(status.members[2].reachable && !status.members[2].sees_local_node);
	sim_free(s);
}

/* Run the cluster, and check at every millisecond that the remedy fits the numbers beside it. */
static void assert_minority_promises_nothing(struct sim *s, char node)
{
	struct cluster_status status;

	for (int i = 0; i < 1000; i++) {
		sim_run_ms(s, 1);
		sim_status(s, node, &status);
		if (status.reachable >= status.needed)
			continue;
		assert_null(strstr(status.remedy, "Service continues"));
		assert_null(strstr(status.remedy, "Wait"));
	}
	assert_int_equal(status.side, SIDE_MINORITY);
}

TEST(last_node_promises_neither_service_nor_an_election)
{
	for (int survivor = 0; survivor < 3; survivor++) {
		struct sim *s = sim_new_serving(3, NULL);

		sim_kill(s, (char)('a' + (survivor + 1) % 3));
		sim_run_ms(s, 3000);
		sim_kill(s, (char)('a' + (survivor + 2) % 3));
		assert_minority_promises_nothing(s, (char)('a' + survivor));
		sim_free(s);
	}
}

TEST(minority_shows_quorum_counts_and_countdown)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct cluster_status status;

	sim_partition(s, "a|bc");
	sim_run_ms(s, 1250); /* the countdown began 250 ms into the partition */
	sim_status(s, 'a', &status);
	assert_int_equal(status.side, SIDE_MINORITY);
	assert_int_equal(status.reachable, 1);
	assert_int_equal(status.needed, 2);
	assert_true(status.lease_left_us <= 0);
	assert_in_range(status.countdown_left_us, 8900000, 9100000);
	assert_false(status.members[1].reachable);
	assert_false(status.edges[0][1].known); /* only b could report this edge */
	/* The lease ends 250 ms into the partition, minus the guard interval. */
	assert_in_range(sim_unconfirmed_us(s, 'a'), 900000, 1100000);
	assert_int_equal(sim_unconfirmed_us(s, 'b'), 0);
	assert_int_equal(sim_unconfirmed_us(s, 'c'), 0);
	sim_free(s);
}

TEST(quorum_size_mismatch_is_shown)
{
	const struct sim_options options = {.quorum_size = 5, .seed = 1};
	struct sim *s = sim_new_serving(3, &options);
	struct cluster_status status;

	sim_status(s, 'a', &status);
	assert_true(status.quorum_mismatch);
	assert_int_equal(status.needed, 3);
	sim_kill(s, 'c');
	sim_run_ms(s, 600);
	assert_int_equal(sim_state(s, 'a'), CLUSTER_FENCED);
	sim_free(s);
}

/* The link is healthy, but the peer's Raft instance has no leader. */
TEST(lasting_detector_disagreement_raises_alarm)
{
	struct node_fixture r;
	const struct cluster_action *alarm = NULL;

	fixture_open(&r, 3, 3, true);
	for (int i = 0; i < 60 && alarm == NULL; i++) {
		struct wire_heartbeat heartbeat;

		r.now_us += 25000;
		heartbeat = fixture_make_heartbeat(&r, 'b');
		heartbeat.leader_id = 0;
		fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
		alarm = fixture_action(&r, CLUSTER_ALARM, 0);
	}
	assert_non_null(alarm);
	assert_true(alarm->up);
	assert_string_equal(alarm->text, "detectors disagree: erlmcp@b is reachable, but does not "
	                                 "follow this node as Raft leader");
	/* Three times the longest promise, counted from the first heartbeat. */
	assert_int_equal(r.now_us - FIXTURE_START_US, 25000 + 900000 + 25000);
	{
		struct wire_heartbeat heartbeat = fixture_make_heartbeat(&r, 'b');

		fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	}
	alarm = fixture_action(&r, CLUSTER_ALARM, 0);
	assert_true(alarm != NULL && !alarm->up);
	fixture_close(&r);
}

/* The peer is repeatedly leaderless for longer than a promise lasts, as after a leader pause or a
 * split vote. */
TEST(detector_disagreement_during_election_raises_no_alarm)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, true);
	for (int i = 0; i < 100; i++) {
		struct wire_heartbeat heartbeat;

		r.now_us += 25000;
		heartbeat = fixture_make_heartbeat(&r, 'b');
		heartbeat.leader_id =
		    i % 26 == 25 ? heartbeat.leader_id : 0; /* leaderless for 625 ms */
		fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
		assert_null(fixture_action(&r, CLUSTER_ALARM, 0));
	}
	fixture_close(&r);
}

/* The heartbeat from c may have taken up to 300 ms, so the connectivity it relays for b may be
 * older than b's own report. */
TEST(delayed_relayed_report_does_not_override_direct_report)
{
	struct cluster_status status;
	struct wire_heartbeat relayed;
	struct wire_heartbeat direct;
	struct node_fixture r;

	fixture_open(&r, 3, 3, false);
	r.now_us += 300000;
	direct = fixture_make_heartbeat(&r, 'b');
	fixture_recv_heartbeat(&r, 'b', 1, &direct);
	relayed = fixture_make_heartbeat(&r, 'c');
	relayed.echo_us = FIXTURE_START_US;
	relayed.n = 3;
	relayed.name_hashes[2] = wire_name_hash("erlmcp@b");
	relayed.rows[2].version = direct.rows[0].version + 1;
	relayed.rows[2].age_ms = 5;
	relayed.rows[2].edges[1].up = true;
	fixture_recv_heartbeat(&r, 'c', 1, &relayed);
	cluster_status(r.c, &r.view, r.now_us, &status);
	assert_int_equal(status.reachable, 2);
	assert_true(status.members[1].sees_local_node);

	/* A relayed report that is provably newer is accepted. */
	r.now_us += 10000;
	relayed.echo_us = r.now_us;
	relayed.sent_us++;
	relayed.rows[2].version++;
	relayed.rows[2].edges[1].up = false;
	fixture_recv_heartbeat(&r, 'c', 1, &relayed);
	cluster_status(r.c, &r.view, r.now_us, &status);
	assert_false(status.members[1].sees_local_node);
	fixture_close(&r);
}

TEST(term_lag_from_stalled_disk_raises_no_detector_alarm)
{
	for (int leads = 0; leads < 2; leads++) {
		struct node_fixture r;

		fixture_open(&r, 3, 3, leads);
		r.view.disk_hung = !leads;
		if (!leads)
			r.view.leader_id = 0;
		for (int i = 0; i < 60; i++) {
			struct wire_heartbeat heartbeat;

			r.now_us += 25000;
			heartbeat = fixture_make_heartbeat(&r, 'b');
			heartbeat.term = leads ? 4 : 6;
			heartbeat.leader_id = leads ? 0 : 2;
			heartbeat.disk_unwritable = leads;
			fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
			for (size_t k = 0; fixture_action(&r, CLUSTER_ALARM, k) != NULL; k++)
				assert_int_not_equal(fixture_action(&r, CLUSTER_ALARM, k)->alarm,
				                     ALARM_DETECTORS);
		}
		fixture_close(&r);
	}
}
