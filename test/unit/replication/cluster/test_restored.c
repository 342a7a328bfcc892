/* A restored cluster of one voter, a, that waits for its seeds (replication/cluster/restored.h). */
#include "sim_cluster.h"
#include "testing.h"

enum { SETTLE_MS = 3000, REGROWTH_MS = 6000, DEFAULT_QUORUM_SIZE = 3 };

static const char letters[] = "abcdefg";

/* Make a stopped cluster of a alone look as after a restore or recovery. After the seeds
 * comes one more node, which asks to join. */
static struct sim *prepare(size_t n_seeds, enum cluster_origin origin)
{
	const struct sim_options options = {.seed = 1, .initial_members = 1};
	struct sim *s = sim_new(n_seeds + 1, &options);
	struct identity *disk = &sim_node(s, 'a')->disk;
	char seeds[sizeof letters] = "";

	sim_start(s, "a");
	sim_await(s, "a", CLUSTER_SERVING, SETTLE_MS);
	sim_kill(s, 'a');
	disk->state = IDENTITY_ADMITTED;
	disk->cluster_id = identity_derive_cluster_id(disk->cluster_id, origin, 1);
	disk->recovering = true;
	memcpy(seeds, letters, n_seeds);
	for (size_t i = 0; i < s->n; i++) {
		struct sim_node *node = &s->nodes[i];

		if (i < n_seeds)
			sim_set_seed_nodes(s, sim_letter(node), seeds);
		node->raft.votes_as_learner = true;
		node->config.quorum_size = DEFAULT_QUORUM_SIZE;
		node->config.quorum_size_is_default = true;
		node->config.join = i < n_seeds ? JOIN_NONE : JOIN_VOTER;
	}
	return s;
}

static unsigned voter_count(struct sim *s)
{
	struct cluster_status status;

	sim_status(s, 'a', &status);
	return status.configured;
}

static void assert_nobody_serves(struct sim *s)
{
	for (int ms = 0; ms < REGROWTH_MS; ms++) {
		sim_run_ms(s, 1);
		for (size_t i = 0; i < s->n; i++) {
			if (s->nodes[i].running)
				assert_false(sim_may_serve(s, sim_letter(&s->nodes[i])));
		}
	}
}

/* Start one seed after another, and check that the one that makes a majority starts the service. */
static void assert_serves_with_majority(struct sim *s, unsigned n_seeds)
{
	char started[sizeof letters] = "";

	for (unsigned i = 0; i < n_seeds / 2; i++) {
		started[i] = letters[i];
		sim_start(s, &started[i]);
		assert_nobody_serves(s);
		assert_int_equal(voter_count(s), i + 1);
	}
	started[n_seeds / 2] = letters[n_seeds / 2];
	sim_start(s, &started[n_seeds / 2]);
	sim_await(s, started, CLUSTER_SERVING, REGROWTH_MS);
	assert_int_equal(voter_count(s), n_seeds / 2 + 1);
	sim_free(s);
}

TEST(serves_once_majority_of_seeds_has_joined)
{
	for (unsigned n_seeds = 2; n_seeds <= 7; n_seeds++)
		assert_serves_with_majority(prepare(n_seeds, ORIGIN_RESTORE), n_seeds);
}

TEST(join_setting_and_explicit_quorum_size_change_nothing)
{
	for (unsigned size = 2; size <= 5; size++) {
		struct sim *s = prepare(5, ORIGIN_RESTORE);

		for (size_t i = 0; i < s->n; i++) {
			s->nodes[i].config.quorum_size = size;
			s->nodes[i].config.quorum_size_is_default = false;
			s->nodes[i].config.join = JOIN_VOTER;
		}
		assert_serves_with_majority(s, 5);
	}
}

TEST(waiting_node_says_what_it_needs_and_never_shuts_down)
{
	struct sim *s = prepare(5, ORIGIN_RESTORE);
	struct cluster_status status;

	sim_start(s, "ac");
	assert_nobody_serves(s);
	for (const char *node = "ac"; *node != '\0'; node++) {
		sim_status(s, *node, &status);
		assert_string_equal(
		    status.reason,
		    "the restored cluster serves once 3 of its 5 seeds have joined, or alone with "
		    "ERLMCP_QUORUM_SIZE=1; waiting for 1 of these to start with an empty data "
		    "directory: erlmcp@b, erlmcp@d, erlmcp@e");
		assert_int_equal(status.needed, 3);
		assert_int_equal(status.countdown_left_us, -1);
		assert_false(status.quorum_mismatch);
	}
	sim_free(s);
}

TEST(wait_outlasts_restarts_and_changes_of_leader)
{
	struct sim *s = prepare(7, ORIGIN_RESTORE);

	sim_start(s, "abc");
	assert_nobody_serves(s);
	sim_kill(s, 'a');
	sim_kill(s, 'b');
	sim_start(s, "b");
	assert_nobody_serves(s);
	assert_int_not_equal(sim_leader(s), 0);
	sim_start(s, "ad");
	sim_await(s, "abcd", CLUSTER_SERVING, REGROWTH_MS);
	sim_free(s);
}

TEST(seed_that_loses_its_disk_counts_once)
{
	struct sim *s = prepare(7, ORIGIN_RESTORE);

	sim_start(s, "abc");
	assert_nobody_serves(s);
	sim_kill(s, 'c');
	sim_wipe(s, 'c');
	sim_start(s, "c");
	assert_nobody_serves(s);
	assert_int_equal(voter_count(s), 3);
	sim_free(s);
}

TEST(standby_does_not_count)
{
	struct sim *s = prepare(3, ORIGIN_RESTORE);

	sim_node(s, 'b')->config.join = JOIN_STANDBY;
	sim_start(s, "ab");
	assert_nobody_serves(s);
	sim_free(s);
}

TEST(other_nodes_join_only_after_the_seeds)
{
	struct sim *s = prepare(3, ORIGIN_RESTORE);
	const char *text;

	sim_start(s, "ad");
	assert_nobody_serves(s);
	assert_int_equal(sim_request_change(s, PLAN_JOIN, 'd', 0, &text), ST_REFUSED);
	assert_non_null(strstr(text, "admits only its seeds"));
	sim_start(s, "b");
	sim_await(s, "abd", CLUSTER_SERVING, REGROWTH_MS);
	sim_free(s);
}

TEST(majority_of_seeds_cannot_be_removed_again)
{
	struct sim *s = prepare(3, ORIGIN_RESTORE);
	const char *text;

	sim_start(s, "ab");
	sim_await(s, "ab", CLUSTER_SERVING, REGROWTH_MS);
	sim_run_ms(s, SETTLE_MS);
	assert_int_equal(sim_request_change(s, PLAN_LEAVE, 'b', 0, &text), ST_REFUSED);
	sim_start(s, "c");
	sim_await(s, "abc", CLUSTER_SERVING, SETTLE_MS);
	sim_free(s);
}

TEST(quorum_size_of_one_serves_alone)
{
	struct sim *s = prepare(3, ORIGIN_RESTORE);

	sim_node(s, 'a')->config.quorum_size = 1;
	sim_node(s, 'a')->config.quorum_size_is_default = false;
	sim_start(s, "a");
	sim_await(s, "a", CLUSTER_SERVING, SETTLE_MS);
	sim_free(s);
}

TEST(recovered_node_serves_alone)
{
	struct sim *s = prepare(5, ORIGIN_RECOVERY);

	sim_start(s, "a");
	sim_await(s, "a", CLUSTER_SERVING, SETTLE_MS);
	sim_free(s);
}
