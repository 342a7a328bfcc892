/* Tests for the commit checkpoint, which preserves a known committed index across restarts. */
#include <string.h>

#include "raft_cluster.h"
#include "replication/consensus/commit_checkpoint_format.h"
#include "replication/store/store.h"
#include "testing.h"

enum { SESSIONS = 30, WAIT_MS = 5000 };

static void start_populated_cluster(struct raft_cluster *rc, unsigned n, uint64_t seed)
{
	unsigned i;

	rc_init(rc, n, seed);
	rc_start_all(rc);
	assert_true(rc_run_until(rc, rc_has_leader, 0, WAIT_MS));
	for (i = 0; i < SESSIONS; i++) {
		enum status st;
		uint64_t tag = rc_create_session(rc, (unsigned)rc_leader(rc), i, &st);

		assert_int_equal(st, ST_OK);
		assert_true(rc_wait(rc, tag, WAIT_MS));
	}
	rc_run_ms(rc, 500);
}

TEST(restarted_node_applies_entries_up_to_checkpoint)
{
	struct raft_cluster rc;
	struct raft_view before;
	struct raft_view after;
	unsigned at;

	start_populated_cluster(&rc, 3, 1);
	at = rc_follower(&rc);
	before = rc_view(&rc, at);
	rc_stop(&rc, at);
	rc_isolate(&rc, at, true);
	rc_start(&rc, at);
	after = rc_view(&rc, at);
	assert_int_equal(after.commit, before.commit);
	assert_int_equal(after.last_applied, before.last_applied);
	assert_true(rc_in_sync(&rc, at));
	assert_true(after.role == ROLE_FOLLOWER && after.leader_id == 0);
	rc_close(&rc);
}

TEST(node_without_checkpoint_waits_for_leader)
{
	struct raft_cluster rc;
	unsigned at;

	start_populated_cluster(&rc, 3, 2);
	at = rc_follower(&rc);
	rc_stop(&rc, at);
	rc.nodes[at].disk.chunks.checkpoint.index = 0;
	rc_isolate(&rc, at, true);
	rc_start(&rc, at);
	assert_true(rc_view(&rc, at).last_applied <= 1);
	rc_isolate(&rc, at, false);
	assert_true(rc_run_until(&rc, rc_in_sync, at, WAIT_MS));
	rc_close(&rc);
}

/* Add delta to the fields of a follower's commit checkpoint, and assert the status of its restart.
 * If it starts, it must ignore the checkpoint and still catch up. */
static void assert_restart(uint64_t seed, struct commit_checkpoint delta, enum status expected)
{
	struct raft_cluster rc;
	unsigned at;

	start_populated_cluster(&rc, 3, seed);
	at = rc_follower(&rc);
	rc_stop(&rc, at);
	rc.nodes[at].disk.chunks.checkpoint.member_id += delta.member_id;
	rc.nodes[at].disk.chunks.checkpoint.index += delta.index;
	rc.nodes[at].disk.chunks.checkpoint.term += delta.term;
	rc.nodes[at].damaged = true;
	rc_isolate(&rc, at, true);
	rc_start(&rc, at);
	assert_int_equal(rc.nodes[at].start_status, expected);
	if (expected == ST_OK) {
		assert_true(rc_view(&rc, at).last_applied <= 1);
		rc_isolate(&rc, at, false);
		assert_true(rc_run_until(&rc, rc_in_sync, at, WAIT_MS));
	}
	assert_false(rc.nodes[at].fatal);
	rc_close(&rc);
}

TEST(log_without_checkpointed_entry_is_corrupt)
{
	assert_restart(3, (struct commit_checkpoint){.index = 1}, ST_CORRUPT);
	assert_restart(4, (struct commit_checkpoint){.term = 1}, ST_CORRUPT);
}

/* A member of a previous cluster may have left its checkpoint in the directory. */
TEST(checkpoint_of_another_member_is_ignored)
{
	assert_restart(8, (struct commit_checkpoint){.member_id = 1}, ST_OK);
	assert_restart(8, (struct commit_checkpoint){.member_id = 1, .index = 1000}, ST_OK);
}

TEST(full_restart_elects_leader_promptly)
{
	struct raft_cluster rc;
	unsigned i;

	start_populated_cluster(&rc, 3, 5);
	for (i = 0; i < 3; i++)
		rc_stop(&rc, i);
	rc_start_all(&rc);
	/* If the nodes believed they had a leader, they would deny votes until an election
	 * timeout. */
	assert_true(rc_run_until(&rc, rc_has_leader, 0, rc.config.election_ms));
	for (i = 0; i < 3; i++)
		assert_true(rc_run_until(&rc, rc_in_sync, i, WAIT_MS));
	rc_close(&rc);
}

/* An apply failure during startup is returned to the caller instead of being reported as fatal. The
 * caller can close the node, since libraft has no operation in progress. */
