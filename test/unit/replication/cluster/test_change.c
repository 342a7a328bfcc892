/* Membership change tests in virtual time: operator commands, join requests, and leader changes
 * during a plan. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/cluster/limits.h"
#include "sim_cluster.h"
#include "testing.h"

static const char *reply_text;

/* Create n nodes and bootstrap a cluster from a, b and c. The other nodes are not started and have
 * a as their only seed. */
static struct sim *bootstrap_cluster(size_t n)
{
	const struct sim_options options = {.seed = 1, .initial_members = 3};
	struct sim *s = sim_new(n, &options);

	sim_start(s, "abc");
	sim_await(s, "abc", CLUSTER_SERVING, 2000);
	sim_trace_clear(s);
	return s;
}

static bool change_in_progress(struct sim *s)
{
	struct cluster_status status;

	sim_status(s, sim_leader(s), &status);
	return status.change[0] != '\0';
}

static void await_change(struct sim *s)
{
	for (int ms = 0; change_in_progress(s); ms++) {
		if (ms == 10000)
			fail_msg("seed %" PRIu64 ": the change does not end:\n%s", s->seed,
			         sim_trace(s));
		sim_run_ms(s, 1);
	}
}

static unsigned voter_count(struct sim *s, char node)
{
	struct cluster_status status;

	sim_status(s, node, &status);
	return status.configured;
}

TEST(join_command_makes_new_node_a_voter)
{
	struct sim *s = bootstrap_cluster(4);

	sim_start(s, "d");
	sim_run_ms(s, 1500);
	assert_int_equal(sim_state(s, 'd'), CLUSTER_FORMING);
	sim_trace_clear(s);
	assert_int_equal(sim_request_change(s, PLAN_JOIN, 'd', 0, &reply_text), ST_OK);
	assert_string_equal(reply_text,
	                    "3 of 3 voters are up, quorum is 2; after the join: 4 of 4 up, quorum "
	                    "is 3. Note: 4 voters tolerate no more failures than 3");
	assert_int_equal(sim_request_change(s, PLAN_LEAVE, 'c', 0, &reply_text), ST_BUSY);
	await_change(s);
	sim_await(s, "abcd", CLUSTER_SERVING, 2000);
	assert_int_equal(voter_count(s, 'd'), 4);
	assert_trace(s, "[ 1783] b: admits d\n"
	                "[ 1784] b: serving -> degraded\n"
	                "[ 1785] a: serving -> degraded\n"
	                "[ 1785] c: serving -> degraded\n"
	                "[ 1787] d: starts as a learner\n"
	                "[ 1787] d: forming -> syncing\n"
	                "[ 1788] a: degraded -> serving\n"
	                "[ 1788] b: degraded -> serving\n"
	                "[ 1788] c: degraded -> serving\n"
	                "[ 1813] d: syncing -> serving\n"
	                "[ 1883] b: promotes d\n"
	                "[ 1983] b: plan ends: erlmcp@d is a voter\n");
	sim_free(s);
}

TEST(auto_join_needs_no_operator_command)
{
	struct sim *s = bootstrap_cluster(5);

	sim_node(s, 'd')->config.join = JOIN_VOTER;
	sim_node(s, 'e')->config.join = JOIN_STANDBY;
	sim_start(s, "de");
	sim_await(s, "abcde", CLUSTER_SERVING, 5000);
	sim_run_ms(s, 2000);
	assert_int_equal(voter_count(s, 'e'), 4);
	sim_free(s);
}

TEST(joining_nodes_do_not_bootstrap)
{
	struct sim *s = sim_new(3, NULL);

	for (char node = 'a'; node <= 'c'; node++)
		sim_node(s, node)->config.join = JOIN_VOTER;
	sim_start(s, "abc");
	sim_run_ms(s, 3000);
	for (char node = 'a'; node <= 'c'; node++)
		assert_int_equal(sim_state(s, node), CLUSTER_FORMING);
	sim_free(s);
}

