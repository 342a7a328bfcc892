/* Tests for file-backed chunk storage. A chunk that is reported as present must be readable, no
 * matter which request stored it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <uv.h>

#include "disk_node.h"
#include "replication/consensus/storage_chunks.h"
#include "testing.h"

enum { STORES = 16, CHUNK_BYTES = 100000 };

struct completions {
	unsigned n;                 /* completed store requests */
	enum status stored[STORES]; /* result of each store request, by tag */
	enum status synced;         /* result of the sync request (tag STORES) */
	unsigned n_synced;          /* completed sync requests */
};

static void on_stored(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	struct completions *seen = arg;

	assert_true(tag < STORES && len == CHUNK_BYTES);
	seen->stored[tag] = st;
	seen->n++;
	free(bytes);
}

static void on_synced(void *arg, uint64_t tag, enum status st)
{
	struct completions *seen = arg;

	assert_int_equal(tag, STORES);
	seen->synced = st;
	seen->n_synced++;
}

static void on_read(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	(void)arg;
	(void)tag;
	(void)st;
	(void)bytes;
	(void)len;
	fail_msg("unexpected callback");
}

static uint8_t *make_chunk(void)
{
	uint8_t *bytes = malloc(CHUNK_BYTES);

	assert_non_null(bytes);
	memset(bytes, 7, CHUNK_BYTES);
	return bytes;
}

static void open_files(uv_loop_t *loop, const char *dir, struct completions *seen,
                       struct chunk_files **ret)
{
	const struct chunk_disk_ops ops = {seen, on_stored, on_synced, on_read};
	const char *reason;

	memset(seen, 0, sizeof *seen);
	assert_int_equal(uv_loop_init(loop), 0);
	assert_int_equal(chunk_files_open(loop, dir, ret, &reason), ST_OK);
	chunk_files_disk(*ret)->set_listener(chunk_files_disk(*ret), &ops);
}

static void close_files(uv_loop_t *loop, struct chunk_files *files)
{
	chunk_files_close(files);
	uv_run(loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(loop), 0);
}

TEST(same_chunk_can_be_stored_concurrently)
{
	const struct chunk_name name = {5, 0x123, 0x456};
	char dir[DISK_DIR_MAX];
	struct chunk_files *files;
	struct chunk_disk *d;
	struct completions seen;
	uv_loop_t loop;
	struct buf b;
	unsigned i;

	disk_dir_make(dir);
	open_files(&loop, dir, &seen, &files);
	d = chunk_files_disk(files);
	for (i = 0; i < STORES; i++)
		assert_int_equal(d->store(d, &name, make_chunk(), CHUNK_BYTES, i), ST_OK);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(seen.n, STORES);
	for (i = 0; i < STORES; i++)
		assert_int_equal(seen.stored[i], ST_OK);
	assert_int_equal(d->sync(d, STORES), ST_OK);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_true(seen.n_synced == 1 && seen.synced == ST_OK);
	close_files(&loop, files);

	/* After reopening, the chunk is present and intact. */
	open_files(&loop, dir, &seen, &files);
	d = chunk_files_disk(files);
	assert_true(d->has(d, &name));
	buf_init(&b, 2 * CHUNK_BYTES);
	assert_int_equal(d->load(d, &name, &b), ST_OK);
	assert_true(b.len == CHUNK_BYTES && b.base[0] == 7 && b.base[CHUNK_BYTES - 1] == 7);
	buf_close(&b);
	close_files(&loop, files);
	disk_dir_remove(dir);
}

TEST(loading_missing_chunk_leaves_buffer_unchanged)
{
	const struct chunk_name name = {6, 1, 2};
	char dir[DISK_DIR_MAX];
	struct chunk_files *files;
	struct chunk_disk *d;
	struct completions seen;
	uv_loop_t loop;
	struct buf b;

	disk_dir_make(dir);
	open_files(&loop, dir, &seen, &files);
	d = chunk_files_disk(files);
	assert_false(d->has(d, &name));
	buf_init(&b, 1000);
	buf_bytes(&b, "before", 6);
	assert_int_equal(d->load(d, &name, &b), ST_NOT_FOUND);
	assert_int_equal(b.len, 6);
	buf_close(&b);
	close_files(&loop, files);
	disk_dir_remove(dir);
}

TEST(latest_commit_checkpoint_is_loaded_unless_corrupt)
{
	const struct commit_checkpoint checkpoints[] = {{.member_id = 9, .index = 100, .term = 3},
	                                                {.member_id = 9, .index = 200, .term = 4}};
	char dir[DISK_DIR_MAX];
	char path[DISK_DIR_MAX + 16];
	struct chunk_files *files;
	struct commit_checkpoint found;
	struct chunk_disk *d;
	struct completions seen;
	uv_loop_t loop;
	unsigned i;

	disk_dir_make(dir);
	open_files(&loop, dir, &seen, &files);
	d = chunk_files_disk(files);
	assert_int_equal(d->load_checkpoint(d, &found), ST_NOT_FOUND);
	for (i = 0; i < 2; i++) {
		assert_true(d->save_checkpoint(d, &checkpoints[i]));
		/* Only one write may be in progress. The caller retries later with a newer
		 * checkpoint. */
		assert_false(d->save_checkpoint(d, &checkpoints[i]));
		uv_run(&loop, UV_RUN_DEFAULT);
	}
	close_files(&loop, files);

	open_files(&loop, dir, &seen, &files);
	d = chunk_files_disk(files);
	assert_int_equal(d->load_checkpoint(d, &found), ST_OK);
	assert_true(found.index == 200 && found.term == 4);
	snprintf(path, sizeof path, "%s/committed", dir);
	assert_int_equal(truncate(path, 20), 0);
	assert_int_equal(d->load_checkpoint(d, &found), ST_NOT_FOUND);
	close_files(&loop, files);
	disk_dir_remove(dir);
}
