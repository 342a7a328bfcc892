/* Tests for taking snapshots while commands are applied, and for transferring them to lagging
 * members. */
#include <string.h>

#include "raft_cluster.h"
#include "replication/consensus/limits.h"
#include "replication/consensus/wire.h"
#include "replication/consensus/wire_chunk.h"
#include "replication/store/command.h"
#include "replication/store/snapshot.h"
#include "replication/store/store.h"
#include "testing.h"

static unsigned chunk_requests; /* chunk requests since the last reset */
static unsigned blocks;         /* chunk blocks sent */
static unsigned installs_sent;  /* InstallSnapshot messages sent to node 2 */

static void count_messages(unsigned from, unsigned to, const uint8_t *bytes, size_t len)
{
	(void)from;
	if (len < 2)
		return;
	chunk_requests += bytes[1] == WIRE_CHUNK_REQUEST;
	blocks += bytes[1] == WIRE_CHUNK_BLOCK;
	installs_sent += bytes[1] == RAFT_INSTALL_SNAPSHOT && to == 2;
}

static void start_cluster(struct raft_cluster *rc, unsigned n, uint64_t seed)
{
	rc_init(rc, n, seed);
	rc->config.snapshot_threshold = 40;
	rc->config.snapshot_trailing = 5;
	rc->on_send = count_messages;
	chunk_requests = 0;
	blocks = 0;
	installs_sent = 0;
	rc_start_all(rc);
	assert_true(rc_run_until(rc, rc_has_leader, 0, 5000));
}

static void create_sessions(struct raft_cluster *rc, unsigned from, unsigned n)
{
	unsigned i;

	for (i = from; i < from + n; i++) {
		enum status st;
		uint64_t tag = rc_create_session(rc, (unsigned)rc_leader(rc), i, &st);

		assert_int_equal(st, ST_OK);
		assert_true(rc_wait(rc, tag, 2000));
	}
}

static bool has_snapshot(struct raft_cluster *rc, unsigned at)
{
	const struct disk_image *m = &rc->nodes[at].disk.image;

	return m->has_snapshot && m->snapshot.index > rc->config.snapshot_threshold;
}

static unsigned count_chunks(const struct raft_cluster *rc, unsigned at)
{
	const struct raft_snapshot *s = &rc->nodes[at].disk.image.snapshot;
	struct manifest m;
	struct parse_error fault;
	unsigned n = 0;
	unsigned i;

	assert_int_equal(manifest_decode(s->bufs[0].base, s->bufs[0].len, &m, &fault), ST_OK);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		n += m.chunks[i].len > 0;
	return n;
}

TEST(lagging_follower_fetches_only_changed_chunks)
{
	struct raft_cluster rc;
	unsigned lagging;

	start_cluster(&rc, 3, 1);
	create_sessions(&rc, 1, 600);
	lagging = rc_follower(&rc);
	assert_true(rc_run_until(&rc, has_snapshot, lagging, 5000));
	rc_isolate(&rc, lagging, true);
	create_sessions(&rc, 601, 20);
	create_sessions(&rc, 1, 500); /* duplicates grow the log but not the state */
	chunk_requests = 0;
	rc_isolate(&rc, lagging, false);
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, 20000));
	assert_true(chunk_requests > 0);
	print_message("# %u of %u chunks\n", chunk_requests, count_chunks(&rc, lagging));
	assert_true(chunk_requests < count_chunks(&rc, lagging) * 3 / 4);
	rc_close(&rc);
}

TEST(new_member_fetches_full_snapshot_and_reloads_it)
{
	struct raft_cluster rc;
	struct rc_node *node;
	uint64_t digest;
	unsigned at;

	start_cluster(&rc, 3, 2);
	create_sessions(&rc, 1, 200);
	node = rc_add_node(&rc);
	at = node->index;
	rc_start(&rc, at);
	assert_int_equal(consensus_add_learner(rc.nodes[rc_leader(&rc)].consensus, node->id,
	                                       node->name, rc_change_cb, &rc),
	                 ST_OK);
	assert_true(rc_run_until(&rc, rc_in_sync, at, 20000));
	digest = store_digest(node->store);
	rc_stop(&rc, at);
	rc_start(&rc, at);
	assert_true(rc_run_until(&rc, rc_in_sync, at, 5000));
	assert_true(store_digest(node->store) == digest);
	rc_close(&rc);
}

