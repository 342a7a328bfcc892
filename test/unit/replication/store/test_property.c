/* Property test: checks random commands against the reference model while snapshots are taken and
 * loaded. */
#include <stdlib.h>
#include <string.h>

#include "model.h"
#include "replication/store/digest_checkpoint.h"
#include "replication/store/expiry.h"
#include "replication/store/limits.h"
#include "replication/store/snapshot.h"
#include "store_digests.h"
#include "support/state.h"
#include "testing.h"

enum { STEPS = 3000, SEEDS = 12 };

/* A snapshot in progress, with the manifest and chunks that it is expected to produce. */
struct snapshot_check {
	struct store_snapshot *snapshot;
	struct manifest want_manifest;
	struct manifest previous; /* previous snapshot, whose unchanged chunks are reused */
	bool has_previous;
	struct buf chunks[SNAPSHOT_CHUNKS];
	struct buf want_chunks[SNAPSHOT_CHUNKS];
};

static struct store *new_store(void)
{
	struct store *s;

	assert_int_equal(test_store_new(&s), ST_OK);
	return s;
}

static struct store_reply apply(struct store *s, uint64_t index, const struct buf *command)
{
	struct store_reply reply;
	struct buf result;

	buf_init(&result, STORE_RESULT_MAX);
	assert_int_equal(store_apply(s, index, command->base, command->len, &result), ST_OK);
	assert_int_equal(store_result_decode(result.base, result.len, &reply), ST_OK);
	buf_close(&result);
	return reply;
}

/* Encode the snapshot's next chunk into chunks[]. Returns false if there are no more. */
static bool encode_next_chunk(struct store_snapshot *snap, struct buf *chunks)
{
	enum status st;
	unsigned chunk;
	struct buf b;

	buf_init(&b, SIZE_MAX);
	st = snapshot_next_chunk(snap, &b, &chunk);
	if (st == ST_NOT_FOUND)
		return false;
	assert_int_equal(st, ST_OK);
	assert_true(chunk < SNAPSHOT_CHUNKS && chunks[chunk].len == 0);
	buf_close(&chunks[chunk]);
	chunks[chunk] = b;
	return true;
}

/* Take a complete snapshot with no interleaved commands, as a reference. */
static void take_reference_snapshot(struct store *s, struct buf *chunks, struct manifest *ret)
{
	struct store_snapshot *snap;

	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	while (encode_next_chunk(snap, chunks))
		;
	*ret = *snapshot_manifest(snap);
	snapshot_end(snap);
}

static void chunks_close(struct buf *chunks)
{
	unsigned i;

	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		buf_close(&chunks[i]);
}

static void snapshot_check_begin(struct snapshot_check *t, struct store *s)
{
	unsigned i;

	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		buf_init(&t->want_chunks[i], SIZE_MAX);
	take_reference_snapshot(s, t->want_chunks, &t->want_manifest);
	assert_int_equal(snapshot_begin(s, &t->snapshot), ST_OK);
	snapshot_set_base(t->snapshot, t->has_previous ? &t->previous : NULL);
}

/* Load the chunks into a new store, randomly in sequential or permuted order. */
static struct store *load_store(const struct buf *chunks, const struct manifest *m,
                                struct prng *prng)
{
	/* both strides visit every chunk */
	unsigned stride = prng_next(prng) % 2 == 0 ? 1 : 1021;
	struct snapshot_loader *l;
	struct store *s = new_store();
	struct parse_error fault;
	unsigned i;

	assert_int_equal(snapshot_load_begin(m, STATE_VERSION_FIRST, &l), ST_OK);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++) {
		unsigned chunk = i * stride % SNAPSHOT_CHUNKS;

		if (m->chunks[chunk].len == 0)
			continue;
		assert_int_equal(
		    snapshot_load_chunk(l, chunk, chunks[chunk].base, chunks[chunk].len, &fault),
		    ST_OK);
	}
	assert_int_equal(snapshot_load_finish(l, s, &fault), ST_OK);
	return s;
}

/* Verify that the finished snapshot equals the reference snapshot, and return a new store loaded
 * from it. Chunks reused from the previous snapshot are still in t->chunks. */
static struct store *snapshot_check_end(struct snapshot_check *t, struct prng *prng)
{
	const struct manifest *m = snapshot_manifest(t->snapshot);
	struct store *s;
	unsigned i;