TEST(removed_leader_stops_and_stops_again_after_restart)
{
	struct sim *s = bootstrap_cluster(3);
	const char leader = sim_leader(s);

	assert_int_equal(sim_request_change(s, PLAN_LEAVE, leader, 0, &reply_text), ST_OK);
	assert_non_null(strstr(reply_text, "WARNING: a cluster with two voters"));
	sim_run_ms(s, 2500);
	assert_trace(
	    s, "[  283] b: yields to a\n"
	       "[  284] a: serving -> fenced\n"
	       "[  284] b: serving -> fenced\n"
	       "[  285] c: serving -> fenced\n"
	       "[  286] a: leads term 3\n"
	       "[  305] a: fenced -> syncing\n"
	       "[  305] a: syncing -> serving\n"
	       "[  305] a: expels b\n"
	       "[  306] b: fenced -> syncing\n"
	       "[  307] a: alarm raised: two voters: the cluster cannot tolerate any "
	       "failure; add a third voter with ERLMCP_JOIN=voter or `erlmcp-admin cluster join`\n"
	       "[  308] b: syncing -> stopped\n"
	       "[  329] c: fenced -> syncing\n"
	       "[  331] c: syncing -> serving\n"
	       "[  331] c: alarm raised: two voters: the cluster cannot tolerate any "
	       "failure; add a third voter with ERLMCP_JOIN=voter or `erlmcp-admin cluster join`\n"
	       "[  405] a: plan ends: the member was removed\n"
	       "[  553] c: b lost\n"
	       "[  555] a: b lost\n");
	assert_int_equal(sim_state(s, leader), CLUSTER_STOPPED);
	sim_start(s, (char[]){leader, '\0'});
	sim_run_ms(s, 1500);
	assert_int_equal(sim_state(s, leader), CLUSTER_STOPPED);
	assert_int_equal(voter_count(s, sim_leader(s)), 2);
	sim_free(s);
}

/* Both followers are equally well connected, so each takes a turn as the lagging one. */
TEST(departing_leader_does_not_transfer_to_lagging_voter)
{
	for (int i = 1; i <= 2; i++) {
		struct sim *s = bootstrap_cluster(3);
		const char leader = sim_leader(s);
		const char lagging = (char)('a' + (leader - 'a' + i) % 3);
		const char current = (char)('a' + 'b' + 'c' - leader - lagging);
		char unwanted[16];

		sim_node(s, lagging)->raft.disk_full = true;
		for (unsigned n = 0; n <= CAUGHT_UP_LAG_MAX; n++)
			assert_true(sim_raft_append(&sim_node(s, leader)->raft, SIM_NO_CONFIG));
		sim_run_ms(s, 200);
		assert_int_equal(sim_request_change(s, PLAN_LEAVE, leader, 0, &reply_text), ST_OK);
		sim_run_ms(s, 200);
		(void)snprintf(unwanted, sizeof unwanted, "yields to %c\n", lagging);
		assert_null(strstr(sim_trace(s), unwanted));
		assert_int_equal(sim_leader(s), current);
		sim_free(s);
	}
}

/* The membership plan is stored in the log, so the next leader continues it. */
TEST(replacement_continues_after_leader_crash)
{
	for (int64_t ms = 1; ms < 400; ms += 7) {
		struct sim *s = bootstrap_cluster(4);
		char leader;
		char old;

		sim_start(s, "d");
		sim_run_ms(s, 1500);
		leader = sim_leader(s);
		old = leader == 'c' ? 'b' : 'c';
		assert_int_equal(sim_request_change(s, PLAN_REPLACE, 'd', old, &reply_text), ST_OK);
		sim_run_ms(s, ms);
		sim_kill(s, leader);
		sim_run_ms(s, 1500);
		sim_start(s, (char[]){leader, '\0'});
		sim_run_ms(s, 2000);
		await_change(s);
		/* If the command was lost with the leader, the plan never started; resubmit it. */
		if (sim_state(s, old) != CLUSTER_STOPPED)
			assert_int_equal(sim_request_change(s, PLAN_REPLACE, 'd', old, &reply_text),
			                 ST_OK);
		await_change(s);
		sim_await(s, "d", CLUSTER_SERVING, 2000);
		assert_int_equal(voter_count(s, 'd'), 3);
		sim_run_ms(s, 1000);
		assert_int_equal(sim_state(s, old), CLUSTER_STOPPED);
		sim_free(s);
	}
}

TEST(blocked_change_can_be_canceled)
{
	struct sim *s = bootstrap_cluster(4);

	sim_start(s, "d");
	sim_run_ms(s, 1500);
	assert_int_equal(sim_cancel_change(s, &reply_text), ST_NOT_FOUND);
	assert_int_equal(sim_request_change(s, PLAN_JOIN, 'd', 0, &reply_text), ST_OK);
	sim_kill(s, 'd');
	sim_run_ms(s, 3000);
	assert_true(change_in_progress(s));
	assert_int_equal(sim_cancel_change(s, &reply_text), ST_OK);
	assert_non_null(strstr(reply_text, "waiting for erlmcp@d, which is unreachable"));
	sim_run_ms(s, 100);
	assert_false(change_in_progress(s));
	assert_int_equal(voter_count(s, 'a'), 3);
	sim_free(s);
}

