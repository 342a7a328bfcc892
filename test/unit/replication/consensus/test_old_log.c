/* Tests, in virtual time, which logs are refused for their state version. */
#include "raft_cluster.h"
#include "replication/consensus/limits.h"
#include "testing.h"

enum { SETTLE_MS = 5000, OLD_ENTRIES = INFLIGHT_ENTRIES_MAX + 500 };

static struct raft_cluster rc;

static void commit_version(uint32_t version)
{
	enum status st;

	assert_true(rc_wait(&rc, rc_upgrade(&rc, 0, version, &st), SETTLE_MS));
}

static void start_at_first_version(void)
{
	rc_init(&rc, 1, 1);
	rc.config.min_state_version = STATE_VERSION_OLDEST;
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, SETTLE_MS));
	commit_version(STATE_VERSION_FIRST);
}

static enum status restart(unsigned index)
{
	rc_stop(&rc, index);
	rc.nodes[index].damaged = true; /* lets the start fail */
	rc_start(&rc, index);
	return rc.nodes[index].start_status;
}

static bool has_stored_entries(struct raft_cluster *cluster, unsigned index)
{
	return rc_view(cluster, index).last_stored > 100;
}

TEST(member_of_an_old_cluster_is_refused)
{
	start_at_first_version();
	assert_int_not_equal(restart(0), ST_OK);
	rc_close(&rc);
}

TEST(version_at_the_end_of_the_log_is_known_at_once)
{
	start_at_first_version();
	commit_version(STATE_VERSION_0_12);
	assert_int_equal(restart(0), ST_OK);
	assert_int_equal(consensus_loaded_state_version(rc.nodes[0].consensus), STATE_VERSION_0_12);
	rc_close(&rc);
}

TEST(new_member_resumes_copying_a_log_that_began_too_old)
{
	const struct rc_node *joiner;
	enum status st;

	start_at_first_version();
	for (unsigned n = 1; n <= OLD_ENTRIES; n++)
		assert_true(rc_wait(&rc, rc_create_session(&rc, 0, n, &st), SETTLE_MS));
	commit_version(STATE_VERSION_OLDEST);
	rc.byte_us = 1;
	joiner = rc_add_node(&rc);
	rc_start(&rc, joiner->index);
	st = consensus_add_learner(rc.nodes[0].consensus, joiner->id, joiner->name, rc_change_cb,
	                           &rc);
	assert_int_equal(st, ST_OK);
	assert_true(rc_run_until(&rc, has_stored_entries, joiner->index, SETTLE_MS));
	assert_true(rc_view(&rc, joiner->index).last_stored < OLD_ENTRIES);
	assert_int_equal(restart(joiner->index), ST_OK);
	assert_true(rc_run_until(&rc, rc_in_sync, joiner->index, SETTLE_MS));
	rc_close(&rc);
}
