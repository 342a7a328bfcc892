/* Tests for blobs: values that are too large for one command and are uploaded in parts. */
#include <stdlib.h>
#include <string.h>

#include "replication/store/expiry.h"
#include "replication/store/limits.h"
#include "replication/store/objects.h"
#include "replication/store/snapshot.h"
#include "steps.h"
#include "store_digests.h"
#include "testing.h"

enum {
	UPLOAD = 900, /* number from which the upload ID is derived */
	LEN = 3 * UPLOAD_PART_BYTES + 100
};

static const struct session_attrs default_attrs;
static const struct command_fields no_fields;

/* Allocate a blob of len bytes whose parts differ from each other. The caller frees it. */
static uint8_t *make_blob(size_t len, uint8_t fill)
{
	uint8_t *blob = malloc(len);

	assert_non_null(blob);
	for (size_t i = 0; i < len; i++)
		blob[i] = (uint8_t)(fill + i / 1000);
	return blob;
}

static struct store_reply run_with_header(struct store *s, const struct command_header *h,
                                          enum command_type type, unsigned number,
                                          const struct command_fields *f)
{
	const struct session_id id = make_id(number);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_fields(&b, h, type, &id, f);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

/* Upload part n, counting from 0, of a blob of len bytes. */
static struct store_reply upload_part(struct store *s, int64_t now_ms, unsigned number,
                                      const uint8_t *blob, size_t len, size_t n)
{
	const struct command_header h = header_at(now_ms);
	const size_t at = n * UPLOAD_PART_BYTES;
	const size_t left = len - at;
	struct command_fields f = {.numbers = {len, n}};

	f.strings[0].at = blob + at;
	f.strings[0].len = left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
	return run_with_header(s, &h, COMMAND_UPLOAD, number, &f);
}

static void upload(struct store *s, unsigned number, const uint8_t *blob, size_t len)
{
	struct store_reply reply = {.detail = 1};

	for (size_t n = 0; n * UPLOAD_PART_BYTES < len; n++) {
		reply = upload_part(s, 1000, number, blob, len, n);
		assert_int_equal(reply.result, RESULT_OK);
	}
	assert_int_equal(reply.detail, 0);
}

/* Return a header for a command that takes its value from upload id, with the checksum of blob. */
static struct command_header header_with_upload(const struct session_id *id, const uint8_t *blob,
                                                size_t len)
{
	struct command_header h = header_at(2000);

	h.upload_id = id->bytes;
	h.upload_checksum = command_value_checksum(blob, len);
	return h;
}

static struct store_reply put_blob(struct store *s, const struct command_header *h, unsigned number,
                                   const char *name)
{
	const struct session_id id = make_id(number);
	const struct command_key key = make_key(name);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_put(&b, h, &id, &key, NULL, 0);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

static bool has_value(const struct store *s, unsigned number, const char *key, const uint8_t *blob,
                      size_t len)
{
	const struct session_id id = make_id(number);
	struct value_view v;

	return store_get_value_view(s, &id, (const uint8_t *)key, strlen(key), &v) == ST_OK &&
	       v.len == len && memcmp(v.bytes, blob, len) == 0;
}

static size_t count_uploads(const struct store *s)
{
	struct store_usage usage;

	store_usage(s, &usage);
	return usage.uploads;
}

static void assert_digests_valid(const struct store *s)
{
	for (unsigned i = 0; i < STORE_BUCKETS; i++)
		assert_true(store_bucket_digest(s, i) == store_bucket_recompute_digest(s, i));
}

TEST(parts_arrive_in_any_order_and_are_visible_after_put)
{
	const struct session_id id = make_id(UPLOAD);
	uint8_t *blob = make_blob(LEN, 1);
	const struct command_header h = header_with_upload(&id, blob, LEN);
	struct store *s = new_store();
	size_t before;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	before = store_bytes(s);
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 3).detail, 3);
	/* The blob's full size is charged as soon as the first part arrives. */
	assert_int_equal(store_bytes(s), before + UPLOAD_OVERHEAD + LEN);
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 0).detail, 2);
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 0).detail, 2);
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 2).detail, 1);
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 1).detail, 0);
	assert_false(has_value(s, 1, "k", blob, LEN));
	assert_digests_valid(s);
	assert_int_equal(put_blob(s, &h, 1, "k").result, RESULT_OK);
	assert_true(has_value(s, 1, "k", blob, LEN));
	assert_int_equal(count_uploads(s), 0);
	assert_int_equal(store_bytes(s), before + ENTRY_OVERHEAD + 1 + LEN);
	assert_digests_valid(s);
	free(blob);
	store_free(s);
}

