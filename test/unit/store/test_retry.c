/* Tests for deduplication by sequence number and request ID: a retried command takes effect once,
 * and is not confused with another client's. */
#include "store/retry.h"

#include <stdio.h>
#include <string.h>

#include "steps.h"
#include "store/chunk.h"
#include "store/limits.h"
#include "store/objects.h"
#include "support/state.h"
#include "testing.h"

static const struct session_attrs plain;
static const struct session_attrs alices = {.principal = (const uint8_t *)"alice",
                                            .principal_len = 5};

static struct command_head with_id(const char *request_id)
{
	struct command_head h = head_at(1000);

	h.request_id = (const uint8_t *)request_id;
	h.request_id_len = strlen(request_id);
	return h;
}

static struct command_head with_sequence(uint64_t sequence)
{
	struct command_head h = head_at(1000);

	h.sequence = sequence;
	return h;
}

/* Write to the given session with enough distinct request IDs to fill the store-wide deduplication
 * table. */
static void others_write(struct store *s, unsigned number)
{
	const struct command_key key = key_of("other");
	char id[16];
	unsigned i;

	for (i = 0; i < RECENT_MAX; i++) {
		struct command_head h;

		(void)snprintf(id, sizeof id, "%u", i);
		h = with_id(id);
		assert_int_equal(put_head(s, &h, number, &key).result, RESULT_OK);
	}
}

TEST(an_id_means_nothing_in_another_session)
{
	const struct command_key key = key_of("k");
	struct store *s = founded();
	struct command_head h = with_id("0");
	struct store_answer first;
	struct store_answer second;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	assert_int_equal(create(s, 2, &plain).result, RESULT_OK);
	first = put_head(s, &h, 1, &key);
	h = with_id("0");
	second = put_head(s, &h, 2, &key);
	assert_int_equal(second.result, RESULT_OK);
	assert_true(second.revision > first.revision);
	h = with_sequence(1);
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_OK);
	h = with_sequence(1);
	assert_true(put_head(s, &h, 2, &key).revision == store_index(s));
	store_free(s);
}

TEST(a_create_needs_random_bits_and_gives_its_session_to_nobody_else)
{
	struct store *s = founded();
	struct command_head h = with_id("0");
	struct store_answer first;

	assert_int_equal(create_head(s, &h, 1, &plain).result, RESULT_REQUEST_ID);
	h = with_id("fifteen bytes.."); /* one byte too short */
	assert_int_equal(create_head(s, &h, 1, &plain).result, RESULT_REQUEST_ID);
	h = with_sequence(1);
	assert_int_equal(create_head(s, &h, 1, &plain).result, RESULT_REQUEST_ID);
	assert_int_equal(store_count(s), 0);
	h = with_id("sixteen bytes...");
	first = create_head(s, &h, 1, &plain);
	assert_int_equal(first.result, RESULT_OK);
	/* The client retries through another node, which generates a different session ID. */
	h = with_id("sixteen bytes...");
	assert_memory_equal(create_head(s, &h, 2, &plain).id.bytes, first.id.bytes,
	                    SESSION_ID_BYTES);
	/* Another principal that reuses the request ID, for example from documentation, gets an
	 * error instead of the session. */
	h = with_id("sixteen bytes...");
	assert_int_equal(create_head(s, &h, 3, &alices).result, RESULT_REUSED);
	assert_int_equal(store_count(s), 1);
	store_free(s);
}

TEST(the_writes_of_others_make_no_number_forgotten)
{
	const struct command_key key = key_of("k");
	struct store *s = founded();
	struct command_head h = with_sequence(7);
	uint64_t first;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	assert_int_equal(create(s, 2, &plain).result, RESULT_OK);
	first = put_head(s, &h, 1, &key).revision;
	others_write(s, 2);
	h = with_sequence(7);
	h.now_ms = (int64_t)366 * 24 * 3600 * 1000;
	assert_true(put_head(s, &h, 1, &key).revision == first);
	store_free(s);
}

