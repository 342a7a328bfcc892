/* Tests for snapshot edge cases and invalid input. test_property.c checks that snapshot contents
 * are correct. */
#include "store/snapshot.h"

#include <string.h>

#include "steps.h"
#include "store/limits.h"
#include "testing.h"

static const struct session_attrs plain;

/* Return a new store with 24 sessions that have one key each. */
static struct store *filled(void)
{
	const struct command_key key = key_of("k");
	struct store *s = founded();
	unsigned i;

	for (i = 0; i < 24; i++) {
		assert_int_equal(create(s, i, &plain).result, RESULT_OK);
		assert_int_equal(put(s, i, &key).result, RESULT_OK);
	}
	return s;
}

struct snapshotter {
	struct manifest manifest;
	struct buf chunks[IMAGE_CHUNKS];
	size_t n; /* number of chunks encoded */
};

/* Encode the snapshot's remaining chunks and its manifest into p, then release the snapshot. */
static void take_rest(struct image *im, struct snapshotter *p)
{
	enum status st = ST_OK;
	unsigned chunk;

	for (p->n = 0; st == ST_OK; p->n++) {
		struct buf b;

		buf_init(&b, SIZE_MAX);
		st = image_next(im, &b, &chunk);
		if (st != ST_OK)
			break;
		buf_close(&p->chunks[chunk]);
		p->chunks[chunk] = b;
	}
	assert_int_equal(st, ST_NOT_FOUND);
	p->manifest = *image_manifest(im);
	image_end(im);
}

static void take(struct store *s, struct snapshotter *p)
{
	struct image *im;

	memset(p, 0, sizeof *p);
	assert_int_equal(image_begin(s, &im), ST_OK);
	take_rest(im, p);
}

static void snapshotter_close(struct snapshotter *p)
{
	unsigned i;

	for (i = 0; i < IMAGE_CHUNKS; i++)
		buf_close(&p->chunks[i]);
}

/* Return a loader that has loaded every chunk except skip. Pass IMAGE_CHUNKS to load them all. */
static struct image_loader *loaded_but(const struct snapshotter *p, unsigned but)
{
	struct image_loader *l;
	struct fault fault;
	unsigned i;

	assert_int_equal(image_load(&p->manifest, STATE_VERSION_FIRST, &l), ST_OK);
	for (i = 0; i < IMAGE_CHUNKS; i++) {
		if (i == but || p->manifest.chunks[i].len == 0)
			continue;
		assert_int_equal(
		    image_load_chunk(l, i, p->chunks[i].base, p->chunks[i].len, &fault), ST_OK);
	}
	return l;
}

static struct store *loaded(const struct snapshotter *p)
{
	struct image_loader *l = loaded_but(p, IMAGE_CHUNKS);
	struct fault fault;
	struct store *s;

	assert_int_equal(store_new(&s), ST_OK);
	assert_int_equal(image_load_finish(l, s, &fault), ST_OK);
	assert_true(store_digest(s) == p->manifest.digest);
	return s;
}

TEST(a_state_of_a_newer_version_is_not_begun)
{
	struct image_loader *l = NULL;
	struct store *s = filled();
	static struct snapshotter p;

	store_take_up_to(s, STATE_VERSION_FIRST + 1);
	assert_int_equal(upgrade(s, STATE_VERSION_FIRST + 1).result, RESULT_OK);
	take(s, &p);
	assert_int_equal(p.manifest.state_version, STATE_VERSION_FIRST + 1);
	assert_int_equal(image_load(&p.manifest, STATE_VERSION_FIRST, &l), ST_UNSUPPORTED);
	assert_null(l);
	snapshotter_close(&p);
	store_free(s);
}

TEST(images_of_several_indexes_are_taken_at_a_time)
{
	static struct snapshotter snapshots[IMAGES_MAX];
	struct store *s = filled();
	const struct command_key key = key_of("more");
	struct image *images[IMAGES_MAX];
	struct image *more;
	uint64_t digests[IMAGES_MAX];
	unsigned i;

	for (i = 0; i < IMAGES_MAX; i++) {
		assert_int_equal(image_begin(s, &images[i]), ST_OK);
		digests[i] = store_digest(s);
		assert_int_equal(put(s, 3, &key).result, RESULT_OK);
		assert_true(image_kept_bytes(images[i]) > 0);
	}
	assert_int_equal(image_begin(s, &more), ST_LIMIT);
	for (i = 0; i < IMAGES_MAX; i++) {
		struct store *copy;

		memset(&snapshots[i], 0, sizeof snapshots[i]);
		take_rest(images[i], &snapshots[i]);
		copy = loaded(&snapshots[i]);
		assert_true(store_digest(copy) == digests[i]);
		store_free(copy);
		snapshotter_close(&snapshots[i]);
	}
	assert_int_equal(image_begin(s, &more), ST_OK);
	image_end(more);
	store_free(s);
}

