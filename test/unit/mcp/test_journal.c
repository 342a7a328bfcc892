/* Tests for the call journal, from which every node must derive the same state, and for SSE event
 * IDs. */
#include "mcp/journal.h"

#include <string.h>

#include "mcp/sse.h"
#include "testing.h"

static struct bytes_view text(const char *s)
{
	return (struct bytes_view){(const uint8_t *)s, strlen(s)};
}

static void assert_same(struct bytes_view a, struct bytes_view b)
{
	assert_int_equal(a.len, b.len);
	if (a.len > 0)
		assert_memory_equal(a.at, b.at, a.len);
}

TEST(an_event_is_read_as_it_was_written)
{
	const struct record_event events[] = {
	    {.type = RECORD_BEGIN,
	     .wall_ms = 1766000000000,
	     .task = true,
	     .again = true,
	     .owner = 7,
	     .digest = 9,
	     .id = text("\"a\""),
	     .text = text("{}")},
	    {.type = RECORD_CLAIM, .owner = 8, .before = 7, .number = 3},
	    {.type = RECORD_CLAIM, .owner = 9, .before = 8, .number = 4, .failover = true},
	    {.type = RECORD_SAID, .text = text("half")},
	    {.type = RECORD_QUESTION, .text = text("{\"q\":1}")},
	    {.type = RECORD_ANSWER, .number = 1, .text = text("{\"a\":1}")},
	    {.type = RECORD_LATER},
	    {.type = RECORD_CANCEL},
	    {.type = RECORD_END, .text = text("{\"result\":{}}")},
	};
	struct record_event e;
	struct buf b;

	buf_init(&b, 1000);
	for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
		buf_reset(&b);
		record_put(&b, &events[i]);
		assert_int_equal(record_read(buf_view(&b), &e), ST_OK);
		assert_int_equal(e.type, events[i].type);
		assert_true(e.wall_ms == events[i].wall_ms);
		assert_int_equal(e.failover, events[i].failover);
		assert_int_equal(e.task, events[i].task);
		assert_int_equal(e.again, events[i].again);
		assert_true(e.owner == events[i].owner && e.before == events[i].before);
		assert_int_equal(e.number, events[i].number);
		assert_same(e.id, events[i].id);
		assert_same(e.text, events[i].text);
	}
	buf_close(&b);
	assert_int_equal(record_read(text(""), &e), ST_MALFORMED);
	assert_int_equal(record_read(text("z12345678"), &e), ST_MALFORMED);
	assert_int_equal(record_read(text("b1234567"), &e), ST_MALFORMED);
}

static bool take(struct record *r, struct record_event e)
{
	return record_take(r, &e);
}

TEST(the_first_claim_after_an_owner_wins)
{
	struct record r = {.begun = false};

	assert_false(take(&r, (struct record_event){.type = RECORD_CLAIM, .owner = 2}));
	assert_true(take(&r, (struct record_event){.type = RECORD_BEGIN, .owner = 1}));
	assert_false(take(&r, (struct record_event){.type = RECORD_BEGIN, .owner = 9}));
	assert_true(take(&r, (struct record_event){.type = RECORD_CLAIM, .owner = 2, .before = 1}));
	assert_false(
	    take(&r, (struct record_event){.type = RECORD_CLAIM, .owner = 3, .before = 1}));
	assert_true(r.owner == 2);
	assert_true(take(
	    &r, (struct record_event){.type = RECORD_CLAIM, .owner = 3, .before = 2, .number = 1}));
	assert_true(r.owner == 3);
}

TEST(who_takes_it_back_excludes_who_is_late)
{
	const struct record_event late = {.type = RECORD_CLAIM, .owner = 2, .before = 1};
	struct record r = {.begun = false};

	assert_true(take(&r, (struct record_event){.type = RECORD_BEGIN, .owner = 1}));
	assert_true(take(&r, (struct record_event){.type = RECORD_CLAIM, .owner = 1, .before = 1}));
	assert_false(take(&r, late));
	assert_true(r.owner == 1);
}