static bool has_sent_blocks(struct raft_cluster *rc, unsigned n)
{
	(void)rc;
	return blocks >= n;
}

TEST(snapshot_transfer_resumes_after_link_failure)
{
	struct raft_cluster rc;
	unsigned before;
	unsigned lagging;

	start_cluster(&rc, 3, 3);
	lagging = rc_follower(&rc);
	rc_isolate(&rc, lagging, true);
	create_sessions(&rc, 1, 300);
	blocks = 0;
	rc_isolate(&rc, lagging, false);
	assert_true(rc_run_until(&rc, has_sent_blocks, 100, 20000));
	rc_isolate(&rc, lagging, true);
	rc_run_ms(&rc, 1500);
	before = blocks;
	rc_isolate(&rc, lagging, false);
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, 30000));
	assert_true(blocks - before < count_chunks(&rc, lagging));
	rc_close(&rc);
}

/* AppendEntries messages sent to the member that is fetching a snapshot. */
static struct {
	unsigned to;
	unsigned messages;
	unsigned entries;
} appends;

static void count_appends(unsigned from, unsigned to, const uint8_t *bytes, size_t len)
{
	struct wire_raft_message w;

	(void)from;
	if (to != appends.to || wire_decode(bytes, len, &w) != ST_OK ||
	    w.kind != RAFT_APPEND_ENTRIES)
		return;
	appends.messages++;
	appends.entries += w.n;
}

/* Start a cluster in which a follower is fetching a snapshot, but cannot finish because its disk is
 * full. Returns that follower. */
static unsigned start_stalled_fetch(struct raft_cluster *rc, uint64_t seed)
{
	unsigned lagging;

	start_cluster(rc, 3, seed);
	lagging = rc_follower(rc);
	rc_isolate(rc, lagging, true);
	create_sessions(rc, 1, 300);
	rc_run_ms(rc, 1000);
	rc->nodes[lagging].disk.full = true;
	rc_isolate(rc, lagging, false);
	assert_true(rc_run_until(rc, has_sent_blocks, 1, 5000));
	memset(&appends, 0, sizeof appends);
	appends.to = lagging;
	rc->on_send = count_appends;
	return lagging;
}

TEST(heartbeats_continue_when_fetching_follower_replies_late)
{
	struct raft_cluster rc;
	const unsigned lagging = start_stalled_fetch(&rc, 7);

	rc.blocked[lagging][rc_leader(&rc)] = true;
	for (unsigned ms = 0; ms < 2 * rc.config.election_ms; ms += 2 * rc.config.heartbeat_ms) {
		appends.messages = 0;
		rc_run_ms(&rc, 2 * (int64_t)rc.config.heartbeat_ms);
		assert_in_range(appends.messages, 1, 8);
	}
	rc_close(&rc);
}

TEST(entries_are_withheld_until_snapshot_is_installed)
{
	struct raft_cluster rc;
	const unsigned lagging = start_stalled_fetch(&rc, 8);

	/* After an election timeout without replies, libraft probes with the entries that follow
	 * the snapshot. */
	rc_isolate(&rc, lagging, true);
	create_sessions(&rc, 301, 5);
	rc_run_ms(&rc, 2 * (int64_t)rc.config.election_ms);
	rc_isolate(&rc, lagging, false);
	rc_run_ms(&rc, 1000);
	assert_false(rc_in_sync(&rc, lagging));
	assert_int_equal(appends.entries, 0);
	/* Replication resumes without waiting for the snapshot to time out. */
	rc.nodes[lagging].disk.full = false;
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, SNAPSHOT_RESEND_MS / 4));
	assert_true(appends.entries >= 5);
	rc_close(&rc);
}

TEST(fetch_is_suspended_during_disk_stall)
{
	struct raft_cluster rc;
	unsigned lagging;

	start_cluster(&rc, 3, 9);
	lagging = rc_follower(&rc);
	rc_isolate(&rc, lagging, true);
	create_sessions(&rc, 1, 300);
	rc_run_ms(&rc, 1000);
	consensus_set_disk_stalled(rc.nodes[lagging].consensus, true);
	rc_isolate(&rc, lagging, false);
	rc_run_ms(&rc, 2000);
	assert_int_equal(chunk_requests, 0);
	consensus_set_disk_stalled(rc.nodes[lagging].consensus, false);
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, SNAPSHOT_RESEND_MS / 4));
	assert_true(chunk_requests > 0);
	rc_close(&rc);
}