TEST(apply_failure_at_startup_is_returned_to_caller)
{
	struct raft_cluster rc;
	enum status st;
	uint64_t tag;
	unsigned at;

	start_populated_cluster(&rc, 3, 9);
	/* Upgrade to a fictitious state version that one member will not support. */
	for (at = 0; at < 3; at++)
		store_set_max_version(rc.nodes[at].store, 2);
	tag = rc_upgrade(&rc, (unsigned)rc_leader(&rc), 2, &st);
	assert_true(st == ST_OK && rc_wait(&rc, tag, WAIT_MS));
	rc_run_ms(&rc, 500);
	at = rc_follower(&rc);
	rc_stop(&rc, at);
	rc.nodes[at].max_version = 1;
	rc_start(&rc, at);
	assert_int_equal(rc.nodes[at].start_status, ST_IO);
	assert_int_equal(store_unsupported_version(rc.nodes[at].store), 2);
	assert_false(rc.nodes[at].fatal);
	rc_stop(&rc, at);

	/* The failed start changed nothing: the node recovers once it supports the version. */
	rc.nodes[at].max_version = 2;
	rc_start(&rc, at);
	assert_true(rc_run_until(&rc, rc_in_sync, at, WAIT_MS));
	rc_close(&rc);
}

TEST(sole_voter_needs_no_checkpoint)
{
	struct raft_cluster rc;

	start_populated_cluster(&rc, 1, 6);
	rc_stop(&rc, 0);
	rc_start(&rc, 0);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, WAIT_MS));
	assert_int_equal(rc_view(&rc, 0).last_applied, rc_view(&rc, 0).commit);
	rc_close(&rc);
}

TEST(checkpoint_advances_after_byte_threshold)
{
	struct raft_cluster rc;
	const struct commit_checkpoint *checkpoint = &rc.nodes[0].disk.chunks.checkpoint;
	uint64_t first;
	enum status st;
	uint64_t tag;
	unsigned i;

	rc_init(&rc, 1, 7);
	rc.config.checkpoint_bytes = 500;
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, WAIT_MS));
	tag = rc_create_session(&rc, 0, 1, &st);
	assert_true(st == ST_OK && rc_wait(&rc, tag, WAIT_MS));
	assert_int_equal(checkpoint->index, 0);
	for (first = 0, i = 2; i < 100 && (first == 0 || checkpoint->index == first); i++) {
		tag = rc_create_session(&rc, 0, i, &st);
		assert_true(st == ST_OK && rc_wait(&rc, tag, WAIT_MS));
		first = first == 0 ? checkpoint->index : first;
	}
	assert_true(first > 1 && checkpoint->index > first + 1);
	assert_true(checkpoint->index <= rc_view(&rc, 0).commit);
	rc_close(&rc);
}

TEST(checkpoint_round_trips_and_rejects_corruption)
{
	static const uint8_t golden[COMMIT_CHECKPOINT_BYTES - 8] = {
	    'E', 'L', 'R', 'M',  'A',  'R',  'K', '1', 0x34, 0x12, 0, 0, 0,
	    0,   0,   0,   0xef, 0xcd, 0xab, 0,   0,   0,    0,    0, 7,
	};
	const struct commit_checkpoint checkpoint = {
	    .member_id = 0x1234, .index = 0xabcdef, .term = 7};
	const struct commit_checkpoint invalid[] = {{.member_id = 1, .index = 0, .term = 1},
	                                            {.member_id = 1, .index = 1, .term = 0}};
	struct commit_checkpoint decoded;
	uint8_t bytes[COMMIT_CHECKPOINT_BYTES];
	unsigned i;

	commit_checkpoint_encode(&checkpoint, bytes);
	assert_memory_equal(bytes, golden, sizeof golden);
	assert_int_equal(commit_checkpoint_decode(bytes, COMMIT_CHECKPOINT_BYTES, &decoded), ST_OK);
	assert_true(decoded.index == checkpoint.index && decoded.term == checkpoint.term);
	assert_int_equal(decoded.member_id, checkpoint.member_id);
	assert_int_equal(commit_checkpoint_decode(bytes, COMMIT_CHECKPOINT_BYTES - 1, &decoded),
	                 ST_NOT_FOUND);
	for (i = 0; i < COMMIT_CHECKPOINT_BYTES; i++) {
		bytes[i] ^= 1;
		assert_int_equal(commit_checkpoint_decode(bytes, COMMIT_CHECKPOINT_BYTES, &decoded),
		                 ST_NOT_FOUND);
		bytes[i] ^= 1;
	}
	for (i = 0; i < 2; i++) {
		commit_checkpoint_encode(&invalid[i], bytes);
		assert_int_equal(commit_checkpoint_decode(bytes, COMMIT_CHECKPOINT_BYTES, &decoded),
		                 ST_NOT_FOUND);
	}
}

TEST(term_history_is_empty_if_missing_or_corrupt)
{
	const struct term_history history = {{{.index = 90, .term = 4}, {.index = 2, .term = 2}}};
	uint8_t bytes[TERM_HISTORY_BYTES];
	struct term_history decoded;

	term_history_encode(&history, bytes);
	term_history_decode(bytes, sizeof bytes, &decoded);
	assert_memory_equal(&decoded, &history, sizeof history);
	term_history_decode(bytes, 0, &decoded);
	assert_int_equal(decoded.starts[0].index, 0);
	bytes[0] ^= 1;
	term_history_decode(bytes, sizeof bytes, &decoded);
	assert_int_equal(decoded.starts[0].index, 0);
}