TEST(only_winning_failover_claims_count_as_attempts)
{
	const struct record_event failover = {
	    .type = RECORD_CLAIM, .owner = 3, .before = 2, .number = 1, .failover = true};
	struct record r = {.begun = true, .owner = 1};

	assert_true(take(&r, (struct record_event){.type = RECORD_CLAIM, .owner = 2, .before = 1}));
	assert_int_equal(r.failovers, 0);
	assert_true(take(&r, failover));
	assert_false(take(&r, failover));
	assert_int_equal(r.failovers, 1);
}

TEST(a_claim_of_an_older_release_has_no_number)
{
	static const uint8_t old[] = "c\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0\1";
	struct record r = {.begun = true, .owner = 1, .claims = 7};
	struct record_event e;

	assert_int_equal(record_read((struct bytes_view){old, sizeof old - 1}, &e), ST_OK);
	assert_true(record_take(&r, &e));
	assert_true(r.owner == 2);
}

TEST(nothing_counts_behind_an_end)
{
	struct record r = {.begun = false};

	assert_true(take(&r, (struct record_event){.type = RECORD_BEGIN, .owner = 1}));
	assert_false(take(&r, (struct record_event){.type = RECORD_ANSWER, .number = 1}));
	assert_true(take(&r, (struct record_event){.type = RECORD_QUESTION}));
	assert_true(take(&r, (struct record_event){.type = RECORD_ANSWER, .number = 1}));
	assert_false(take(&r, (struct record_event){.type = RECORD_ANSWER, .number = 2}));
	assert_true(take(&r, (struct record_event){.type = RECORD_END}));
	assert_false(take(&r, (struct record_event){.type = RECORD_END}));
	assert_false(take(&r, (struct record_event){.type = RECORD_CANCEL}));
	assert_false(
	    take(&r, (struct record_event){.type = RECORD_CLAIM, .owner = 2, .before = 1}));
}

static void assert_place(const struct event_place *p, const char *anything, const char *wanted)
{
	struct event_place back;
	char id[EVENT_ID_MAX];

	event_id(p, anything, id);
	assert_string_equal(id, wanted);
	assert_true(event_id_parse(id, strlen(id), &back));
	assert_true(back.stream == p->stream && back.number == p->number &&
	            back.progress == p->progress);
}

TEST(an_id_brings_its_place_back)
{
	static const char *const bad[] = {
	    "",        "-1",    "1",       "1-",        "g-1",
	    "1-x",     "1-1-",  "1-1-x",   "1-1--1",    "100000000-1",
	    "1-1-nan", "1-1 2", "1-1-0x1", "1-1-1e999", "1-99999999999999999999"};
	struct event_place p;

	assert_place(&(struct event_place){0x1f3a9c02, 3, -1}, "", "1f3a9c02-3");
	assert_place(&(struct event_place){0x1f3a9c02, 3, 40.5}, "9d", "1f3a9c02-3-40.5_9d");
	assert_place(&(struct event_place){1, INT64_MAX, 0}, "", "00000001-9223372036854775807-0");
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		assert_false(event_id_parse(bad[i], strlen(bad[i]), &p));
}

TEST(an_event_is_written_as_clients_read_it)
{
	struct buf b;

	buf_init(&b, 1000);
	event_put(&b, "a-1", 400, text(""));
	event_put(&b, NULL, -1, text("{}"));
	assert_string_equal(buf_text(&b), "id: a-1\nretry: 400\ndata: \n\ndata: {}\n\n");
	buf_close(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(an_event_is_read_as_it_was_written),
	    cmocka_unit_test(the_first_claim_after_an_owner_wins),
	    cmocka_unit_test(who_takes_it_back_excludes_who_is_late),
	    cmocka_unit_test(only_winning_failover_claims_count_as_attempts),
	    cmocka_unit_test(a_claim_of_an_older_release_has_no_number),
	    cmocka_unit_test(nothing_counts_behind_an_end),
	    cmocka_unit_test(an_id_brings_its_place_back),
	    cmocka_unit_test(an_event_is_written_as_clients_read_it),
	};

	return RUN_TESTS(tests);
}