TEST(corrupt_chunk_on_leader_is_rewritten)
{
	struct raft_cluster rc;
	unsigned leader;
	unsigned lagging;
	unsigned i;

	start_cluster(&rc, 3, 4);
	lagging = rc_follower(&rc);
	rc_isolate(&rc, lagging, true);
	create_sessions(&rc, 1, 200);
	leader = (unsigned)rc_leader(&rc);
	rc_run_ms(&rc, 1000);
	for (i = 0; i < 16; i++)
		assert_non_null(sim_chunks_corrupt(&rc.nodes[leader].disk.chunks, i));
	rc_isolate(&rc, lagging, false);
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, 60000));
	assert_false(sim_chunks_damaged(&rc.nodes[leader].disk.chunks));
	rc_close(&rc);
}

/* Start a cluster with an isolated follower that needs a snapshot, and return that follower. The
 * leader's snapshot covers its whole log. */
static unsigned start_with_lagging_follower(struct raft_cluster *rc, uint64_t seed)
{
	const struct disk_image *image;
	unsigned lagging;

	start_cluster(rc, 3, seed);
	lagging = rc_follower(rc);
	rc_isolate(rc, lagging, true);
	image = &rc->nodes[rc_leader(rc)].disk.image;
	for (unsigned n = 1; n < 100 || image->snapshot.index != image->start + image->n - 1; n++) {
		assert_true(n < 1000);
		create_sessions(rc, n, 1);
		rc_run_ms(rc, 300);
	}
	return lagging;
}

static void truncate_chunks(struct rc_node *node)
{
	QUEUE_EACH (struct chunk_file, file, &node->disk.chunks.files, link)
		file->len = 1;
}

TEST(truncated_chunks_are_rewritten_without_a_commit)
{
	struct raft_cluster rc;
	const unsigned lagging = start_with_lagging_follower(&rc, 11);
	struct rc_node *leader = &rc.nodes[rc_leader(&rc)];

	truncate_chunks(leader);
	rc_isolate(&rc, lagging, false);
	rc_stop(&rc, 3 - lagging - leader->index);
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, SNAPSHOT_RESEND_MS / 4));
	assert_int_equal(consensus_get_snapshot_damage(leader->consensus)->count, 1);
	rc_close(&rc);
}

TEST(damaged_snapshot_is_not_resent_while_repair_waits)
{
	struct raft_cluster rc;
	const unsigned lagging = start_with_lagging_follower(&rc, 12);
	struct rc_node *leader = &rc.nodes[rc_leader(&rc)];

	truncate_chunks(leader);
	leader->disk.chunks.no_space = true;
	rc_isolate(&rc, lagging, false);
	rc_run_ms(&rc, SNAPSHOT_RESEND_MS / 2);
	assert_in_range(chunk_requests, 1, FETCH_PARTS);
	leader->disk.chunks.no_space = false;
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, SNAPSHOT_RESEND_MS / 4));
	rc_close(&rc);
}

TEST(snapshot_in_progress_does_not_count_as_repair)
{
	struct raft_cluster rc;
	const unsigned lagging = start_with_lagging_follower(&rc, 13);
	struct rc_node *leader = &rc.nodes[rc_leader(&rc)];

	leader->disk.chunks.no_space = true;
	create_sessions(&rc, 1000, 100);
	truncate_chunks(leader);
	rc_isolate(&rc, lagging, false);
	rc_run_ms(&rc, 1000);
	leader->disk.chunks.no_space = false;
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, 2 * SNAPSHOT_RESEND_MS));
	assert_int_equal(consensus_get_snapshot_damage(leader->consensus)->count, 1);
	rc_close(&rc);
}

