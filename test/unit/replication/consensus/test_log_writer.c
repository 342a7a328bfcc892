/* Tests for power loss during a log write, using real files. The directory is copied after each
 * write, and each copy is reloaded with its last write torn at every sector boundary. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <raft.h>
#include <uv.h>

#include "disk_image.h"
#include "disk_node.h"
#include "lib/base/queue.h"
#include "replication/consensus/storage.h"
#include "testing.h"

enum {
	SECTOR = 512, /* unit of atomic disk writes */
	ENTRY_BYTES = 504,
	LARGE_BYTES = 600 * 1024,
	WRITE_BYTES_MAX = 2 * 1024 * 1024, /* must match log_writer.c */
	APPENDS_MAX = 32,
	WRITES_MAX = APPENDS_MAX + 1,
	ITERATIONS_MAX = 100000,
};

/* Drives the storage backend as libraft does: it truncates the log before each append, usually at
 * its current end. */
struct writer {
	char dir[DISK_DIR_MAX];
	uv_loop_t loop;
	struct storage *storage;
	struct raft_io *io;
	raft_index last;     /* last log index */
	raft_term term;      /* term of appended entries */
	size_t durable;      /* entries on disk that have not been truncated */
	size_t truncated_to; /* log length after a pending truncation, or SIZE_MAX */
	unsigned pending;    /* appends in progress */
	unsigned canceled;   /* appends canceled by close */
	unsigned n;          /* appends so far */
	size_t len;          /* size of each entry in bytes */
	struct append {
		struct raft_io_append request;
		struct writer *w;
		struct raft_entry entry;
		raft_index index;
		uint8_t *bytes;
	} appends[APPENDS_MAX];
	struct dir_image after[WRITES_MAX]; /* directory contents after each write */
	size_t before[WRITES_MAX];          /* value of `durable` before each write */
	unsigned writes;
};

static void on_written(void *arg, int64_t us)
{
	struct writer *w = arg;

	(void)us;
	assert_true(w->writes < WRITES_MAX);
	w->before[w->writes] = w->durable;
	dir_image_read(&w->after[w->writes++], w->dir);
}

static void writer_init(struct writer *w)
{
	struct raft_configuration conf;
	struct raft_snapshot *snapshot;
	struct raft_entry *entries;
	const char *reason;
	raft_index start;
	raft_term term;
	raft_id vote;
	size_t n;

	memset(w, 0, sizeof *w);
	disk_dir_make(w->dir);
	uv_loop_init(&w->loop);
	assert_int_equal(storage_open(&w->loop, w->dir, &w->storage, &reason), ST_OK);
	w->io = storage_io(w->storage);
	assert_int_equal(w->io->init(w->io, 10, "n0@disk#a"), 0);
	raft_configuration_init(&conf);
	assert_int_equal(raft_configuration_add(&conf, 10, "n0@disk#a", RAFT_VOTER), 0);
	assert_int_equal(w->io->bootstrap(w->io, &conf), 0);
	raft_configuration_close(&conf);
	assert_int_equal(w->io->load(w->io, &term, &vote, &snapshot, &start, &entries, &n), 0);
	assert_int_equal(n, 1);
	raft_free(entries[0].batch);
	raft_free(entries);
	w->last = w->durable = n;
	w->truncated_to = SIZE_MAX;
	w->term = 1;
	w->len = ENTRY_BYTES;
	storage_on_written(w->storage, on_written, w);
}

static void on_closed(struct raft_io *io)
{
	(void)io;
}

/* Close the storage and the loop. The directory copies remain valid until writer_free(). */
static void writer_stop(struct writer *w)
{
	w->io->close(w->io, on_closed);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	storage_close(w->storage);
	assert_int_equal(uv_loop_close(&w->loop), 0);
}

static void writer_free(struct writer *w)
{
	while (w->writes > 0)
		dir_image_free(&w->after[--w->writes]);
	while (w->n > 0)
		free(w->appends[--w->n].bytes);
	disk_dir_remove(w->dir);
}

