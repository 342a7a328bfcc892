/* Tests that a node's expected members determine which cluster may admit it, since names and
 * addresses can be reused. */
#include <string.h>

#include "replication/cluster/wire.h"
#include "sim_cluster.h"
#include "testing.h"

static const char *reply_text;

static bool trace_contains(struct sim *s, const char *text)
{
	return strstr(sim_trace(s), text) != NULL;
}

/* Bootstrap a cluster of a, b and c, then kill and wipe c so that a new node can reuse its name.
 * Nodes c, d and e are left stopped and configured to expect the members in `expected`. */
static struct sim *setup_reused_name(const char *expected)
{
	const struct sim_options options = {.seed = 1, .initial_members = 3};
	struct sim *s = sim_new(5, &options);

	sim_start(s, "abc");
	sim_await(s, "abc", CLUSTER_SERVING, 2000);
	sim_kill(s, 'c');
	sim_wipe(s, 'c');
	sim_run_ms(s, 500);
	for (const char *node = "cde"; *node != '\0'; node++)
		sim_set_seed_nodes(s, *node, expected);
	sim_trace_clear(s);
	return s;
}

TEST(node_of_other_cluster_is_not_admitted_under_reused_name)
{
	struct sim *s = setup_reused_name("cde");

	sim_start(s, "c");
	sim_run_ms(s, 3000);
	assert_int_equal(sim_state(s, 'c'), CLUSTER_FORMING);
	assert_false(trace_contains(s, "admits c"));
	for (const char *node = "abc"; *node != '\0'; node++) {
		char alarm[] = "?: alarm raised: different expected members: erlmcp@c is not "
		               "admitted: its seeds (erlmcp@d, erlmcp@e) include no member of the "
		               "cluster (erlmcp@a, erlmcp@b";

		alarm[0] = *node;
		assert_true(trace_contains(s, alarm));
	}
	sim_start(s, "de");
	sim_await(s, "cde", CLUSTER_SERVING, 3000);
	assert_true(sim_node(s, 'c')->disk.cluster_id == sim_node(s, 'd')->disk.cluster_id);
	assert_true(sim_node(s, 'c')->disk.cluster_id != sim_node(s, 'a')->disk.cluster_id);
	assert_int_equal(sim_state(s, 'a'), CLUSTER_DEGRADED);
	assert_true(
	    trace_contains(s, "a: alarm raised: name used by another cluster: erlmcp@c is in "));
	assert_false(trace_contains(s, "c: alarm raised: name used by another cluster"));
	assert_false(trace_contains(s, "split brain"));
	assert_false(trace_contains(s, "cluster resolve"));
	sim_free(s);
}

/* Inject the invitation that a leader would send if its release did not check expected members. */
TEST(node_rejects_invitation_from_unexpected_cluster)
{
	struct sim *s = setup_reused_name("cde");
	const struct identity *a = &sim_node(s, 'a')->disk;
	const struct wire_header head = {.type = WIRE_JOIN,
	                                 .cluster_id = a->cluster_id,
	                                 .raft_id = a->raft_id,
	                                 .boot_count = a->boot,
	                                 .run_id = 1,
	                                 .identity = a->state};
	const struct wire_join join = {sim_node(s, 'c')->disk.raft_id, a->promise_max_ms};
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_header(&b, &head);
	wire_put_join(&b, &join);
	assert_int_equal(buf_status(&b), ST_OK);
	sim_start(s, "c");
	for (int i = 0; i < 100; i++) {
		sim_run_ms(s, 10);
		sim_inject(s, 'a', 'c', b.base, b.len);
	}
	assert_int_equal(sim_state(s, 'c'), CLUSTER_FORMING);
	assert_int_equal(sim_node(s, 'c')->disk.state, IDENTITY_EMPTY);
	buf_close(&b);
	sim_free(s);
}

/* Node d expects c, which shares only its name with a member of the cluster. */
TEST(node_expecting_no_member_cannot_join)
{
	struct sim *s = setup_reused_name("cde");

	sim_node(s, 'c')->config.join = JOIN_VOTER;
	sim_node(s, 'd')->config.join = JOIN_VOTER;
	sim_start(s, "cd");
	sim_run_ms(s, 500);
	/* make the leader connect to d */
	sim_inject(s, 'd', sim_leader(s), (const uint8_t *)"?", 1);
	sim_run_ms(s, 2000);
	assert_int_equal(sim_request_change(s, PLAN_JOIN, 'd', 0, &reply_text), ST_REFUSED);
	assert_non_null(strstr(reply_text, "erlmcp@d has no member of this cluster as a seed node: "
	                                   "add members to its ERLMCP_SEED_NODES"));
	assert_int_equal(sim_request_change(s, PLAN_REPLACE, 'd', 'c', &reply_text), ST_REFUSED);
	assert_false(trace_contains(s, "admits"));
	assert_int_equal(sim_state(s, 'c'), CLUSTER_FORMING);
	assert_int_equal(sim_state(s, 'd'), CLUSTER_FORMING);
	sim_free(s);
}