TEST(mismatched_part_is_rejected)
{
	const struct command_header h = header_at(1000);
	uint8_t *blob = make_blob(LEN, 1);
	struct command_fields f = {.numbers = {LEN, 3}, .strings = {{blob, 99}}};
	struct store *s = new_store();

	assert_int_equal(run_with_header(s, &h, COMMAND_UPLOAD, UPLOAD, &f).result,
	                 RESULT_UPLOAD_PART);
	assert_int_equal(count_uploads(s), 0);
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 0).result, RESULT_OK);
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN - 1, 1).result, RESULT_UPLOAD_PART);
	f = no_fields;
	assert_int_equal(
	    run_with_header(s, &(struct command_header){.now_ms = 1}, COMMAND_UPLOAD, 5, &f).result,
	    RESULT_UPLOAD_PART);
	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(upload_part(s, 1000, 1, blob, LEN, 0).result, RESULT_EXISTS);
	free(blob);
	store_free(s);
}

TEST(incomplete_upload_is_reported_and_discarded)
{
	const struct session_id id = make_id(UPLOAD);
	uint8_t *blob = make_blob(LEN, 1);
	struct command_header h = header_with_upload(&id, blob, LEN);
	struct store_reply reply;
	struct store *s = new_store();

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	h.sequence = 1;
	assert_int_equal(put_blob(s, &h, 1, "k").result, RESULT_NO_UPLOAD);
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 1).result, RESULT_OK);
	h.origin.seq = ++steps_seq;
	reply = put_blob(s, &h, 1, "k");
	assert_int_equal(reply.result, RESULT_UPLOAD_INCOMPLETE);
	assert_int_equal(reply.detail, 3);
	assert_int_equal(count_uploads(s), 0);
	/* The uploaded bytes do not match the command's checksum. */
	upload(s, UPLOAD, blob, LEN);
	h.origin.seq = ++steps_seq;
	h.upload_checksum++;
	assert_int_equal(put_blob(s, &h, 1, "k").result, RESULT_UPLOAD_INCOMPLETE);
	/* The failed attempts did not consume the sequence number. */
	upload(s, UPLOAD, blob, LEN);
	h.origin.seq = ++steps_seq;
	h.upload_checksum--;
	assert_int_equal(put_blob(s, &h, 1, "k").result, RESULT_OK);
	assert_true(has_value(s, 1, "k", blob, LEN));
	free(blob);
	store_free(s);
}

TEST(retry_with_new_upload_takes_effect_once)
{
	const struct session_id id = make_id(UPLOAD);
	const struct session_id again = make_id(UPLOAD + 1);
	uint8_t *blob = make_blob(LEN, 1);
	uint8_t *other = make_blob(LEN, 2);
	struct command_header h = header_with_upload(&id, blob, LEN);
	struct store_reply first;
	struct store *s = new_store();

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	h.request_id = (const uint8_t *)"once";
	h.request_id_len = 4;
	upload(s, UPLOAD, blob, LEN);
	first = put_blob(s, &h, 1, "k");
	assert_int_equal(first.result, RESULT_OK);
	upload(s, UPLOAD + 1, blob, LEN);
	h.upload_id = again.bytes;
	h.origin.seq = ++steps_seq;
	assert_true(put_blob(s, &h, 1, "k").revision == first.revision);
	assert_int_equal(count_uploads(s), 0);
	/* The retry gets the cached result even if the blob is not uploaded again. */
	h.origin.seq = ++steps_seq;
	assert_true(put_blob(s, &h, 1, "k").revision == first.revision);
	upload(s, UPLOAD + 1, other, LEN);
	h.origin.seq = ++steps_seq;
	h.upload_checksum = command_value_checksum(other, LEN);
	assert_int_equal(put_blob(s, &h, 1, "k").result, RESULT_REUSED);
	assert_int_equal(count_uploads(s), 0);
	free(blob);
	free(other);
	store_free(s);
}