static void on_appended(struct raft_io_append *request, int status)
{
	struct append *a = CONTAINER_OF(request, struct append, request);
	struct writer *w = a->w;

	w->pending--;
	if (status == RAFT_CANCELED) {
		w->canceled++;
		return;
	}
	assert_int_equal(status, 0);
	/* An entry that was truncated after it was submitted does not count as durable. */
	if (a->entry.term == w->term)
		w->truncated_to = SIZE_MAX;
	w->durable = a->index < w->truncated_to ? a->index : w->truncated_to;
}

static void append_one(struct writer *w)
{
	struct append *a = &w->appends[w->n++];

	assert_true(w->n <= APPENDS_MAX);
	a->bytes = malloc(w->len);
	assert_non_null(a->bytes);
	memset(a->bytes, (int)w->n, w->len);
	a->w = w;
	a->index = ++w->last;
	a->entry.term = w->term;
	a->entry.type = RAFT_BARRIER; /* arbitrary bytes, whereas a command records its index */
	a->entry.buf.base = a->bytes;
	a->entry.buf.len = w->len;
	assert_int_equal(w->io->truncate(w->io, a->index), 0);
	w->pending++;
	assert_int_equal(w->io->append(w->io, &a->request, &a->entry, 1, on_appended), 0);
}

/* Truncate the log from `index` on and start a new term, as a new leader with conflicting entries
 * would. */
static void truncate_log(struct writer *w, raft_index index)
{
	w->last = index - 1;
	w->term++;
	w->truncated_to = index - 1;
	if (w->durable > w->truncated_to)
		w->durable = w->truncated_to;
}

static void wait_for_appends(struct writer *w)
{
	unsigned iterations = 0;

	while (w->pending > 0 && iterations++ < ITERATIONS_MAX)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(w->pending, 0);
	assert_int_equal(w->canceled, 0);
}

/* --- Torn writes ----------------------------------------------------------------------------- */

/* Look up a file in a directory copy. Returns NULL if it is absent; byte_at() then reads zeros, as
 * in a preallocated segment. */
static const struct dir_image_file *find_file(const struct dir_image *image, const char *name)
{
	for (size_t i = 0; i < image->n; i++) {
		if (strcmp(image->files[i].name, name) == 0)
			return &image->files[i];
	}
	return NULL;
}

static uint8_t byte_at(const struct dir_image_file *f, size_t at)
{
	return f != NULL && at < f->used ? f->bytes[at] : 0;
}

/* Return the open segment that differs between two directory copies, or NULL if none does. *ret
 * receives the offset of the first changed sector. */
static struct dir_image_file *find_changed_segment(struct dir_image *after,
                                                   const struct dir_image *before, size_t *ret)
{
	for (size_t i = 0; i < after->n; i++) {
		struct dir_image_file *f = &after->files[i];
		const struct dir_image_file *old = find_file(before, f->name);

		if (strncmp(f->name, "open-", 5) != 0)
			continue;
		for (size_t at = 0; at < f->used; at++) {
			if (f->bytes[at] == byte_at(old, at))
				continue;
			*ret = at / SECTOR * SECTOR;
			return f;
		}
	}
	return NULL;
}

/* Which sectors of a torn write are lost. A disk may persist them in any order. */
enum tear_mode { END_MISSING, START_MISSING, ONE_MISSING, TEAR_MODES };

static bool is_missing(enum tear_mode how, size_t at, size_t boundary)
{
	switch (how) {
	case END_MISSING:
		return at >= boundary;
	case START_MISSING:
		return at < boundary;
	default:
		return at >= boundary && at < boundary + SECTOR;
	}
}

/* Tear write number `nr` in every mode at every sector, and check that all previously acknowledged
 * entries survive. Returns the number of cases checked. */
