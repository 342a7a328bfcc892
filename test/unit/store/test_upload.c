/* Tests for blobs: values that are too large for one command and are uploaded in parts. */
#include <stdlib.h>
#include <string.h>

#include "steps.h"
#include "store/expiry.h"
#include "store/limits.h"
#include "store/objects.h"
#include "store/snapshot.h"
#include "testing.h"

enum {
	UPLOAD = 900, /* number from which the upload ID is derived */
	LEN = 3 * UPLOAD_PART_BYTES + 100
};

static const struct session_attrs plain;
static const struct command_fields none;

/* Allocate a blob of len bytes whose parts differ from each other. The caller frees it. */
static uint8_t *text_of(size_t len, uint8_t fill)
{
	uint8_t *text = malloc(len);

	assert_non_null(text);
	for (size_t i = 0; i < len; i++)
		text[i] = (uint8_t)(fill + i / 1000);
	return text;
}

static struct store_answer run_head(struct store *s, const struct command_head *h,
                                    enum command_type type, unsigned number,
                                    const struct command_fields *f)
{
	const struct session_id id = id_of(number);
	struct store_answer answer;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_fields(&b, h, type, &id, f);
	answer = apply(s, &b);
	buf_close(&b);
	return answer;
}

/* Upload part n, counting from 0, of a blob of len bytes. */
static struct store_answer part(struct store *s, int64_t now_ms, unsigned number,
                                const uint8_t *text, size_t len, size_t n)
{
	const struct command_head h = head_at(now_ms);
	const size_t at = n * UPLOAD_PART_BYTES;
	const size_t left = len - at;
	struct command_fields f = {.numbers = {len, n}};

	f.texts[0].at = text + at;
	f.texts[0].len = left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
	return run_head(s, &h, COMMAND_UPLOAD, number, &f);
}

static void upload(struct store *s, unsigned number, const uint8_t *text, size_t len)
{
	struct store_answer answer = {.detail = 1};

	for (size_t n = 0; n * UPLOAD_PART_BYTES < len; n++) {
		answer = part(s, 1000, number, text, len, n);
		assert_int_equal(answer.result, RESULT_OK);
	}
	assert_int_equal(answer.detail, 0);
}

/* Return a header for a command that takes its value from upload id, with the checksum of blob. */
static struct command_head taking(const struct session_id *id, const uint8_t *text, size_t len)
{
	struct command_head h = head_at(2000);

	h.upload = id->bytes;
	h.upload_sum = command_text_sum(text, len);
	return h;
}

static struct store_answer put_text(struct store *s, const struct command_head *h, unsigned number,
                                    const char *name)
{
	const struct session_id id = id_of(number);
	const struct command_key key = key_of(name);
	struct store_answer answer;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_put(&b, h, &id, &key, NULL, 0);
	answer = apply(s, &b);
	buf_close(&b);
	return answer;
}

static bool has(const struct store *s, unsigned number, const char *key, const uint8_t *text,
                size_t len)
{
	const struct session_id id = id_of(number);
	struct value_view v;

	return store_value_view(s, &id, (const uint8_t *)key, strlen(key), &v) == ST_OK &&
	       v.len == len && memcmp(v.bytes, text, len) == 0;
}

static size_t uploads(const struct store *s)
{
	struct store_usage usage;

	store_usage(s, &usage);
	return usage.uploads;
}

static void assert_whole(const struct store *s)
{
	for (unsigned i = 0; i < STORE_BUCKETS; i++)
		assert_true(store_bucket_digest(s, i) == store_bucket_recount(s, i));
}

