/* Growth of a single node, a, to three. The simulation checks after every step that at most one
 * node holds a lease. */
#include "node_fixture.h"
#include "replication/cluster/internal.h"
#include "sim_cluster.h"
#include "testing.h"

enum { GROWTH_MS = 1400, SETTLE_MS = 3000 };
/* The first join begins after 500 ms, and the leader takes one step every 100 ms. */
enum { FIRST_FAULT_MS = 430, FAULT_STEP_MS = 100 };

/* Run a alone and stop it. Then configure all nodes as the membership guide says. */
static struct sim *prepare_growth(void)
{
	const struct sim_options options = {.seed = 1, .initial_members = 1};
	struct sim *s = sim_new(3, &options);

	sim_start(s, "a");
	sim_await(s, "a", CLUSTER_SERVING, SETTLE_MS);
	sim_kill(s, 'a');
	for (const char *node = "abc"; *node != '\0'; node++) {
		struct cluster_config *config = &sim_node(s, *node)->config;

		sim_set_seed_nodes(s, *node, "abc");
		sim_node(s, *node)->raft.votes_as_learner = true;
		config->quorum_size = 3;
		config->quorum_size_is_default = true;
		config->join = *node == 'a' ? JOIN_NONE : JOIN_VOTER;
	}
	sim_trace_clear(s);
	return s;
}

/* Start a with its seeds, and let it listen to them in vain. */
static struct sim *start_sole_voter(void)
{
	struct sim *s = prepare_growth();

	sim_start(s, "a");
	sim_await(s, "a", CLUSTER_FENCED, SETTLE_MS);
	return s;
}

static unsigned member_count(struct sim *s)
{
	struct cluster_status status;
	unsigned n = 0;

	sim_status(s, 'a', &status);
	for (size_t i = 0; i < status.n_members; i++)
		n += status.members[i].member;
	return n;
}

static unsigned voter_count(struct sim *s)
{
	struct cluster_status status;

	sim_status(s, 'a', &status);
	return status.configured;
}

static void assert_never_serves(struct sim *s, char node)
{
	for (int ms = 0; ms < SETTLE_MS; ms++) {
		sim_run_ms(s, 1);
		assert_int_not_equal(sim_state(s, node), CLUSTER_SERVING);
		assert_int_not_equal(sim_state(s, node), CLUSTER_DEGRADED);
	}
}

static void assert_admits_nobody(struct sim *s, const char *started)
{
	sim_start(s, started);
	sim_run_ms(s, 2 * SETTLE_MS);
	assert_int_equal(member_count(s), 1);
}

TEST(sole_voter_with_seeds_serves_only_with_second_voter)
{
	struct sim *s = start_sole_voter();
	struct cluster_status status;

	assert_never_serves(s, 'a');
	sim_status(s, 'a', &status);
	assert_non_null(
	    strstr(status.reason, "no other has joined yet, or its data is an old copy"));
	assert_non_null(strstr(status.remedy, "safe only if no other node has ever joined"));
	assert_false(status.quorum_mismatch);
	sim_start(s, "bc");
	for (int ms = 0; ms < GROWTH_MS; ms++) {
		sim_run_ms(s, 1);
		if (sim_may_serve(s, 'a'))
			assert_true(voter_count(s) > 1);
	}
	assert_int_equal(voter_count(s), 3);
	sim_partition(s, "a|bc");
	sim_await(s, "a", CLUSTER_FENCED, SETTLE_MS);
	sim_await(s, "bc", CLUSTER_DEGRADED, SETTLE_MS);
	sim_free(s);
}

TEST(node_without_seeds_admits_nobody_whatever_its_quorum_size)
{
	for (int is_default = 0; is_default <= 1; is_default++) {
		struct sim *s = prepare_growth();
		const char *text;

		sim_set_seed_nodes(s, 'a', "a");
		sim_node(s, 'a')->config.quorum_size = 1;
		sim_node(s, 'a')->config.quorum_size_is_default = is_default;
		assert_admits_nobody(s, "abc");
		assert_true(sim_may_serve(s, 'a'));
		assert_int_equal(sim_request_change(s, PLAN_STANDBY, 'b', 0, &text), ST_REFUSED);
		assert_non_null(strstr(text, "ERLMCP_SEED_NODES"));
		sim_free(s);
	}
}

