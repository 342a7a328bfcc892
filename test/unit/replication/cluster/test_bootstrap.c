/* Bootstrap tests: empty nodes must form exactly one cluster. */
#include <stdio.h>
#include <string.h>

#include "sim_cluster.h"
#include "testing.h"

TEST(bootstrap_waits_for_all_expected_members)
{
	struct sim *s = sim_new(3, NULL);
	struct cluster_status status;

	sim_start(s, "ab");
	sim_run_ms(s, 3000);
	assert_trace(s, "[    2] b: a connected\n"
	                "[    2] a: b connected\n");
	sim_status(s, 'a', &status);
	assert_int_equal(status.state, CLUSTER_FORMING);
	assert_int_equal(status.side, SIDE_UNKNOWN);
	assert_string_equal(status.reason, "waiting for all 3 expected members to bootstrap a "
	                                   "cluster; erlmcp@c was never reached");
	sim_start(s, "c");
	sim_await(s, "abc", CLUSTER_SERVING, 700);
	sim_free(s);
}

TEST(initial_members_store_same_bootstrap_record)
{
	struct sim *s = sim_new_serving(5, NULL);
	const struct identity *first = &sim_node(s, 'a')->disk;

	for (char node = 'b'; node <= 'e'; node++) {
		const struct identity *id = &sim_node(s, node)->disk;

		assert_int_equal(id->state, IDENTITY_BOOTSTRAPPED);
		assert_true(id->cluster_id == first->cluster_id);
		assert_int_equal(id->promise_max_ms, first->promise_max_ms);
		assert_int_equal(id->n_members, 5);
		for (size_t i = 0; i < 5; i++)
			assert_true(id->members[i].raft_id == first->members[i].raft_id);
	}
	sim_free(s);
}

/* Node a crashes after its bootstrap record has reached only b. Node b forwards it to c with the
 * same cluster ID and members. */
TEST(any_holder_resends_bootstrap_record)
{
	struct sim *s = sim_new(3, NULL);

	sim_start(s, "abc");
	sim_run_ms(s, 3);
	sim_block_pair(s, 'a', 'c');
	sim_block_pair(s, 'b', 'c');
	sim_run_ms(s, 2);
	assert_trace(s, "[    2] b: a connected\n"
	                "[    2] c: a connected\n"
	                "[    2] a: b connected\n"
	                "[    2] c: b connected\n"
	                "[    2] a: c connected\n"
	                "[    2] b: c connected\n"
	                "[    3] a: bootstraps\n"
	                "[    3] a: forming -> syncing\n"
	                "[    4] b: bootstraps\n"
	                "[    4] b: forming -> syncing\n");
	sim_kill(s, 'a');
	sim_heal(s);
	sim_await(s, "bc", CLUSTER_DEGRADED, 1500);
	assert_trace(s, "[    5] a: killed\n"
	                "[    6] c: bootstraps\n"
	                "[    6] c: forming -> syncing\n"
	                "[  238] b: leads term 2\n"
	                "[  251] c: a lost\n"
	                "[  252] b: a lost\n"
	                "[  256] b: syncing -> degraded\n"
	                "[  280] c: syncing -> degraded\n");
	assert_true(sim_node(s, 'b')->disk.cluster_id == sim_node(s, 'c')->disk.cluster_id);
	sim_start(s, "a");
	sim_await(s, "abc", CLUSTER_SERVING, 1500);
	sim_free(s);
}

/* Node c is unreachable until after the first commit. It is already in the configuration, so the
 * leader admits it under the same name and incarnation. */
TEST(leader_invites_member_that_missed_bootstrap)
{
	struct sim *s = sim_new(3, NULL);

	sim_start(s, "abc");
	sim_run_ms(s, 3);
	sim_block_pair(s, 'a', 'c');
	sim_block_pair(s, 'b', 'c');
	sim_await(s, "ab", CLUSTER_DEGRADED, 1000);
	sim_run_ms(s, 1500); /* the links time out, dropping the queued bootstrap record */
	assert_int_equal(sim_state(s, 'c'), CLUSTER_FORMING);
	sim_trace_clear(s);
	sim_heal(s);
	sim_await(s, "abc", CLUSTER_SERVING, 1000);
	assert_trace(s, "[ 1782] c: a connected\n"
	                "[ 1782] c: b connected\n"
	                "[ 1782] a: c connected\n"
	                "[ 1782] b: c connected\n"
	                "[ 1784] c: starts as a learner\n"
	                "[ 1784] c: forming -> syncing\n"
	                "[ 1785] a: degraded -> serving\n"
	                "[ 1785] b: degraded -> serving\n"
	                "[ 1808] c: syncing -> serving\n");
	assert_int_equal(sim_node(s, 'c')->disk.state, IDENTITY_ADMITTED);
	sim_free(s);
}

