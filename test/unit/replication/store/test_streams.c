/* Event stream commands, and snapshots taken during random command sequences. */
#include "replication/store/objects.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/prng.h"
#include "replication/store/content.h"
#include "replication/store/expiry.h"
#include "replication/store/limits.h"
#include "replication/store/snapshot.h"
#include "steps.h"
#include "store_digests.h"
#include "support/state.h"
#include "testing.h"

static const struct session_attrs default_attrs;

static struct bytes_view text(const char *s)
{
	const struct bytes_view v = {(const uint8_t *)s, strlen(s)};

	return v;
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

static struct store_reply run(struct store *s, enum command_type type, unsigned number,
                              struct command_fields f)
{
	const struct command_header h = header_at(2000);

	return run_with_header(s, &h, type, number, &f);
}

static bool count_events(void *arg, const struct event_view *event)
{
	unsigned *n = arg;

	(*n)++;
	assert_int_equal(event->len, 5);
	return true;
}

TEST(events_are_numbered_replayed_and_trimmed)
{
	const struct command_fields event = {.numbers = {3, 4}, .strings = {text("event")}};
	struct store *s = new_store();
	const struct session_id id = make_id(1);
	struct session_view view;
	uint64_t first;
	unsigned n = 0;
	size_t empty;
	unsigned i;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(run(s, COMMAND_APPEND, 2, event).result, RESULT_NOT_FOUND);
	empty = store_bytes(s);
	assert_int_equal(run(s, COMMAND_TRIM, 1, event).result, RESULT_NO_STREAM);
	for (i = 1; i <= 6; i++)
		assert_true(run(s, COMMAND_APPEND, 1, event).detail == i);
	/* Only the newest four events are retained, as the append requested. */
	assert_int_equal(streams_replay(store_streams(s, &id), 3, 1, count_events, &n, &first),
	                 ST_NOT_FOUND);
	assert_true(first == 3);
	assert_int_equal(streams_replay(store_streams(s, &id), 3, 4, count_events, &n, &first),
	                 ST_OK);
	assert_int_equal(n, 2);
	/* An append does not count as client activity. */
	assert_int_equal(store_get_session(s, &id, &view), ST_OK);
	assert_true(view.active_ms == 1000 && view.revision == store_index(s));
	assert_int_equal(run(s, COMMAND_TRIM, 1, (struct command_fields){.numbers = {3, 5}}).result,
	                 RESULT_OK);
	assert_int_equal(run(s, COMMAND_CLOSE, 1, (struct command_fields){.numbers = {4}}).result,
	                 RESULT_NO_STREAM);
	assert_int_equal(run(s, COMMAND_CLOSE, 1, (struct command_fields){.numbers = {3}}).result,
	                 RESULT_OK);
	/* With all streams closed, the session is charged only for tracking the next event
	 * number. */
	assert_int_equal(streams_count(store_streams(s, &id)), 0);
	assert_int_equal(store_bytes(s), empty + STREAM_OVERHEAD);
	store_free(s);
}

TEST(append_evicts_old_events_before_checking_limit)
{
	static uint8_t bytes[INLINE_VALUE_MAX];
	struct command_fields f = {.numbers = {1, 0}, .strings = {{bytes, 60000}}};
	struct store *s = new_store();
	unsigned n = 0;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	while (run(s, COMMAND_APPEND, 1, f).result == RESULT_OK)
		n++;
	assert_true(n == SESSION_BYTES_DEFAULT / (60000 + EVENT_OVERHEAD));
	/* The new event fits whether the append evicts one old event or all of them. */
	f.numbers[1] = n;
	assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_OK);
	f.numbers[1] = n + 1;
	assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_SESSION_LIMIT);
	f.numbers[1] = 1;
	f.strings[0].len = INLINE_VALUE_MAX;
	assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_OK);
	assert_true(store_bytes(s) < 2 * INLINE_VALUE_MAX);
	store_free(s);
}

