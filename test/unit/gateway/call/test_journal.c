/* Tests for the call journal, from which every node must derive the same state, and for SSE event
 * IDs. */
#include "gateway/call/journal.h"

#include <string.h>

#include "gateway/call/journal_index.h"
#include "mcp/sse.h"
#include "testing.h"

static struct bytes_view view_of(const char *s)
{
	return (struct bytes_view){(const uint8_t *)s, strlen(s)};
}

static void assert_bytes_equal(struct bytes_view a, struct bytes_view b)
{
	assert_int_equal(a.len, b.len);
	if (a.len > 0)
		assert_memory_equal(a.at, b.at, a.len);
}

TEST(event_round_trips)
{
	const struct journal_event events[] = {
	    {.type = JOURNAL_BEGIN,
	     .wall_ms = 1766000000000,
	     .task = true,
	     .retryable = true,
	     .owner = 7,
	     .cluster_wide = true,
	     .execution = 11,
	     .digest = 9,
	     .id = view_of("\"a\""),
	     .payload = view_of("{}")},
	    {.type = JOURNAL_CLAIM, .owner = 8, .execution = 12, .prev_owner = 7, .number = 3},
	    {.type = JOURNAL_CLAIM, .owner = 9, .prev_owner = 8, .number = 4, .failover = true},
	    {.type = JOURNAL_COMPLETED, .owner = 9},
	    {.type = JOURNAL_INPUT_REQUEST, .number = 2, .payload = view_of("{\"q\":1}")},
	    {.type = JOURNAL_INPUT_RESPONSE, .number = 1, .payload = view_of("{\"a\":1}")},
	    {.type = JOURNAL_TASK},
	    {.type = JOURNAL_RENEW},
	    {.type = JOURNAL_CANCEL},
	    {.type = JOURNAL_END, .payload = view_of("{\"result\":{}}")},
	};
	struct journal_event e;
	struct buf b;

	buf_init(&b, 1000);
	for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
		buf_reset(&b);
		journal_event_encode(&b, &events[i]);
		assert_int_equal(journal_event_decode(buf_view(&b), &e), ST_OK);
		assert_int_equal(e.type, events[i].type);
		assert_true(e.wall_ms == events[i].wall_ms);
		assert_int_equal(e.failover, events[i].failover);
		assert_int_equal(e.task, events[i].task);
		assert_int_equal(e.cluster_wide, events[i].cluster_wide);
		assert_int_equal(e.retryable, events[i].retryable);
		assert_true(e.owner == events[i].owner && e.prev_owner == events[i].prev_owner);
		assert_true(e.execution == events[i].execution && e.digest == events[i].digest);
		assert_int_equal(e.number, events[i].number);
		assert_bytes_equal(e.id, events[i].id);
		assert_bytes_equal(e.payload, events[i].payload);
	}
	buf_close(&b);
	assert_int_equal(journal_event_decode(view_of(""), &e), ST_MALFORMED);
	assert_int_equal(journal_event_decode(view_of("z12345678"), &e), ST_MALFORMED);
	assert_int_equal(journal_event_decode(view_of("b1234567"), &e), ST_MALFORMED);
}

static enum status decode_start(const struct buf *encoded, size_t len)
{
	struct journal_event event;

	return journal_event_decode((struct bytes_view){encoded->base, len}, &event);
}

TEST(truncated_events_are_rejected)
{
	const struct journal_event events[] = {{.type = JOURNAL_BEGIN, .id = view_of("7")},
	                                       {.type = JOURNAL_CLAIM},
	                                       {.type = JOURNAL_COMPLETED},
	                                       {.type = JOURNAL_INPUT_REQUEST},
	                                       {.type = JOURNAL_END}};

	for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
		AUTO_BUF encoded = buf_with_limit(SIZE_MAX);

		journal_event_encode(&encoded, &events[i]);
		for (size_t len = 0; len < encoded.len; len++)
			assert_int_not_equal(decode_start(&encoded, len), ST_OK);
	}
}

TEST(unknown_flags_are_rejected)
{
	static const struct {
		struct journal_event event;
		size_t offset;
		uint8_t flags;
	} cases[] = {{{.type = JOURNAL_BEGIN}, 9, 16},
	             {{.type = JOURNAL_CLAIM}, 37, 2},
	             {{.type = JOURNAL_COMPLETED, .no_room = true}, 17, 2}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		AUTO_BUF encoded = buf_with_limit(SIZE_MAX);

		journal_event_encode(&encoded, &cases[i].event);
		assert_int_equal(decode_start(&encoded, encoded.len), ST_OK);
		encoded.base[cases[i].offset] = cases[i].flags;
		assert_int_equal(decode_start(&encoded, encoded.len), ST_MALFORMED);
	}
}

