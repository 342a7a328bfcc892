/* Tests for the SSE parser with fragmented input and all line endings. */
#include "mcp/sse_parser.h"

#include <stdio.h>
#include <string.h>

#include "testing.h"

/* Parse stream in chunks of chunk_size bytes. Writes each event's data in brackets to ret, followed
 * by the last event ID. */
static void read_all(const char *stream, size_t piece, char *ret, size_t cap)
{
	const size_t len = strlen(stream);
	struct event_reader r;
	size_t used = 0;

	event_reader_open(&r, EVENT_DATA_MAX);
	for (size_t at = 0; at < len; at += piece) {
		struct cursor from = cursor_of(stream + at, at + piece < len ? piece : len - at);
		struct bytes_view data;

		while (event_reader_next(&r, &from, &data))
			used += (size_t)snprintf(ret + used, cap - used, "[%.*s]", (int)data.len,
			                         (const char *)data.at);
	}
	assert_int_equal(event_reader_status(&r), ST_OK);
	(void)snprintf(ret + used, cap - used, "%s", r.last);
	event_reader_close(&r);
}

TEST(a_stream_says_the_same_however_it_is_cut)
{
	static const char stream[] =
	    ":\n\nid: 1-0\nretry: 400\ndata: \n\nevent: message\nid: 1-1\n"
	    "data: {\"a\":1}\n\ndata:{\"b\":\ndata:2}\r\n\r\nid:1-2\rdata: x\r\r"
	    "data: unfinished\nid: 1-9\n";
	char all[256];

	for (size_t piece = 1; piece < sizeof stream; piece++) {
		read_all(stream, piece, all, sizeof all);
		assert_string_equal(all, "[{\"a\":1}][{\"b\":\n2}][x]1-2");
	}
}

TEST(the_next_connection_goes_on_behind_the_last_event)
{
	static const char first[] = "id: a\ndata: 1\n\nid: b\ndata: 2";
	static const char second[] = "data: 3\n\n";
	struct cursor from = cursor_of(first, strlen(first));
	struct event_reader r;
	struct bytes_view data;

	event_reader_open(&r, EVENT_DATA_MAX);
	assert_true(event_reader_next(&r, &from, &data));
	assert_false(event_reader_next(&r, &from, &data));
	event_reader_restart(&r);
	from = cursor_of(second, strlen(second));
	assert_true(event_reader_next(&r, &from, &data));
	assert_int_equal(data.len, 1);
	assert_int_equal(data.at[0], '3');
	assert_string_equal(r.last, "a");
	event_reader_close(&r);
}

TEST(an_event_that_never_ends_is_a_limit)
{
	static char chunk[1 << 20];
	struct event_reader r;
	struct bytes_view data;

	memset(chunk, 'x', sizeof chunk);
	event_reader_open(&r, EVENT_DATA_MAX);
	for (size_t i = 0; i <= EVENT_DATA_MAX / sizeof chunk; i++) {
		struct cursor from = cursor_of(chunk, sizeof chunk);

		assert_false(event_reader_next(&r, &from, &data));
	}
	assert_int_equal(event_reader_status(&r), ST_LIMIT);
	event_reader_close(&r);
}

TEST(how_long_to_wait_is_a_number)
{
	static const struct {
		const char *stream;
		int64_t retry_ms;
	} said[] = {{"data: x\n\n", -1},         {"retry: 400\n\n", 400},
	            {"retry: soon\n\n", -1},     {"retry:\n\n", -1},
	            {"retry: 86400001\n\n", -1}, {"retry: 99999999999999999999\n\n", -1}};

	for (size_t i = 0; i < sizeof said / sizeof said[0]; i++) {
		struct cursor from = cursor_of(said[i].stream, strlen(said[i].stream));
		struct event_reader r;
		struct bytes_view data;

		event_reader_open(&r, EVENT_DATA_MAX);
		while (event_reader_next(&r, &from, &data))
			;
		assert_int_equal(r.retry_ms, said[i].retry_ms);
		event_reader_close(&r);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_stream_says_the_same_however_it_is_cut),
	    cmocka_unit_test(the_next_connection_goes_on_behind_the_last_event),
	    cmocka_unit_test(an_event_that_never_ends_is_a_limit),
	    cmocka_unit_test(how_long_to_wait_is_a_number),
	};

	return RUN_TESTS(tests);
}
