/* Tests for a leader that lacks committed entries, because a disk was rolled back. */
#include "raft_cluster.h"
#include "testing.h"

enum { WAIT_MS = 20000, FEW = 3, MANY = 80 /* enough to compact the log */ };

static struct raft_cluster rc;
static unsigned witness;

static void write_entries(unsigned n)
{
	static unsigned number;
	enum status st;

	assert_true(rc_run_until(&rc, rc_has_leader, 0, WAIT_MS));
	for (unsigned i = 0; i < n; i++)
		assert_true(rc_wait(
		    &rc, rc_create_session(&rc, (unsigned)rc_leader(&rc), ++number, &st), WAIT_MS));
	rc_run_ms(&rc, 1500);
}

static void restart(unsigned node)
{
	rc_stop(&rc, node);
	rc_start(&rc, node);
}

/* Leave the stopped witness as the only node with `lost` entries, which span `elections` further
 * terms, and let the other two commit `later` entries without them. */
static void diverge(unsigned lost, unsigned elections, unsigned later)
{
	struct disk copy;
	unsigned victim;
	unsigned absent;

	rc_init(&rc, 3, 1);
	rc.config.snapshot_threshold = 32;
	rc.config.snapshot_trailing = 4;
	rc_start_all(&rc);
	write_entries(FEW);
	victim = (unsigned)rc_leader(&rc);
	witness = (victim + 1) % 3;
	absent = (victim + 2) % 3;
	rc_stop(&rc, absent);
	disk_init(&copy);
	disk_copy(&rc.nodes[victim].disk, &copy);
	write_entries(lost);
	for (unsigned i = 0; i < elections; i++) {
		restart((unsigned)rc_leader(&rc));
		write_entries(1);
	}
	rc_stop(&rc, witness);
	rc_stop(&rc, victim);
	disk_copy(&copy, &rc.nodes[victim].disk);
	disk_close(&copy);
	rc_start(&rc, victim);
	rc_start(&rc, absent);
	write_entries(later);
}

static void assert_witness_keeps_its_log(void)
{
	struct raft_view before;

	rc_start(&rc, witness);
	before = rc_view(&rc, witness);
	rc_run_ms(&rc, 3000);
	write_entries(FEW);
	assert_int_equal(rc_view(&rc, witness).dispute.leader_id, rc.nodes[rc_leader(&rc)].id);
	assert_int_equal(rc_view(&rc, witness).last_stored, before.last_stored);
	assert_int_equal(rc_view(&rc, witness).commit_term, before.commit_term);
	rc_close(&rc);
}

TEST(leader_with_shorter_log_is_disputed)
{
	diverge(FEW, 0, 0);
	assert_witness_keeps_its_log();
}

TEST(leader_with_longer_log_is_disputed)
{
	diverge(FEW, 0, 3 * FEW);
	assert_witness_keeps_its_log();
}

TEST(conflict_that_the_witness_has_compacted_is_found)
{
	diverge(MANY, 0, FEW);
	assert_witness_keeps_its_log();
}

TEST(conflict_that_the_leader_has_compacted_is_found)
{
	diverge(FEW, 0, MANY);
	restart((witness + 1) % 3);
	restart((witness + 2) % 3);
	write_entries(MANY);
	assert_witness_keeps_its_log();
}

TEST(node_that_is_only_behind_installs_the_snapshot)
{
	diverge(0, 0, MANY);
	rc_start(&rc, witness);
	assert_true(rc_run_until(&rc, rc_in_sync, witness, WAIT_MS));
	assert_int_equal(rc_view(&rc, witness).dispute.index, 0);
	rc_close(&rc);
}

static bool is_leader(struct raft_cluster *cluster, unsigned node)
{
	return rc_view(cluster, node).role == ROLE_LEADER;
}

TEST(majority_replaces_a_leader_that_it_disputes)
{
	diverge(FEW, 3, 3 * FEW);
	rc_start(&rc, witness);
	rc.blocked[(witness + 1) % 3][(witness + 2) % 3] = true;
	assert_true(rc_run_until(&rc, is_leader, witness, WAIT_MS));
	rc.blocked[(witness + 1) % 3][(witness + 2) % 3] = false;
	assert_true(rc_run_until(&rc, rc_has_other_leader, witness, WAIT_MS));
	write_entries(FEW);
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(rc_view(&rc, i).dispute.index != 0, i == witness);
	rc_close(&rc);
}