TEST(node_without_seeds_promotes_no_standby)
{
	struct sim *s = start_sole_voter();
	const char *text;

	sim_node(s, 'b')->config.join = JOIN_STANDBY;
	sim_start(s, "b");
	sim_run_ms(s, SETTLE_MS);
	assert_int_equal(member_count(s), 2);
	sim_kill(s, 'a');
	sim_set_seed_nodes(s, 'a', "a");
	sim_node(s, 'a')->config.quorum_size = 1;
	sim_start(s, "a");
	sim_await(s, "a", CLUSTER_SERVING, SETTLE_MS);
	assert_int_equal(sim_request_change(s, PLAN_PROMOTE, 'b', 0, &text), ST_REFUSED);
	assert_int_equal(sim_request_change(s, PLAN_REPLACE, 'b', 'a', &text), ST_REFUSED);
	sim_free(s);
}

TEST(sole_voter_listens_to_silent_seed_before_it_admits)
{
	struct sim *s = prepare_growth();
	const int64_t listening_ms = sim_node(s, 'a')->config.promise_max_us / 1000;

	sim_start(s, "ab");
	sim_run_ms(s, listening_ms - 50);
	assert_int_equal(member_count(s), 1);
	sim_await(s, "ab", CLUSTER_SERVING, SETTLE_MS);
	sim_free(s);
}

TEST(slow_join_is_no_minority)
{
	struct node_fixture f;
	struct cluster_status status;

	fixture_open(&f, 2, 3, true);
	f.view.members[1].voter = false;
	f.view.n_voters = 1;
	f.view.plan = (struct raft_plan){PLAN_JOIN, 99, f.view.members[1].id, 0};
	for (int step = 0; step < 1000 && cluster_state(f.c) != CLUSTER_FENCED; step++) {
		struct wire_heartbeat heartbeat;

		f.now_us += IDLE_TICK_US;
		heartbeat = fixture_make_heartbeat(&f, 'b');
		fixture_recv_heartbeat(&f, 'b', 1, &heartbeat);
	}
	cluster_status(f.c, &f.view, f.now_us, &status);
	assert_int_equal(status.state, CLUSTER_FENCED);
	assert_int_equal(status.countdown_left_us, -1);
	fixture_link_event(&f, CLUSTER_LINK_DOWN, 'b', 1);
	f.now_us += f.c->config.detection_us;
	fixture_tick(&f);
	cluster_status(f.c, &f.view, f.now_us, &status);
	assert_true(status.countdown_left_us > 0);
	fixture_close(&f);
}

TEST(explicit_quorum_size_prevents_admission_without_lease)
{
	struct sim *s = prepare_growth();

	sim_node(s, 'a')->config.quorum_size_is_default = false;
	assert_admits_nobody(s, "abc");
	sim_free(s);
}

TEST(sole_voter_that_is_told_to_join_admits_nobody)
{
	struct sim *s = prepare_growth();

	sim_node(s, 'a')->config.join = JOIN_VOTER;
	assert_admits_nobody(s, "abc");
	sim_free(s);
}

TEST(sole_voter_admits_nobody_while_seed_is_in_another_cluster)
{
	struct sim *s = prepare_growth();

	sim_set_seed_nodes(s, 'b', "b");
	sim_node(s, 'b')->config.join = JOIN_NONE;
	sim_start(s, "b");
	sim_await(s, "b", CLUSTER_FENCED, SETTLE_MS);
	assert_admits_nobody(s, "ac");
	sim_kill(s, 'b');
	assert_admits_nobody(s, "");
	sim_wipe(s, 'b');
	sim_set_seed_nodes(s, 'b', "abc");
	sim_start(s, "b");
	sim_await(s, "ac", CLUSTER_SERVING, SETTLE_MS);
	sim_free(s);
}

TEST(standby_of_sole_voter_is_fenced_when_cut_off)
{
	struct sim *s = prepare_growth();

	sim_node(s, 'a')->config.quorum_size = 1;
	sim_node(s, 'a')->config.quorum_size_is_default = false;
	sim_node(s, 'b')->config.quorum_size = 1;
	sim_node(s, 'b')->config.join = JOIN_STANDBY;
	sim_start(s, "ab");
	sim_await(s, "ab", CLUSTER_SERVING, SETTLE_MS);
	sim_partition(s, "a|b");
	sim_await(s, "b", CLUSTER_FENCED, SIM_DETECTION_US / 1000);
	sim_free(s);
}

