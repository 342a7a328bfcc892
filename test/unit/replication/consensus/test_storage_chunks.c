/* Tests for file-backed chunk storage. A chunk that is reported as present must be readable, no
 * matter which request stored it. */
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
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

/* --- Staging. These functions replace those of the C library for the whole program. ---------- */

enum { STAGED = 100 };

static struct {
	atomic_uint syncs;
	atomic_uint unsynced;      /* files that were written out since the last syncfs() */
	atomic_uint early_renames; /* while there were such files */
	atomic_uint renames;
	unsigned failing_rename; /* its number; 0 for none */
	int syncfs_error;
} calls;

int statfs(const char *path, struct statfs *ret)
{
	(void)path;
	*ret = (struct statfs){.f_type = EXT4_SUPER_MAGIC};
	return 0;
}

int fsync(int fd)
{
	(void)fd;
	calls.syncs++;
	return 0;
}

int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags)
{
	(void)fd;
	(void)offset;
	(void)count;
	(void)flags;
	calls.unsynced++;
	return 0;
}

int syncfs(int fd)
{
	(void)fd;
	calls.syncs++;
	errno = calls.syncfs_error;
	if (errno != 0)
		return -1;
	calls.unsynced = 0;
	return 0;
}

int rename(const char *from, const char *to)
{
	calls.early_renames += calls.unsynced > 0;
	errno = ENOSPC;
	return ++calls.renames == calls.failing_rename ? -1
	                                               : renameat(AT_FDCWD, from, AT_FDCWD, to);
}

static struct {
	char dir[DISK_DIR_MAX];
	uv_loop_t loop;
	struct completions seen;
	struct chunk_files *files;
} staging;

static int stage_chunks(void **state)
{
	struct chunk_disk *d;

	(void)state;
	memset(&calls, 0, sizeof calls);
	disk_dir_make(staging.dir);
	open_files(&staging.loop, staging.dir, &staging.seen, &staging.files);
	d = chunk_files_disk(staging.files);
	for (unsigned i = 0; i < STAGED; i++) {
		assert_int_equal(
		    d->stage(d, &(struct chunk_name){i, 1, 2}, make_chunk(), CHUNK_BYTES, 0),
		    ST_OK);
		uv_run(&staging.loop, UV_RUN_DEFAULT);
		assert_int_equal(staging.seen.stored[0], ST_OK);
	}
	return 0;
}

static int remove_chunks(void **state)
{
	(void)state;
	close_files(&staging.loop, staging.files);
	disk_dir_remove(staging.dir);
	return 0;
}

static enum status publish(void)
{
	struct chunk_disk *d = chunk_files_disk(staging.files);

	assert_int_equal(d->publish(d, STORES), ST_OK);
	uv_run(&staging.loop, UV_RUN_DEFAULT);
	return staging.seen.synced;
}

static unsigned count_present(void)
{
	struct chunk_disk *d = chunk_files_disk(staging.files);
	unsigned n = 0;

	for (unsigned i = 0; i < STAGED; i++) {
		const struct chunk_name name = {i, 1, 2};
		AUTO_BUF b = buf_with_limit(SIZE_MAX);

		assert_int_equal(d->load(d, &name, &b), d->has(d, &name) ? ST_OK : ST_NOT_FOUND);
		n += b.len == CHUNK_BYTES;
	}
	return n;
}

TEST_WITH(staged_chunks_share_a_sync_that_precedes_their_names, stage_chunks, remove_chunks)
{
	assert_int_equal(publish(), ST_OK);
	assert_int_equal(count_present(), STAGED);
	assert_int_equal(calls.syncs, 32 + 2);
	assert_int_equal(calls.early_renames, 0);
}

TEST_WITH(unsynced_chunks_are_absent_after_a_restart, stage_chunks, remove_chunks)
{
	calls.syncfs_error = EIO;
	assert_int_equal(publish(), ST_IO);
	close_files(&staging.loop, staging.files);
	open_files(&staging.loop, staging.dir, &staging.seen, &staging.files);
	assert_int_equal(count_present(), 32);
}

TEST_WITH(publishing_continues_after_a_full_disk, stage_chunks, remove_chunks)
{
	calls.failing_rename = STAGED - 10;
	assert_int_equal(publish(), ST_NO_SPACE);
	assert_int_equal(count_present(), STAGED - 11);
	assert_int_equal(publish(), ST_OK);
	assert_int_equal(count_present(), STAGED);
}