static bool record_event_number(void *arg, const struct event_view *event)
{
	uint64_t *number = arg;

	*number = event->number;
	return true;
}

/* Replay the events of stream 3 in session 1 that follow event number after, and return the status.
 * *ret_last receives the last number replayed, or 0. */
static enum status replay(const struct store *s, uint64_t after, uint64_t *ret_last,
                          uint64_t *ret_first)
{
	const struct session_id id = make_id(1);

	*ret_last = 0;
	return streams_replay(store_streams(s, &id), 3, after, record_event_number, ret_last,
	                      ret_first);
}

TEST(reopened_stream_never_reuses_event_numbers)
{
	const struct command_fields event = {.numbers = {3, 0}, .strings = {text("event")}};
	const struct command_fields close_fields = {.numbers = {3}};
	struct store *s = new_store();
	const struct session_id id = make_id(1);
	struct store *copy;
	uint64_t first;
	uint64_t last;
	unsigned i;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	for (i = 1; i <= 3; i++)
		assert_true(run(s, COMMAND_APPEND, 1, event).detail == i);
	assert_int_equal(run(s, COMMAND_CLOSE, 1, close_fields).result, RESULT_OK);
	/* The last event number survives a snapshot even when no stream is open. */
	copy = test_store_copy(s);
	store_free(s);
	assert_true(run(copy, COMMAND_APPEND, 1, event).detail == 4);
	assert_true(run(copy, COMMAND_APPEND, 1, event).detail == 5);
	/* A reader that saw only events 1 and 2 learns that event 3 is lost. A reader that saw the
	 * whole closed stream receives the new events. */
	assert_int_equal(replay(copy, 2, &last, &first), ST_NOT_FOUND);
	assert_true(first == 4 && last == 0);
	assert_int_equal(replay(copy, 3, &last, &first), ST_OK);
	assert_true(last == 5);
	/* A different stream also starts numbering after the closed one. */
	assert_true(run(copy, COMMAND_APPEND, 1,
	                (struct command_fields){.numbers = {9}, .strings = {text("event")}})
	                .detail == 4);
	assert_int_equal(streams_count(store_streams(copy, &id)), 2);
	store_free(copy);
}

TEST(reopened_stream_continues_numbering)
{
	const struct command_fields event = {.numbers = {3, 0}, .strings = {text("event")}};
	const struct command_fields close_fields = {.numbers = {3}};
	struct store *s = new_store();

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_true(run(s, COMMAND_APPEND, 1, event).detail == 1);
	assert_int_equal(run(s, COMMAND_CLOSE, 1, close_fields).result, RESULT_OK);
	assert_true(run(s, COMMAND_APPEND, 1, event).detail == 2);
	assert_int_equal(run(s, COMMAND_CLOSE, 1, close_fields).result, RESULT_OK);
	assert_true(run(s, COMMAND_APPEND, 1, event).detail == 3);
	store_free(s);
}

/* Add a session's content hash to the sum at arg. Content hashes are used to compare two
 * clusters. */
static void add_content(void *arg, const struct session_id *id, uint64_t content)
{
	uint64_t *sum = arg;

	*sum += content * (2U * id->bytes[10] + 1);
}

static uint64_t sum_content_hashes(const struct store *s)
{
	uint64_t sum = 0;

	(void)content_hash_page(s, NULL, SIZE_MAX, add_content, &sum);
	return sum;
}