static bool apply_event(struct journal *r, struct journal_event e)
{
	return journal_apply(r, &e);
}

TEST(first_claim_against_an_owner_wins)
{
	struct journal r = {.started = false};

	assert_false(apply_event(&r, (struct journal_event){.type = JOURNAL_CLAIM, .owner = 2}));
	assert_true(apply_event(&r, (struct journal_event){.type = JOURNAL_BEGIN, .owner = 1}));
	assert_false(apply_event(&r, (struct journal_event){.type = JOURNAL_BEGIN, .owner = 9}));
	assert_true(apply_event(
	    &r, (struct journal_event){.type = JOURNAL_CLAIM, .owner = 2, .prev_owner = 1}));
	assert_false(apply_event(
	    &r, (struct journal_event){.type = JOURNAL_CLAIM, .owner = 3, .prev_owner = 1}));
	assert_true(r.owner == 2);
	assert_true(
	    apply_event(&r, (struct journal_event){
	                        .type = JOURNAL_CLAIM, .owner = 3, .prev_owner = 2, .number = 1}));
	assert_true(r.owner == 3);
}

TEST(reclaim_by_the_owner_invalidates_a_late_claim)
{
	const struct journal_event late = {.type = JOURNAL_CLAIM, .owner = 2, .prev_owner = 1};
	struct journal r = {.started = false};

	assert_true(apply_event(&r, (struct journal_event){.type = JOURNAL_BEGIN, .owner = 1}));
	assert_true(apply_event(
	    &r, (struct journal_event){.type = JOURNAL_CLAIM, .owner = 1, .prev_owner = 1}));
	assert_false(apply_event(&r, late));
	assert_true(r.owner == 1);
}

TEST(only_winning_failover_claims_count_as_attempts)
{
	const struct journal_event failover = {
	    .type = JOURNAL_CLAIM, .owner = 3, .prev_owner = 2, .number = 1, .failover = true};
	struct journal r = {.started = true, .owner = 1};

	assert_true(apply_event(
	    &r, (struct journal_event){.type = JOURNAL_CLAIM, .owner = 2, .prev_owner = 1}));
	assert_int_equal(r.failovers, 0);
	assert_true(apply_event(&r, failover));
	assert_false(apply_event(&r, failover));
	assert_int_equal(r.failovers, 1);
}

TEST(completed_mutating_call_cannot_be_claimed)
{
	struct journal r = {.started = true, .owner = 1};

	assert_true(apply_event(&r, (struct journal_event){.type = JOURNAL_COMPLETED, .owner = 1}));
	assert_true(r.completed && r.ended);
	assert_false(apply_event(
	    &r, (struct journal_event){.type = JOURNAL_CLAIM, .owner = 2, .prev_owner = 1}));
	assert_false(apply_event(&r, (struct journal_event){.type = JOURNAL_END}));
}

TEST(completed_retryable_call_can_run_again)
{
	struct journal r = {.started = true, .retryable = true, .owner = 1};

	assert_true(apply_event(&r, (struct journal_event){.type = JOURNAL_COMPLETED, .owner = 1}));
	assert_false(
	    apply_event(&r, (struct journal_event){.type = JOURNAL_COMPLETED, .owner = 3}));
	assert_false(apply_event(&r, (struct journal_event){.type = JOURNAL_END}));
	assert_true(apply_event(
	    &r, (struct journal_event){.type = JOURNAL_CLAIM, .owner = 2, .prev_owner = 1}));
	assert_true(!r.completed && !r.ended && r.owner == 2);
}

TEST(late_outcome_of_a_former_owner_wins)
{
	struct journal r = {.started = true, .retryable = true, .owner = 2, .claims = 1};

	assert_true(apply_event(&r, (struct journal_event){.type = JOURNAL_COMPLETED, .owner = 1}));
	assert_true(r.completed && r.owner == 1);
	/* This claim was written before its node saw the outcome. */
	assert_false(
	    apply_event(&r, (struct journal_event){
	                        .type = JOURNAL_CLAIM, .owner = 3, .prev_owner = 1, .number = 1}));
}

