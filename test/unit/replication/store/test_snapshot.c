/* Tests for snapshot edge cases and invalid input. test_property.c checks that snapshot contents
 * are correct. */
#include "replication/store/snapshot.h"

#include <string.h>

#include "replication/store/limits.h"
#include "steps.h"
#include "testing.h"

static const struct session_attrs default_attrs;

/* Return a new store with 24 sessions that have one key each. */
static struct store *populated_store(void)
{
	const struct command_key key = make_key("k");
	struct store *s = new_store();
	unsigned i;

	for (i = 0; i < 24; i++) {
		assert_int_equal(create(s, i, &default_attrs).result, RESULT_OK);
		assert_int_equal(put_key(s, i, &key).result, RESULT_OK);
	}
	return s;
}

struct saved_snapshot {
	struct manifest manifest;
	struct buf chunks[SNAPSHOT_CHUNKS];
	size_t n; /* number of chunks encoded */
};

/* Encode the snapshot's remaining chunks and its manifest into p, then release the snapshot. */
static void finish_snapshot(struct store_snapshot *snap, struct saved_snapshot *p)
{
	enum status st = ST_OK;
	unsigned chunk;

	for (p->n = 0; st == ST_OK; p->n++) {
		struct buf b;

		buf_init(&b, SIZE_MAX);
		st = snapshot_next_chunk(snap, &b, &chunk);
		if (st != ST_OK)
			break;
		buf_close(&p->chunks[chunk]);
		p->chunks[chunk] = b;
	}
	assert_int_equal(st, ST_NOT_FOUND);
	p->manifest = *snapshot_manifest(snap);
	snapshot_end(snap);
}

static void take_snapshot(struct store *s, struct saved_snapshot *p)
{
	struct store_snapshot *snap;

	memset(p, 0, sizeof *p);
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	finish_snapshot(snap, p);
}

static void saved_snapshot_close(struct saved_snapshot *p)
{
	unsigned i;

	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		buf_close(&p->chunks[i]);
}

/* Return a loader that has loaded every chunk except skip. Pass SNAPSHOT_CHUNKS to load them all.
 */
static struct snapshot_loader *load_chunks_except(const struct saved_snapshot *p, unsigned skip)
{
	struct snapshot_loader *l;
	struct parse_error fault;
	unsigned i;

	assert_int_equal(snapshot_load_begin(&p->manifest, STATE_VERSION_FIRST, &l), ST_OK);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++) {
		if (i == skip || p->manifest.chunks[i].len == 0)
			continue;
		assert_int_equal(
		    snapshot_load_chunk(l, i, p->chunks[i].base, p->chunks[i].len, &fault), ST_OK);
	}
	return l;
}

static struct store *load_store(const struct saved_snapshot *p)
{
	struct snapshot_loader *l = load_chunks_except(p, SNAPSHOT_CHUNKS);
	struct parse_error fault;
	struct store *s;

	assert_int_equal(store_new(&s), ST_OK);
	assert_int_equal(snapshot_load_finish(l, s, &fault), ST_OK);
	assert_true(store_digest(s) == p->manifest.digest);
	return s;
}

TEST(newer_state_version_is_not_loaded)
{
	struct snapshot_loader *l = NULL;
	struct store *s = populated_store();
	static struct saved_snapshot p;

	store_set_max_version(s, STATE_VERSION_FIRST + 1);
	assert_int_equal(upgrade(s, STATE_VERSION_FIRST + 1).result, RESULT_OK);
	take_snapshot(s, &p);
	assert_int_equal(p.manifest.state_version, STATE_VERSION_FIRST + 1);
	assert_int_equal(snapshot_load_begin(&p.manifest, STATE_VERSION_FIRST, &l), ST_UNSUPPORTED);
	assert_null(l);
	saved_snapshot_close(&p);
	store_free(s);
}

TEST(concurrent_snapshots_capture_different_indexes)
{
	static struct saved_snapshot snapshots[ACTIVE_SNAPSHOTS_MAX];
	struct store *s = populated_store();
	const struct command_key key = make_key("more");
	struct store_snapshot *active[ACTIVE_SNAPSHOTS_MAX];
	struct store_snapshot *more;
	uint64_t digests[ACTIVE_SNAPSHOTS_MAX];
	unsigned i;

	for (i = 0; i < ACTIVE_SNAPSHOTS_MAX; i++) {
		assert_int_equal(snapshot_begin(s, &active[i]), ST_OK);
		digests[i] = store_digest(s);
		assert_int_equal(put_key(s, 3, &key).result, RESULT_OK);
		assert_true(snapshot_cow_bytes(active[i]) > 0);
	}
	assert_int_equal(snapshot_begin(s, &more), ST_LIMIT);
	for (i = 0; i < ACTIVE_SNAPSHOTS_MAX; i++) {
		struct store *copy;

		memset(&snapshots[i], 0, sizeof snapshots[i]);
		finish_snapshot(active[i], &snapshots[i]);
		copy = load_store(&snapshots[i]);
		assert_true(store_digest(copy) == digests[i]);
		store_free(copy);
		saved_snapshot_close(&snapshots[i]);
	}
	assert_int_equal(snapshot_begin(s, &more), ST_OK);
	snapshot_end(more);
	store_free(s);
}