TEST(content_hash_covers_data_but_not_log_position)
{
	const struct session_attrs owned = {.owner = 9, .principal = default_attrs.principal};
	const struct session_attrs with_ttl = {.ttl_ms = 60000};
	const struct session_attrs alice_attrs = {.principal = (const uint8_t *)"alice",
	                                          .principal_len = 5};
	const struct command_fields event = {.numbers = {3, 0}, .strings = {text("event")}};
	const struct command_fields other = {.numbers = {4}, .strings = {text("what?")}};
	const struct command_fields trim = {.numbers = {3, 1}};
	struct store *a = new_store();
	struct store *b = new_store();
	uint64_t seen[6];
	size_t i;
	size_t k;

	/* Log indexes, timestamps and owners do not affect the content hash. */
	assert_int_equal(create(a, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(take_checkpoint(b).result, RESULT_OK);
	assert_int_equal(create(b, 1, &owned).result, RESULT_OK);
	assert_true(sum_content_hashes(a) == sum_content_hashes(b));
	for (i = 0; i < 2; i++) {
		assert_int_equal(run(a, COMMAND_APPEND, 1, event).result, RESULT_OK);
		assert_int_equal(run(b, COMMAND_APPEND, 1, event).result, RESULT_OK);
	}
	assert_int_equal(run(a, COMMAND_APPEND, 1, other).result, RESULT_OK);
	assert_int_equal(run(b, COMMAND_APPEND, 1, other).result, RESULT_OK);
	assert_true(sum_content_hashes(a) == sum_content_hashes(b));
	/* Each of these operations changes the content hash. */
	seen[0] = sum_content_hashes(a);
	assert_int_equal(run(a, COMMAND_TRIM, 1, trim).result, RESULT_OK);
	seen[1] = sum_content_hashes(a);
	assert_int_equal(run(a, COMMAND_APPEND, 1, event).result, RESULT_OK);
	seen[2] = sum_content_hashes(a);
	assert_int_equal(run(a, COMMAND_APPEND, 1, other).result, RESULT_OK);
	seen[3] = sum_content_hashes(a);
	assert_int_equal(create(a, 3, &with_ttl).result, RESULT_OK);
	seen[4] = sum_content_hashes(a);
	assert_int_equal(create(b, 3, &alice_attrs).result, RESULT_OK);
	seen[5] = sum_content_hashes(b);
	for (i = 0; i < 6; i++) {
		for (k = 0; k < i; k++)
			assert_true(seen[i] != seen[k]);
	}
	store_free(a);
	store_free(b);
}

TEST(each_stream_limit_has_distinct_result)
{
	static uint8_t bytes[INLINE_VALUE_MAX + 1];
	const struct bytes_view longer = {bytes, sizeof bytes};
	struct command_fields f = {.numbers = {1, 0}, .strings = {longer}};
	struct store *s = new_store();
	unsigned i;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_EVENT_LIMIT);
	f.strings[0].len = 1;
	for (i = 0; i < EVENTS_MAX; i++)
		assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_OK);
	assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_EVENTS_LIMIT);
	f.numbers[0] = UINT64_MAX;
	assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_NO_STREAM);
	for (i = 1; i < STREAMS_MAX; i++) {
		f.numbers[0] = 1 + i;
		assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_OK);
	}
	f.numbers[0] = 1 + i;
	assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_STREAMS_LIMIT);
	f.strings[0].len = INLINE_VALUE_MAX;
	for (f.numbers[0] = 2; run(s, COMMAND_APPEND, 1, f).result == RESULT_OK;)
		;
	assert_int_equal(run(s, COMMAND_APPEND, 1, f).result, RESULT_SESSION_LIMIT);
	store_free(s);
}

/* --- Random command sequences ---------------------------------------------------------------- */

enum { OBJECTS = 30, ROUNDS = 2500 };

static uint64_t random_below(struct prng *prng, uint64_t n)
{
	return prng_next(prng) % n;
}