/* Without a majority, nobody can admit the node, so its reason stays the same. */
TEST(node_that_asks_to_join_is_not_told_to_run_a_command)
{
	struct sim *s = setup_reused_name("abd");
	struct cluster_status status;

	sim_kill(s, 'b');
	sim_node(s, 'd')->config.join = JOIN_VOTER;
	sim_start(s, "d");
	sim_run_ms(s, 3000);
	sim_status(s, 'd', &status);
	assert_string_equal(status.reason,
	                    "erlmcp@a belongs to a cluster; waiting for admission (ERLMCP_JOIN)");
	sim_free(s);
}

/* Node c expects b, which is still a member, and d and e, which are not. */
TEST(one_expected_member_suffices_to_rejoin_with_empty_disk)
{
	struct sim *s = setup_reused_name("bcde");

	sim_start(s, "c");
	sim_await(s, "abc", CLUSTER_SERVING, 5000);
	assert_false(trace_contains(s, "alarm"));
	sim_free(s);
}

/* The operator corrects the node's list of expected members. */
TEST(alarm_clears_when_expected_members_are_corrected)
{
	struct sim *s = setup_reused_name("cde");

	sim_start(s, "c");
	sim_run_ms(s, 1000);
	assert_true(trace_contains(s, "a: alarm raised: different expected members"));
	sim_kill(s, 'c');
	sim_set_seed_nodes(s, 'c', "abc");
	sim_start(s, "c");
	sim_await(s, "abc", CLUSTER_SERVING, 5000);
	assert_true(trace_contains(s, "a: alarm cleared: different expected members"));
	assert_true(trace_contains(s, "b: alarm cleared: different expected members"));
	sim_free(s);
}

/* Node d has just been admitted: the leader has contacted it, but its log contains no configuration
 * yet. */
TEST(node_without_configuration_raises_no_mismatch_alarm)
{
	const struct sim_options options = {.seed = 1, .initial_members = 3};
	struct sim *s = sim_new(5, &options);

	for (const char *node = "de"; *node != '\0'; node++) {
		sim_set_seed_nodes(s, *node, "abcde");
		sim_node(s, *node)->config.join = JOIN_VOTER;
	}
	sim_start(s, "abcd");
	sim_await(s, "abcd", CLUSTER_SERVING, 5000);
	sim_partition(s, "abc|de");
	sim_node(s, 'd')->raft.last = 0;
	sim_node(s, 'd')->raft.commit = 0;
	sim_trace_clear(s);
	sim_start(s, "e");
	sim_run_ms(s, 100);
	assert_true(trace_contains(s, "d: e connected"));
	assert_false(trace_contains(s, "different expected members"));
	sim_free(s);
}

/* The hosts of c and d swap addresses, and therefore node names, but keep their disks. */
TEST(nodes_keep_cluster_id_after_swapping_addresses)
{
	const struct sim_options options = {.seed = 1, .quorum_size = 3};
	struct sim *s = sim_new(6, &options);
	struct sim_node *c = sim_node(s, 'c');
	struct sim_node *d = sim_node(s, 'd');
	struct identity disk;
	struct sim_raft raft;
	uint64_t ids[2];

	for (const char *node = "abc"; *node != '\0'; node++)
		sim_set_seed_nodes(s, *node, "abc");
	for (const char *node = "def"; *node != '\0'; node++)
		sim_set_seed_nodes(s, *node, "def");
	sim_start(s, "abcdef");
	sim_await(s, "abcdef", CLUSTER_SERVING, 3000);
	ids[0] = c->disk.cluster_id;
	ids[1] = d->disk.cluster_id;
	sim_kill(s, 'c');
	sim_kill(s, 'd');
	disk = c->disk;
	raft = c->raft;
	c->disk = d->disk;
	c->raft = d->raft;
	d->disk = disk;
	d->raft = raft;
	sim_set_seed_nodes(s, 'c', "cef");
	sim_set_seed_nodes(s, 'd', "abd");
	sim_trace_clear(s);
	sim_start(s, "cd");
	sim_run_ms(s, 3000);
	assert_true(c->disk.cluster_id == ids[1] && d->disk.cluster_id == ids[0]);
	for (const char *node = "ab"; *node != '\0'; node++)
		assert_true(sim_node(s, *node)->disk.cluster_id == ids[0] &&
		            sim_state(s, *node) == CLUSTER_DEGRADED);
	for (const char *node = "ef"; *node != '\0'; node++)
		assert_true(sim_node(s, *node)->disk.cluster_id == ids[1] &&
		            sim_state(s, *node) == CLUSTER_DEGRADED);
	assert_false(trace_contains(s, "admits") || trace_contains(s, "cluster resolve"));
	assert_true(
	    trace_contains(s, "a: alarm raised: name used by another cluster: erlmcp@c is in"));
	assert_true(
	    trace_contains(s, "e: alarm raised: name used by another cluster: erlmcp@d is in"));
	sim_free(s);
}