/* Expire the objects that are due at now_ms, and return how many were removed. */
static size_t expire(struct store *s, int64_t now_ms)
{
	const struct command_header h = header_at(now_ms);
	struct expiry_scan scan = {0};
	struct expiry due[8];
	size_t n = store_scan_expired(s, &scan, now_ms, SIZE_MAX, due, 8);
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_expire(&b, &h, due, n);
	n = apply(s, &b).detail;
	buf_close(&b);
	return n;
}

TEST(abandoned_upload_is_removed)
{
	const struct session_id id = make_id(UPLOAD);
	const struct command_header h = header_at(50000);
	uint8_t *blob = make_blob(LEN, 1);
	struct store *s = new_store();
	const size_t empty = store_bytes(s);
	struct buf b;

	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 0).result, RESULT_OK);
	assert_int_equal(upload_part(s, 3000, UPLOAD, blob, LEN, 1).result, RESULT_OK);
	/* Only a new part keeps an upload alive; a touch does not. */
	buf_init(&b, COMMAND_MAX);
	command_touch(&b, &h, &id, 1);
	assert_int_equal(apply(s, &b).detail, 0);
	buf_close(&b);
	assert_int_equal(expire(s, 1000 + UPLOAD_IDLE_MS), 0);
	assert_int_equal(expire(s, 3000 + UPLOAD_IDLE_MS), 1);
	assert_int_equal(store_bytes(s), empty);
	/* The writer can also delete the upload explicitly. */
	assert_int_equal(upload_part(s, 70000, UPLOAD, blob, LEN, 0).result, RESULT_OK);
	assert_int_equal(run_with_header(s, &(struct command_header){.now_ms = 1},
	                                 COMMAND_UPLOAD_DELETE, UPLOAD, &no_fields)
	                     .result,
	                 RESULT_OK);
	assert_int_equal(run_with_header(s, &(struct command_header){.now_ms = 1},
	                                 COMMAND_UPLOAD_DELETE, UPLOAD, &no_fields)
	                     .result,
	                 RESULT_NO_UPLOAD);
	assert_int_equal(store_bytes(s), empty);
	free(blob);
	store_free(s);
}

static void set_limits(struct store *s, const struct store_limits *l)
{
	const struct command_header h = header_at(1000);
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &h, l);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	buf_close(&b);
}

TEST(blob_counts_toward_limits_once_from_first_part)
{
	const struct session_id id = make_id(UPLOAD);
	const size_t len = SESSION_BYTES_MIN;
	uint8_t *blob = make_blob(VALUE_BYTES_MAX + 1, 1);
	struct command_header h = header_with_upload(&id, blob, LEN);
	struct store *s = new_store();

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(upload_part(s, 1, UPLOAD, blob, VALUE_BYTES_MAX + 1, 0).result,
	                 RESULT_VALUE_LIMIT);
	set_limits(s, &(struct store_limits){.value_bytes = len, .session_bytes = len});
	assert_int_equal(upload_part(s, 1, UPLOAD, blob, len + 1, 0).result, RESULT_VALUE_LIMIT);
	/* Leave capacity for exactly one copy of the blob. */
	set_limits(s, &(struct store_limits){.bytes = store_bytes(s) + LEN + UPLOAD_OVERHEAD});
	assert_int_equal(upload_part(s, 1, UPLOAD, blob, LEN + 1, 0).result, RESULT_STORE_LIMIT);
	upload(s, UPLOAD, blob, LEN);
	assert_int_equal(upload_part(s, 1, UPLOAD + 1, blob, 1, 0).result, RESULT_STORE_LIMIT);
	assert_int_equal(put_blob(s, &h, 1, "k").result, RESULT_OK);
	/* The per-session limit applies as well. */
	set_limits(s, &(struct store_limits){.bytes = STORE_BYTES_MAX});
	upload(s, UPLOAD, blob, len);
	h = header_with_upload(&id, blob, len);
	assert_int_equal(put_blob(s, &h, 1, "k").result, RESULT_SESSION_LIMIT);
	assert_int_equal(count_uploads(s), 0);
	assert_true(has_value(s, 1, "k", blob, LEN));
	free(blob);
	store_free(s);
}

