/* Tests for deduplication by sequence number and request ID: a retried command takes effect once,
 * and is not confused with another client's. */
#include "replication/store/retry.h"

#include <stdio.h>
#include <string.h>

#include "replication/store/chunk.h"
#include "replication/store/limits.h"
#include "replication/store/objects.h"
#include "steps.h"
#include "store_digests.h"
#include "support/state.h"
#include "testing.h"

static const struct session_attrs default_attrs;
static const struct session_attrs alice_attrs = {.principal = (const uint8_t *)"alice",
                                                 .principal_len = 5};

static struct command_header with_request_id(const char *request_id)
{
	struct command_header h = header_at(1000);

	h.request_id = (const uint8_t *)request_id;
	h.request_id_len = strlen(request_id);
	return h;
}

static struct command_header with_sequence(uint64_t sequence)
{
	struct command_header h = header_at(1000);

	h.sequence = sequence;
	return h;
}

/* Write to the given session with enough distinct request IDs to fill the store-wide deduplication
 * table. */
static void fill_dedup_table(struct store *s, unsigned number)
{
	const struct command_key key = make_key("other");
	char id[16];
	unsigned i;

	for (i = 0; i < DEDUP_ENTRIES_MAX; i++) {
		struct command_header h;

		(void)snprintf(id, sizeof id, "%u", i);
		h = with_request_id(id);
		assert_int_equal(put_with_header(s, &h, number, &key).result, RESULT_OK);
	}
}

TEST(request_id_is_scoped_to_session)
{
	const struct command_key key = make_key("k");
	struct store *s = new_store();
	struct command_header h = with_request_id("0");
	struct store_reply first;
	struct store_reply second;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(create(s, 2, &default_attrs).result, RESULT_OK);
	first = put_with_header(s, &h, 1, &key);
	h = with_request_id("0");
	second = put_with_header(s, &h, 2, &key);
	assert_int_equal(second.result, RESULT_OK);
	assert_true(second.revision > first.revision);
	h = with_sequence(1);
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_OK);
	h = with_sequence(1);
	assert_true(put_with_header(s, &h, 2, &key).revision == store_index(s));
	store_free(s);
}

TEST(create_requires_full_length_request_id_and_same_principal)
{
	struct store *s = new_store();
	struct command_header h = with_request_id("0");
	struct store_reply first;

	assert_int_equal(create_with_header(s, &h, 1, &default_attrs).result,
	                 RESULT_BAD_REQUEST_ID);
	h = with_request_id("fifteen bytes.."); /* one byte too short */
	assert_int_equal(create_with_header(s, &h, 1, &default_attrs).result,
	                 RESULT_BAD_REQUEST_ID);
	h = with_sequence(1);
	assert_int_equal(create_with_header(s, &h, 1, &default_attrs).result,
	                 RESULT_BAD_REQUEST_ID);
	assert_int_equal(store_session_count(s), 0);
	h = with_request_id("sixteen bytes...");
	first = create_with_header(s, &h, 1, &default_attrs);
	assert_int_equal(first.result, RESULT_OK);
	/* The client retries through another node, which generates a different session ID. */
	h = with_request_id("sixteen bytes...");
	assert_memory_equal(create_with_header(s, &h, 2, &default_attrs).id.bytes, first.id.bytes,
	                    SESSION_ID_BYTES);
	/* Another principal that reuses the request ID, for example from documentation, gets an
	 * error instead of the session. */
	h = with_request_id("sixteen bytes...");
	assert_int_equal(create_with_header(s, &h, 3, &alice_attrs).result, RESULT_REUSED);
	assert_int_equal(store_session_count(s), 1);
	store_free(s);
}

TEST(other_sessions_do_not_evict_sequence_numbers)
{
	const struct command_key key = make_key("k");
	struct store *s = new_store();
	struct command_header h = with_sequence(7);
	uint64_t first;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(create(s, 2, &default_attrs).result, RESULT_OK);
	first = put_with_header(s, &h, 1, &key).revision;
	fill_dedup_table(s, 2);
	h = with_sequence(7);
	h.now_ms = (int64_t)366 * 24 * 3600 * 1000;
	assert_true(put_with_header(s, &h, 1, &key).revision == first);
	store_free(s);
}

