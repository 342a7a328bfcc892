#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "disk_node.h"
#include "replication/consensus/copy.h"
#include "replication/consensus/storage_offline.h"
#include "support/state.h"
#include "testing.h"

enum { ITERATIONS_MAX = 20000, SESSIONS = 60, OTHER_ID = 0xABCDEF };

static unsigned done_ok;

static void count_committed(struct disk_node *node, uint64_t tag, enum status st)
{
	(void)node;
	(void)tag;
	done_ok += st == ST_OK;
}

static void elect_leader(struct disk_group *g)
{
	unsigned iterations = 0;

	while (disk_group_leader(g) < 0 && iterations++ < ITERATIONS_MAX)
		disk_group_run_once(g);
	assert_true(disk_group_leader(g) >= 0);
}

/* Start a single node, create SESSIONS sessions numbered from `first`, and stop it. */
static void run_node(struct disk_group *g, uint32_t first)
{
	const char *reason = "";
	unsigned iterations = 0;
	uint32_t i;

	assert_int_equal(disk_node_start(g, 0, &reason), ST_OK);
	elect_leader(g);
	g->nodes[0].on_proposal_done = count_committed;
	done_ok = 0;
	for (i = 0; i < SESSIONS; i++)
		assert_int_equal(disk_node_create_session(&g->nodes[0], first + i, i), ST_OK);
	while (done_ok < SESSIONS && iterations++ < ITERATIONS_MAX)
		disk_group_run_once(g);
	assert_int_equal(done_ok, SESSIONS);
	for (iterations = 0; iterations < 50; iterations++)
		disk_group_run_once(g);
	disk_node_stop(g, 0);
}

struct fixture {
	char dir[DISK_DIR_MAX];
	char new_dir[DISK_DIR_MAX + 8];
	char reason[OFFLINE_ERRMSG_MAX];
	struct disk_group g;
	struct store *store;
};

static void fixture_init(struct fixture *r)
{
	disk_dir_make(r->dir);
	(void)snprintf(r->new_dir, sizeof r->new_dir, "%s/fresh", r->dir);
	disk_group_init(&r->g, 1, r->dir);
	r->reason[0] = '\0';
	assert_int_equal(test_store_new(&r->store), ST_OK);
}

static void fixture_close(struct fixture *r)
{
	store_free(r->store);
	disk_group_close(&r->g);
	(void)!log_copy_remove(r->new_dir);
	disk_dir_remove(r->dir);
}

TEST(offline_read_replays_entire_log_without_modifying_it)
{
	struct offline_log_info log;
	struct offline_log_info again;
	struct store *second_store;
	struct fixture r;

	fixture_init(&r);
	run_node(&r.g, 0);
	assert_int_equal(offline_log_read(r.g.nodes[0].dir, r.store, &log, r.reason), ST_OK);
	assert_int_equal(store_session_count(r.store), SESSIONS);
	assert_int_equal(log.n_members, 1);
	assert_string_equal(log.members[0].name, r.g.nodes[0].name);
	assert_true(log.members[0].voter && log.last_index > log.snapshot_index);
	assert_int_equal(test_store_new(&second_store), ST_OK);
	assert_int_equal(offline_log_read(r.g.nodes[0].dir, second_store, &again, r.reason), ST_OK);
	assert_memory_equal(&log, &again, sizeof log);
	assert_int_equal(store_digest(second_store), store_digest(r.store));
	store_free(second_store);
	run_node(&r.g, SESSIONS); /* the node still runs after the offline reads */
	fixture_close(&r);
}