TEST(session_holds_twenty_base64_encoded_1_mib_values)
{
	const struct session_id id = make_id(UPLOAD);
	const size_t len = (1 << 20) / 3 * 4 + 100; /* 1 MiB in Base64, plus metadata */
	uint8_t *blob = make_blob(len, 1);
	struct store *s = new_store();
	char key[] = "a";

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	for (; key[0] < 'a' + 20; key[0]++) {
		const struct command_header h = header_with_upload(&id, blob, len);

		upload(s, UPLOAD, blob, len);
		assert_int_equal(put_blob(s, &h, 1, key).result, RESULT_OK);
	}
	free(blob);
	store_free(s);
}

/* Store the blob in every kind of field that can hold one. */
static void populate_blobs(struct store *s, const uint8_t *blob, size_t len)
{
	const struct session_id id = make_id(UPLOAD);
	struct command_header h = header_with_upload(&id, blob, len);

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	upload(s, UPLOAD, blob, len);
	assert_int_equal(put_blob(s, &h, 1, "k").result, RESULT_OK);
	upload(s, UPLOAD, blob, len);
	h = header_with_upload(&id, blob, len);
	assert_int_equal(run_with_header(s, &h, COMMAND_APPEND, 1, &no_fields).result, RESULT_OK);
}

static void assert_blob_equal(const uint8_t *at, size_t at_len, const uint8_t *blob, size_t len)
{
	assert_int_equal(at_len, len);
	assert_memory_equal(at, blob, len);
}

static bool compare_event(void *arg, const struct event_view *event)
{
	const struct bytes_view *want = arg;

	assert_blob_equal(event->bytes, event->len, want->at, want->len);
	return true;
}

static void assert_blobs_present(const struct store *s, const uint8_t *blob, size_t len)
{
	const struct session_id session = make_id(1);
	struct bytes_view want = {blob, len};
	uint64_t first;

	assert_true(has_value(s, 1, "k", blob, len));
	assert_int_equal(
	    streams_replay(store_streams(s, &session), 0, 0, compare_event, &want, &first), ST_OK);
	assert_digests_valid(s);
}

/* Encode the snapshot into b and load it into a new store, adding the number of encoding steps to
 * *steps. The caller still has to release the snapshot. */
static struct store *load_store(struct store_snapshot *snap, struct buf *b, size_t *steps)
{
	struct store *s = new_store();
	unsigned order[SNAPSHOT_CHUNKS];
	struct snapshot_loader *l;
	struct parse_error fault;
	unsigned n = 0;
	size_t at = 0;
	enum status st;

	while ((st = snapshot_step(snap, b, &order[n])) != ST_NOT_FOUND) {
		assert_true(st == ST_OK || st == ST_BUSY);
		n += st == ST_OK;
		++*steps;
	}
	assert_int_equal(snapshot_load_begin(snapshot_manifest(snap), STATE_VERSION_FIRST, &l),
	                 ST_OK);
	for (unsigned i = 0; i < n; i++) {
		const size_t len = snapshot_manifest(snap)->chunks[order[i]].len;

		assert_int_equal(snapshot_load_chunk(l, order[i], b->base + at, len, &fault),
		                 ST_OK);
		at += len;
	}
	assert_int_equal(snapshot_load_finish(l, s, &fault), ST_OK);
	assert_true(store_digest(s) == snapshot_manifest(snap)->digest);
	return s;
}

