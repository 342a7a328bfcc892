/* A loss of power in the middle of a write, with real files: after each write the directory is
 * copied, and each copy is loaded again with the last write torn at every block. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <raft.h>
#include <uv.h>

#include "base/queue.h"
#include "consensus/storage.h"
#include "disk_image.h"
#include "disk_node.h"
#include "testing.h"

enum {
	SECTOR = 512, /* what a disk writes as a whole */
	ENTRY_BYTES = 504,
	LARGE_BYTES = 600 * 1024,
	WRITE_BYTES_MAX = 2 * 1024 * 1024, /* as log_writer.c has it */
	APPENDS_MAX = 32,
	WRITES_MAX = APPENDS_MAX + 1,
	TURNS_MAX = 100000,
};

/* As libraft uses its disk: it cuts the log before each append, mostly where it ends anyhow. */
struct writer {
	char dir[DISK_DIR_MAX];
	uv_loop_t loop;
	struct storage *storage;
	struct raft_io *io;
	raft_index last;  /* of the log */
	raft_term term;   /* of what is appended */
	size_t kept;      /* entries that are on the disk and were not cut off since */
	size_t cut_to;    /* entries that the last real cut left; SIZE_MAX: none since */
	unsigned pending; /* appends */
	unsigned canceled;
	unsigned n; /* appends so far */
	size_t len; /* of each entry */
	struct append {
		struct raft_io_append request;
		struct writer *w;
		struct raft_entry entry;
		raft_index index;
		uint8_t *bytes;
	} appends[APPENDS_MAX];
	struct image after[WRITES_MAX]; /* the directory after each write ... */
	size_t before[WRITES_MAX];      /* ... and `kept` before it */
	unsigned writes;
};

static void written(void *arg, int64_t us)
{
	struct writer *w = arg;

	(void)us;
	assert_true(w->writes < WRITES_MAX);
	w->before[w->writes] = w->kept;
	image_take(&w->after[w->writes++], w->dir);
}

static void writer_init(struct writer *w)
{
	struct raft_configuration conf;
	struct raft_snapshot *snapshot;
	struct raft_entry *entries;
	const char *why;
	raft_index start;
	raft_term term;
	raft_id vote;
	size_t n;

	memset(w, 0, sizeof *w);
	disk_dir_make(w->dir);
	uv_loop_init(&w->loop);
	assert_int_equal(storage_open(&w->loop, w->dir, &w->storage, &why), ST_OK);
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
	w->last = w->kept = n;
	w->cut_to = SIZE_MAX;
	w->term = 1;
	w->len = ENTRY_BYTES;
	storage_on_written(w->storage, written, w);
}

static void closed(struct raft_io *io)
{
	(void)io;
}

/* The images stay. */
static void writer_stop(struct writer *w)
{
	w->io->close(w->io, closed);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	storage_close(w->storage);
	assert_int_equal(uv_loop_close(&w->loop), 0);
}

static void writer_free(struct writer *w)
{
	while (w->writes > 0)
		image_free(&w->after[--w->writes]);
	while (w->n > 0)
		free(w->appends[--w->n].bytes);
	disk_dir_remove(w->dir);
}

static void appended(struct raft_io_append *request, int status)
{
	struct append *a = CONTAINER_OF(request, struct append, request);
	struct writer *w = a->w;

	w->pending--;
	if (status == RAFT_CANCELED) {
		w->canceled++;
		return;
	}
	assert_int_equal(status, 0);
	/* What was cut off since it was asked for counts no more. */
	if (a->entry.term == w->term)
		w->cut_to = SIZE_MAX;
	w->kept = a->index < w->cut_to ? a->index : w->cut_to;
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
	a->entry.type = RAFT_COMMAND;
	a->entry.buf.base = a->bytes;
	a->entry.buf.len = w->len;
	assert_int_equal(w->io->truncate(w->io, a->index), 0);
	w->pending++;
	assert_int_equal(w->io->append(w->io, &a->request, &a->entry, 1, appended), 0);
}

/* A new leader has other entries from here on. */
static void cut(struct writer *w, raft_index index)
{
	w->last = index - 1;
	w->term++;
	w->cut_to = index - 1;
	if (w->kept > w->cut_to)
		w->kept = w->cut_to;
}

static void finish(struct writer *w)
{
	unsigned turns = 0;

	while (w->pending > 0 && turns++ < TURNS_MAX)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(w->pending, 0);
	assert_int_equal(w->canceled, 0);
}

/* --- Tearing ------------------------------------------------------------------------- */

/* A file as it was before: prepared segments are full of zeros. */
static const struct image_file *find(const struct image *image, const char *name)
{
	for (size_t i = 0; i < image->n; i++) {
		if (strcmp(image->files[i].name, name) == 0)
			return &image->files[i];
	}
	return NULL;
}

