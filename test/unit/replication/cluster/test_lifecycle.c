/* Tests for every node state transition and the reason reported for it. */
#include <string.h>

#include "sim_cluster.h"
#include "testing.h"

static struct sim *trace_reasons(struct sim *s)
{
	s->trace_reasons = true;
	return s;
}

TEST(forming_to_syncing_to_serving_on_bootstrap)
{
	struct sim *s = trace_reasons(sim_new(3, NULL));

	sim_start(s, "abc");
	sim_await(s, "abc", CLUSTER_SERVING, 700);
	assert_trace(s, "[    2] b: a connected\n"
	                "[    2] c: a connected\n"
	                "[    2] a: b connected\n"
	                "[    2] c: b connected\n"
	                "[    2] a: c connected\n"
	                "[    2] b: c connected\n"
	                "[    3] a: bootstraps\n"
	                "[    3] a: forming -> syncing: member of cluster bf8c59bb003553c1; "
	                "waiting for a majority to confirm a leader\n"
	                "[    4] b: bootstraps\n"
	                "[    4] b: forming -> syncing: member of cluster bf8c59bb003553c1; "
	                "waiting for a majority to confirm a leader\n"
	                "[    4] c: bootstraps\n"
	                "[    4] c: forming -> syncing: member of cluster bf8c59bb003553c1; "
	                "waiting for a majority to confirm a leader\n"
	                "[  238] b: leads term 2\n"
	                "[  255] b: syncing -> serving: leader erlmcp@b in term 2 is confirmed; 3 "
	                "reachable, 2 needed\n"
	                "[  280] a: syncing -> serving: leader erlmcp@b in term 2 is confirmed; 3 "
	                "reachable, 2 needed\n"
	                "[  280] c: syncing -> serving: leader erlmcp@b in term 2 is confirmed; 3 "
	                "reachable, 2 needed\n");
	sim_free(s);
}

TEST(single_node_bootstraps_and_serves)
{
	struct sim *s = trace_reasons(sim_new(1, NULL));

	sim_start(s, "a");
	sim_await(s, "a", CLUSTER_SERVING, 100);
	assert_trace(s, "[    1] a: bootstraps\n"
	                "[    2] a: leads term 2\n"
	                "[    2] a: forming -> syncing: leader erlmcp@a in term 2 is confirmed; "
	                "catching up from 2\n"
	                "[    2] a: syncing -> serving: leader erlmcp@a in term 2 is confirmed; 1 "
	                "reachable, 1 needed\n");
	assert_true(sim_start_round(s, 'a'));
	assert_true(sim_node(s, 'a')->confirmed == 1);
	sim_kill(s, 'a');
	sim_start(s, "a");
	sim_await(s, "a", CLUSTER_SERVING, 100); /* a sole voter has no promises to wait out */
	assert_trace(s, "[    2] a: killed\n"
	                "[    3] a: forming -> syncing: rejoining cluster 71c18690ee42c90b; "
	                "waiting for a majority to confirm a leader\n"
	                "[    4] a: leads term 3\n"
	                "[    4] a: syncing -> serving: leader erlmcp@a in term 3 is confirmed; 1 "
	                "reachable, 1 needed\n");
	sim_free(s);
}

TEST(serving_to_degraded_and_back_when_a_follower_dies_and_returns)
{
	struct sim *s = trace_reasons(sim_new_serving(3, NULL));
	char follower = sim_leader(s) == 'c' ? 'b' : 'c';

	sim_kill(s, follower);
	sim_run_ms(s, 500);
	assert_trace(s, "[  280] c: killed\n"
	                "[  504] b: c lost\n"
	                "[  504] b: serving -> degraded: leader erlmcp@b in term 2 is confirmed; 2 "
	                "reachable, 2 needed; erlmcp@c has been unreachable for 250 ms\n"
	                "[  528] a: c lost\n"
	                "[  528] a: serving -> degraded: leader erlmcp@b in term 2 is confirmed; 2 "
	                "reachable, 2 needed; erlmcp@c has been unreachable for 250 ms\n");
	sim_start(s, (char[]){follower, '\0'});
	sim_run_ms(s, 1000);
	assert_trace(s, "[  781] c: forming -> syncing: rejoining cluster bf8c59bb003553c1; "
	                "waiting for a majority to confirm a leader\n"
	                "[  782] c: a connected\n"
	                "[  782] c: b connected\n"
	                "[  782] a: c connected\n"
	                "[  782] b: c connected\n"
	                "[  783] a: degraded -> serving: leader erlmcp@b in term 2 is confirmed; 3 "
	                "reachable, 2 needed\n"
	                "[  783] b: degraded -> serving: leader erlmcp@b in term 2 is confirmed; 3 "
	                "reachable, 2 needed\n"
	                "[  808] c: syncing -> serving: leader erlmcp@b in term 2 is confirmed; 3 "
	                "reachable, 2 needed\n");
	sim_free(s);
}