TEST(parts_come_in_any_order_and_are_seen_once_a_command_takes_them)
{
	const struct session_id id = id_of(UPLOAD);
	uint8_t *text = text_of(LEN, 1);
	const struct command_head h = taking(&id, text, LEN);
	struct store *s = founded();
	size_t before;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	before = store_bytes(s);
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 3).detail, 3);
	/* The blob's full size is charged as soon as the first part arrives. */
	assert_int_equal(store_bytes(s), before + UPLOAD_OVERHEAD + LEN);
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 0).detail, 2);
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 0).detail, 2);
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 2).detail, 1);
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 1).detail, 0);
	assert_false(has(s, 1, "k", text, LEN));
	assert_whole(s);
	assert_int_equal(put_text(s, &h, 1, "k").result, RESULT_OK);
	assert_true(has(s, 1, "k", text, LEN));
	assert_int_equal(uploads(s), 0);
	assert_int_equal(store_bytes(s), before + ENTRY_OVERHEAD + 1 + LEN);
	assert_whole(s);
	free(text);
	store_free(s);
}

TEST(a_part_that_does_not_fit_is_refused)
{
	const struct command_head h = head_at(1000);
	uint8_t *text = text_of(LEN, 1);
	struct command_fields f = {.numbers = {LEN, 3}, .texts = {{text, 99}}};
	struct store *s = founded();

	assert_int_equal(run_head(s, &h, COMMAND_UPLOAD, UPLOAD, &f).result, RESULT_UPLOAD_PART);
	assert_int_equal(uploads(s), 0);
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 0).result, RESULT_OK);
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN - 1, 1).result, RESULT_UPLOAD_PART);
	f = none;
	assert_int_equal(
	    run_head(s, &(struct command_head){.now_ms = 1}, COMMAND_UPLOAD, 5, &f).result,
	    RESULT_UPLOAD_PART);
	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	assert_int_equal(part(s, 1000, 1, text, LEN, 0).result, RESULT_EXISTS);
	free(text);
	store_free(s);
}

TEST(an_upload_that_is_not_complete_is_told_and_gone)
{
	const struct session_id id = id_of(UPLOAD);
	uint8_t *text = text_of(LEN, 1);
	struct command_head h = taking(&id, text, LEN);
	struct store_answer answer;
	struct store *s = founded();

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	h.sequence = 1;
	assert_int_equal(put_text(s, &h, 1, "k").result, RESULT_NO_UPLOAD);
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 1).result, RESULT_OK);
	h.origin.seq = ++steps_seq;
	answer = put_text(s, &h, 1, "k");
	assert_int_equal(answer.result, RESULT_UPLOAD_PARTS);
	assert_int_equal(answer.detail, 3);
	assert_int_equal(uploads(s), 0);
	/* The uploaded bytes do not match the command's checksum. */
	upload(s, UPLOAD, text, LEN);
	h.origin.seq = ++steps_seq;
	h.upload_sum++;
	assert_int_equal(put_text(s, &h, 1, "k").result, RESULT_UPLOAD_PARTS);
	/* The failed attempts did not consume the sequence number. */
	upload(s, UPLOAD, text, LEN);
	h.origin.seq = ++steps_seq;
	h.upload_sum--;
	assert_int_equal(put_text(s, &h, 1, "k").result, RESULT_OK);
	assert_true(has(s, 1, "k", text, LEN));
	free(text);
	store_free(s);
}

TEST(a_retry_with_an_upload_of_its_own_takes_effect_once)
{
	const struct session_id id = id_of(UPLOAD);
	const struct session_id again = id_of(UPLOAD + 1);
	uint8_t *text = text_of(LEN, 1);
	uint8_t *other = text_of(LEN, 2);
	struct command_head h = taking(&id, text, LEN);
	struct store_answer first;
	struct store *s = founded();

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	h.request_id = (const uint8_t *)"once";
	h.request_id_len = 4;
	upload(s, UPLOAD, text, LEN);
	first = put_text(s, &h, 1, "k");
	assert_int_equal(first.result, RESULT_OK);
	upload(s, UPLOAD + 1, text, LEN);
	h.upload = again.bytes;
	h.origin.seq = ++steps_seq;
	assert_true(put_text(s, &h, 1, "k").revision == first.revision);
	assert_int_equal(uploads(s), 0);
	/* The retry gets the cached result even if the blob is not uploaded again. */
	h.origin.seq = ++steps_seq;
	assert_true(put_text(s, &h, 1, "k").revision == first.revision);
	upload(s, UPLOAD + 1, other, LEN);
	h.origin.seq = ++steps_seq;
	h.upload_sum = command_text_sum(other, LEN);
	assert_int_equal(put_text(s, &h, 1, "k").result, RESULT_REUSED);
	assert_int_equal(uploads(s), 0);
	free(text);
	free(other);
	store_free(s);
}