TEST(leader_stops_if_repairs_do_not_help)
{
	struct raft_cluster rc;
	const unsigned lagging = start_with_lagging_follower(&rc, 14);
	struct rc_node *leader = &rc.nodes[rc_leader(&rc)];

	rc_isolate(&rc, lagging, false);
	for (unsigned ms = 0; ms < SNAPSHOT_RESEND_MS && !leader->fatal; ms++) {
		leader->disk.chunks.failures |= CHUNK_FAIL_READ;
		rc_run_ms(&rc, 1);
	}
	assert_true(leader->fatal);
	assert_int_equal(consensus_get_snapshot_damage(leader->consensus)->count,
	                 SNAPSHOTTER_REPAIRS_MAX);
	rc_stop(&rc, leader->index);
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, SNAPSHOT_RESEND_MS));
	rc_close(&rc);
}

TEST(full_disk_delays_snapshot_but_not_commands)
{
	struct raft_cluster rc;
	unsigned leader;

	start_cluster(&rc, 3, 5);
	leader = (unsigned)rc_leader(&rc);
	rc.nodes[leader].disk.chunks.full = true;
	rc.nodes[leader].disk.full = true; /* disk_run() copies this to chunks.full */
	create_sessions(&rc, 1, 120);
	rc_run_ms(&rc, 2000);
	assert_false(has_snapshot(&rc, leader));
	rc.nodes[leader].disk.full = false;
	assert_true(rc_run_until(&rc, has_snapshot, leader, 5000));
	rc_close(&rc);
}

TEST(snapshot_transfer_completes_after_leader_change)
{
	struct raft_cluster rc;
	unsigned leader;
	unsigned lagging;

	start_cluster(&rc, 5, 6);
	lagging = rc_leader(&rc) == 4 ? 3 : 4;
	rc_isolate(&rc, lagging, true);
	create_sessions(&rc, 1, 300);
	blocks = 0;
	rc_isolate(&rc, lagging, false);
	assert_true(rc_run_until(&rc, has_sent_blocks, 50, 20000));
	leader = (unsigned)rc_leader(&rc);
	rc_stop(&rc, leader);
	assert_true(rc_run_until(&rc, rc_has_other_leader, leader, 10000));
	assert_true(rc_run_until(&rc, rc_in_sync, lagging, 60000));
	rc_close(&rc);
}

static struct chunk_name sample_chunk_name(void)
{
	const struct chunk_name name = {7, 0x1234, UINT64_C(0x89abcdef01234567)};

	return name;
}

TEST(chunk_name_round_trips)
{
	static const char *const bad[] = {"chunk-0007-0000000000001234-89abcdef0123456",
	                                  "chunk-7-0000000000001234-89abcdef01234567",
	                                  "chunk-1025-0000000000001234-89abcdef01234567",
	                                  "chunk-0007-0000000000001234-89abcdef01234567.tmp",
	                                  "chunk-0007",
	                                  ""};
	const struct chunk_name name = sample_chunk_name();
	struct chunk_name parsed;
	char text[CHUNK_NAME_MAX];
	size_t i;

	chunk_name_format(&name, text);
	assert_string_equal(text, "chunk-0007-0000000000001234-89abcdef01234567");
	assert_int_equal(chunk_name_parse(text, &parsed), ST_OK);
	assert_true(parsed.chunk == 7 && parsed.modified_index == 0x1234 &&
	            parsed.checksum == name.checksum);
	for (i = 0; i < sizeof bad / sizeof bad[0]; i++)
		assert_int_equal(chunk_name_parse(bad[i], &parsed), ST_MALFORMED);
}

TEST(chunk_requests_and_blocks_round_trip)
{
	const struct chunk_request want = {sample_chunk_name(), 1000, 500};
	const struct chunk_block block = {sample_chunk_name(), 4, 10, (const uint8_t *)"abc", 3};
	struct chunk_block got_block;
	struct chunk_request got_want;
	struct buf b;
	size_t i;

	buf_init(&b, 4096);
	wire_encode_chunk_request(&b, &want);
	assert_true(wire_is_chunk_message(b.base, b.len));
	assert_int_equal(wire_decode_chunk_request(b.base, b.len, &got_want), ST_OK);
	assert_true(got_want.offset == 1000 && got_want.len == 500);
	for (i = 0; i < b.len; i++)
		assert_int_equal(wire_decode_chunk_request(b.base, i, &got_want), ST_MALFORMED);
	buf_reset(&b);
	wire_encode_chunk_block(&b, &block);
	assert_int_equal(wire_decode_chunk_block(b.base, b.len, &got_block), ST_OK);
	assert_true(got_block.offset == 4 && got_block.total == 10 && got_block.len == 3);
	assert_memory_equal(got_block.bytes, "abc", 3);
	buf_close(&b);
}

