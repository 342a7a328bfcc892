/* Tests for file corruption with the real storage backend. Either all acknowledged data is
 * recovered, or the node refuses to start and names the corrupt file. */
#include <assert.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <raft.h>

#include "disk_image.h"
#include "disk_node.h"
#include "lib/base/prng.h"
#include "replication/consensus/metadata_checksum.h"
#include "testing.h"

enum { ENTRIES = 12, BATCHES_MAX = 64, ITERATIONS_MAX = 20000, NO_SNAPSHOT = 1000 };

static unsigned done_ok;

static void count_committed(struct disk_node *node, uint64_t tag, enum status st)
{
	(void)node;
	(void)tag;
	done_ok += st == ST_OK;
}

/* The data directory of a node that crashed after acknowledging all of its writes, with an
 * in-memory copy of its files. */
struct crashed_node {
	char root[DISK_DIR_MAX];
	char dir[DISK_DIR_MAX + 8];
	struct dir_image image;
	struct loaded_log intact;       /* the log as loaded without corruption */
	size_t batch[BATCHES_MAX];      /* start offset of each batch in the open segment */
	size_t n_batches;               /* batch[n_batches] is the end of the last batch */
	struct dir_image_file *segment; /* the open segment */
	size_t n_closed_entries;        /* number of entries in closed segments */
};

/* Return true if dir holds a snapshot data file, which is written after the .meta file. */
static bool has_snapshot(const char *dir)
{
	char pattern[DISK_DIR_MAX + 40];
	glob_t found;
	bool any;

	snprintf(pattern, sizeof pattern, "%s/snapshot-*[0-9]", dir);
	any = glob(pattern, 0, NULL, &found) == 0;
	globfree(&found);
	return any;
}

/* Propose a new session. Retries on ST_NO_SPACE, which can occur while the next segment is being
 * allocated. */
static void create_session(struct disk_group *g, uint32_t number, unsigned *iterations)
{
	enum status st;

	while ((st = disk_node_create_session(&g->nodes[0], number, number)) == ST_NO_SPACE &&
	       (*iterations)++ < ITERATIONS_MAX)
		disk_group_run_once(g);
	assert_int_equal(st, ST_OK);
}

/* Write n entries, then copy the directory. Each entry is acknowledged before the next is proposed,
 * so each has its own batch. */
static void populate_log(struct crashed_node *v, unsigned n, unsigned snapshot)
{
	struct disk_group g;
	const char *reason = "";
	unsigned iterations = 0;
	uint32_t i;

	disk_group_init(&g, 1, v->root);
	g.config.snapshot_threshold = snapshot;
	g.config.snapshot_trailing = 5;
	assert_int_equal(disk_node_start(&g, 0, &reason), ST_OK);
	while (disk_group_leader(&g) < 0 && iterations++ < ITERATIONS_MAX)
		disk_group_run_once(&g);
	g.nodes[0].on_proposal_done = count_committed;
	for (i = 0; i < n; i++) {
		done_ok = 0;
		create_session(&g, i, &iterations);
		consensus_flush(g.nodes[0].consensus);
		while (done_ok == 0 && iterations++ < ITERATIONS_MAX)
			disk_group_run_once(&g);
	}
	while (snapshot < NO_SNAPSHOT && !has_snapshot(v->dir) && iterations++ < ITERATIONS_MAX)
		disk_group_run_once(&g);
	assert_true(iterations < ITERATIONS_MAX);
	/* After a snapshot, other threads close and delete segments, so stop the node first. */
	if (snapshot < NO_SNAPSHOT)
		disk_group_close(&g);
	dir_image_read(&v->image, v->dir);
	if (snapshot >= NO_SNAPSHOT)
		disk_group_close(&g);
}

static void find_batches(struct crashed_node *v)
{
	const struct dir_image_file *f = v->segment;
	struct segment_scan scan;
	size_t at;

	/* The last entry may end in zeros, so look past f->used. A batch ends at the shortest file
	 * length for which the scan finds one more batch. */
	for (at = SEGMENT_WORD; at <= f->used + 64; at += SEGMENT_WORD) {
		segment_scan(f->bytes, at, &scan);
		if (scan.batches == v->n_batches && scan.valid_len == at)
			v->batch[v->n_batches++] = at;
		assert_true(v->n_batches < BATCHES_MAX);
	}
	v->n_batches--;
}