/* Nodes a and b bootstrap and commit without c, then b loses its disk. Nodes a and c would form a
 * quorum, but there is no leader to invite c. */
TEST(bootstrap_record_is_resent_after_disk_loss_without_leader)
{
	struct sim *s = sim_new(3, NULL);
	uint64_t c;

	sim_start(s, "abc");
	sim_run_ms(s, 3);
	sim_block_pair(s, 'a', 'c');
	sim_block_pair(s, 'b', 'c');
	sim_await(s, "ab", CLUSTER_DEGRADED, 1000);
	sim_run_ms(s, 1500); /* the links time out, dropping the queued bootstrap record */
	c = sim_node(s, 'c')->disk.raft_id;
	sim_kill(s, 'b');
	sim_wipe(s, 'b');
	sim_run_ms(s, 500);
	assert_int_equal(sim_state(s, 'a'), CLUSTER_FENCED);
	sim_heal(s);
	sim_start(s, "b");
	sim_await(s, "abc", CLUSTER_SERVING, 3000);
	assert_int_equal(sim_node(s, 'c')->disk.state, IDENTITY_BOOTSTRAPPED);
	assert_true(sim_node(s, 'c')->disk.raft_id == c);
	assert_int_equal(sim_node(s, 'b')->disk.state, IDENTITY_ADMITTED);
	sim_free(s);
}

/* Store in ret_ids the Raft IDs of the configuration in the node's first log entry. */
static void get_initial_member_ids(struct sim *s, char node, uint64_t *ret_ids)
{
	const struct sim_raft *r = &sim_node(s, node)->raft;
	const struct sim_config *config = &s->configs.list[r->log[1].config];

	assert_true(r->last >= 1 && config->n == s->n);
	for (size_t i = 0; i < config->n; i++)
		ret_ids[i] = config->members[i].id;
}

/* Node e misses the bootstrap, and b is then replaced. The bootstrap record sent to e must list b's
 * original incarnation, so that the first log entry is identical on all nodes. */
TEST(late_bootstrap_record_lists_original_incarnations)
{
	struct sim *s = sim_new(5, NULL);
	uint64_t initial_ids[5];
	uint64_t ids[5];

	sim_start(s, "abcde");
	sim_run_ms(s, 3);
	sim_partition(s, "abcd|e");
	sim_await(s, "abcd", CLUSTER_DEGRADED, 1000);
	sim_run_ms(s, 1500);
	get_initial_member_ids(s, 'a', initial_ids);
	sim_kill(s, 'b');
	sim_wipe(s, 'b');
	sim_start(s, "b");
	sim_await(s, "abcd", CLUSTER_DEGRADED, 2000);
	for (const char *node = "bcda"; *node != '\0'; node++)
		sim_kill(s, *node);
	sim_start(s, "a");
	sim_heal(s);
	sim_run_ms(s, 1000);
	assert_int_equal(sim_node(s, 'e')->disk.state, IDENTITY_BOOTSTRAPPED);
	get_initial_member_ids(s, 'e', ids);
	assert_memory_equal(ids, initial_ids, sizeof ids);
	sim_start(s, "bcd");
	sim_await(s, "abcde", CLUSTER_SERVING, 3000);
	sim_free(s);
}

/* After c has participated in the cluster, its disk is rolled back to before the bootstrap. The
 * bootstrap record lists its incarnation, but it has lost its votes. Its hello arrives before its
 * first heartbeat. */
TEST(rolled_back_member_does_not_bootstrap_again)
{
	struct sim *s = sim_new(5, NULL);
	struct identity before;
	struct sim_raft empty;

	sim_start(s, "abcde");
	before = sim_node(s, 'c')->disk;
	empty = sim_node(s, 'c')->raft;
	sim_await(s, "abcde", CLUSTER_SERVING, 1000);
	sim_run_ms(s, 500);
	for (const char *node = "bde"; *node != '\0'; node++)
		sim_kill(s, *node);
	sim_run_ms(s, 1000);
	assert_int_equal(sim_state(s, 'a'), CLUSTER_FENCED);
	sim_kill(s, 'c');
	sim_node(s, 'c')->disk = before;
	sim_node(s, 'c')->raft = empty;
	sim_trace_clear(s);
	sim_start(s, "c");
	sim_run_ms(s, 1000);
	assert_non_null(strstr(sim_trace(s), "c: resets\n"));
	assert_null(strstr(sim_trace(s), "c: bootstraps\n"));
	sim_start(s, "bcde");
	sim_await(s, "abcde", CLUSTER_SERVING, 3000);
	sim_free(s);
}