TEST(invalid_chunk_ranges_are_rejected)
{
	const struct chunk_block beyond = {sample_chunk_name(), 8, 10, (const uint8_t *)"abc", 3};
	const struct chunk_block nothing = {sample_chunk_name(), 3, 10, NULL, 0};
	const struct chunk_request none = {sample_chunk_name(), 0, 0};
	struct chunk_block block;
	struct chunk_request want;
	struct buf b;

	buf_init(&b, 4096);
	wire_encode_chunk_block(&b, &beyond);
	assert_int_equal(wire_decode_chunk_block(b.base, b.len, &block), ST_MALFORMED);
	buf_reset(&b);
	wire_encode_chunk_block(&b, &nothing);
	assert_int_equal(wire_decode_chunk_block(b.base, b.len, &block), ST_MALFORMED);
	buf_reset(&b);
	wire_encode_chunk_request(&b, &none);
	assert_int_equal(wire_decode_chunk_request(b.base, b.len, &want), ST_MALFORMED);
	buf_close(&b);
}

static bool snapshots_taken(struct raft_cluster *rc, unsigned n)
{
	return consensus_get_snapshot_stats(rc->nodes[rc_leader(rc)].consensus)->count >= n;
}

/* Return the milliseconds needed to write a snapshot's new chunks at the throttled rate. */
static int64_t paced_ms(const struct consensus_snapshot_stats *p)
{
	return (int64_t)(p->bytes_written +
	                 (uint64_t)p->chunks_written * SNAPSHOTTER_SYNC_COST_BYTES) /
	       SNAPSHOTTER_BYTES_PER_MS;
}

TEST(snapshot_writes_are_throttled)
{
	const struct consensus_snapshot_stats *p;
	struct raft_cluster rc;

	start_cluster(&rc, 3, 8);
	create_sessions(&rc, 1, 600);
	assert_true(rc_run_until(&rc, snapshots_taken, 1, 10000));
	p = consensus_get_snapshot_stats(rc.nodes[rc_leader(&rc)].consensus);
	print_message("# %u of %u chunks in %lld ms\n", p->chunks_written, p->chunks,
	              (long long)p->elapsed_ms);
	assert_true(p->chunks_written > 20 && p->bytes_written <= p->bytes);
	assert_true(p->elapsed_ms >= paced_ms(p) - SNAPSHOTTER_CATCH_UP_MS - 1);
	assert_true(p->elapsed_ms <= 2 * paced_ms(p) + 50);
	rc_close(&rc);
}

TEST(fast_log_growth_speeds_up_snapshot)
{
	const struct consensus_snapshot_stats *p;
	struct raft_cluster rc;
	unsigned n;

	rc_init(&rc, 3, 9);
	rc.config.snapshot_threshold = 40;
	rc.config.snapshot_trailing = 5;
	rc.config.snapshot_bytes = 1000;
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 5000));
	for (n = 1; !snapshots_taken(&rc, 5); n++)
		create_sessions(&rc, n, 1);
	p = consensus_get_snapshot_stats(rc.nodes[rc_leader(&rc)].consensus);
	print_message("# %u of %u chunks in %lld ms\n", p->chunks_written, p->chunks,
	              (long long)p->elapsed_ms);
	assert_true(p->chunks_written > 20);
	assert_true(p->elapsed_ms < paced_ms(p) / 2);
	rc_close(&rc);
}

enum { MIB = 1 << 20, LARGE_KEYS = 320, LARGE_STORE_MIB = LARGE_KEYS * INLINE_VALUE_MAX / MIB };

/* Write one of LARGE_KEYS values in session 1, through the leader. */
static void put_large_value(struct raft_cluster *rc, unsigned number)
{
	static const uint8_t value[INLINE_VALUE_MAX];
	const struct command_header head = {.origin = {77, number + 1}, .now_ms = 1};
	const struct session_id id = rc_session_id(1);
	const unsigned name = number % LARGE_KEYS;
	const struct command_key key = {.bytes = (const uint8_t *)&name, .len = sizeof name};
	const uint64_t tag = rc->next_tag++;
	struct consensus *leader = rc->nodes[rc_leader(rc)].consensus;
	uint8_t *proposed;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_put(&b, &head, &id, &key, value, sizeof value);
	memset(&rc->outcomes[tag % RC_TAGS], 0, sizeof rc->outcomes[0]);
	assert_int_equal(consensus_propose(leader, tag, b.base, b.len, &proposed), ST_OK);
	buf_close(&b);
	assert_true(rc_wait(rc, tag, 2000));
}