	assert_memory_equal(m, &t->want_manifest, sizeof *m);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++) {
		/* The bucket is now empty, so discard the previous snapshot's chunk. */
		if (m->chunks[i].len == 0)
			buf_reset(&t->chunks[i]);
		assert_int_equal(t->chunks[i].len, t->want_chunks[i].len);
		assert_memory_equal(t->chunks[i].base, t->want_chunks[i].base,
		                    t->want_chunks[i].len);
	}
	for (i = 0; t->has_previous && i < SNAPSHOT_CHUNKS; i++) {
		/* A modified chunk must have a version newer than the previous snapshot. */
		if (m->chunks[i].len > 0 && m->chunks[i].checksum != t->previous.chunks[i].checksum)
			assert_true(m->chunks[i].modified_index > t->previous.index);
	}
	assert_int_equal(snapshot_cow_bytes(t->snapshot), 0);
	s = load_store(t->chunks, m, prng);
	assert_true(store_digest(s) == m->digest && store_index(s) == m->index);
	t->previous = *m;
	t->has_previous = true;
	snapshot_end(t->snapshot);
	t->snapshot = NULL;
	chunks_close(t->want_chunks);
	return s;
}

/* Encode up to three more chunks. Returns a store loaded from the snapshot once it is complete, and
 * NULL until then. */
static struct store *snapshot_check_step(struct snapshot_check *t, struct prng *prng)
{
	unsigned n = (unsigned)(prng_next(prng) % 4);
	enum status st;
	unsigned chunk;

	while (n-- > 0) {
		struct buf b;

		buf_init(&b, SIZE_MAX);
		st = snapshot_next_chunk(t->snapshot, &b, &chunk);
		if (st == ST_NOT_FOUND)
			return snapshot_check_end(t, prng);
		assert_int_equal(st, ST_OK);
		buf_close(&t->chunks[chunk]);
		t->chunks[chunk] = b;
	}
	return NULL;
}

static void assert_digests_valid(const struct store *s)
{
	unsigned i;

	for (i = 0; i < STORE_BUCKETS; i++)
		assert_true(store_bucket_recompute_digest(s, i) == store_bucket_digest(s, i));
}

static void assert_same_buckets(const struct store *a, const struct store *b)
{
	unsigned i;

	for (i = 0; i < STORE_BUCKETS; i++)
		assert_true(store_bucket_digest(a, i) == store_bucket_digest(b, i));
	assert_true(store_bytes(a) == store_bytes(b));
}

/* Apply the same random commands to two stores. Periodically rebuild the second store from a
 * snapshot of the first, and replay the commands logged since that snapshot. */
static void run_seed(uint64_t seed)
{
	static struct buf log[STEPS + 1];
	struct snapshot_check *t = calloc(1, sizeof *t);
	struct model m = {.prng = {seed}, .now_ms = 1000, .sessions_max = SESSIONS_MAX};
	struct store *a = new_store();
	struct store *b = new_store();
	struct prng prng = {seed + 1000};
	unsigned i;

	assert_non_null(t);
	for (i = 1; i <= STEPS; i++) {
		struct store_reply want;
		struct store_reply got;

		buf_init(&log[i], COMMAND_MAX);
		model_step(&m, &log[i], &want);
		got = apply(a, i, &log[i]);
		assert_int_equal(got.result, want.result);
		assert_true(got.revision == want.revision && got.epoch == want.epoch);
		assert_true(got.detail == want.detail);
		(void)apply(b, i, &log[i]);
		assert_true(store_digest(a) == store_digest(b));
		/* A duplicate command returns the same result and has no effect. */
		if (prng_next(&prng) % 8 == 0) {
			got = apply(a, i, &log[i]);
			assert_int_equal(got.result, want.result);
			assert_true(got.detail == want.detail);
			(void)apply(b, i, &log[i]);
			assert_true(store_digest(a) == store_digest(b));
		}
		if (t->snapshot == NULL && prng_next(&prng) % 50 == 0)
			snapshot_check_begin(t, a);
		if (t->snapshot != NULL) {
			struct store *copy = snapshot_check_step(t, &prng);
			uint64_t k;

			if (copy == NULL)
				continue;
			for (k = store_index(copy) + 1; k <= i; k++)
				(void)apply(copy, k, &log[k]);
			assert_same_buckets(a, copy);
			store_free(b);
			b = copy;
			model_compare(&m, b);
			assert_digests_valid(a);
		}
	}
	model_compare(&m, a);
	if (t->snapshot != NULL) {
		snapshot_end(t->snapshot);
		chunks_close(t->want_chunks);
	}
	chunks_close(t->chunks);
	for (i = 1; i <= STEPS; i++)
		buf_close(&log[i]);
	free(t);
	store_free(a);
	store_free(b);
}

TEST(random_commands_match_model_during_snapshots)
{
	const char *env = getenv("SEED");
	uint64_t seed = env != NULL ? strtoull(env, NULL, 10) : 1;
	unsigned i;

	for (i = 0; i < (env != NULL ? 1U : SEEDS); i++, seed++) {
		print_message("# SEED=%llu\n", (unsigned long long)seed);
		run_seed(seed);
	}
}
