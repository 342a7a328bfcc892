/* Network partition tests. Each scenario is checked against a trace in virtual time.
 *
 * With seed 1, b leads the three-node cluster. The invariants in sim_cluster.h are checked after
 * each step. */
#include <string.h>

#include "sim_cluster.h"
#include "testing.h"

TEST(an_isolated_leader_is_fenced_before_the_majority_takes_over)
{
	struct sim *s = sim_new_serving(3, NULL);

	assert_int_equal(sim_leader(s), 'b');
	sim_partition(s, "ac|b");
	sim_run_ms(s, 900);
	assert_trace(s, "[  415] b: serving -> fenced\n"
	                "[  423] c: serving -> fenced\n"
	                "[  498] a: serving -> fenced\n"
	                "[  504] b: a lost\n"
	                "[  504] b: c lost\n"
	                "[  504] b: countdown begins, 1 of 2\n"
	                "[  528] a: b lost\n"
	                "[  528] c: b lost\n"
	                "[  567] a: leads term 3\n"
	                "[  580] a: fenced -> syncing\n"
	                "[  580] a: syncing -> degraded\n"
	                "[  604] c: fenced -> syncing\n"
	                "[  604] c: syncing -> degraded\n");
	sim_heal(s);
	sim_run_ms(s, 500);
	assert_trace(s, "[ 1181] b: a connected\n"
	                "[ 1181] a: b connected\n"
	                "[ 1181] c: b connected\n"
	                "[ 1181] b: c connected\n"
	                "[ 1182] b: fenced -> syncing\n"
	                "[ 1182] b: syncing -> degraded\n"
	                "[ 1182] b: countdown aborted, 2 of 2\n"
	                "[ 1182] a: degraded -> serving\n"
	                "[ 1182] c: degraded -> serving\n"
	                "[ 1182] b: degraded -> serving\n");
	sim_free(s);
}

TEST(isolated_follower_is_fenced_and_majority_keeps_serving)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_partition(s, "ab|c");
	sim_run_ms(s, 900);
	assert_trace(s, "[  423] c: serving -> fenced\n"
	                "[  504] b: c lost\n"
	                "[  504] b: serving -> degraded\n"
	                "[  527] c: a lost\n"
	                "[  528] a: c lost\n"
	                "[  528] a: serving -> degraded\n"
	                "[  528] c: b lost\n"
	                "[  528] c: countdown begins, 1 of 2\n");
	sim_heal(s);
	sim_run_ms(s, 500);
	assert_trace(s, "[ 1181] c: a connected\n"
	                "[ 1181] c: b connected\n"
	                "[ 1181] a: c connected\n"
	                "[ 1181] b: c connected\n"
	                "[ 1182] c: countdown aborted, 2 of 2\n"
	                "[ 1182] c: fenced -> syncing\n"
	                "[ 1182] c: syncing -> degraded\n"
	                "[ 1182] c: degraded -> serving\n"
	                "[ 1182] a: degraded -> serving\n"
	                "[ 1182] b: degraded -> serving\n");
	sim_free(s);
}

TEST(split_2_2_fences_all_nodes)
{
	struct sim *s = sim_new_serving(4, NULL);

	sim_partition(s, "ab|cd");
	sim_run_ms(s, 2000);
	assert_trace(s, "[  360] c: serving -> fenced\n"
	                "[  360] d: serving -> fenced\n"
	                "[  381] a: serving -> fenced\n"
	                "[  405] b: serving -> fenced\n"
	                "[  505] b: c lost\n"
	                "[  527] d: a lost\n"
	                "[  528] a: c lost\n"
	                "[  528] a: d lost\n"
	                "[  528] a: countdown begins, 2 of 3\n"
	                "[  528] d: b lost\n"
	                "[  528] d: countdown begins, 2 of 3\n"
	                "[  529] b: d lost\n"
	                "[  529] b: countdown begins, 2 of 3\n"
	                "[  529] c: a lost\n"
	                "[  529] c: b lost\n"
	                "[  529] c: countdown begins, 2 of 3\n");
	sim_heal(s);
	sim_await(s, "abcd", CLUSTER_SERVING, 1000);
	assert_trace(s, "[ 2283] c: a connected\n"
	                "[ 2283] d: a connected\n"
	                "[ 2283] c: b connected\n"
	                "[ 2283] d: b connected\n"
	                "[ 2283] a: c connected\n"
	                "[ 2283] b: c connected\n"
	                "[ 2283] a: d connected\n"
	                "[ 2283] b: d connected\n"
	                "[ 2284] c: countdown aborted, 3 of 3\n"
	                "[ 2284] d: countdown aborted, 3 of 3\n"
	                "[ 2284] a: countdown aborted, 3 of 3\n"
	                "[ 2284] b: countdown aborted, 3 of 3\n"
	                "[ 2320] d: leads term 3\n"
	                "[ 2334] d: fenced -> syncing\n"
	                "[ 2334] d: syncing -> serving\n"
	                "[ 2335] a: fenced -> syncing\n"
	                "[ 2346] a: syncing -> serving\n"
	                "[ 2357] c: fenced -> syncing\n"
	                "[ 2357] c: syncing -> serving\n"
	                "[ 2359] b: fenced -> syncing\n"
	                "[ 2359] b: syncing -> serving\n");
	sim_free(s);
}

