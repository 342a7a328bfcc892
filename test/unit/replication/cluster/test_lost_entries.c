/* Tests for what a node concludes from the log lengths that its peers report. */
#include "node_fixture.h"
#include "replication/cluster/vote_delay.h"
#include "testing.h"

static void report(struct node_fixture *f, enum cluster_state state, uint64_t stored,
                   uint64_t commit)
{
	struct wire_heartbeat heartbeat = fixture_make_heartbeat(f, 'b');

	heartbeat.state = state;
	heartbeat.last_stored = stored;
	heartbeat.commit = commit;
	heartbeat.lease_left_us = 0;
	fixture_recv_heartbeat(f, 'b', 1, &heartbeat);
}

static void restart_peer(struct node_fixture *f)
{
	f->run_id++;
	f->peer_restarts++;
}

static bool is_trusted(const struct node_fixture *f)
{
	return cluster_peer_id(f->c, "erlmcp@b") != 0;
}

/* Return true if a follower trusts the former leader, which had stored 110 entries and committed
 * 100, after it restarts with this report. */
static bool is_trusted_after_restart(enum cluster_state state, uint64_t stored, uint64_t commit)
{
	struct node_fixture f;
	bool trusted;

	fixture_open(&f, 3, 2, false);
	report(&f, CLUSTER_SERVING, 110, 100);
	restart_peer(&f);
	report(&f, state, stored, commit);
	trusted = is_trusted(&f);
	fixture_close(&f);
	return trusted;
}

TEST(follower_detects_that_leader_lost_committed_entries)
{
	assert_false(is_trusted_after_restart(CLUSTER_SYNCING, 99, 1));
	assert_false(is_trusted_after_restart(CLUSTER_SYNCING, 0, 0));
	assert_true(is_trusted_after_restart(CLUSTER_SYNCING, 100, 1));
}

TEST(peer_that_installs_a_snapshot_is_trusted)
{
	assert_true(is_trusted_after_restart(CLUSTER_SYNCING, 0, 90));
}

TEST(peer_that_serves_with_a_quorum_is_not_reset)
{
	assert_true(is_trusted_after_restart(CLUSTER_DEGRADED, 50, 50));
}

TEST(leader_requires_entries_acknowledged_in_its_term)
{
	struct node_fixture f;

	fixture_open(&f, 3, 2, true);
	f.view.commit = 100;
	f.view.members[1].match = 105;
	report(&f, CLUSTER_SERVING, 100, 100);
	restart_peer(&f);
	report(&f, CLUSTER_SYNCING, 104, 100);
	assert_false(is_trusted(&f));
	/* The operator attaches the right disk. */
	restart_peer(&f);
	report(&f, CLUSTER_SYNCING, 105, 100);
	assert_true(is_trusted(&f));
	fixture_close(&f);
}

TEST(vote_is_delayed_for_a_bounded_time)
{
	struct node_fixture f;
	int64_t end_us;

	fixture_open(&f, 3, 2, false);
	end_us = f.now_us + 2 * (int64_t)cluster_identity(f.c)->promise_max_ms * 1000;
	f.view.last_stored = 90;
	assert_false(vote_delay_applies(f.c, &f.view, 5, 90, f.now_us));
	for (; f.now_us < end_us; f.now_us += 50000) {
		report(&f, CLUSTER_SYNCING, 100, 1);
		assert_true(vote_delay_applies(f.c, &f.view, 5, 99, f.now_us));
		assert_false(vote_delay_applies(f.c, &f.view, 5, 100, f.now_us));
		assert_false(vote_delay_applies(f.c, &f.view, 6, 99, f.now_us));
	}
	report(&f, CLUSTER_SYNCING, 100, 1);
	assert_false(vote_delay_applies(f.c, &f.view, 5, 99, f.now_us));
	fixture_close(&f);
}