TEST(a_number_below_what_is_remembered_is_too_old_and_never_carried_out)
{
	const struct command_key key = key_of("k");
	struct store *s = founded();
	uint64_t revisions[2 * SEQUENCE_WINDOW + 1];
	struct command_head h;
	uint64_t i;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	for (i = 1; i <= 2 * SEQUENCE_WINDOW; i++) {
		h = with_sequence(i);
		revisions[i] = put_head(s, &h, 1, &key).revision;
		assert_true(revisions[i] == store_index(s));
	}
	for (i = 1; i <= 2 * SEQUENCE_WINDOW; i++) {
		struct store_answer again;

		h = with_sequence(i);
		again = put_head(s, &h, 1, &key);
		if (i <= SEQUENCE_WINDOW)
			assert_int_equal(again.result, RESULT_TOO_OLD);
		else
			assert_true(again.revision == revisions[i]);
	}
	/* An unused sequence number that arrives out of order but within the window is executed. */
	h = with_sequence(2 * SEQUENCE_WINDOW + 2);
	assert_true(put_head(s, &h, 1, &key).revision == store_index(s));
	h = with_sequence(2 * SEQUENCE_WINDOW + 1);
	assert_true(put_head(s, &h, 1, &key).revision == store_index(s));
	/* The window does not wrap around at the maximum sequence number. */
	h = with_sequence(UINT64_MAX);
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_OK);
	h = with_sequence(UINT64_MAX - SEQUENCE_WINDOW);
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_TOO_OLD);
	store_free(s);
}

TEST(an_id_is_remembered_for_a_time_and_a_number)
{
	const struct command_key key = key_of("k");
	struct store *s = founded();
	struct command_head h = with_id("a");
	uint64_t first;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	assert_int_equal(create(s, 2, &plain).result, RESULT_OK);
	first = put_head(s, &h, 1, &key).revision;
	h = with_id("a");
	h.now_ms = 1000 + RETRY_ID_MS;
	assert_true(put_head(s, &h, 1, &key).revision == first);
	h = with_id("a");
	h.now_ms = 1000 + RETRY_ID_MS + 1;
	first = put_head(s, &h, 1, &key).revision;
	assert_true(first == store_index(s));
	/* Filling the table evicts the request ID. */
	others_write(s, 2);
	h = with_id("a");
	assert_true(put_head(s, &h, 1, &key).revision == store_index(s));
	store_free(s);
}

TEST(another_command_under_a_used_name_is_told_so)
{
	const struct command_key one = key_of("one");
	const struct command_key two = key_of("two");
	struct store *s = founded();
	struct command_head h = with_id("0");

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	assert_int_equal(put_head(s, &h, 1, &one).result, RESULT_OK);
	h = with_id("0");
	assert_int_equal(put_head(s, &h, 1, &two).result, RESULT_REUSED);
	h = with_id("0");
	assert_int_equal(put_head(s, &h, 1, &one).result, RESULT_OK);
	store_free(s);
}

TEST(a_refusal_is_remembered_but_not_that_of_a_stranger)
{
	struct command_key key = key_of("k");
	struct store *s = founded();
	struct command_head h = with_id("0");

	assert_int_equal(create(s, 1, &alices).result, RESULT_OK);
	h.guards = GUARD_PRINCIPAL;
	h.principal = (const uint8_t *)"mallo";
	h.principal_len = 5;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_PRINCIPAL);
	h = with_id("0");
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_OK);
	/* The wrong principal does not receive the cached result either. */
	h = with_id("0");
	h.guards = GUARD_PRINCIPAL;
	h.principal = (const uint8_t *)"mallo";
	h.principal_len = 5;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_PRINCIPAL);
	/* A command that was reported as failed must not succeed when it is retried. */
	key.checked = true;
	key.expected = 1000;
	h = with_id("1");
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_CONFLICT);
	while (store_index(s) < 999)
		assert_int_equal(mark(s).result, RESULT_OK);
	key.checked = false;
	assert_true(put(s, 1, &key).revision == 1000);
	key.checked = true;
	h = with_id("1");
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_CONFLICT);
	store_free(s);
}

/* The client first sends its command to a node that no longer owns the session, then retries at the
 * current owner. */
TEST(an_owner_of_the_past_spoils_no_number)
{
	const struct command_key key = key_of("k");
	struct store *s = founded();
	struct command_head h = head_at(1000);
	const uint64_t past = create(s, 1, &plain).epoch;
	const uint64_t present = claim(s, &h, 1, 78).epoch;

	h = with_sequence(7);
	h.guards = GUARD_EPOCH;
	h.epoch = past;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_STALE_EPOCH);
	h = with_sequence(7);
	h.guards = GUARD_EPOCH;
	h.epoch = present;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_OK);
	store_free(s);
}

static struct store_answer drop(struct store *s, const struct command_head *h, unsigned number)
{
	const struct session_id id = id_of(number);
	struct store_answer answer;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_delete(&b, h, &id);
	answer = apply(s, &b);
	buf_close(&b);
	return answer;
}