TEST(snapshot_shares_large_inline_events)
{
	uint8_t *value = make_blob(INLINE_VALUE_MAX, 1);
	const struct command_fields f = {.numbers = {1}, .strings = {{value, INLINE_VALUE_MAX}}};
	struct store *s = new_store();
	struct store_snapshot *snap;
	struct command_header h;
	size_t steps = 0;
	struct buf b;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	h = header_at(1000);
	assert_int_equal(run_with_header(s, &h, COMMAND_APPEND, 1, &f).result, RESULT_OK);
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	h = header_at(2000);
	assert_int_equal(run_with_header(s, &h, COMMAND_CLOSE, 1, &f).result, RESULT_OK);
	assert_in_range(snapshot_cow_bytes(snap), 1, INLINE_VALUE_MAX / 8);
	buf_init(&b, SIZE_MAX);
	store_free(load_store(snap, &b, &steps)); /* which verifies the digest */
	assert_true(b.len > INLINE_VALUE_MAX);
	snapshot_end(snap);
	buf_close(&b);
	store_free(s);
	free(value);
}

TEST(snapshot_preserves_blobs_in_every_field)
{
	const struct session_id id = make_id(1);
	struct command_header h;
	const size_t len = 3 * SNAPSHOT_STEP_BYTES + 1;
	uint8_t *blob = make_blob(len, 1);
	struct store *s = new_store();
	struct store *copy;
	struct store_snapshot *snap;
	size_t steps = 0;
	struct buf b;

	populate_blobs(s, blob, len);
	assert_blobs_present(s, blob, len);
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 1).result, RESULT_OK);
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	/* Modifying or deleting a blob during a snapshot does not copy it. */
	assert_int_equal(upload_part(s, 1000, UPLOAD, blob, LEN, 0).result, RESULT_OK);
	h = header_at(3000);
	buf_init(&b, COMMAND_MAX);
	command_delete(&b, &h, &id);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	buf_close(&b);
	assert_true(snapshot_cow_bytes(snap) < INLINE_VALUE_MAX);
	buf_init(&b, SIZE_MAX);
	copy = load_store(snap, &b, &steps);
	assert_true(steps > store_bytes(copy) / SNAPSHOT_STEP_BYTES);
	assert_blobs_present(copy, blob, len);
	/* The upload resumes from its state at the time of the snapshot. */
	assert_int_equal(upload_part(copy, 1000, UPLOAD, blob, LEN, 0).detail, 2);
	snapshot_end(snap);
	buf_close(&b);
	free(blob);
	store_free(copy);
	store_free(s);
}

/* The manifest matches the corrupted chunk, as it would if the sender produced both, so only the
 * blob's own checksum can detect the error. */
TEST(blob_with_wrong_checksum_is_not_loaded)
{
	const struct session_id id = make_id(UPLOAD);
	uint8_t *blob = make_blob(LEN, 1);
	const struct command_header h = header_with_upload(&id, blob, LEN);
	struct manifest *m = malloc(sizeof *m);
	struct store *s = new_store();
	struct snapshot_loader *l;
	struct parse_error fault;
	struct store_snapshot *snap;
	unsigned chunk = 0;
	struct buf b;

	assert_non_null(m);
	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	upload(s, UPLOAD, blob, LEN);
	assert_int_equal(put_blob(s, &h, 1, "k").result, RESULT_OK);
	buf_init(&b, SIZE_MAX);
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	while (chunk == 0) {
		buf_reset(&b);
		assert_int_equal(snapshot_next_chunk(snap, &b, &chunk), ST_OK);
	}
	*m = *snapshot_manifest(snap);
	b.base[LEN / 2] ^= 1;
	m->chunks[chunk].checksum = chunk_checksum(b.base, b.len);
	assert_int_equal(snapshot_load_begin(m, STATE_VERSION_FIRST, &l), ST_OK);
	assert_int_equal(snapshot_load_chunk(l, chunk, b.base, b.len, &fault), ST_MALFORMED);
	assert_string_equal(fault.reason, "blob checksum mismatch");
	snapshot_load_abort(l);
	snapshot_end(snap);
	buf_close(&b);
	free(blob);
	free(m);
	store_free(s);
}

TEST(only_command_without_inline_value_may_reference_upload)
{
	const struct session_id id = make_id(UPLOAD);
	const struct command_header h = header_with_upload(&id, NULL, 0);
	const struct command_key key = make_key("k");
	struct parse_error fault;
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