TEST(only_changed_chunks_are_reencoded)
{
	struct store *s = populated_store();
	const struct command_key key = make_key("k");
	static struct saved_snapshot p;
	struct store_snapshot *snap;
	struct store *copy;

	take_snapshot(s, &p);
	assert_true(p.n > 20);
	assert_int_equal(put_key(s, 5, &key).result, RESULT_OK);
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	snapshot_set_base(snap, &p.manifest);
	finish_snapshot(snap, &p);
	assert_int_equal(p.n, 2);
	copy = load_store(&p);
	assert_true(store_digest(copy) == store_digest(s));
	/* A store loaded from a snapshot also tracks its chunk versions. */
	assert_int_equal(put_key(copy, 6, &key).result, RESULT_OK);
	assert_int_equal(snapshot_begin(copy, &snap), ST_OK);
	snapshot_set_base(snap, &p.manifest);
	finish_snapshot(snap, &p);
	assert_int_equal(p.n, 2);
	store_free(copy);
	store_free(s);
	saved_snapshot_close(&p);
}

TEST(snapshot_is_aborted_when_store_is_replaced)
{
	struct store *s = populated_store();
	struct store *other = populated_store();
	static struct saved_snapshot p;
	struct store_snapshot *snap;
	struct parse_error fault;
	unsigned chunk;
	struct buf b;

	take_snapshot(other, &p);
	buf_init(&b, SIZE_MAX);
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	assert_int_equal(snapshot_next_chunk(snap, &b, &chunk), ST_OK);
	assert_int_equal(snapshot_load_finish(load_chunks_except(&p, SNAPSHOT_CHUNKS), s, &fault),
	                 ST_OK);
	assert_int_equal(snapshot_next_chunk(snap, &b, &chunk), ST_CLOSED);
	snapshot_end(snap);
	/* Freeing the store also aborts the snapshot. */
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	store_free(s);
	assert_int_equal(snapshot_next_chunk(snap, &b, &chunk), ST_CLOSED);
	snapshot_end(snap);
	snapshot_end(NULL);
	buf_close(&b);
	saved_snapshot_close(&p);
	store_free(other);
}

TEST(chunk_is_not_lost_when_buffer_is_too_small)
{
	struct store *s = populated_store();
	const struct command_key key = make_key("k");
	static struct saved_snapshot p;
	struct store_snapshot *snap;
	unsigned chunk;
	struct buf b;

	memset(&p, 0, sizeof p);
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	buf_init(&b, 8);
	assert_int_equal(snapshot_next_chunk(snap, &b, &chunk), ST_LIMIT);
	assert_int_equal(b.len, 0);
	buf_close(&b);
	/* A chunk preserved by copy-on-write is not lost either. */
	assert_int_equal(put_key(s, 5, &key).result, RESULT_OK);
	buf_init(&b, 8);
	assert_int_equal(snapshot_next_chunk(snap, &b, &chunk), ST_LIMIT);
	buf_close(&b);
	finish_snapshot(snap, &p);
	store_free(load_store(&p));
	saved_snapshot_close(&p);
	store_free(s);
}

TEST(loader_rejects_bad_chunks_then_accepts_valid_ones)
{
	struct store *s = populated_store();
	static struct saved_snapshot p;
	struct snapshot_loader *l;
	struct parse_error fault;
	struct store *copy;
	unsigned damaged = 0;
	unsigned i;
	size_t k;

	take_snapshot(s, &p);
	assert_int_equal(store_new(&copy), ST_OK);
	assert_int_equal(snapshot_load_begin(&p.manifest, STATE_VERSION_FIRST, &l), ST_OK);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++) {
		struct buf *b = &p.chunks[i];

		for (k = 0; k < b->len; k += 13, damaged++) {
			b->base[k] ^= 0x20;
			assert_int_equal(snapshot_load_chunk(l, i, b->base, b->len, &fault),
			                 ST_MALFORMED);
			assert_int_equal(snapshot_load_chunk(l, i, b->base, k, &fault),
			                 ST_MALFORMED);
			assert_int_equal(fault.offset, k);
			b->base[k] ^= 0x20;
		}
		if (b->len == 0) {
			assert_int_equal(snapshot_load_chunk(l, i, p.chunks[0].base, 0, &fault),
			                 ST_MALFORMED);
			continue;
		}
		assert_int_equal(snapshot_load_chunk(l, i, b->base, b->len, &fault), ST_OK);
		/* Loading the same chunk twice is an error. */
		assert_int_equal(snapshot_load_chunk(l, i, b->base, b->len, &fault), ST_MALFORMED);
	}
	assert_int_equal(
	    snapshot_load_chunk(l, SNAPSHOT_CHUNKS, p.chunks[0].base, p.chunks[0].len, &fault),
	    ST_MALFORMED);
	assert_true(damaged > 100);
	assert_int_equal(snapshot_load_finish(l, copy, &fault), ST_OK);
	assert_true(store_digest(copy) == store_digest(s));
	saved_snapshot_close(&p);
	store_free(copy);
	store_free(s);
}