TEST(a_delete_that_is_sent_again_deletes_nothing_more)
{
	struct store *s = founded();
	struct command_head h = with_id("end");
	uint64_t first;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	first = drop(s, &h, 1).revision;
	h = with_id("end");
	assert_true(drop(s, &h, 1).revision == first);
	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	h = with_id("end");
	assert_true(drop(s, &h, 1).revision == first);
	assert_int_equal(store_count(s), 1);
	h = with_id("another end");
	assert_int_equal(drop(s, &h, 1).result, RESULT_OK);
	assert_int_equal(store_count(s), 0);
	store_free(s);
}

/* A replica that loads a snapshot recognizes the same retries. */
TEST(what_is_remembered_is_part_of_the_state)
{
	const struct command_key key = key_of("k");
	struct store *s = founded();
	struct command_head h;
	struct store *copy;
	uint64_t first;
	unsigned i;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	h = with_id("mine");
	first = put_head(s, &h, 1, &key).revision;
	for (i = 0; i < 3 * SEQUENCE_WINDOW; i++) {
		h = with_sequence(1 + 2 * i);
		assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_OK);
	}
	copy = state_copy(s);
	for (i = 0; i < STORE_BUCKETS; i++)
		assert_true(store_bucket_digest(s, i) == store_bucket_recount(copy, i));
	h = with_id("mine");
	assert_true(put_head(copy, &h, 1, &key).revision == first);
	h = with_sequence(1);
	assert_int_equal(put_head(copy, &h, 1, &key).result, RESULT_TOO_OLD);
	store_free(s);
	store_free(copy);
}

/* Find the last big-endian 64-bit occurrence of time_ms in the chunk, and return a pointer to its
 * two low-order bytes. time_ms must fit in 16 bits. */
static uint8_t *last_time(struct buf *b, unsigned time_ms)
{
	const uint8_t want[8] = {[6] = (uint8_t)(time_ms >> 8), [7] = (uint8_t)time_ms};
	size_t at = b->len - sizeof want;

	while (memcmp(b->base + at, want, sizeof want) != 0)
		at--;
	return b->base + at + 6;
}

/* A request ID that is older than its predecessors would outlive its retention time and could match
 * again. */
TEST(a_snapshotter_whose_ids_are_not_in_the_order_of_their_time_is_refused)
{
	const struct command_key key = key_of("k");
	struct store *s = founded();
	struct command_head h;
	struct store *copy;
	struct draft d;
	struct reading r = {0};
	struct cursor c;
	struct buf b;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	h = with_id("first");
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_OK);
	h = with_id("second");
	h.now_ms = 0x1234;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_OK);
	buf_init(&b, COMMAND_MAX);
	draft_init(&d);
	chunk_encode(s, 0, &d);
	buf_bytes(&b, d.text.base, d.text.len);
	draft_close(&d);
	assert_int_equal(state_new(&copy), ST_OK);
	copy->index = s->index;
	c = cursor_of(b.base, b.len);
	assert_int_equal(chunk_decode(copy, 0, &c, &r), ST_OK);
	chunk_forget(copy, 0);
	*last_time(&b, 0x1234) = 0;
	c = cursor_of(b.base, b.len);
	assert_int_equal(chunk_decode(copy, 0, &c, &r), ST_MALFORMED);
	buf_close(&b);
	store_free(s);
	store_free(copy);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(an_id_means_nothing_in_another_session),
	    cmocka_unit_test(a_create_needs_random_bits_and_gives_its_session_to_nobody_else),
	    cmocka_unit_test(the_writes_of_others_make_no_number_forgotten),
	    cmocka_unit_test(a_number_below_what_is_remembered_is_too_old_and_never_carried_out),
	    cmocka_unit_test(an_id_is_remembered_for_a_time_and_a_number),
	    cmocka_unit_test(another_command_under_a_used_name_is_told_so),
	    cmocka_unit_test(a_refusal_is_remembered_but_not_that_of_a_stranger),
	    cmocka_unit_test(an_owner_of_the_past_spoils_no_number),
	    cmocka_unit_test(a_delete_that_is_sent_again_deletes_nothing_more),
	    cmocka_unit_test(what_is_remembered_is_part_of_the_state),
	    cmocka_unit_test(a_snapshotter_whose_ids_are_not_in_the_order_of_their_time_is_refused),
	};

	return RUN_TESTS(tests);
}