/* Return the MiB of commands between two snapshots of a store of LARGE_STORE_MIB. */
static uint64_t snapshot_interval_mib(uint64_t log_mib, uint64_t with_store_mib)
{
	const struct consensus_snapshot_stats *stats;
	struct raft_cluster rc;
	uint64_t previous = 0;
	uint64_t entries;
	unsigned n = 0;

	rc_init(&rc, 1, 10);
	rc.config.snapshot_threshold = 64;
	rc.config.snapshot_trailing = 5;
	rc.config.log_budget = (struct log_budget){log_mib * MIB, with_store_mib * MIB};
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 5000));
	create_sessions(&rc, 1, 1);
	stats = consensus_get_snapshot_stats(rc.nodes[0].consensus);
	while (previous <= LARGE_KEYS || stats->index == previous) {
		assert_true(n < 8 * LARGE_KEYS);
		previous = stats->index;
		put_large_value(&rc, n++);
		rc_run_ms(&rc, 10);
	}
	entries = stats->index - previous;
	rc_close(&rc);
	return entries * INLINE_VALUE_MAX / MIB;
}

TEST(snapshot_of_large_store_is_deferred_within_log_budget)
{
	assert_int_equal(snapshot_interval_mib(100, 100), SNAPSHOTTER_LOG_FACTOR * LARGE_STORE_MIB);
	assert_in_range(snapshot_interval_mib(12, 100), 11, 12);
	assert_in_range(snapshot_interval_mib(100, LARGE_STORE_MIB + 10), 9, 10);
	assert_int_equal(snapshot_interval_mib(100, LARGE_STORE_MIB - 1), LARGE_STORE_MIB / 4);
}

enum { DISTANT_SESSIONS = 300, WRITE_INTERVAL_MS = 10 };

/* Start a cluster in which one follower needs the leader's snapshot, and return that follower. The
 * round-trip time is then 200 to 300 ms. */
static unsigned start_distant_catch_up(struct raft_cluster *rc, uint64_t log_budget_bytes)
{
	unsigned lagging;

	rc_init(rc, 3, 11);
	rc->config.election_ms = 1000;
	rc->config.election_max_ms = 2000;
	rc->config.heartbeat_ms = 50;
	rc->config.snapshot_threshold = 16;
	rc->config.snapshot_trailing = 5;
	rc->config.snapshot_bytes = 4 * INLINE_VALUE_MAX;
	rc->config.log_budget = (struct log_budget){log_budget_bytes, UINT64_MAX};
	rc_start_all(rc);
	assert_true(rc_run_until(rc, rc_has_leader, 0, 10000));
	lagging = rc_follower(rc);
	rc_isolate(rc, lagging, true);
	create_sessions(rc, 1, DISTANT_SESSIONS);
	rc->latency_us = 100000;
	rc_isolate(rc, lagging, false);
	return lagging;
}

/* Create a session, and so change a chunk, without waiting for the commit. */
static void write_and_pause(struct raft_cluster *rc)
{
	enum status st;

	(void)rc_create_session(rc, (unsigned)rc_leader(rc),
	                        DISTANT_SESSIONS + (unsigned)rc->next_tag, &st);
	assert_int_equal(st, ST_OK);
	rc_run_ms(rc, WRITE_INTERVAL_MS);
}

/* Keep writing until the follower is at most a second behind. Returns false after limit_ms. */
static bool catches_up_under_writes(struct raft_cluster *rc, unsigned lagging, unsigned limit_ms)
{
	for (unsigned ms = 0; ms < limit_ms; ms += WRITE_INTERVAL_MS) {
		write_and_pause(rc);
		if (rc_view(rc, lagging).last_applied + 1000 / WRITE_INTERVAL_MS >=
		    rc_view(rc, (unsigned)rc_leader(rc)).commit)
			return true;
	}
	return false;
}