static void crashed_node_init(struct crashed_node *v, unsigned n, unsigned snapshot)
{
	memset(v, 0, sizeof *v);
	disk_dir_make(v->root);
	snprintf(v->dir, sizeof v->dir, "%s/0", v->root);
	populate_log(v, n, snapshot);
	dir_image_write(&v->image, v->dir);
	log_load(v->dir, SIZE_MAX, &v->intact);
	assert_int_equal(v->intact.rv, 0);
	if (snapshot < NO_SNAPSHOT)
		return; /* taking a snapshot closes the open segments */
	v->segment = dir_image_find(&v->image, "open-1", "");
	find_batches(v);
}

static void crashed_node_close(struct crashed_node *v)
{
	dir_image_free(&v->image);
	disk_dir_remove(v->root);
}

/* Return the number of batches in the open segment that end at or before offset `at`. */
static size_t batches_before(const struct crashed_node *v, size_t at)
{
	size_t i;

	for (i = 0; i < v->n_batches && v->batch[i + 1] <= at; i++)
		;
	return i;
}

static void load_damaged(struct crashed_node *v, struct loaded_log *ret)
{
	dir_image_write(&v->image, v->dir);
	log_load(v->dir, SIZE_MAX, ret);
}

static uint32_t digest_of_first(struct crashed_node *v, size_t n)
{
	struct loaded_log log;

	dir_image_write(&v->image, v->dir);
	log_load(v->dir, n, &log);
	assert_int_equal(log.rv, 0);
	return log.digest;
}

enum tear_mode { TEAR_ZEROS, TEAR_GARBAGE };

static void tear_segment(struct crashed_node *v, size_t at, enum tear_mode how, struct prng *prng)
{
	struct dir_image_file *f = v->segment;
	size_t i;

	for (i = at; i < v->batch[v->n_batches]; i++)
		f->bytes[i] = how == TEAR_ZEROS ? 0 : (uint8_t)prng_range(prng, 0, 255);
	f->used = v->batch[v->n_batches];
}

/* Tear the last writes at a range of offsets. The number of recovered entries must depend only on
 * the offset. */
static void sweep_tears(enum tear_mode how)
{
	struct prng prng = {20};
	struct loaded_log log;
	uint32_t digests[4];
	struct crashed_node v;
	uint8_t *saved;
	size_t first;
	size_t at;

	crashed_node_init(&v, ENTRIES, NO_SNAPSHOT);
	first = v.batch[v.n_batches - 2];
	saved = malloc(v.segment->used + SEGMENT_WORD);
	assert_non_null(saved);
	memcpy(saved, v.segment->bytes, v.segment->used);
	for (at = 0; at < 3; at++)
		digests[at] = digest_of_first(&v, v.intact.n - at);
	for (at = first; at < v.batch[v.n_batches]; at += 9) {
		const size_t used = v.segment->used;
		const size_t lost = v.n_batches - batches_before(&v, at);

		tear_segment(&v, at, how, &prng);
		load_damaged(&v, &log);
		memcpy(v.segment->bytes, saved, used);
		v.segment->used = used;
		if (log.rv != 0)
			fail_msg("torn at %zu: %s", at, log.errmsg);
		/* A torn batch can survive if its last bytes were zeros anyway. */
		assert_true(log.n >= v.intact.n - lost && log.n <= v.intact.n);
		assert_true(log.digest == digests[v.intact.n - log.n]);
		assert_true(log.term == v.intact.term && log.vote == v.intact.vote);
	}
	free(saved);
	crashed_node_close(&v);
}

TEST(torn_write_ending_in_zeros_is_truncated)
{
	sweep_tears(TEAR_ZEROS);
}

TEST(torn_write_ending_in_garbage_is_truncated)
{
	sweep_tears(TEAR_GARBAGE);
}