TEST(bootstrap_resumes_after_crash)
{
	struct sim *s = sim_new(3, NULL);

	sim_start(s, "abc");
	sim_run_ms(s, 4);
	sim_kill(s, 'a');
	sim_kill(s, 'b');
	sim_kill(s, 'c');
	assert_int_equal(sim_node(s, 'a')->disk.state, IDENTITY_BOOTSTRAPPED);
	sim_start(s, "abc");
	sim_await(s, "abc", CLUSTER_SERVING, 1500);
	sim_free(s);
}

TEST(mismatched_seed_lists_raise_alarm_and_block_bootstrap)
{
	struct sim *s = sim_new(3, NULL);

	sim_set_seed_nodes(s, 'a', "abc");
	sim_set_seed_nodes(s, 'b', "ab");
	sim_set_seed_nodes(s, 'c', "abc");
	sim_start(s, "abc");
	sim_run_ms(s, 2000);
	assert_trace(s, "[    2] b: alarm raised: different expected members: erlmcp@c is a seed "
	                "node only on erlmcp@a; set the same ERLMCP_SEED_NODES on every node\n"
	                "[    2] b: a connected\n"
	                "[    2] c: a connected\n"
	                "[    2] a: alarm raised: different expected members: erlmcp@c is a seed "
	                "node only on erlmcp@a; set the same ERLMCP_SEED_NODES on every node\n"
	                "[    2] a: b connected\n"
	                "[    2] a: c connected\n"
	                "[   54] c: alarm raised: different expected members: erlmcp@c is a seed "
	                "node only on erlmcp@c; set the same ERLMCP_SEED_NODES on every node\n"
	                "[   54] c: b connected\n"
	                "[   54] b: alarm raised: different expected members: erlmcp@c is a seed "
	                "node only on erlmcp@c; set the same ERLMCP_SEED_NODES on every node\n"
	                "[   54] b: c connected\n");
	for (char node = 'a'; node <= 'c'; node++)
		assert_int_equal(sim_state(s, node), CLUSTER_FORMING);
	/* Apply the fix that the alarm suggests. */
	sim_kill(s, 'b');
	sim_set_seed_nodes(s, 'b', "abc");
	sim_trace_clear(s);
	sim_start(s, "b");
	sim_await(s, "abc", CLUSTER_SERVING, 1500);
	assert_trace(s, "[ 2051] b: a connected\n"
	                "[ 2051] a: bootstraps\n"
	                "[ 2051] a: forming -> syncing\n"
	                "[ 2051] b: c connected\n"
	                "[ 2052] b: bootstraps\n"
	                "[ 2052] b: forming -> syncing\n"
	                "[ 2052] c: bootstraps\n"
	                "[ 2052] c: forming -> syncing\n"
	                "[ 2263] b: leads term 2\n"
	                "[ 2277] b: syncing -> serving\n"
	                "[ 2289] a: syncing -> serving\n"
	                "[ 2289] c: syncing -> serving\n");
	sim_free(s);
}

/* Node c restarts with a disk from another cluster that has the same node names. */
TEST(foreign_cluster_id_is_rejected_and_raises_alarm)
{
	struct sim *s = sim_new_serving(3, NULL);
	struct identity *c = &sim_node(s, 'c')->disk;
	struct cluster_status status;

	sim_kill(s, 'c');
	c->cluster_id ^= 0x10;
	sim_run_ms(s, 500);
	sim_trace_clear(s);
	sim_start(s, "c");
	sim_run_ms(s, 1500);
	assert_trace(s, "[  781] c: forming -> syncing\n"
	                "[  782] c: alarm raised: split brain: foreign cluster id: erlmcp@a is in "
	                "cluster bf8c59bb003553c1, this node in bf8c59bb003553d1; "
	                "`erlmcp-admin cluster resolve erlmcp@a --keep THIS` shows what "
	                "differs, and changes nothing\n"
	                "[  782] c: alarm raised: split brain: foreign cluster id: erlmcp@b is in "
	                "cluster bf8c59bb003553c1, this node in bf8c59bb003553d1; "
	                "`erlmcp-admin cluster resolve erlmcp@b --keep THIS` shows what "
	                "differs, and changes nothing\n"
	                "[  782] a: alarm raised: split brain: foreign cluster id: erlmcp@c is in "
	                "cluster bf8c59bb003553d1, this node in bf8c59bb003553c1; "
	                "`erlmcp-admin cluster resolve erlmcp@c --keep THIS` shows what "
	                "differs, and changes nothing\n"
	                "[  782] b: alarm raised: split brain: foreign cluster id: erlmcp@c is in "
	                "cluster bf8c59bb003553d1, this node in bf8c59bb003553c1; "
	                "`erlmcp-admin cluster resolve erlmcp@c --keep THIS` shows what "
	                "differs, and changes nothing\n"
	                "[ 1581] c: syncing -> fenced\n"
	                "[ 1581] c: countdown begins, 1 of 2\n");
	sim_status(s, 'a', &status);
	assert_int_equal(status.state, CLUSTER_DEGRADED);
	assert_false(status.members[2].reachable);
	sim_kill(s, 'c');
	sim_run_ms(s, 10);
	assert_trace(s, "[ 2280] c: killed\n"
	                "[ 2280] a: alarm cleared: split brain: foreign cluster id\n"
	                "[ 2280] b: alarm cleared: split brain: foreign cluster id\n");
	sim_free(s);
}