/* Only a faulty member can produce invalid content with a valid checksum. */
TEST(invalid_content_is_rejected_despite_valid_checksum)
{
	struct store *s = populated_store();
	static struct saved_snapshot p;
	struct parse_error fault;
	unsigned accepted = 0;
	unsigned i;
	size_t k;

	take_snapshot(s, &p);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++) {
		struct chunk_info *info = &p.manifest.chunks[i];
		struct buf *b = &p.chunks[i];

		for (k = 0; k < b->len; k += 7) {
			const uint64_t checksum = info->checksum;
			struct snapshot_loader *l;

			b->base[k] ^= 0x81;
			info->checksum = chunk_checksum(b->base, b->len);
			assert_int_equal(snapshot_load_begin(&p.manifest, STATE_VERSION_FIRST, &l),
			                 ST_OK);
			accepted += snapshot_load_chunk(l, i, b->base, b->len, &fault) == ST_OK;
			snapshot_load_abort(l);
			info->checksum = checksum;
			b->base[k] ^= 0x81;
		}
	}
	/* Every bit is either covered by the digest or part of a length field. */
	assert_int_equal(accepted, 0);
	saved_snapshot_close(&p);
	store_free(s);
}

TEST(incomplete_snapshot_leaves_store_unchanged)
{
	struct store *s = populated_store();
	struct store *target = new_store();
	static struct saved_snapshot p;
	struct parse_error fault;
	uint64_t digest;

	take_snapshot(s, &p);
	assert_int_equal(create(target, 100, &default_attrs).result, RESULT_OK);
	digest = store_digest(target);
	assert_int_equal(snapshot_load_finish(load_chunks_except(&p, 0), target, &fault),
	                 ST_MALFORMED);
	assert_string_equal(fault.reason, "chunks are missing");
	p.manifest.digest++;
	assert_int_equal(
	    snapshot_load_finish(load_chunks_except(&p, SNAPSHOT_CHUNKS), target, &fault),
	    ST_MALFORMED);
	p.manifest.digest--;
	p.manifest.state_version = STATE_VERSION_NONE;
	assert_int_equal(
	    snapshot_load_finish(load_chunks_except(&p, SNAPSHOT_CHUNKS), target, &fault),
	    ST_MALFORMED);
	assert_true(store_digest(target) == digest);
	saved_snapshot_close(&p);
	store_free(target);
	store_free(s);
}

TEST(corrupted_manifest_is_rejected)
{
	static struct manifest decoded;
	struct store *s = populated_store();
	static struct saved_snapshot p;
	struct parse_error fault;
	uint64_t index;
	struct buf b;
	size_t i;

	take_snapshot(s, &p);
	buf_init(&b, MANIFEST_MAX);
	manifest_encode(&p.manifest, &b);
	assert_int_equal(buf_status(&b), ST_OK);
	assert_int_equal(manifest_decode(b.base, b.len, &decoded, &fault), ST_OK);
	assert_memory_equal(&decoded, &p.manifest, sizeof decoded);
	assert_int_equal(manifest_check(b.base, b.len, &fault, &index), ST_OK);
	assert_true(index == store_index(s));
	for (i = 0; i < b.len; i++) {
		b.base[i] ^= 0x11;
		assert_int_not_equal(manifest_check(b.base, b.len, &fault, &index), ST_OK);
		assert_int_not_equal(manifest_check(b.base, i, &fault, &index), ST_OK);
		b.base[i] ^= 0x11;
	}
	/* A newer format is reported as unsupported rather than corrupt. */
	b.base[5]++;
	assert_int_equal(manifest_check(b.base, b.len, &fault, &index), ST_UNSUPPORTED);
	buf_close(&b);
	saved_snapshot_close(&p);
	store_free(s);
}