TEST(offline_write_creates_usable_log_with_new_voter)
{
	struct offline_log_params start = {.raft_id = OTHER_ID, .name = "erlmcp@other"};
	struct offline_log_info log;
	const char *reason = "";
	struct fixture r;
	uint32_t i;

	fixture_init(&r);
	run_node(&r.g, 0);
	assert_int_equal(offline_log_read(r.g.nodes[0].dir, r.store, &log, r.reason), ST_OK);
	start.term = log.term + 1;
	start.index = log.last_index + 1;
	assert_int_equal(offline_log_create(r.new_dir, r.store, &start, r.reason), ST_OK);
	assert_int_equal(offline_log_create(r.new_dir, r.store, &start, r.reason), ST_EXISTS);
	r.g.nodes[0].id = OTHER_ID;
	(void)snprintf(r.g.nodes[0].name, sizeof r.g.nodes[0].name, "erlmcp@other");
	assert_true(strlen(r.new_dir) < sizeof r.g.nodes[0].dir);
	memcpy(r.g.nodes[0].dir, r.new_dir, strlen(r.new_dir) + 1);
	if (disk_node_start(&r.g, 0, &reason) != ST_OK)
		fail_msg("%s", reason);
	for (i = 0; i < SESSIONS; i++)
		assert_true(disk_node_has_session(&r.g.nodes[0], i));
	disk_node_stop(&r.g, 0);
	run_node(&r.g, SESSIONS);
	store_free(r.store);
	assert_int_equal(test_store_new(&r.store), ST_OK);
	assert_int_equal(offline_log_read(r.new_dir, r.store, &log, r.reason), ST_OK);
	assert_int_equal(store_session_count(r.store), 2 * SESSIONS);
	assert_true(log.snapshot_index >= start.index && log.term >= start.term);
	assert_true(log.last_term >= start.term && log.last_term <= log.term);
	assert_int_equal(log.members[0].id, OTHER_ID);
	fixture_close(&r);
}

TEST(log_size_triggers_snapshot_before_entry_count)
{
	struct offline_log_info log;
	struct fixture r;
	uint32_t i;

	fixture_init(&r);
	r.g.config.snapshot_threshold = 1000000;
	r.g.config.snapshot_trailing = 100000;
	for (i = 0; i < 4; i++)
		run_node(&r.g, i * SESSIONS);
	assert_int_equal(offline_log_read(r.g.nodes[0].dir, r.store, &log, r.reason), ST_OK);
	assert_int_equal(log.snapshot_index, 0);
	r.g.config.snapshot_bytes = 2000;
	for (; i < 8; i++)
		run_node(&r.g, i * SESSIONS);
	store_free(r.store);
	assert_int_equal(test_store_new(&r.store), ST_OK);
	assert_int_equal(offline_log_read(r.g.nodes[0].dir, r.store, &log, r.reason), ST_OK);
	assert_int_equal(store_session_count(r.store), 8 * SESSIONS);
	assert_true(log.snapshot_index > 0);
	fixture_close(&r);
}

TEST(missing_or_corrupt_log_is_reported)
{
	struct offline_log_info log;
	char path[2 * DISK_DIR_MAX];
	struct fixture r;
	FILE *f;

	fixture_init(&r);
	assert_int_equal(offline_log_read(r.new_dir, r.store, &log, r.reason), ST_NOT_FOUND);
	assert_int_equal(mkdir(r.new_dir, 0700), 0);
	assert_int_equal(offline_log_read(r.new_dir, r.store, &log, r.reason), ST_NOT_FOUND);
	assert_string_equal(r.reason, "the Raft log is missing or empty");
	run_node(&r.g, 0);
	(void)snprintf(path, sizeof path, "%s/metadata1", r.g.nodes[0].dir);
	f = fopen(path, "r+");
	assert_non_null(f);
	assert_int_equal(fputc('x', f), 'x');
	assert_int_equal(fclose(f), 0);
	assert_int_equal(offline_log_read(r.g.nodes[0].dir, r.store, &log, r.reason), ST_CORRUPT);
	assert_non_null(strstr(r.reason, "metadata1, byte 0"));
	(void)snprintf(path, sizeof path, "%s.look", r.g.nodes[0].dir);
	assert_int_not_equal(access(path, F_OK), 0);
	fixture_close(&r);
}