TEST(only_what_changed_is_encoded_again)
{
	struct store *s = filled();
	const struct command_key key = key_of("k");
	static struct snapshotter p;
	struct image *im;
	struct store *copy;

	take(s, &p);
	assert_true(p.n > 20);
	assert_int_equal(put(s, 5, &key).result, RESULT_OK);
	assert_int_equal(image_begin(s, &im), ST_OK);
	image_reuse(im, &p.manifest);
	take_rest(im, &p);
	assert_int_equal(p.n, 2);
	copy = loaded(&p);
	assert_true(store_digest(copy) == store_digest(s));
	/* A store loaded from a snapshot also tracks its chunk versions. */
	assert_int_equal(put(copy, 6, &key).result, RESULT_OK);
	assert_int_equal(image_begin(copy, &im), ST_OK);
	image_reuse(im, &p.manifest);
	take_rest(im, &p);
	assert_int_equal(p.n, 2);
	store_free(copy);
	store_free(s);
	snapshotter_close(&p);
}

TEST(an_image_ends_when_its_state_is_replaced)
{
	struct store *s = filled();
	struct store *other = filled();
	static struct snapshotter p;
	struct image *im;
	struct fault fault;
	unsigned chunk;
	struct buf b;

	take(other, &p);
	buf_init(&b, SIZE_MAX);
	assert_int_equal(image_begin(s, &im), ST_OK);
	assert_int_equal(image_next(im, &b, &chunk), ST_OK);
	assert_int_equal(image_load_finish(loaded_but(&p, IMAGE_CHUNKS), s, &fault), ST_OK);
	assert_int_equal(image_next(im, &b, &chunk), ST_CLOSED);
	image_end(im);
	/* Freeing the store also aborts the snapshot. */
	assert_int_equal(image_begin(s, &im), ST_OK);
	store_free(s);
	assert_int_equal(image_next(im, &b, &chunk), ST_CLOSED);
	image_end(im);
	image_end(NULL);
	buf_close(&b);
	snapshotter_close(&p);
	store_free(other);
}

TEST(a_chunk_that_does_not_fit_its_buffer_is_not_lost)
{
	struct store *s = filled();
	const struct command_key key = key_of("k");
	static struct snapshotter p;
	struct image *im;
	unsigned chunk;
	struct buf b;

	memset(&p, 0, sizeof p);
	assert_int_equal(image_begin(s, &im), ST_OK);
	buf_init(&b, 8);
	assert_int_equal(image_next(im, &b, &chunk), ST_LIMIT);
	assert_int_equal(b.len, 0);
	buf_close(&b);
	/* A chunk preserved by copy-on-write is not lost either. */
	assert_int_equal(put(s, 5, &key).result, RESULT_OK);
	buf_init(&b, 8);
	assert_int_equal(image_next(im, &b, &chunk), ST_LIMIT);
	buf_close(&b);
	take_rest(im, &p);
	store_free(loaded(&p));
	snapshotter_close(&p);
	store_free(s);
}

TEST(damaged_and_foreign_chunks_are_refused_and_the_right_one_is_taken_after_all)
{
	struct store *s = filled();
	static struct snapshotter p;
	struct image_loader *l;
	struct fault fault;
	struct store *copy;
	unsigned damaged = 0;
	unsigned i;
	size_t k;

	take(s, &p);
	assert_int_equal(store_new(&copy), ST_OK);
	assert_int_equal(image_load(&p.manifest, STATE_VERSION_FIRST, &l), ST_OK);
	for (i = 0; i < IMAGE_CHUNKS; i++) {
		struct buf *b = &p.chunks[i];

		for (k = 0; k < b->len; k += 13, damaged++) {
			b->base[k] ^= 0x20;
			assert_int_equal(image_load_chunk(l, i, b->base, b->len, &fault),
			                 ST_MALFORMED);
			assert_int_equal(image_load_chunk(l, i, b->base, k, &fault), ST_MALFORMED);
			assert_int_equal(fault.at, k);
			b->base[k] ^= 0x20;
		}
		if (b->len == 0) {
			assert_int_equal(image_load_chunk(l, i, p.chunks[0].base, 0, &fault),
			                 ST_MALFORMED);
			continue;
		}
		assert_int_equal(image_load_chunk(l, i, b->base, b->len, &fault), ST_OK);
		/* Loading the same chunk twice is an error. */
		assert_int_equal(image_load_chunk(l, i, b->base, b->len, &fault), ST_MALFORMED);
	}
	assert_int_equal(
	    image_load_chunk(l, IMAGE_CHUNKS, p.chunks[0].base, p.chunks[0].len, &fault),
	    ST_MALFORMED);
	assert_true(damaged > 100);
	assert_int_equal(image_load_finish(l, copy, &fault), ST_OK);
	assert_true(store_digest(copy) == store_digest(s));
	snapshotter_close(&p);
	store_free(copy);
	store_free(s);
}

