/* Tests for when a follower may answer a read whose index the leader has confirmed. The follower is
 * a replica core on a simulated disk, and the test plays the other two members. */
#include "replication/consensus/wire.h"
#include "replication/replica/core_internal.h"
#include "sim/environment/disk.h"
#include "testing.h"

enum { SELF = 1, SECOND, THIRD, MS = 1000, REQUEST_TIMEOUT_MS = 1000, MESSAGE_MAX = 4096 };

static const char *const names[] = {
    [SELF] = "erlmcp@a", [SECOND] = "erlmcp@b", [THIRD] = "erlmcp@c"};

struct leader {
	uint64_t id;
	raft_term term;
};

static struct core *core;
static struct disk disk;
static int64_t clock_us;
static struct prng prng;
static enum status read_status; /* ST_AGAIN while the read is pending */

static int64_t now_us(void *arg)
{
	(void)arg;
	return clock_us;
}

static uint64_t next_random(void *arg)
{
	(void)arg;
	return prng_next(&prng);
}

static void on_send(void *arg, const char *peer, enum traffic_class traffic, const uint8_t *bytes,
                    size_t len)
{
	(void)arg;
	(void)peer;
	(void)traffic;
	(void)bytes;
	(void)len;
}

static enum status on_persist(void *arg, const struct identity *id)
{
	(void)arg;
	(void)id;
	return ST_OK;
}

static void on_event(void *arg, const struct core_event *ev)
{
	(void)arg;
	assert_int_not_equal(ev->type, CORE_EV_FATAL);
}

static void run_ms(unsigned ms)
{
	for (unsigned i = 0; i < ms; i++) {
		clock_us += MS;
		disk_run(&disk);
		(void)core_run(core);
	}
}

/* Start a member whose log has only the bootstrap configuration, at index 1 and term 1. */
static void open_follower(void)
{
	const struct core_ops ops = {.now_us = now_us,
	                             .wall_ms = now_us,
	                             .random = next_random,
	                             .send = on_send,
	                             .persist = on_persist,
	                             .on_event = on_event};
	const struct identity id = {.state = IDENTITY_BOOTSTRAPPED,
	                            .cluster_id = 77,
	                            .raft_id = SELF,
	                            .boot = 1,
	                            .promise_max_ms = 1000,
	                            .n_members = 3,
	                            .members = {{.name = "erlmcp@a", .raft_id = SELF},
	                                        {.name = "erlmcp@b", .raft_id = SECOND},
	                                        {.name = "erlmcp@c", .raft_id = THIRD}}};
	const struct core_config config = {
	    .cluster = {.self = "erlmcp@a",
	                .n_expected = 3,
	                .expected = {"erlmcp@a", "erlmcp@b", "erlmcp@c"},
	                .quorum_size = 3,
	                .heartbeat_interval_us = 25 * MS,
	                .detection_us = 250 * MS,
	                .start_period_us = 10000 * MS,
	                .lease_guard_us = 10 * MS,
	                .promise_max_us = 1000 * MS},
	    .election_ms = 250,
	    .election_max_ms = 1000,
	    .heartbeat_ms = 25,
	    .snapshot_threshold = 1000,
	    .snapshot_trailing = 100,
	    .request_timeout_us = REQUEST_TIMEOUT_MS * MS};
	const struct consensus_disks disks = {&disk.log.io, &disk.chunks.disk};
	struct parse_error fault;
	const char *reason;

	clock_us = 1000 * MS;
	disk_init(&disk);
	disk_open(&disk, &(struct disk_ops){.arg = NULL}, &clock_us, &prng);
	assert_int_equal(core_new(&config, &ops, &id, &disks, &fault, &core), ST_OK);
	assert_int_equal(core_start(core, &reason), ST_OK);
	run_ms(10);
}

static void on_closed(void *arg)
{
	*(bool *)arg = true;
}

static void close_follower(void)
{
	bool closed = false;

	core_close(core, on_closed, &closed);
	assert_true(closed);
	core_free(core);
	disk_close(&disk);
}

/* Send n committed entries of the leader's term, at most one, that follow the given entry. */
static enum status append(struct leader leader, raft_index prev_index, raft_term prev_term,
                          unsigned n)
{
	uint8_t payload[8] = {0};
	struct raft_entry entry = {
	    .term = leader.term, .type = RAFT_BARRIER, .buf = {payload, sizeof payload}};
	const struct raft_message message = {.type = RAFT_APPEND_ENTRIES,
	                                     .append_entries = {.term = leader.term,
	                                                        .prev_log_index = prev_index,
	                                                        .prev_log_term = prev_term,
	                                                        .leader_commit = prev_index + n,
	                                                        .entries = &entry,
	                                                        .n_entries = n}};
	AUTO_BUF b = buf_with_limit(MESSAGE_MAX);
	enum status st;

	wire_encode(&b, &message, 0, n);
	st = consensus_receive(core->consensus, leader.id, names[leader.id], b.base, b.len);
	run_ms(20);
	return st;
}

/* Let the second member commit the entries 2 and 3 in term 2. */
static void follow_first_leader(void)
{
	const struct leader leader = {SECOND, 2};

	open_follower();
	assert_int_equal(append(leader, 1, 1, 1), ST_OK);
	assert_int_equal(append(leader, 2, 2, 1), ST_OK);
	assert_int_equal(core->view.last_applied, 3);
}

static void on_read(void *arg, enum status st, const uint8_t *result, size_t len)
{
	(void)arg;
	(void)result;
	(void)len;
	read_status = st;
}

/* Start a read, and let the leader confirm it with this read index. */
static void read_at(struct leader leader, uint64_t index)
{
	struct forward_message reply = {.type = FORWARD_READ_REPLY, .st = ST_OK, .index = index};
	AUTO_BUF b = buf_with_limit(MESSAGE_MAX);
	const struct read_batch *batch;

	assert_int_equal(core->view.leader_id, leader.id);
	read_status = ST_AGAIN;
	assert_int_equal(core_read(core, on_read, NULL), ST_OK);
	batch = requests_open_batch(&core->requests, &core->view, clock_us);
	assert_non_null(batch);
	reply.request_id = batch->id;
	forward_encode(&reply, &b);
	core_handle_forward(core, names[leader.id], b.base, b.len);
	assert_true(batch->confirmed);
	run_ms(20);
}

TEST(read_completes_once_log_matches_new_leader)
{
	const struct leader successor = {THIRD, 3};

	follow_first_leader();
	assert_int_equal(append(successor, 3, 2, 0), ST_OK);
	read_at(successor, 4);
	assert_int_equal(read_status, ST_AGAIN);
	assert_int_equal(append(successor, 3, 2, 1), ST_OK);
	assert_int_equal(read_status, ST_OK);
	close_follower();
}

/* The leader's disk was rolled back, so its entry 2 is not the one that the follower has applied.
 * Its reply to a read can arrive before the entries that reveal the conflict. */
TEST(read_is_not_served_from_log_that_leader_lacks)
{
	const struct leader rolled_back = {THIRD, 3};

	follow_first_leader();
	assert_int_equal(append(rolled_back, 1, 1, 0), ST_OK);
	read_at(rolled_back, 2);
	assert_int_equal(read_status, ST_AGAIN);
	assert_int_equal(append(rolled_back, 1, 1, 1), ST_INVALID);
	assert_int_equal(core->view.dispute.index, 2);
	run_ms(REQUEST_TIMEOUT_MS);
	assert_int_equal(read_status, ST_NO_LEADER);
	close_follower();
}