TEST(two_voters_alarm_clears_when_third_joins)
{
	const struct sim_options options = {.seed = 1, .initial_members = 2, .quorum_size = 2};
	struct sim *s = sim_new(3, &options);

	sim_start(s, "ab");
	sim_await(s, "ab", CLUSTER_SERVING, 2000);
	sim_run_ms(s, 100);
	assert_non_null(strstr(
	    sim_trace(s), "a: alarm raised: two voters: the cluster cannot tolerate any failure"));
	sim_start(s, "c");
	sim_run_ms(s, 1500);
	sim_trace_clear(s);
	assert_int_equal(sim_request_change(s, PLAN_JOIN, 'c', 0, &reply_text), ST_OK);
	sim_run_ms(s, 1000);
	assert_non_null(strstr(sim_trace(s), "a: alarm cleared: two voters"));
	sim_free(s);
}

static bool leader_serves(struct sim *s)
{
	const char leader = sim_leader(s);

	return leader != '\0' && (sim_state(s, leader) == CLUSTER_SERVING ||
	                          sim_state(s, leader) == CLUSTER_DEGRADED);
}

/* Run random membership commands and faults; sim_check_invariants() verifies the invariants after
 * every step. After healing, a leader must be serving once pending changes have had time to finish.
 */
static void run_random_scenario(uint64_t seed)
{
	static const enum plan_kind kinds[] = {PLAN_JOIN,    PLAN_STANDBY, PLAN_LEAVE,
	                                       PLAN_PROMOTE, PLAN_DEMOTE,  PLAN_REPLACE};
	const struct sim_options options = {
	    .seed = seed, .initial_members = 3, .standby_after_us = 1000000};
	struct sim *s = sim_new(6, &options);

	s->quiet = getenv("SIM_SEED") == NULL;
	sim_start(s, "abc");
	sim_await(s, "abc", CLUSTER_SERVING, 2000);
	sim_start(s, "def");
	for (int i = 0; i < 30; i++) {
		const char node = (char)prng_range(&s->random, 'a', 'f');
		const char other = (char)prng_range(&s->random, 'a', 'f');
		const int64_t dice = prng_range(&s->random, 0, 9);

		if (dice < 5 && sim_leader(s) != '\0')
			(void)sim_request_change(s, kinds[prng_range(&s->random, 0, 5)], node,
			                         other, &reply_text);
		else if (dice < 6)
			sim_block_pair(s, node, other == node ? (node == 'a' ? 'b' : 'a') : other);
		else if (dice < 8)
			sim_heal(s);
		else if (sim_node(s, node)->running && dice == 8)
			sim_kill(s, node);
		for (char up = 'a'; up <= 'f'; up++) {
			if (!sim_node(s, up)->running && prng_range(&s->random, 0, 2) == 0)
				sim_start(s, (char[]){up, '\0'});
		}
		sim_run_ms(s, prng_range(&s->random, 1, 600));
	}
	sim_heal(s);
	for (char node = 'a'; node <= 'f'; node++) {
		if (!sim_node(s, node)->running)
			sim_start(s, (char[]){node, '\0'}); /* a removed member stops again */
	}
	for (int ms = 0; ms < 20000 && !leader_serves(s); ms += 100)
		sim_run_ms(s, 100);
	sim_run_ms(s, 5000);
	if (!leader_serves(s)) {
		(void)fputs(sim_trace(s), stderr);
		fail_msg("seed %" PRIu64 ": no serving leader at the end", seed);
	}
	sim_free(s);
}

TEST(cluster_serves_after_random_changes_and_faults)
{
	const char *one = getenv("SIM_SEED");
	const char *runs = getenv("SIM_RUNS");
	const uint64_t first = one != NULL ? strtoull(one, NULL, 10) : 1;
	const uint64_t n = one != NULL ? 1 : runs != NULL ? strtoull(runs, NULL, 10) : 25;

	for (uint64_t seed = first; seed < first + n; seed++)
		run_random_scenario(seed);
}