/* Only a faulty member can produce invalid content with a valid checksum. */
TEST(impossible_content_is_refused_even_with_a_right_checksum)
{
	struct store *s = filled();
	static struct snapshotter p;
	struct fault fault;
	unsigned accepted = 0;
	unsigned i;
	size_t k;

	take(s, &p);
	for (i = 0; i < IMAGE_CHUNKS; i++) {
		struct chunk_info *info = &p.manifest.chunks[i];
		struct buf *b = &p.chunks[i];

		for (k = 0; k < b->len; k += 7) {
			const uint64_t checksum = info->checksum;
			struct image_loader *l;

			b->base[k] ^= 0x81;
			info->checksum = chunk_checksum(b->base, b->len);
			assert_int_equal(image_load(&p.manifest, STATE_VERSION_FIRST, &l), ST_OK);
			accepted += image_load_chunk(l, i, b->base, b->len, &fault) == ST_OK;
			image_load_abort(l);
			info->checksum = checksum;
			b->base[k] ^= 0x81;
		}
	}
	/* Every bit is either covered by the digest or part of a length field. */
	assert_int_equal(accepted, 0);
	snapshotter_close(&p);
	store_free(s);
}

TEST(an_incomplete_image_changes_nothing)
{
	struct store *s = filled();
	struct store *target = founded();
	static struct snapshotter p;
	struct fault fault;
	uint64_t digest;

	take(s, &p);
	assert_int_equal(create(target, 100, &plain).result, RESULT_OK);
	digest = store_digest(target);
	assert_int_equal(image_load_finish(loaded_but(&p, 0), target, &fault), ST_MALFORMED);
	assert_string_equal(fault.what, "chunks are missing");
	p.manifest.digest++;
	assert_int_equal(image_load_finish(loaded_but(&p, IMAGE_CHUNKS), target, &fault),
	                 ST_MALFORMED);
	p.manifest.digest--;
	p.manifest.state_version = STATE_VERSION_NONE;
	assert_int_equal(image_load_finish(loaded_but(&p, IMAGE_CHUNKS), target, &fault),
	                 ST_MALFORMED);
	assert_true(store_digest(target) == digest);
	snapshotter_close(&p);
	store_free(target);
	store_free(s);
}

TEST(a_damaged_manifest_is_refused)
{
	static struct manifest back;
	struct store *s = filled();
	static struct snapshotter p;
	struct fault fault;
	uint64_t index;
	struct buf b;
	size_t i;

	take(s, &p);
	buf_init(&b, MANIFEST_MAX);
	manifest_encode(&p.manifest, &b);
	assert_int_equal(buf_status(&b), ST_OK);
	assert_int_equal(manifest_decode(b.base, b.len, &back, &fault), ST_OK);
	assert_memory_equal(&back, &p.manifest, sizeof back);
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
	snapshotter_close(&p);
	store_free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_state_of_a_newer_version_is_not_begun),
	    cmocka_unit_test(images_of_several_indexes_are_taken_at_a_time),
	    cmocka_unit_test(only_what_changed_is_encoded_again),
	    cmocka_unit_test(an_image_ends_when_its_state_is_replaced),
	    cmocka_unit_test(a_chunk_that_does_not_fit_its_buffer_is_not_lost),
	    cmocka_unit_test(
	        damaged_and_foreign_chunks_are_refused_and_the_right_one_is_taken_after_all),
	    cmocka_unit_test(impossible_content_is_refused_even_with_a_right_checksum),
	    cmocka_unit_test(an_incomplete_image_changes_nothing),
	    cmocka_unit_test(a_damaged_manifest_is_refused),
	};

	return RUN_TESTS(tests);
}