TEST(first_write_missing_its_first_sector_is_discarded)
{
	struct loaded_log log;
	struct crashed_node v;

	crashed_node_init(&v, 0, NO_SNAPSHOT);
	memset(v.segment->bytes, 0, 20);
	load_damaged(&v, &log);
	assert_int_equal(log.rv, 0);
	assert_int_equal(log.n, v.intact.n - v.n_batches);
	crashed_node_close(&v);
}

TEST(mid_log_corruption_is_reported_with_file_and_offset)
{
	struct loaded_log log;
	struct crashed_node v;
	char named[64];
	size_t at;

	crashed_node_init(&v, ENTRIES, NO_SNAPSHOT);
	for (at = 0; at < v.batch[v.n_batches - 1]; at += 7) {
		const size_t batch = at < SEGMENT_WORD ? 0 : v.batch[batches_before(&v, at)];

		v.segment->bytes[at] ^= 0x10;
		load_damaged(&v, &log);
		v.segment->bytes[at] ^= 0x10;
		snprintf(named, sizeof named, "open-1: damaged at byte %zu,", batch);
		if (log.rv != RAFT_CORRUPT || strstr(log.errmsg, named) == NULL)
			fail_msg("byte %zu: %d, %s", at, log.rv, log.errmsg);
	}
	/* The uncorrupted files still load after the rejections. */
	dir_image_write(&v.image, v.dir);
	log_load(v.dir, SIZE_MAX, &log);
	assert_true(log.rv == 0 && log.digest == v.intact.digest);
	crashed_node_close(&v);
}

TEST(truncated_open_segment_is_rejected)
{
	const size_t full_size = SEGMENT_BYTES_MAX;
	struct loaded_log log;
	struct crashed_node v;
	size_t at;

	crashed_node_init(&v, ENTRIES, NO_SNAPSHOT);
	assert_int_equal(v.segment->size, full_size);
	for (at = v.batch[v.n_batches - 2] + 1; at < v.batch[v.n_batches]; at += 9) {
		if (at == v.batch[v.n_batches - 1])
			continue;
		v.segment->size = at;
		load_damaged(&v, &log);
		if (log.rv != RAFT_CORRUPT || strstr(log.errmsg, "open-1: damaged at byte") == NULL)
			fail_msg("cut to %zu: %d, %s", at, log.rv, log.errmsg);
	}
	v.segment->size = full_size;
	crashed_node_close(&v);
}

TEST(corruption_before_newer_open_segment_is_rejected)
{
	struct dir_image_file *newer;
	struct loaded_log log;
	struct crashed_node v;

	crashed_node_init(&v, ENTRIES, NO_SNAPSHOT);
	newer = dir_image_find(&v.image, "open-2", "");
	memcpy(newer->bytes, v.segment->bytes, v.batch[1]);
	newer->used = v.batch[1];
	v.segment->bytes[v.batch[v.n_batches] - 1] ^= 1;
	v.segment->bytes[v.batch[v.n_batches - 1]] ^= 1;
	load_damaged(&v, &log);
	assert_int_equal(log.rv, RAFT_CORRUPT);
	assert_non_null(strstr(log.errmsg, "open-2 holds entries written later"));
	crashed_node_close(&v);
}

TEST(interrupted_truncation_is_rolled_back)
{
	struct dir_image_file *half;
	struct loaded_log log;
	struct dir_image closed;
	struct crashed_node v;

	memset(&closed, 0, sizeof closed);
	crashed_node_init(&v, ENTRIES, NO_SNAPSHOT);
	/* Loading closed the segment. Add a partial copy of it, whose contents are arbitrary. */
	dir_image_read(&closed, v.dir);
	half = &closed.files[closed.n++];
	snprintf(half->name, sizeof half->name, "%016d-%016d", 2, 5);
	half->bytes = calloc(1, 64);
	half->used = half->size = 40;
	dir_image_write(&closed, v.dir);
	log_load(v.dir, SIZE_MAX, &log);
	if (log.rv != 0)
		fail_msg("%s", log.errmsg);
	assert_true(log.n == v.intact.n && log.digest == v.intact.digest);
	dir_image_free(&closed);
	crashed_node_close(&v);
}