TEST(serving_to_fenced_and_back_when_partition_heals)
{
	struct sim *s = trace_reasons(sim_new_serving(3, NULL));

	assert_int_equal(sim_leader(s), 'b');
	sim_partition(s, "a|bc");
	sim_run_ms(s, 500);
	assert_trace(s, "[  498] a: serving -> fenced: lease of leader erlmcp@b in term 2 expired "
	                "0 ms ago; 3 reachable, 2 needed; erlmcp@b was last seen 220 ms ago, "
	                "erlmcp@c was last seen 220 ms ago\n"
	                "[  504] b: a lost\n"
	                "[  504] b: serving -> degraded: leader erlmcp@b in term 2 is confirmed; 2 "
	                "reachable, 2 needed; erlmcp@a has been unreachable for 250 ms\n"
	                "[  527] c: a lost\n"
	                "[  527] c: serving -> degraded: leader erlmcp@b in term 2 is confirmed; 2 "
	                "reachable, 2 needed; erlmcp@a has been unreachable for 250 ms\n"
	                "[  528] a: b lost\n"
	                "[  528] a: c lost\n"
	                "[  528] a: countdown begins, 1 of 2\n"
	                "[  685] c: majority, 2 of 2\n"
	                "[  710] b: majority, 2 of 2\n");
	sim_heal(s);
	sim_run_ms(s, 500);
	assert_trace(s, "[  781] b: a connected\n"
	                "[  781] c: a connected\n"
	                "[  781] a: b connected\n"
	                "[  781] a: c connected\n"
	                "[  782] b: degraded -> serving: leader erlmcp@b in term 2 is confirmed; 3 "
	                "reachable, 2 needed\n"
	                "[  782] c: degraded -> serving: leader erlmcp@b in term 2 is confirmed; 3 "
	                "reachable, 2 needed\n"
	                "[  782] a: countdown aborted, 2 of 2\n"
	                "[  782] a: fenced -> syncing: leader erlmcp@b in term 2 is confirmed; "
	                "catching up from 2\n"
	                "[  782] a: syncing -> degraded: leader erlmcp@b in term 2 is confirmed; 2 "
	                "reachable, 2 needed; erlmcp@c gets no heartbeats from this node\n"
	                "[  782] a: degraded -> serving: leader erlmcp@b in term 2 is confirmed; 3 "
	                "reachable, 2 needed\n");
	sim_free(s);
}

TEST(degraded_to_fenced_when_a_second_member_dies)
{
	struct sim *s = trace_reasons(sim_new_serving(3, NULL));

	sim_kill(s, 'a');
	sim_run_ms(s, 500);
	sim_trace_clear(s);
	sim_kill(s, 'c');
	sim_run_ms(s, 500);
	assert_trace(s, "[  780] c: killed\n"
	                "[  885] b: degraded -> fenced: lease of leader erlmcp@b in term 2 expired "
	                "0 ms ago; 2 reachable, 2 needed; erlmcp@a has been unreachable for 631 "
	                "ms, erlmcp@c was last seen 131 ms ago\n"
	                "[ 1004] b: c lost\n"
	                "[ 1004] b: countdown begins, 1 of 2\n");
	sim_free(s);
}