/* Expire the objects that are due at now_ms, and return how many were removed. */
static size_t expire(struct store *s, int64_t now_ms)
{
	const struct command_head h = head_at(now_ms);
	struct expiry_scan scan = {0};
	struct expiry due[8];
	size_t n = store_expired(s, &scan, now_ms, SIZE_MAX, due, 8);
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_expire(&b, &h, due, n);
	n = apply(s, &b).detail;
	buf_close(&b);
	return n;
}

TEST(what_a_dead_writer_left_goes)
{
	const struct session_id id = id_of(UPLOAD);
	const struct command_head h = head_at(50000);
	uint8_t *text = text_of(LEN, 1);
	struct store *s = founded();
	const size_t empty = store_bytes(s);
	struct buf b;

	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 0).result, RESULT_OK);
	assert_int_equal(part(s, 3000, UPLOAD, text, LEN, 1).result, RESULT_OK);
	/* Only a new part keeps an upload alive; a touch does not. */
	buf_init(&b, COMMAND_MAX);
	command_touch(&b, &h, &id, 1);
	assert_int_equal(apply(s, &b).detail, 0);
	buf_close(&b);
	assert_int_equal(expire(s, 1000 + UPLOAD_IDLE_MS), 0);
	assert_int_equal(expire(s, 3000 + UPLOAD_IDLE_MS), 1);
	assert_int_equal(store_bytes(s), empty);
	/* The writer can also delete the upload explicitly. */
	assert_int_equal(part(s, 70000, UPLOAD, text, LEN, 0).result, RESULT_OK);
	assert_int_equal(
	    run_head(s, &(struct command_head){.now_ms = 1}, COMMAND_UPLOAD_DELETE, UPLOAD, &none)
	        .result,
	    RESULT_OK);
	assert_int_equal(
	    run_head(s, &(struct command_head){.now_ms = 1}, COMMAND_UPLOAD_DELETE, UPLOAD, &none)
	        .result,
	    RESULT_NO_UPLOAD);
	assert_int_equal(store_bytes(s), empty);
	free(text);
	store_free(s);
}

static void limit(struct store *s, const struct store_limits *l)
{
	const struct command_head h = head_at(1000);
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &h, l);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	buf_close(&b);
}

TEST(limits_count_a_text_once_and_from_its_first_part)
{
	const struct session_id id = id_of(UPLOAD);
	const size_t len = SESSION_BYTES_MIN;
	uint8_t *text = text_of(VALUE_BYTES_MAX + 1, 1);
	struct command_head h = taking(&id, text, LEN);
	struct store *s = founded();

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	assert_int_equal(part(s, 1, UPLOAD, text, VALUE_BYTES_MAX + 1, 0).result,
	                 RESULT_VALUE_LIMIT);
	limit(s, &(struct store_limits){.value_bytes = len, .session_bytes = len});
	assert_int_equal(part(s, 1, UPLOAD, text, len + 1, 0).result, RESULT_VALUE_LIMIT);
	/* Leave capacity for exactly one copy of the blob. */
	limit(s, &(struct store_limits){.bytes = store_bytes(s) + LEN + UPLOAD_OVERHEAD});
	assert_int_equal(part(s, 1, UPLOAD, text, LEN + 1, 0).result, RESULT_STORE_LIMIT);
	upload(s, UPLOAD, text, LEN);
	assert_int_equal(part(s, 1, UPLOAD + 1, text, 1, 0).result, RESULT_STORE_LIMIT);
	assert_int_equal(put_text(s, &h, 1, "k").result, RESULT_OK);
	/* The per-session limit applies as well. */
	limit(s, &(struct store_limits){.bytes = STORE_BYTES_MAX});
	upload(s, UPLOAD, text, len);
	h = taking(&id, text, len);
	assert_int_equal(put_text(s, &h, 1, "k").result, RESULT_SESSION_LIMIT);
	assert_int_equal(uploads(s), 0);
	assert_true(has(s, 1, "k", text, LEN));
	free(text);
	store_free(s);
}