TEST(events_after_the_end_are_ignored)
{
	struct journal r = {.started = false};

	assert_true(apply_event(&r, (struct journal_event){.type = JOURNAL_BEGIN, .owner = 1}));
	assert_false(
	    apply_event(&r, (struct journal_event){.type = JOURNAL_INPUT_RESPONSE, .number = 1}));
	assert_true(
	    apply_event(&r, (struct journal_event){.type = JOURNAL_INPUT_REQUEST, .number = 1}));
	assert_false(
	    apply_event(&r, (struct journal_event){.type = JOURNAL_INPUT_REQUEST, .number = 1}));
	assert_true(
	    apply_event(&r, (struct journal_event){.type = JOURNAL_INPUT_RESPONSE, .number = 1}));
	assert_false(
	    apply_event(&r, (struct journal_event){.type = JOURNAL_INPUT_RESPONSE, .number = 2}));
	assert_false(
	    apply_event(&r, (struct journal_event){.type = JOURNAL_INPUT_RESPONSE, .number = 0}));
	assert_true(apply_event(&r, (struct journal_event){.type = JOURNAL_END}));
	assert_false(apply_event(&r, (struct journal_event){.type = JOURNAL_END}));
	assert_false(apply_event(&r, (struct journal_event){.type = JOURNAL_CANCEL}));
	assert_false(apply_event(
	    &r, (struct journal_event){.type = JOURNAL_CLAIM, .owner = 2, .prev_owner = 1}));
}

TEST(renewal_and_early_delivery_do_not_change_the_state)
{
	struct journal r = {.started = true, .owner = 1};

	assert_false(apply_event(&r, (struct journal_event){.type = JOURNAL_RENEW, .wall_ms = 5}));
	assert_false(
	    apply_event(&r, (struct journal_event){.type = JOURNAL_DELIVERED, .wall_ms = 5}));
	assert_false(r.ended);
	assert_int_equal(r.updated_ms, 0);
}

/* Return a session with one stream that has one event. It points into b. */
static struct ipc_session session_with(struct buf *b, enum journal_event_type type)
{
	static const uint8_t counters[4 + 4 * 8];
	AUTO_BUF event = buf_with_limit(SIZE_MAX);

	journal_event_encode(&event, &(struct journal_event){.type = type});
	buf_reset(b);
	buf_bytes(b, counters, sizeof counters);
	for (int i = 0; i < 2; i++) { /* as the first and the last event */
		buf_u32(b, (uint32_t)event.len);
		buf_bytes(b, event.base, event.len);
	}
	return (struct ipc_session){.streams = cursor_of(b->base, b->len)};
}

/* An append that arrives after a journal was deleted creates its stream again. */
TEST(stream_without_a_begin_event_is_no_journal)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	struct journal_event begin;

	assert_true(journal_stream_is_active(session_with(&b, JOURNAL_BEGIN), 0, &begin));
	assert_true(journal_has_unsettled_mutation(session_with(&b, JOURNAL_BEGIN)));
	assert_false(journal_stream_is_active(session_with(&b, JOURNAL_CLAIM), 0, &begin));
	assert_false(journal_has_unsettled_mutation(session_with(&b, JOURNAL_CLAIM)));
	assert_false(journal_awaits_delivery(session_with(&b, JOURNAL_END), view_of(""), true));
}

/* If a resend waited for the delivery of a running call, it could outlast that and run again. */
TEST(only_a_brief_call_can_await_delivery_without_an_outcome)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	assert_true(journal_awaits_delivery(session_with(&b, JOURNAL_BEGIN), view_of(""), true));
	assert_false(journal_awaits_delivery(session_with(&b, JOURNAL_BEGIN), view_of(""), false));
}

static void assert_event_id(const struct sse_event_id *p, const char *suffix, const char *wanted)
{
	struct sse_event_id parsed;
	char id[SSE_EVENT_ID_MAX];

	sse_event_id_format(p, suffix, id);
	assert_string_equal(id, wanted);
	assert_true(sse_event_id_parse(id, strlen(id), &parsed));
	assert_true(parsed.stream == p->stream && parsed.number == p->number &&
	            parsed.progress == p->progress);
}

TEST(event_id_round_trips)
{
	static const char *const bad[] = {
	    "",        "-1",    "1",       "1-",        "g-1",
	    "1-x",     "1-1-",  "1-1-x",   "1-1--1",    "100000000-1",
	    "1-1-nan", "1-1 2", "1-1-0x1", "1-1-1e999", "1-99999999999999999999"};
	struct sse_event_id p;

	assert_event_id(&(struct sse_event_id){0x1f3a9c02, 3, -1}, "", "1f3a9c02-3");
	assert_event_id(&(struct sse_event_id){0x1f3a9c02, 3, 40.5}, "9d", "1f3a9c02-3-40.5_9d");
	assert_event_id(&(struct sse_event_id){1, INT64_MAX, 0}, "",
	                "00000001-9223372036854775807-0");
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		assert_false(sse_event_id_parse(bad[i], strlen(bad[i]), &p));
}

TEST(event_is_written_in_sse_format)
{
	struct buf b;

	buf_init(&b, 1000);
	sse_append_event(&b, "a-1", 400, view_of(""));
	sse_append_event(&b, NULL, -1, view_of("{}"));
	assert_string_equal(buf_text(&b),
	                    "id: a-1\nretry: 400\ndata: \n\nevent: message\ndata: {}\n\n");
	buf_close(&b);
}