TEST(syncing_to_fenced_when_no_peer_responds_after_restart)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_kill(s, 'a');
	sim_kill(s, 'b');
	sim_kill(s, 'c');
	sim_trace_clear(s);
	(void)trace_reasons(s);
	sim_start(s, "a");
	sim_run_ms(s, 2000);
	assert_trace(
	    s,
	    "[  281] a: forming -> syncing: rejoining cluster bf8c59bb003553c1; waiting for a "
	    "majority to confirm a leader\n"
	    "[ 1081] a: syncing -> fenced: no majority confirmed a leader since startup 801 ms "
	    "ago; 1 reachable, 2 needed; erlmcp@b was never reached, erlmcp@c was never reached\n"
	    "[ 1081] a: countdown begins, 1 of 2\n");
	sim_free(s);
}

TEST(fenced_to_stopped_when_countdown_expires)
{
	const struct sim_options options = {.force_shutdown = true, .seed = 1};
	struct sim *s = trace_reasons(sim_new_serving(3, &options));

	sim_partition(s, "a|bc");
	sim_run_ms(s, 9000);
	assert_int_equal(sim_state(s, 'a'), CLUSTER_FENCED);
	sim_run_ms(s, 2000);
	assert_trace(
	    s,
	    "[  498] a: serving -> fenced: lease of leader erlmcp@b in term 2 expired 0 ms ago; 3 "
	    "reachable, 2 needed; erlmcp@b was last seen 220 ms ago, erlmcp@c was last seen 220 ms "
	    "ago\n"
	    "[  504] b: a lost\n"
	    "[  504] b: serving -> degraded: leader erlmcp@b in term 2 is confirmed; 2 reachable, "
	    "2 needed; erlmcp@a has been unreachable for 250 ms\n"
	    "[  527] c: a lost\n"
	    "[  527] c: serving -> degraded: leader erlmcp@b in term 2 is confirmed; 2 reachable, "
	    "2 needed; erlmcp@a has been unreachable for 250 ms\n"
	    "[  528] a: b lost\n"
	    "[  528] a: c lost\n"
	    "[  528] a: countdown begins, 1 of 2\n"
	    "[  685] c: majority, 2 of 2\n"
	    "[  710] b: majority, 2 of 2\n"
	    "[10528] a: shutdown\n"
	    "[10528] a: fenced -> stopped: minority countdown expired and FORCE_SHUTDOWN is set\n");
	assert_int_equal(sim_state(s, 'a'), CLUSTER_STOPPED);
	sim_free(s);
}

TEST(dry_run_shutdown_is_reported_once_and_node_keeps_running)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_partition(s, "a|bc");
	sim_run_ms(s, 30000);
	assert_trace(s, "[  498] a: serving -> fenced\n"
	                "[  504] b: a lost\n"
	                "[  504] b: serving -> degraded\n"
	                "[  527] c: a lost\n"
	                "[  527] c: serving -> degraded\n"
	                "[  528] a: b lost\n"
	                "[  528] a: c lost\n"
	                "[  528] a: countdown begins, 1 of 2\n"
	                "[10528] a: shutdown (dry run)\n");
	assert_int_equal(sim_state(s, 'a'), CLUSTER_FENCED);
	sim_free(s);
}

TEST(healing_aborts_and_resets_countdown)
{
	const struct sim_options options = {.force_shutdown = true, .seed = 1};
	struct sim *s = sim_new_serving(3, &options);

	sim_partition(s, "a|bc");
	sim_run_ms(s, 9000);
	sim_heal(s);
	sim_run_ms(s, 1000);
	sim_partition(s, "a|bc");
	sim_run_ms(s, 9000);
	assert_trace(s, "[  498] a: serving -> fenced\n"
	                "[  504] b: a lost\n"
	                "[  504] b: serving -> degraded\n"
	                "[  527] c: a lost\n"
	                "[  527] c: serving -> degraded\n"
	                "[  528] a: b lost\n"
	                "[  528] a: c lost\n"
	                "[  528] a: countdown begins, 1 of 2\n"
	                "[ 9282] b: a connected\n"
	                "[ 9282] c: a connected\n"
	                "[ 9282] a: b connected\n"
	                "[ 9282] a: c connected\n"
	                "[ 9283] b: degraded -> serving\n"
	                "[ 9283] c: degraded -> serving\n"
	                "[ 9283] a: countdown aborted, 2 of 2\n"
	                "[ 9308] a: fenced -> syncing\n"
	                "[ 9308] a: syncing -> serving\n"
	                "[10360] a: serving -> fenced\n"
	                "[10506] a: b lost\n"
	                "[10506] a: c lost\n"
	                "[10506] a: countdown begins, 1 of 2\n"
	                "[10506] c: a lost\n"
	                "[10506] c: serving -> degraded\n"
	                "[10507] b: a lost\n"
	                "[10507] b: serving -> degraded\n");
	assert_int_equal(sim_state(s, 'a'), CLUSTER_FENCED);
	sim_free(s);
}