TEST(a_session_has_room_for_twenty_snapshots)
{
	const struct session_id id = id_of(UPLOAD);
	const size_t len = (1 << 20) / 3 * 4 + 100; /* 1 MiB in Base64, plus metadata */
	uint8_t *text = text_of(len, 1);
	struct store *s = founded();
	char key[] = "a";

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	for (; key[0] < 'a' + 20; key[0]++) {
		const struct command_head h = taking(&id, text, len);

		upload(s, UPLOAD, text, len);
		assert_int_equal(put_text(s, &h, 1, key).result, RESULT_OK);
	}
	free(text);
	store_free(s);
}

/* Store the blob in every kind of field that can hold one. */
static void fill(struct store *s, const uint8_t *text, size_t len)
{
	const struct session_id id = id_of(UPLOAD);
	struct command_head h = taking(&id, text, len);

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	upload(s, UPLOAD, text, len);
	assert_int_equal(put_text(s, &h, 1, "k").result, RESULT_OK);
	upload(s, UPLOAD, text, len);
	h = taking(&id, text, len);
	assert_int_equal(run_head(s, &h, COMMAND_APPEND, 1, &none).result, RESULT_OK);
}

static void assert_text(const uint8_t *at, size_t at_len, const uint8_t *text, size_t len)
{
	assert_int_equal(at_len, len);
	assert_memory_equal(at, text, len);
}

static bool compare_event(void *arg, const struct event_view *event)
{
	const struct bytes_view *want = arg;

	assert_text(event->bytes, event->len, want->at, want->len);
	return true;
}

static void assert_filled(const struct store *s, const uint8_t *text, size_t len)
{
	const struct session_id session = id_of(1);
	struct bytes_view want = {text, len};
	uint64_t first;

	assert_true(has(s, 1, "k", text, len));
	assert_int_equal(
	    streams_replay(store_streams(s, &session), 0, 0, compare_event, &want, &first), ST_OK);
	assert_whole(s);
}

/* Encode the snapshot into b and load it into a new store, adding the number of encoding steps to
 * *steps. The caller still has to release the snapshot. */
static struct store *loaded(struct image *im, struct buf *b, size_t *steps)
{
	struct store *s = founded();
	unsigned order[IMAGE_CHUNKS];
	struct image_loader *l;
	struct fault fault;
	unsigned n = 0;
	size_t at = 0;
	enum status st;

	while ((st = image_step(im, b, &order[n])) != ST_NOT_FOUND) {
		assert_true(st == ST_OK || st == ST_BUSY);
		n += st == ST_OK;
		++*steps;
	}
	assert_int_equal(image_load(image_manifest(im), STATE_VERSION_FIRST, &l), ST_OK);
	for (unsigned i = 0; i < n; i++) {
		const size_t len = image_manifest(im)->chunks[order[i]].len;

		assert_int_equal(image_load_chunk(l, order[i], b->base + at, len, &fault), ST_OK);
		at += len;
	}
	assert_int_equal(image_load_finish(l, s, &fault), ST_OK);
	assert_true(store_digest(s) == image_manifest(im)->digest);
	return s;
}