TEST(split_2_1_2_fences_all_nodes)
{
	struct sim *s = sim_new_serving(5, NULL);

	sim_partition(s, "ab|c|de");
	sim_run_ms(s, 2000);
	assert_trace(s, "[  415] b: serving -> fenced\n"
	                "[  418] d: serving -> fenced\n"
	                "[  423] c: serving -> fenced\n"
	                "[  437] e: serving -> fenced\n"
	                "[  463] a: serving -> fenced\n"
	                "[  505] b: c lost\n"
	                "[  505] b: d lost\n"
	                "[  527] e: a lost\n"
	                "[  528] a: c lost\n"
	                "[  528] a: d lost\n"
	                "[  528] a: e lost\n"
	                "[  528] a: countdown begins, 2 of 3\n"
	                "[  528] e: b lost\n"
	                "[  528] e: c lost\n"
	                "[  528] e: countdown begins, 2 of 3\n"
	                "[  529] b: e lost\n"
	                "[  529] b: countdown begins, 2 of 3\n"
	                "[  529] c: a lost\n"
	                "[  529] c: b lost\n"
	                "[  529] c: d lost\n"
	                "[  529] c: e lost\n"
	                "[  529] c: countdown begins, 1 of 3\n"
	                "[  529] d: a lost\n"
	                "[  529] d: b lost\n"
	                "[  529] d: c lost\n"
	                "[  529] d: countdown begins, 2 of 3\n");
	sim_heal(s);
	sim_await(s, "abcde", CLUSTER_SERVING, 1000);
	assert_trace(s, "[ 2283] c: a connected\n"
	                "[ 2283] d: a connected\n"
	                "[ 2283] e: a connected\n"
	                "[ 2283] c: b connected\n"
	                "[ 2283] d: b connected\n"
	                "[ 2283] e: b connected\n"
	                "[ 2283] a: c connected\n"
	                "[ 2283] b: c connected\n"
	                "[ 2283] d: c connected\n"
	                "[ 2283] e: c connected\n"
	                "[ 2283] a: d connected\n"
	                "[ 2283] b: d connected\n"
	                "[ 2283] c: d connected\n"
	                "[ 2283] a: e connected\n"
	                "[ 2283] b: e connected\n"
	                "[ 2283] c: e connected\n"
	                "[ 2284] d: countdown aborted, 3 of 3\n"
	                "[ 2284] e: countdown aborted, 3 of 3\n"
	                "[ 2284] c: countdown aborted, 3 of 3\n"
	                "[ 2284] a: countdown aborted, 3 of 3\n"
	                "[ 2284] b: countdown aborted, 3 of 3\n"
	                "[ 2302] e: leads term 3\n"
	                "[ 2309] e: fenced -> syncing\n"
	                "[ 2309] e: syncing -> serving\n"
	                "[ 2310] a: fenced -> syncing\n"
	                "[ 2310] b: fenced -> syncing\n"
	                "[ 2328] a: syncing -> serving\n"
	                "[ 2328] b: syncing -> serving\n"
	                "[ 2332] d: fenced -> syncing\n"
	                "[ 2332] d: syncing -> serving\n"
	                "[ 2334] c: fenced -> syncing\n"
	                "[ 2334] c: syncing -> serving\n");
	sim_free(s);
}