static void random_command(struct prng *prng, uint64_t index, struct buf *b)
{
	static const uint8_t bytes[64] = "some bytes for all of them";
	static const enum command_type types[] = {COMMAND_APPEND, COMMAND_APPEND, COMMAND_TRIM,
	                                          COMMAND_CLOSE};
	const struct command_header h = {.origin = {1, index}, .now_ms = (int64_t)index};
	const struct session_id id = make_id((unsigned)random_below(prng, OBJECTS));
	struct command_fields f = {
	    .numbers = {random_below(prng, 4), random_below(prng, 4), random_below(prng, 50)}};
	struct expiry expiry = {id, (int64_t)(index - random_below(prng, 80)),
	                        index - random_below(prng, 80)};
	unsigned i;

	for (i = 0; i < COMMAND_STRINGS; i++)
		f.strings[i] = (struct bytes_view){bytes, random_below(prng, sizeof bytes)};
	switch (random_below(prng, 8)) {
	case 0:
		command_create(b, &h, &id, &default_attrs);
		break;
	case 1:
		command_delete(b, &h, &id);
		break;
	case 2:
		command_touch(b, &h, &id, 1);
		break;
	case 3:
		command_expire(b, &h, &expiry, 1);
		break;
	default:
		command_fields(b, &h, types[random_below(prng, sizeof types / sizeof types[0])],
		               &id, &f);
		break;
	}
}

/* Return a copy of s, loaded from a snapshot during which command is applied to s. The command is
 * then applied to the copy as well. */
static struct store *copy_via_snapshot(struct store *s, const struct buf *command)
{
	static struct manifest m;
	struct store *copy = new_store();
	uint64_t digest = store_digest(s);
	struct snapshot_loader *l;
	unsigned order[SNAPSHOT_CHUNKS];
	struct parse_error fault;
	struct store_snapshot *snap;
	struct buf result;
	size_t at = 0;
	size_t n = 0;
	struct buf b;
	size_t i;

	buf_init(&b, SIZE_MAX);
	buf_init(&result, STORE_RESULT_MAX);
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	assert_int_equal(store_apply(s, store_index(s) + 1, command->base, command->len, &result),
	                 ST_OK);
	while (snapshot_next_chunk(snap, &b, &order[n]) == ST_OK)
		n++;
	m = *snapshot_manifest(snap);
	snapshot_end(snap);
	assert_int_equal(snapshot_load_begin(&m, STATE_VERSION_FIRST, &l), ST_OK);
	for (i = 0; i < n; at += m.chunks[order[i]].len, i++)
		assert_int_equal(
		    snapshot_load_chunk(l, order[i], b.base + at, m.chunks[order[i]].len, &fault),
		    ST_OK);
	assert_int_equal(snapshot_load_finish(l, copy, &fault), ST_OK);
	assert_true(store_digest(copy) == digest);
	buf_reset(&result);
	assert_int_equal(store_apply(copy, store_index(s), command->base, command->len, &result),
	                 ST_OK);
	buf_close(&result);
	buf_close(&b);
	return copy;
}

static void assert_same(const struct store *a, const struct store *b)
{
	unsigned i;

	assert_true(store_digest(a) == store_digest(b) && store_bytes(a) == store_bytes(b));
	for (i = 0; i < STORE_BUCKETS; i++) {
		assert_true(store_bucket_digest(a, i) == store_bucket_digest(b, i));
		assert_true(store_bucket_digest(a, i) == store_bucket_recompute_digest(a, i));
	}
}

static unsigned run_random_commands(uint64_t seed)
{
	struct store *s = new_store();
	struct prng prng = {seed};
	unsigned done = 0;
	uint64_t i;

	for (i = 1; i <= ROUNDS; i++) {
		struct store_reply reply;
		struct store *copy;
		struct buf b;

		buf_init(&b, COMMAND_MAX);
		random_command(&prng, i, &b);
		if (i % 100 == 0) {
			copy = copy_via_snapshot(s, &b);
			assert_same(s, copy);
			store_free(s);
			s = copy;
		} else {
			reply = apply(s, &b);
			done += reply.result == RESULT_OK;
		}
		buf_close(&b);
	}
	store_free(s);
	return done;
}

TEST(snapshots_preserve_state_under_random_commands)
{
	const char *env = getenv("SEED");
	uint64_t seed = env != NULL ? strtoull(env, NULL, 10) : 1;
	unsigned i;

	for (i = 0; i < (env != NULL ? 1U : 6U); i++, seed++) {
		print_message("# SEED=%llu\n", (unsigned long long)seed);
		assert_true(run_random_commands(seed) > ROUNDS / 5);
	}
}