TEST(corrupt_term_or_vote_is_never_loaded)
{
	static const char *const names[] = {"metadata1", "metadata2", "metadata1.seal",
	                                    "metadata2.seal"};
	struct loaded_log log;
	struct crashed_node v;
	size_t refused = 0;
	size_t i;
	size_t bit;

	crashed_node_init(&v, 2, NO_SNAPSHOT);
	log_write_vote(v.dir, v.intact.term + 1, 10);
	dir_image_free(&v.image);
	dir_image_read(&v.image, v.dir);
	for (i = 0; i < 4; i++) {
		struct dir_image_file *f = dir_image_find(&v.image, names[i], names[i]);

		f->used = f->size;
		for (bit = 0; bit < f->size * 8; bit += 7) {
			f->bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
			load_damaged(&v, &log);
			f->bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
			refused += log.rv == RAFT_CORRUPT;
			if (log.rv == 0 && log.term == v.intact.term + 1 && log.vote == 10)
				continue;
			if (log.rv != RAFT_CORRUPT || strstr(log.errmsg, "metadata") == NULL)
				fail_msg("%s, bit %zu: %d, %s", names[i], bit, log.rv, log.errmsg);
		}
	}
	print_message("# %zu flipped bits refused\n", refused);
	assert_true(refused > METADATA_BYTES + METADATA_CHECKSUM_BYTES);
	crashed_node_close(&v);
}

static void copy_file(struct dir_image_file *to, const struct dir_image_file *from)
{
	assert_true(from->size <= 64 && to->size <= 64);
	memcpy(to->bytes, from->bytes, from->used);
	memset(to->bytes + from->used, 0, 64 - from->used);
	to->used = from->used;
	to->size = from->size;
}

TEST(crash_before_checksum_write_rolls_back_metadata)
{
	static const char *const names[] = {"metadata1", "metadata2"};
	struct loaded_log log;
	struct dir_image after;
	struct crashed_node v;
	unsigned step;
	unsigned i;

	memset(&after, 0, sizeof after);
	crashed_node_init(&v, 2, NO_SNAPSHOT);
	for (step = 1; step <= 4; step++) {
		dir_image_free(&v.image);
		dir_image_read(&v.image, v.dir);
		log_write_vote(v.dir, v.intact.term + step, 0);
		dir_image_read(&after, v.dir);
		for (i = 0; i < 2; i++)
			copy_file(dir_image_find(&v.image, names[i], names[i]),
			          dir_image_find(&after, names[i], names[i]));
		load_damaged(&v, &log);
		assert_int_equal(log.rv, 0);
		assert_int_equal(log.term, v.intact.term + step - 1);
		/* The update can be repeated, and takes effect once its checksum file is
		 * written. */
		log_write_vote(v.dir, v.intact.term + step, 10);
		log_load(v.dir, SIZE_MAX, &log);
		assert_true(log.rv == 0 && log.term == v.intact.term + step && log.vote == 10);
		dir_image_free(&after);
	}
	crashed_node_close(&v);
}

TEST(incomplete_initial_checksum_files_are_recreated)
{
	struct dir_image_file *seals[2];
	struct loaded_log log;
	struct metadata_checksum filler;
	struct crashed_node v;
	size_t size;

	crashed_node_init(&v, 2, NO_SNAPSHOT);
	seals[0] = dir_image_find(&v.image, "metadata1.seal", "");
	seals[1] = dir_image_find(&v.image, "metadata2.seal", "");
	for (size = 0; size < METADATA_CHECKSUM_BYTES; size += 8) {
		/* The metadata version determines which checksum file is the placeholder. */
		const size_t newest =
		    disk_get_u64(seals[0]->bytes + 8) > disk_get_u64(seals[1]->bytes + 8) ? 0 : 1;
		struct dir_image_file saved = *seals[1 - newest];
		uint8_t bytes[METADATA_CHECKSUM_BYTES];

		memcpy(bytes, saved.bytes, METADATA_CHECKSUM_BYTES);
		assert_int_equal(metadata_checksum_decode(bytes, METADATA_CHECKSUM_BYTES, &filler),
		                 ST_OK);
		filler.placeholder = true;
		metadata_checksum_encode(&filler, seals[1 - newest]->bytes);
		seals[newest]->size = size;
		load_damaged(&v, &log);
		assert_int_equal(log.rv, 0);
		assert_true(log.term == v.intact.term && log.vote == v.intact.vote);
		memcpy(saved.bytes, bytes, METADATA_CHECKSUM_BYTES);
		seals[newest]->size = METADATA_CHECKSUM_BYTES;
	}
	crashed_node_close(&v);
}