TEST(every_text_may_be_large_and_images_have_it_as_it_was)
{
	const struct session_id id = id_of(1);
	struct command_head h;
	const size_t len = 3 * IMAGE_STEP_BYTES + 1;
	uint8_t *text = text_of(len, 1);
	struct store *s = founded();
	struct store *copy;
	struct image *im;
	size_t steps = 0;
	struct buf b;

	fill(s, text, len);
	assert_filled(s, text, len);
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 1).result, RESULT_OK);
	assert_int_equal(image_begin(s, &im), ST_OK);
	/* Modifying or deleting a blob during a snapshot does not copy it. */
	assert_int_equal(part(s, 1000, UPLOAD, text, LEN, 0).result, RESULT_OK);
	h = head_at(3000);
	buf_init(&b, COMMAND_MAX);
	command_delete(&b, &h, &id);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	buf_close(&b);
	assert_true(image_kept_bytes(im) < TEXT_BYTES_MAX);
	buf_init(&b, SIZE_MAX);
	copy = loaded(im, &b, &steps);
	assert_true(steps > store_bytes(copy) / IMAGE_STEP_BYTES);
	assert_filled(copy, text, len);
	/* The upload resumes from its state at the time of the snapshot. */
	assert_int_equal(part(copy, 1000, UPLOAD, text, LEN, 0).detail, 2);
	image_end(im);
	buf_close(&b);
	free(text);
	store_free(copy);
	store_free(s);
}

/* The manifest matches the corrupted chunk, as it would if the sender produced both, so only the
 * blob's own checksum can detect the error. */
TEST(a_large_text_with_another_sum_is_not_loaded)
{
	const struct session_id id = id_of(UPLOAD);
	uint8_t *text = text_of(LEN, 1);
	const struct command_head h = taking(&id, text, LEN);
	struct manifest *m = malloc(sizeof *m);
	struct store *s = founded();
	struct image_loader *l;
	struct fault fault;
	struct image *im;
	unsigned chunk = 0;
	struct buf b;

	assert_non_null(m);
	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	upload(s, UPLOAD, text, LEN);
	assert_int_equal(put_text(s, &h, 1, "k").result, RESULT_OK);
	buf_init(&b, SIZE_MAX);
	assert_int_equal(image_begin(s, &im), ST_OK);
	while (chunk == 0) {
		buf_reset(&b);
		assert_int_equal(image_next(im, &b, &chunk), ST_OK);
	}
	*m = *image_manifest(im);
	b.base[LEN / 2] ^= 1;
	m->chunks[chunk].checksum = chunk_checksum(b.base, b.len);
	assert_int_equal(image_load(m, STATE_VERSION_FIRST, &l), ST_OK);
	assert_int_equal(image_load_chunk(l, chunk, b.base, b.len, &fault), ST_MALFORMED);
	assert_string_equal(fault.what, "wrong sum of a large text");
	image_load_abort(l);
	image_end(im);
	buf_close(&b);
	free(text);
	free(m);
	store_free(s);
}

TEST(only_a_command_without_its_text_names_an_upload)
{
	const struct session_id id = id_of(UPLOAD);
	const struct command_head h = taking(&id, NULL, 0);
	const struct command_key key = key_of("k");
	struct fault fault;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_put(&b, &h, &id, &key, (const uint8_t *)"v", 1);
	assert_int_equal(command_check(b.base, b.len, &fault), ST_MALFORMED);
	buf_reset(&b);
	command_delete(&b, &h, &id);
	assert_int_equal(command_check(b.base, b.len, &fault), ST_MALFORMED);
	buf_reset(&b);
	command_put(&b, &h, &id, &key, NULL, 0);
	assert_int_equal(command_check(b.base, b.len, &fault), ST_OK);
	buf_close(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(parts_come_in_any_order_and_are_seen_once_a_command_takes_them),
	    cmocka_unit_test(a_part_that_does_not_fit_is_refused),
	    cmocka_unit_test(an_upload_that_is_not_complete_is_told_and_gone),
	    cmocka_unit_test(a_retry_with_an_upload_of_its_own_takes_effect_once),
	    cmocka_unit_test(what_a_dead_writer_left_goes),
	    cmocka_unit_test(limits_count_a_text_once_and_from_its_first_part),
	    cmocka_unit_test(a_session_has_room_for_twenty_snapshots),
	    cmocka_unit_test(every_text_may_be_large_and_images_have_it_as_it_was),
	    cmocka_unit_test(a_large_text_with_another_sum_is_not_loaded),
	    cmocka_unit_test(only_a_command_without_its_text_names_an_upload),
	};

	return RUN_TESTS(tests);
}