TEST(node_exceeding_promise_bound_is_not_admitted)
{
	struct sim *s = sim_new(3, NULL);

	sim_node(s, 'c')->config.promise_max_us += 1000;
	sim_start(s, "abc");
	sim_run_ms(s, 1000);
	assert_trace(s,
	             "[    2] b: a connected\n"
	             "[    2] c: a connected\n"
	             "[    2] a: b connected\n"
	             "[    2] c: b connected\n"
	             "[    2] a: c connected\n"
	             "[    2] b: c connected\n"
	             "[    3] a: bootstraps\n"
	             "[    3] a: forming -> syncing\n"
	             "[    4] b: bootstraps\n"
	             "[    4] b: forming -> syncing\n"
	             "[    4] c: alarm raised: lease promise exceeds the limit: cannot join: the "
	             "cluster limits lease promises to 300 ms, but this node is configured for "
	             "301 ms; use the same election timeouts on all nodes\n"
	             "[    5] c: alarm raised: lease promise exceeds the limit: cannot join: the "
	             "cluster limits lease promises to 300 ms, but this node is configured for "
	             "301 ms; use the same election timeouts on all nodes\n"
	             "[  238] b: leads term 2\n"
	             "[  256] b: syncing -> degraded\n"
	             "[  280] a: syncing -> degraded\n");
	assert_int_equal(sim_state(s, 'c'), CLUSTER_FORMING);
	sim_free(s);
}

/* Invalid messages are dropped and raise the alarm only once per link. */
TEST(malformed_messages_are_ignored_and_raise_one_alarm)
{
	struct sim *s = sim_new_serving(3, NULL);

	sim_inject(s, 'a', 'b', (const uint8_t *)"hello", 5);
	sim_inject(s, 'a', 'b', (const uint8_t *)"\x02\x01", 2);
	sim_inject(s, 'a', 'b', (const uint8_t *)"", 0);
	sim_run_ms(s, 500);
	assert_trace(s, "[  281] b: alarm raised: malformed message: ignoring erlmcp@a: it uses "
	                "cluster protocol version 104, but this node requires version 2; run the "
	                "same release on all nodes\n");
	sim_inject(s, 'a', 'c', (const uint8_t *)"\x01", 1);
	sim_run_ms(s, 500);
	assert_trace(s, "[  781] c: alarm raised: malformed message: ignoring erlmcp@a: it uses "
	                "cluster protocol version 1, but this node requires version 2; run the "
	                "same release on all nodes\n");
	sim_drop_link(s, 'a', 'b');
	sim_run_ms(s, 100);
	assert_trace(s, "[ 1280] b: alarm cleared: malformed message\n");
	assert_int_equal(sim_state(s, 'b'), CLUSTER_SERVING);
	sim_free(s);
}

TEST(invalid_configuration_is_rejected_with_reason)
{
	struct sim *s = sim_new(3, NULL);
	struct sim_node *a = sim_node(s, 'a');
	struct cluster_config config = a->config;
	struct cluster *c;
	struct parse_error fault;

	config.quorum_size = 0;
	assert_int_equal(cluster_new(&config, &a->disk, 1, &fault, &c), ST_INVALID);
	assert_string_equal(fault.reason, "the quorum size must be from 1 to 1000");
	config = a->config;
	memcpy(config.expected[1], config.expected[0], NODE_NAME_MAX);
	assert_int_equal(cluster_new(&config, &a->disk, 1, &fault, &c), ST_INVALID);
	config = a->config;
	config.detection_us = config.heartbeat_interval_us;
	assert_int_equal(cluster_new(&config, &a->disk, 1, &fault, &c), ST_INVALID);
	config = a->config;
	a->disk.state = IDENTITY_BOOTSTRAPPED;
	assert_int_equal(cluster_new(&config, &a->disk, 1, &fault, &c), ST_INVALID);
	a->disk.cluster_id = 1;
	a->disk.promise_max_ms = 299;
	assert_int_equal(cluster_new(&config, &a->disk, 1, &fault, &c), ST_INVALID);
	assert_string_equal(
	    fault.reason,
	    "election timeouts exceed the limit set when this cluster was bootstrapped: lower "
	    "election_ms and election_max_ms, or the setting that they are derived from");
	sim_free(s);
}