/* The leader reaches both followers, which cannot reach each other. */
TEST(partition_between_followers_keeps_all_serving)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct cluster_status status;

	sim_block_pair(s, 'a', 'c');
	sim_run_ms(s, 900);
	assert_trace(s, "[  527] c: a lost\n"
	                "[  527] c: serving -> degraded\n"
	                "[  528] a: c lost\n"
	                "[  528] a: serving -> degraded\n");
	/* Every node knows the whole connectivity graph, including the two that are
	 * disconnected. */
	sim_status(s, 'a', &status);
	assert_true(status.edges[1][2].known && status.edges[1][2].up);
	assert_true(status.edges[0][2].known && !status.edges[0][2].up);
	/* The edge's age counts from the last message, not from when the failure was detected. */
	assert_in_range(status.edges[0][2].age_us, 900000, 930000);
	assert_int_equal(status.edges[2][0].age_us / 1000,
	                 status.members[2].since_contact_us / 1000);
	sim_free(s);
}

TEST(partial_partition_from_leader_fences_only_that_follower)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_block_pair(s, 'b', 'c'); /* b is the leader; a still reaches both */
	sim_run_ms(s, 900);
	assert_trace(s, "[  423] c: serving -> fenced\n"
	                "[  504] b: c lost\n"
	                "[  504] b: serving -> degraded\n"
	                "[  528] c: b lost\n");
	sim_heal(s);
	sim_run_ms(s, 1000);
	assert_trace(s, "[ 1181] c: b connected\n"
	                "[ 1181] b: c connected\n"
	                "[ 1182] c: fenced -> syncing\n"
	                "[ 1182] c: syncing -> degraded\n"
	                "[ 1182] c: degraded -> serving\n"
	                "[ 1182] b: degraded -> serving\n");
	sim_free(s);
}

/* Run for ms milliseconds and return whether the node was ever cut off from only its leader. */
static bool is_ever_cut_from_leader(struct sim *s, char node, int ms)
{
	bool was_cut = false;

	for (int i = 0; i < ms; i++) {
		sim_run_ms(s, 1);
		was_cut |= cluster_is_cut_from_leader(sim_node(s, node)->cluster);
	}
	return was_cut;
}

TEST(follower_knows_that_no_election_will_help)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_block_pair(s, 'b', 'c');
	assert_true(is_ever_cut_from_leader(s, 'c', 450));
	assert_false(is_ever_cut_from_leader(s, 'a', 450));
	sim_free(s);
}

TEST(lost_leader_is_no_cut_although_a_peer_notices_later)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_block_pair(s, 'b', 'c');
	sim_run_ms(s, 50);
	sim_block_pair(s, 'b', 'a');
	assert_false(is_ever_cut_from_leader(s, 'c', 2000));
	sim_free(s);
}

/* Run for ms milliseconds and return the number of leadership transfers in that time. */
static unsigned run_and_count_transfers(struct sim *s, int ms)
{
	unsigned n = 0;

	sim_trace_clear(s);
	sim_run_ms(s, ms);
	for (const char *at = sim_trace(s); (at = strstr(at, "yields")) != NULL; at++)
		n++;
	return n;
}

/* A leadership transfer briefly interrupts service, but lets the disconnected follower serve
 * again. */
TEST(lasting_partial_partition_transfers_leadership)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_block_pair(s, 'b', 'c'); /* b is the leader; a still reaches both */
	sim_run_ms(s, 1000);
	assert_int_equal(sim_leader(s), 'b');
	sim_trace_clear(s);
	sim_run_ms(s, 120);
	assert_trace(s, "[ 1355] b: yields to a\n"
	                "[ 1356] b: degraded -> fenced\n"
	                "[ 1356] a: serving -> fenced\n"
	                "[ 1358] a: leads term 3\n"
	                "[ 1380] a: fenced -> syncing\n"
	                "[ 1380] a: syncing -> serving\n"
	                "[ 1381] b: fenced -> syncing\n"
	                "[ 1381] c: fenced -> syncing\n"
	                "[ 1384] b: syncing -> degraded\n"
	                "[ 1384] c: syncing -> degraded\n");
	assert_int_equal(run_and_count_transfers(s, 3000), 0);
	sim_heal(s);
	sim_trace_clear(s);
	sim_run_ms(s, 10000);
	assert_int_equal(sim_leader(s), 'a');
	assert_null(strstr(sim_trace(s), "yields"));
	sim_free(s);
}