static uint8_t byte_at(const struct image_file *f, size_t at)
{
	return f != NULL && at < f->used ? f->bytes[at] : 0;
}

/* The open segment that the last write changed, and the first of its blocks; NULL: none. */
static struct image_file *changed(struct image *after, const struct image *before, size_t *ret)
{
	for (size_t i = 0; i < after->n; i++) {
		struct image_file *f = &after->files[i];
		const struct image_file *old = find(before, f->name);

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

/* A disk writes the blocks of one write in any order. */
enum tear { END_MISSING, START_MISSING, ONE_MISSING, TEARS };

static bool is_missing(enum tear how, size_t at, size_t boundary)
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

/* What was acknowledged before the write is there, whatever became of it. */
static unsigned tear(struct writer *w, unsigned nr)
{
	static const struct image nothing;
	const struct image *before = nr > 0 ? &w->after[nr - 1] : &nothing;
	struct loaded_log whole;
	struct loaded_log log;
	struct image_file *f;
	unsigned torn = 0;
	size_t first = 0;
	uint8_t *keep;
	size_t used;

	f = changed(&w->after[nr], before, &first);
	if (f == NULL)
		return 0;
	image_put(&w->after[nr], w->dir);
	log_load(w->dir, w->before[nr], &whole);
	assert_int_equal(whole.rv, 0);
	used = f->used;
	keep = malloc(used);
	assert_non_null(keep);
	memcpy(keep, f->bytes, used);
	for (size_t boundary = first; boundary < used; boundary += SECTOR) {
		for (enum tear how = 0; how < TEARS; how++) {
			for (size_t at = first; at < used; at++) {
				if (is_missing(how, at, boundary))
					f->bytes[at] = byte_at(find(before, f->name), at);
			}
			image_put(&w->after[nr], w->dir);
			log_load(w->dir, w->before[nr], &log);
			memcpy(f->bytes, keep, used);
			if (log.rv != 0)
				fail_msg("write %u, torn at byte %zu (%d): %s", nr, boundary, how,
				         log.why);
			assert_true(log.n >= w->before[nr] && log.digest == whole.digest);
			torn++;
		}
	}
	free(keep);
	return torn;
}

static void tear_all(struct writer *w)
{
	unsigned torn = 0;

	for (unsigned nr = 0; nr < w->writes; nr++)
		torn += tear(w, nr);
	print_message("# %u appends in %u writes, torn in %u ways\n", w->n, w->writes, torn);
	assert_true(torn > 0);
}

/* --- Stories ------------------------------------------------------------------------- */

TEST(a_loss_of_power_while_appends_wait_leaves_a_healthy_log)
{
	struct writer w;

	writer_init(&w);
	for (unsigned i = 0; i < 8; i++)
		append_one(&w);
	finish(&w);
	for (unsigned i = 0; i < 4; i++)
		append_one(&w);
	finish(&w);
	writer_stop(&w);
	tear_all(&w);
	writer_free(&w);
}

TEST(a_loss_of_power_after_a_new_leader_cut_the_log_leaves_a_healthy_log)
{
	struct writer w;

	writer_init(&w);
	for (unsigned i = 0; i < 5; i++)
		append_one(&w);
	/* The first is being written, the others wait. */
	cut(&w, 4);
	for (unsigned i = 0; i < 5; i++)
		append_one(&w);
	finish(&w);
	/* Nothing is under way. */
	cut(&w, 6);
	for (unsigned i = 0; i < 5; i++)
		append_one(&w);
	finish(&w);
	writer_stop(&w);
	tear_all(&w);
	writer_free(&w);
}

/* Bytes in all segments. */
static size_t used_by(const struct image *image)
{
	size_t sum = 0;

	for (size_t i = 0; i < image->n; i++)
		sum += image->files[i].used;
	return sum;
}

/* As when a full disk has space again: much waits, and each turn of the loop stays short. */
TEST(however_much_waits_a_write_has_a_bound)
{
	size_t before = 0;
	struct writer w;

	writer_init(&w);
	w.len = LARGE_BYTES;
	for (unsigned i = 0; i < 12; i++)
		append_one(&w);
	finish(&w);
	writer_stop(&w);
	for (unsigned i = 0; i < w.writes; i++) {
		const size_t used = used_by(&w.after[i]);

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
	finish(&w); /* A segment is now open, so the next write starts immediately. */
	append_one(&w);
	if (queue_truncation)
		cut(&w, 2);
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

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_loss_of_power_while_appends_wait_leaves_a_healthy_log),
	    cmocka_unit_test(a_loss_of_power_after_a_new_leader_cut_the_log_leaves_a_healthy_log),
	    cmocka_unit_test(however_much_waits_a_write_has_a_bound),
	    cmocka_unit_test(close_cancels_queued_append),
	    cmocka_unit_test(close_cancels_queued_truncation),
	};

	return RUN_TESTS(tests);
}