TEST(sequence_below_window_is_rejected_as_too_old)
{
	const struct command_key key = make_key("k");
	struct store *s = new_store();
	uint64_t revisions[2 * SEQUENCE_WINDOW + 1];
	struct command_header h;
	uint64_t i;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	for (i = 1; i <= 2 * SEQUENCE_WINDOW; i++) {
		h = with_sequence(i);
		revisions[i] = put_with_header(s, &h, 1, &key).revision;
		assert_true(revisions[i] == store_index(s));
	}
	for (i = 1; i <= 2 * SEQUENCE_WINDOW; i++) {
		struct store_reply again;

		h = with_sequence(i);
		again = put_with_header(s, &h, 1, &key);
		if (i <= SEQUENCE_WINDOW)
			assert_int_equal(again.result, RESULT_TOO_OLD);
		else
			assert_true(again.revision == revisions[i]);
	}
	/* An unused sequence number that arrives out of order but within the window is executed. */
	h = with_sequence(2 * SEQUENCE_WINDOW + 2);
	assert_true(put_with_header(s, &h, 1, &key).revision == store_index(s));
	h = with_sequence(2 * SEQUENCE_WINDOW + 1);
	assert_true(put_with_header(s, &h, 1, &key).revision == store_index(s));
	/* The window does not wrap around at the maximum sequence number. */
	h = with_sequence(UINT64_MAX);
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_OK);
	h = with_sequence(UINT64_MAX - SEQUENCE_WINDOW);
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_TOO_OLD);
	store_free(s);
}

TEST(request_id_is_evicted_by_age_or_count)
{
	const struct command_key key = make_key("k");
	struct store *s = new_store();
	struct command_header h = with_request_id("a");
	uint64_t first;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(create(s, 2, &default_attrs).result, RESULT_OK);
	first = put_with_header(s, &h, 1, &key).revision;
	h = with_request_id("a");
	h.now_ms = 1000 + REQUEST_ID_TTL_MS;
	assert_true(put_with_header(s, &h, 1, &key).revision == first);
	h = with_request_id("a");
	h.now_ms = 1000 + REQUEST_ID_TTL_MS + 1;
	first = put_with_header(s, &h, 1, &key).revision;
	assert_true(first == store_index(s));
	/* Filling the table evicts the request ID. */
	fill_dedup_table(s, 2);
	h = with_request_id("a");
	assert_true(put_with_header(s, &h, 1, &key).revision == store_index(s));
	store_free(s);
}

TEST(request_id_reuse_by_different_command_is_rejected)
{
	const struct command_key one = make_key("one");
	const struct command_key two = make_key("two");
	struct store *s = new_store();
	struct command_header h = with_request_id("0");

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(put_with_header(s, &h, 1, &one).result, RESULT_OK);
	h = with_request_id("0");
	assert_int_equal(put_with_header(s, &h, 1, &two).result, RESULT_REUSED);
	h = with_request_id("0");
	assert_int_equal(put_with_header(s, &h, 1, &one).result, RESULT_OK);
	store_free(s);
}

TEST(conflict_is_cached_but_principal_mismatch_is_not)
{
	struct command_key key = make_key("k");
	struct store *s = new_store();
	struct command_header h = with_request_id("0");

	assert_int_equal(create(s, 1, &alice_attrs).result, RESULT_OK);
	h.guards = GUARD_PRINCIPAL;
	h.principal = (const uint8_t *)"mallo";
	h.principal_len = 5;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_WRONG_PRINCIPAL);
	h = with_request_id("0");
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_OK);
	/* The wrong principal does not receive the cached result either. */
	h = with_request_id("0");
	h.guards = GUARD_PRINCIPAL;
	h.principal = (const uint8_t *)"mallo";
	h.principal_len = 5;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_WRONG_PRINCIPAL);
	/* A command that was reported as failed must not succeed when it is retried. */
	key.conditional = true;
	key.expected = 1000;
	h = with_request_id("1");
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_CONFLICT);
	while (store_index(s) < 999)
		assert_int_equal(take_checkpoint(s).result, RESULT_OK);
	key.conditional = false;
	assert_true(put_key(s, 1, &key).revision == 1000);
	key.conditional = true;
	h = with_request_id("1");
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_CONFLICT);
	store_free(s);
}

/* The client first sends its command to a node that no longer owns the session, then retries at the
 * current owner. */