TEST(two_voters_need_each_other_and_cannot_shrink)
{
	struct sim *s = start_sole_voter();
	const char *text;

	sim_start(s, "b");
	sim_run_ms(s, GROWTH_MS);
	assert_int_equal(voter_count(s), 2);
	assert_int_equal(sim_request_change(s, PLAN_LEAVE, 'b', 0, &text), ST_REFUSED);
	assert_int_equal(sim_request_change(s, PLAN_DEMOTE, 'b', 0, &text), ST_REFUSED);
	sim_partition(s, "a|bc");
	sim_await(s, "ab", CLUSTER_FENCED, SETTLE_MS);
	sim_free(s);
}

TEST(removed_standby_does_not_put_sole_voter_in_doubt)
{
	struct sim *s = start_sole_voter();
	const char *text;

	sim_node(s, 'b')->config.join = JOIN_STANDBY;
	sim_start(s, "b");
	sim_run_ms(s, SETTLE_MS);
	assert_int_equal(sim_request_change(s, PLAN_REPLACE, 'b', 'a', &text), ST_REFUSED);
	assert_int_equal(sim_request_change(s, PLAN_LEAVE, 'b', 0, &text), ST_OK);
	sim_await(s, "b", CLUSTER_STOPPED, SETTLE_MS);
	sim_start(s, "c");
	sim_await(s, "ac", CLUSTER_SERVING, SETTLE_MS);
	sim_free(s);
}

/* The Raft model cannot represent diverged logs, so the tests of an old disk use a single node.
 * It has been recovered, so it serves as soon as it is trusted. */
static void open_sole_voter(struct node_fixture *f)
{
	fixture_open(f, 3, 3, true);
	f->c->identity.recovering = true;
	f->c->had_other_voters = false;
	f->c->growth = GROWTH_IN_DOUBT;
	f->c->config.quorum_size_is_default = true;
	f->view.n_members = 1;
	f->view.n_voters = 1;
	fixture_tick(f);
	assert_true(cluster_in_minority(f->c, &f->view));
}

static bool is_quorum_after_waiting(struct node_fixture *f)
{
	const int64_t end_us = f->now_us + f->c->config.promise_max_us;

	while (f->now_us < end_us) {
		f->now_us += IDLE_TICK_US;
		fixture_tick(f);
	}
	return !cluster_in_minority(f->c, &f->view);
}

TEST(copy_of_disk_from_before_growth_does_not_serve)
{
	struct wire_heartbeat heartbeat;
	struct node_fixture f;

	open_sole_voter(&f);
	heartbeat = fixture_make_heartbeat(&f, 'b');
	heartbeat.leader_id = 0;
	heartbeat.commit = f.view.last_stored + 1;
	fixture_recv_heartbeat(&f, 'b', 1, &heartbeat);
	assert_false(is_quorum_after_waiting(&f));
	fixture_close(&f);
}

TEST(report_of_another_leader_ends_service)
{
	struct wire_heartbeat heartbeat;
	struct node_fixture f;

	open_sole_voter(&f);
	assert_true(is_quorum_after_waiting(&f));
	heartbeat = fixture_make_heartbeat(&f, 'b');
	heartbeat.echo_us = f.now_us;
	heartbeat.leader_id = 3;
	heartbeat.commit = 0;
	fixture_recv_heartbeat(&f, 'b', 1, &heartbeat);
	assert_true(cluster_in_minority(f.c, &f.view));
	assert_false(is_quorum_after_waiting(&f));
	fixture_close(&f);
}

TEST(unlisted_peer_suspends_service_and_is_ignored)
{
	struct wire_heartbeat heartbeat;
	struct node_fixture f;

	open_sole_voter(&f);
	assert_true(is_quorum_after_waiting(&f));
	assert_int_equal(fixture_sent_heartbeat(&f, 'b').lease_left_us, 0);
	heartbeat = fixture_make_heartbeat(&f, 'b');
	heartbeat.leader_id = 0;
	fixture_recv_heartbeat(&f, 'b', 1, &heartbeat);
	assert_true(cluster_in_minority(f.c, &f.view));
	assert_int_equal(cluster_peer_id(f.c, "erlmcp@b"), 0);
	assert_true(is_quorum_after_waiting(&f));
	fixture_close(&f);
}