TEST(empty_or_truncated_metadata_file_is_rejected)
{
	static const char *const names[] = {"metadata1", "metadata2", "metadata1.seal",
	                                    "metadata2.seal"};
	struct loaded_log log;
	struct crashed_node v;
	unsigned refused = 0;
	size_t size;
	unsigned i;

	crashed_node_init(&v, 2, NO_SNAPSHOT);
	log_write_vote(v.dir, v.intact.term + 1, 10);
	dir_image_free(&v.image);
	dir_image_read(&v.image, v.dir);
	for (i = 0; i < 4; i++) {
		struct dir_image_file *f = dir_image_find(&v.image, names[i], names[i]);
		const size_t whole = f->size;

		for (size = 0; size < whole; size += 4) {
			f->size = size;
			load_damaged(&v, &log);
			f->size = whole;
			refused += log.rv == RAFT_CORRUPT;
			/* The older of the two metadata files is not needed. */
			if (log.rv != RAFT_CORRUPT &&
			    (i > 1 || log.term != v.intact.term + 1 || log.vote != 10))
				fail_msg("%s cut to %zu: %d, %s", names[i], size, log.rv,
				         log.errmsg);
		}
	}
	assert_true(refused > 0);
	crashed_node_close(&v);
}

/* Start a full node from the copied files, so that the state machine restores the snapshot. Returns
 * the startup status and writes its description to ret_reason. */
static enum status start_node(struct crashed_node *v, char ret_reason[300])
{
	struct disk_group g;
	const char *reason = "";
	enum status st;

	dir_image_write(&v->image, v->dir);
	disk_group_init(&g, 1, v->root);
	st = disk_node_start(&g, 0, &reason);
	snprintf(ret_reason, 300, "%s: %s", status_text(st), reason);
	disk_group_close(&g);
	return st;
}

TEST(snapshot_corruption_is_detected_at_any_offset)
{
	char name[DIR_IMAGE_NAME_MAX];
	struct dir_image_file *files[2];
	struct crashed_node v;
	char reason[300];
	unsigned i;
	size_t at;

	crashed_node_init(&v, 60, 25);
	/* Find the newest snapshot data file. A later snapshot may have only its .meta file so
	 * far. */
	files[1] = NULL;
	for (at = 0; at < v.image.n; at++) {
		struct dir_image_file *f = &v.image.files[at];

		if (strncmp(f->name, "snapshot-", 9) == 0 && strstr(f->name, ".meta") == NULL &&
		    (files[1] == NULL || strcmp(f->name, files[1]->name) > 0))
			files[1] = f;
	}
	if (files[1] == NULL)
		fail_msg("%s", "no snapshot was taken");
	assert(files[1] != NULL);
	snprintf(name, sizeof name, "%.60s.meta", files[1]->name);
	files[0] = dir_image_find(&v.image, name, "");
	for (i = 0; i < 2; i++) {
		files[i]->used = files[i]->size;
		for (at = 0; at < files[i]->size; at += files[i]->size / 40 + 1) {
			files[i]->bytes[at] ^= 0x10;
			if (start_node(&v, reason) != ST_CORRUPT ||
			    strstr(reason, "snapshot-") == NULL)
				fail_msg("%s, byte %zu: %s", files[i]->name, at, reason);
			files[i]->bytes[at] ^= 0x10;
		}
	}
	assert_int_equal(start_node(&v, reason), ST_OK);
	crashed_node_close(&v);
}