/* The two never run at the same time, so each heartbeat is too old when it is read. */
TEST(starved_majority_outlives_the_minority)
{
	const struct sim_options options = {.force_shutdown = true, .seed = 1};
	struct sim *s = sim_new_serving(3, &options);

	sim_partition(s, "a|bc");
	sim_pause(s, 'b');
	sim_pause(s, 'c');
	for (unsigned turn = 0; turn < 200; turn++) {
		const char node = turn % 2 == 0 ? 'b' : 'c';

		sim_resume(s, node);
		sim_run_ms(s, 20);
		sim_pause(s, node);
		sim_run_ms(s, 280);
		sim_trace_clear(s);
	}
	assert_int_equal(sim_state(s, 'a'), CLUSTER_STOPPED);
	sim_resume(s, 'b');
	sim_resume(s, 'c');
	sim_await(s, "bc", CLUSTER_DEGRADED, 5000);
	sim_free(s);
}

TEST(own_pause_does_not_count_toward_shutdown)
{
	const struct sim_options options = {.force_shutdown = true, .seed = 1};
	struct sim *s = sim_new_serving(3, &options);

	sim_partition(s, "a|bc");
	sim_run_ms(s, 5000);
	sim_pause(s, 'a');
	sim_run_ms(s, 20000);
	sim_resume(s, 'a');
	sim_run_ms(s, 4000);
	assert_int_equal(sim_state(s, 'a'), CLUSTER_FENCED);
	sim_run_ms(s, 2000);
	assert_int_equal(sim_state(s, 'a'), CLUSTER_STOPPED);
	sim_free(s);
}

/* After a total outage, the first node to start must not shut down before the others have had time
 * to start. */
TEST(cold_start_delays_countdown_by_start_period)
{
	const struct sim_options options = {.force_shutdown = true, .seed = 1};
	struct sim *s = sim_new_serving(3, &options);

	sim_kill(s, 'a');
	sim_kill(s, 'b');
	sim_kill(s, 'c');
	sim_run_ms(s, 1000);
	sim_trace_clear(s);
	sim_start(s, "a");
	sim_run_ms(s, 69000);
	assert_int_equal(sim_state(s, 'a'), CLUSTER_FENCED);
	sim_run_ms(s, 2000);
	assert_trace(s, "[ 1281] a: forming -> syncing\n"
	                "[ 2081] a: syncing -> fenced\n"
	                "[ 2081] a: countdown begins, 1 of 2\n"
	                "[71280] a: shutdown\n"
	                "[71280] a: fenced -> stopped\n");
	assert_int_equal(sim_state(s, 'a'), CLUSTER_STOPPED);
	sim_free(s);
}

TEST(cold_start_serves_if_quorum_forms_just_before_shutdown)
{
	const struct sim_options options = {.force_shutdown = true, .seed = 1};
	struct sim *s = sim_new_serving(3, &options);

	sim_kill(s, 'a');
	sim_kill(s, 'b');
	sim_kill(s, 'c');
	sim_trace_clear(s);
	sim_start(s, "a");
	sim_run_ms(s, 69000);
	sim_start(s, "b");
	sim_await(s, "ab", CLUSTER_DEGRADED, 1500);
	assert_trace(s, "[  281] a: forming -> syncing\n"
	                "[ 1081] a: syncing -> fenced\n"
	                "[ 1081] a: countdown begins, 1 of 2\n"
	                "[69281] b: forming -> syncing\n"
	                "[69282] b: a connected\n"
	                "[69282] a: b connected\n"
	                "[69283] a: countdown aborted, 2 of 2\n"
	                "[69584] b: leads term 3\n"
	                "[69608] b: syncing -> degraded\n"
	                "[69633] a: fenced -> syncing\n"
	                "[69633] a: syncing -> degraded\n");
	sim_free(s);
}