static uint64_t leader_snapshots(struct raft_cluster *rc)
{
	return consensus_get_snapshot_stats(rc->nodes[rc_leader(rc)].consensus)->count;
}

/* The transfer takes a round trip for every FETCH_PARTS chunks, and so outlasts many thresholds. */
TEST(distant_follower_catches_up_under_writes)
{
	struct raft_cluster rc;
	const unsigned lagging = start_distant_catch_up(&rc, 64 * MIB);
	uint64_t snapshots;

	assert_true(catches_up_under_writes(&rc, lagging, 40000));
	snapshots = leader_snapshots(&rc);
	rc.latency_us = 400;
	for (unsigned ms = 0; ms < 2 * SNAPSHOTTER_FETCH_GRACE_MS; ms += WRITE_INTERVAL_MS)
		write_and_pause(&rc);
	assert_true(leader_snapshots(&rc) > snapshots); /* compaction has resumed */
	rc_close(&rc);
}

/* The entries that accumulate during the transfer take longer to send than the grace period. */
TEST(log_is_kept_until_follower_has_replayed_it)
{
	struct raft_cluster rc;
	const unsigned lagging = start_distant_catch_up(&rc, 64 * MIB);

	rc.byte_us = 40;
	assert_true(catches_up_under_writes(&rc, lagging, 60000));
	rc_close(&rc);
}

TEST(follower_that_catches_up_cannot_exceed_log_budget)
{
	enum { BUDGET_ENTRIES = 400 };
	struct raft_cluster rc;
	const unsigned lagging =
	    start_distant_catch_up(&rc, BUDGET_ENTRIES * SNAPSHOTTER_ENTRY_COST_BYTES);
	const unsigned leader = (unsigned)rc_leader(&rc);

	assert_false(catches_up_under_writes(&rc, lagging, 2 * BUDGET_ENTRIES * WRITE_INTERVAL_MS));
	assert_in_range(rc_view(&rc, leader).commit - rc.nodes[leader].disk.image.snapshot.index, 0,
	                BUDGET_ENTRIES);
	rc_close(&rc);
}

/* These entries exhaust the budget long before their number makes a snapshot overdue. */
TEST(large_entries_cannot_exceed_log_budget_during_catch_up)
{
	enum { BUDGET_ENTRIES = 16 };
	struct raft_cluster rc;
	uint64_t snapshots;
	unsigned n = 0;

	(void)start_distant_catch_up(&rc, BUDGET_ENTRIES * INLINE_VALUE_MAX);
	rc_run_ms(&rc, 2000);
	snapshots = leader_snapshots(&rc);
	while (n < 3 * BUDGET_ENTRIES && leader_snapshots(&rc) == snapshots)
		put_large_value(&rc, n++);
	assert_in_range(n, BUDGET_ENTRIES - 2, 2 * BUDGET_ENTRIES);
	rc_close(&rc);
}

/* All members apply the same commands, so their snapshots become due at the same index. */
TEST(members_take_snapshots_in_turns)
{
	enum { THRESHOLD = SNAPSHOTTER_TURNS_THRESHOLD_MIN, MEMBERS = 3 };
	uint64_t indexes[MEMBERS] = {0};
	struct raft_cluster rc;
	unsigned taken = 0;

	rc_init(&rc, MEMBERS, 12);
	rc.config.snapshot_threshold = THRESHOLD;
	rc.config.log_budget = (struct log_budget){64 * MIB, UINT64_MAX};
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 5000));
	for (unsigned n = 0; n < 3 * THRESHOLD; n++) {
		create_sessions(&rc, 1 + n % 10, 1);
		for (unsigned i = 0; i < MEMBERS; i++) {
			const uint64_t index =
			    consensus_get_snapshot_stats(rc.nodes[i].consensus)->index;

			if (index == indexes[i])
				continue;
			assert_in_range(index - indexes[i], THRESHOLD, 2 * THRESHOLD);
			for (unsigned other = 0; other < MEMBERS; other++)
				assert_true(index - indexes[other] >= THRESHOLD / (2 * MEMBERS));
			indexes[i] = index;
			taken++;
		}
	}
	assert_int_equal(taken, 2 * MEMBERS);
	rc_close(&rc);
}