TEST(stale_epoch_does_not_consume_sequence_number)
{
	const struct command_key key = make_key("k");
	struct store *s = new_store();
	struct command_header h = header_at(1000);
	const uint64_t old_epoch = create(s, 1, &default_attrs).epoch;
	const uint64_t new_epoch = claim(s, &h, 1, 78).epoch;

	h = with_sequence(7);
	h.guards = GUARD_EPOCH;
	h.epoch = old_epoch;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_STALE_EPOCH);
	h = with_sequence(7);
	h.guards = GUARD_EPOCH;
	h.epoch = new_epoch;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_OK);
	store_free(s);
}

static struct store_reply delete_session(struct store *s, const struct command_header *h,
                                         unsigned number)
{
	const struct session_id id = make_id(number);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_delete(&b, h, &id);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

TEST(retried_delete_has_no_further_effect)
{
	struct store *s = new_store();
	struct command_header h = with_request_id("end");
	uint64_t first;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	first = delete_session(s, &h, 1).revision;
	h = with_request_id("end");
	assert_true(delete_session(s, &h, 1).revision == first);
	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	h = with_request_id("end");
	assert_true(delete_session(s, &h, 1).revision == first);
	assert_int_equal(store_session_count(s), 1);
	h = with_request_id("another end");
	assert_int_equal(delete_session(s, &h, 1).result, RESULT_OK);
	assert_int_equal(store_session_count(s), 0);
	store_free(s);
}

/* A replica that loads a snapshot recognizes the same retries. */
TEST(dedup_state_survives_snapshot)
{
	const struct command_key key = make_key("k");
	struct store *s = new_store();
	struct command_header h;
	struct store *copy;
	uint64_t first;
	unsigned i;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	h = with_request_id("mine");
	first = put_with_header(s, &h, 1, &key).revision;
	for (i = 0; i < 3 * SEQUENCE_WINDOW; i++) {
		h = with_sequence(1 + 2 * i);
		assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_OK);
	}
	copy = test_store_copy(s);
	for (i = 0; i < STORE_BUCKETS; i++)
		assert_true(store_bucket_digest(s, i) == store_bucket_recompute_digest(copy, i));
	h = with_request_id("mine");
	assert_true(put_with_header(copy, &h, 1, &key).revision == first);
	h = with_sequence(1);
	assert_int_equal(put_with_header(copy, &h, 1, &key).result, RESULT_TOO_OLD);
	store_free(s);
	store_free(copy);
}

/* Find the last big-endian 64-bit occurrence of time_ms in the chunk, and return a pointer to its
 * two low-order bytes. time_ms must fit in 16 bits. */
static uint8_t *find_last_timestamp(struct buf *b, unsigned time_ms)
{
	const uint8_t want[8] = {[6] = (uint8_t)(time_ms >> 8), [7] = (uint8_t)time_ms};
	size_t at = b->len - sizeof want;

	while (memcmp(b->base + at, want, sizeof want) != 0)
		at--;
	return b->base + at + 6;
}

/* A request ID that is older than its predecessors would outlive its retention time and could match
 * again. */
TEST(snapshot_with_unordered_request_ids_is_rejected)
{
	const struct command_key key = make_key("k");
	struct store *s = new_store();
	struct command_header h;
	struct store *copy;
	struct gather_buf d;
	struct chunk_reader r = {0};
	struct cursor c;
	struct buf b;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	h = with_request_id("first");
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_OK);
	h = with_request_id("second");
	h.now_ms = 0x1234;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_OK);
	buf_init(&b, COMMAND_MAX);
	gather_buf_init(&d);
	chunk_encode(s, 0, &d);
	buf_bytes(&b, d.buf.base, d.buf.len);
	gather_buf_close(&d);
	assert_int_equal(test_store_new(&copy), ST_OK);
	copy->index = s->index;
	c = cursor_of(b.base, b.len);
	assert_int_equal(chunk_decode(copy, 0, &c, &r), ST_OK);
	chunk_discard(copy, 0);
	*find_last_timestamp(&b, 0x1234) = 0;
	c = cursor_of(b.base, b.len);
	assert_int_equal(chunk_decode(copy, 0, &c, &r), ST_MALFORMED);
	buf_close(&b);
	store_free(s);
	store_free(copy);
}