TEST(serving_leader_fences_old_copy_durably)
{
	struct wire_heartbeat heartbeat;
	struct node_fixture f;

	open_sole_voter(&f);
	heartbeat = fixture_make_heartbeat(&f, 'b');
	heartbeat.role = ROLE_LEADER;
	heartbeat.leader_id = 2;
	heartbeat.term--;
	heartbeat.lease_left_us = 1000;
	fixture_recv_heartbeat(&f, 'b', 1, &heartbeat);
	assert_int_equal(cluster_identity(f.c)->conflict_index, f.view.commit);
	fixture_close(&f);
}

TEST(pause_does_not_count_as_listening)
{
	struct node_fixture f;

	open_sole_voter(&f);
	f.now_us += 2 * f.c->config.promise_max_us;
	fixture_tick(&f);
	assert_true(cluster_in_minority(f.c, &f.view));
	assert_true(is_quorum_after_waiting(&f));
	fixture_close(&f);
}

TEST(survivor_of_former_cluster_does_not_stop_recovered_node)
{
	struct wire_heartbeat heartbeat;
	struct node_fixture f;

	open_sole_voter(&f);
	f.c->identity.cluster_id =
	    identity_derive_cluster_id(f.c->identity.cluster_id, ORIGIN_RECOVERY, 0);
	heartbeat = fixture_make_heartbeat(&f, 'b');
	fixture_recv_heartbeat(&f, 'b', 1, &heartbeat);
	assert_true(is_quorum_after_waiting(&f));
	fixture_close(&f);
}

TEST(growth_completes_if_joining_node_loses_its_disk)
{
	for (int ms = FIRST_FAULT_MS; ms < GROWTH_MS; ms += FAULT_STEP_MS / 2) {
		struct sim *s = start_sole_voter();

		sim_start(s, "b");
		sim_run_ms(s, ms);
		sim_kill(s, 'b');
		sim_run_ms(s, FAULT_STEP_MS);
		if (voter_count(s) == 1) {
			sim_wipe(s, 'b');
			sim_start(s, "bc");
			sim_await(s, "abc", CLUSTER_SERVING, 2 * SETTLE_MS);
			sim_run_ms(s, SETTLE_MS);
			assert_int_equal(voter_count(s), 3);
		}
		sim_free(s);
	}
}

TEST(growth_completes_after_partition_at_any_moment)
{
	static const char *const partitions[] = {"a|bc", "b|ac", "c|ab"};

	for (int ms = FIRST_FAULT_MS; ms < GROWTH_MS; ms += FAULT_STEP_MS) {
		for (size_t i = 0; i < 3; i++) {
			struct sim *s = start_sole_voter();

			sim_start(s, "bc");
			sim_run_ms(s, ms);
			sim_partition(s, partitions[i]);
			sim_run_ms(s, GROWTH_MS);
			sim_heal(s);
			sim_run_ms(s, SETTLE_MS);
			sim_await(s, "abc", CLUSTER_SERVING, SETTLE_MS);
			assert_int_equal(voter_count(s), 3);
			sim_free(s);
		}
	}
}

TEST(lost_disk_at_any_moment_never_lets_second_cluster_serve)
{
	static const char *const victims[] = {"a", "b", "c"};

	for (int ms = FIRST_FAULT_MS; ms < GROWTH_MS; ms += FAULT_STEP_MS) {
		for (size_t i = 0; i < 3; i++) {
			struct sim *s = start_sole_voter();
			const uint64_t cluster_id = sim_node(s, 'a')->disk.cluster_id;

			sim_start(s, "bc");
			sim_run_ms(s, ms);
			sim_kill(s, victims[i][0]);
			sim_wipe(s, victims[i][0]);
			sim_start(s, victims[i]);
			sim_run_ms(s, SETTLE_MS);
			for (const char *node = "abc"; *node != '\0'; node++) {
				if (sim_may_serve(s, *node))
					assert_int_equal(sim_node(s, *node)->disk.cluster_id,
					                 cluster_id);
			}
			sim_free(s);
		}
	}
}