/* Every node loses at least one link, so none reaches more peers than the leader. */
TEST(leader_stays_if_no_peer_is_better_connected)
{
	struct sim *s = sim_new_serving(5, NULL);

	assert_int_equal(sim_leader(s), 'b');
	sim_block_pair(s, 'b', 'e');
	sim_block_pair(s, 'a', 'c');
	sim_block_pair(s, 'a', 'd');
	sim_run_ms(s, 20000);
	assert_int_equal(sim_leader(s), 'b');
	assert_null(strstr(sim_trace(s), "yields"));
	sim_free(s);
}

TEST(one_way_loss_from_leader_transfers_leadership_quickly)
{
	for (size_t n = 3; n <= 5; n += 2) {
		struct sim *s = sim_new_serving(n, NULL);

		sim_run_ms(s, 1000);
		sim_block_one_way(s, 'b', 'c');
		assert_int_equal(run_and_count_transfers(s, 700), 1);
		sim_await(s, "c", CLUSTER_DEGRADED, 100);
		assert_int_equal(run_and_count_transfers(s, 3000), 0);
		sim_free(s);
	}
}

/* TCP keeps delivering in the healthy direction until it runs out of acknowledgments. */
TEST(partition_alarm_names_the_direction_that_failed_first)
{
	for (int lead_ms = 0; lead_ms <= 200; lead_ms += 200) {
		struct sim *s = sim_new_serving(3, NULL);
		const char *found;

		sim_block_one_way(s, 'c', 'a');
		sim_run_ms(s, lead_ms);
		sim_block_pair(s, 'a', 'c');
		sim_run_ms(s, 3000);
		assert_non_null(strstr(sim_trace(s), "cannot reach each other"));
		found = strstr(sim_trace(s), "Traffic from erlmcp@c to erlmcp@a stopped first");
		assert_int_equal(found != NULL, lead_ms > 0);
		assert_null(strstr(sim_trace(s), "Traffic from erlmcp@a"));
		sim_free(s);
	}
}

/* The new leader does not depend on the flapping link, so it has no reason to transfer again. */
TEST(flapping_link_transfers_leadership_once)
{
	struct sim *s = sim_new_serving(3, NULL);
	unsigned transfers = 0;

	for (int i = 0; i < 3; i++) {
		sim_block_pair(s, 'b', 'c');
		transfers += run_and_count_transfers(s, 4000);
		sim_heal(s);
		transfers += run_and_count_transfers(s, 500);
	}
	assert_int_equal(transfers, 1);
	assert_int_equal(sim_leader(s), 'a');
	sim_free(s);
}

/* The worst case: c always loses its link to whichever node is leader. */
TEST(repeated_transfers_are_damped_until_links_are_stable)
{
	struct sim *s = sim_new_serving(3, NULL);
	unsigned transfers = 0;

	for (int i = 0; i < 4; i++) {
		sim_block_pair(s, sim_leader(s), 'c');
		transfers += run_and_count_transfers(s, 5000);
		sim_heal(s);
		transfers += run_and_count_transfers(s, 2000);
	}
	assert_int_equal(transfers, 2);
	sim_run_ms(s, 10000);
	sim_block_pair(s, sim_leader(s), 'c');
	assert_int_equal(run_and_count_transfers(s, 700), 1);
	sim_free(s);
}

TEST(member_that_reconnects_to_leader_last_does_not_transfer_leadership)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_run_ms(s, 1000);
	sim_partition(s, "ab|c");
	assert_int_equal(run_and_count_transfers(s, 3000), 0);
	sim_heal(s);
	sim_block_pair(s, 'b', 'c');
	assert_int_equal(run_and_count_transfers(s, 1200), 0);
	sim_heal(s);
	assert_int_equal(run_and_count_transfers(s, 2000), 0);
	sim_free(s);
}