static unsigned check_torn_write(struct writer *w, unsigned nr)
{
	static const struct dir_image nothing;
	const struct dir_image *before = nr > 0 ? &w->after[nr - 1] : &nothing;
	struct loaded_log intact;
	struct loaded_log log;
	struct dir_image_file *f;
	unsigned torn = 0;
	size_t first = 0;
	uint8_t *saved;
	size_t used;

	f = find_changed_segment(&w->after[nr], before, &first);
	if (f == NULL)
		return 0;
	dir_image_write(&w->after[nr], w->dir);
	log_load(w->dir, w->before[nr], &intact);
	assert_int_equal(intact.rv, 0);
	used = f->used;
	saved = malloc(used);
	assert_non_null(saved);
	memcpy(saved, f->bytes, used);
	for (size_t boundary = first; boundary < used; boundary += SECTOR) {
		for (enum tear_mode how = 0; how < TEAR_MODES; how++) {
			for (size_t at = first; at < used; at++) {
				if (is_missing(how, at, boundary))
					f->bytes[at] = byte_at(find_file(before, f->name), at);
			}
			dir_image_write(&w->after[nr], w->dir);
			log_load(w->dir, w->before[nr], &log);
			memcpy(f->bytes, saved, used);
			if (log.rv != 0)
				fail_msg("write %u, torn at byte %zu (%d): %s", nr, boundary, how,
				         log.errmsg);
			assert_true(log.n >= w->before[nr] && log.digest == intact.digest);
			torn++;
		}
	}
	free(saved);
	return torn;
}

static void check_all_torn_writes(struct writer *w)
{
	unsigned torn = 0;

	for (unsigned nr = 0; nr < w->writes; nr++)
		torn += check_torn_write(w, nr);
	print_message("# %u appends in %u writes, torn in %u ways\n", w->n, w->writes, torn);
	assert_true(torn > 0);
}

/* --- Tests ----------------------------------------------------------------------------------- */

TEST(log_survives_power_loss_with_queued_appends)
{
	struct writer w;

	writer_init(&w);
	for (unsigned i = 0; i < 8; i++)
		append_one(&w);
	wait_for_appends(&w);
	for (unsigned i = 0; i < 4; i++)
		append_one(&w);
	wait_for_appends(&w);
	writer_stop(&w);
	check_all_torn_writes(&w);
	writer_free(&w);
}

TEST(log_survives_power_loss_after_truncation)
{
	struct writer w;

	writer_init(&w);
	for (unsigned i = 0; i < 5; i++)
		append_one(&w);
	/* The first append is in progress and the others are queued. */
	truncate_log(&w, 4);
	for (unsigned i = 0; i < 5; i++)
		append_one(&w);
	wait_for_appends(&w);
	/* No append is in progress. */
	truncate_log(&w, 6);
	for (unsigned i = 0; i < 5; i++)
		append_one(&w);
	wait_for_appends(&w);
	writer_stop(&w);
	check_all_torn_writes(&w);
	writer_free(&w);
}

/* Return the total bytes used by all files in a directory copy. */
static size_t used_bytes(const struct dir_image *image)
{
	size_t sum = 0;

	for (size_t i = 0; i < image->n; i++)
		sum += image->files[i].used;
	return sum;
}

/* A large backlog, as after a full disk recovers, must be written in bounded pieces to keep loop
 * iterations short. */
TEST(write_size_is_bounded_regardless_of_backlog)
{
	size_t before = 0;
	struct writer w;

	writer_init(&w);
	w.len = LARGE_BYTES;
	for (unsigned i = 0; i < 12; i++)
		append_one(&w);
	wait_for_appends(&w);
	writer_stop(&w);
	for (unsigned i = 0; i < w.writes; i++) {
		const size_t used = used_bytes(&w.after[i]);

		assert_in_range(used - before, LARGE_BYTES, WRITE_BYTES_MAX + ENTRY_BYTES);
		before = used;
	}
	writer_free(&w);
}

/* The write in flight must complete, and nothing queued behind it may reach the disk. */
static void close_during_write(bool queue_truncation)
{
	struct loaded_log log;
	struct writer w;

	writer_init(&w);
	append_one(&w);
	wait_for_appends(&w); /* A segment is now open, so the next write starts immediately. */
	append_one(&w);
	if (queue_truncation)
		truncate_log(&w, 2);
	append_one(&w);
	writer_stop(&w);
	assert_int_equal(w.pending, 0);
	assert_int_equal(w.canceled, 1);
	log_load(w.dir, 0, &log);
	assert_int_equal(log.rv, 0);
	assert_int_equal(log.n, 3); /* the initial configuration and two appends */
	writer_free(&w);
}

TEST(close_cancels_queued_append)
{
	close_during_write(false);
}

TEST(close_cancels_queued_truncation)
{
	close_during_write(true);
}