TEST(leader_that_cannot_send_loses_lease)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_block_one_way(s, 'b', 'a');
	sim_block_one_way(s, 'b', 'c');
	sim_run_ms(s, 900);
	assert_trace(s, "[  415] b: serving -> fenced\n"
	                "[  423] c: serving -> fenced\n"
	                "[  498] a: serving -> fenced\n"
	                "[  528] a: b lost\n"
	                "[  528] c: b lost\n"
	                "[  531] b: countdown begins, 1 of 2\n"
	                "[  567] a: leads term 3\n"
	                "[  580] a: fenced -> syncing\n"
	                "[  580] a: syncing -> degraded\n"
	                "[  604] c: fenced -> syncing\n"
	                "[  604] c: syncing -> degraded\n");
	sim_heal(s);
	sim_await(s, "abc", CLUSTER_SERVING, 1500);
	assert_trace(s, "[ 1181] a: b connected\n"
	                "[ 1181] a: degraded -> serving\n"
	                "[ 1181] c: b connected\n"
	                "[ 1181] c: degraded -> serving\n"
	                "[ 1182] b: countdown aborted, 2 of 2\n"
	                "[ 1207] b: fenced -> syncing\n"
	                "[ 1207] b: syncing -> serving\n");
	sim_free(s);
}

TEST(leader_that_cannot_receive_loses_lease)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_block_one_way(s, 'a', 'b');
	sim_block_one_way(s, 'c', 'b');
	sim_run_ms(s, 900);
	assert_trace(s, "[  415] b: serving -> fenced\n"
	                "[  498] a: serving -> fenced\n"
	                "[  498] c: serving -> fenced\n"
	                "[  504] b: a lost\n"
	                "[  504] b: c lost\n"
	                "[  504] b: countdown begins, 1 of 2\n"
	                "[  717] a: leads term 3\n"
	                "[  730] a: fenced -> syncing\n"
	                "[  730] a: syncing -> degraded\n"
	                "[  754] c: fenced -> syncing\n"
	                "[  754] c: syncing -> degraded\n");
	sim_heal(s);
	sim_await(s, "abc", CLUSTER_SERVING, 1500);
	assert_trace(s, "[ 1181] b: a connected\n"
	                "[ 1181] b: countdown aborted, 2 of 2\n"
	                "[ 1181] b: fenced -> syncing\n"
	                "[ 1181] b: syncing -> degraded\n"
	                "[ 1181] b: c connected\n"
	                "[ 1181] b: degraded -> serving\n"
	                "[ 1205] a: degraded -> serving\n"
	                "[ 1205] c: degraded -> serving\n");
	sim_free(s);
}

TEST(one_way_partition_between_followers_only_degrades)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_block_one_way(s, 'a', 'c');
	sim_run_ms(s, 900);
	assert_trace(s, "[  527] c: a lost\n"
	                "[  527] c: serving -> degraded\n"
	                "[  530] a: serving -> degraded\n");
	sim_free(s);
}

/* All four followers receive from the leader, but it receives from only one. Raft alone would wait
 * for its quorum check and then an election timeout; transferring leadership is faster. */
TEST(leader_without_quorum_transfers_to_peer_with_quorum)
{
	const struct sim_options options = {.detection_us = 75000, .seed = 1};
	struct sim *s = sim_new_serving(5, &options);
	char leader = sim_leader(s);
	char connected_peer = leader == 'a' ? 'b' : 'a';

	for (char node = 'a'; node <= 'e'; node++) {
		if (node != leader && node != connected_peer)
			sim_block_one_way(s, node, leader);
	}
	sim_run_ms(s, 900);
	assert_trace(s, "[  330] b: c lost\n"
	                "[  330] b: d lost\n"
	                "[  330] b: serving -> degraded\n"
	                "[  331] c: serving -> degraded\n"
	                "[  331] d: serving -> degraded\n"
	                "[  354] b: e lost\n"
	                "[  354] b: yields to a\n"
	                "[  355] a: serving -> fenced\n"
	                "[  355] e: serving -> degraded\n"
	                "[  355] b: degraded -> fenced\n"
	                "[  355] b: countdown begins, 2 of 3\n"
	                "[  356] c: degraded -> fenced\n"
	                "[  356] d: degraded -> fenced\n"
	                "[  356] e: degraded -> fenced\n"
	                "[  357] a: leads term 3\n"
	                "[  380] a: fenced -> syncing\n"
	                "[  380] a: syncing -> serving\n"
	                "[  404] e: fenced -> syncing\n"
	                "[  404] e: syncing -> degraded\n"
	                "[  406] b: fenced -> syncing\n"
	                "[  406] b: syncing -> degraded\n"
	                "[  406] b: countdown aborted, 2 of 3\n"
	                "[  406] c: fenced -> syncing\n"
	                "[  406] c: syncing -> degraded\n"
	                "[  406] d: fenced -> syncing\n"
	                "[  406] d: syncing -> degraded\n");
	sim_free(s);
}
