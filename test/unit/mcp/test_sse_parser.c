/* Tests for the SSE parser with fragmented input and all line endings. */
#include "mcp/sse_parser.h"

#include <stdio.h>
#include <string.h>

#include "testing.h"

/* Parse stream in chunks of chunk_size bytes. Writes each event's data in brackets to ret, followed
 * by the last event ID. */
static void parse_in_chunks(const char *stream, size_t chunk_size, char *ret, size_t cap)
{
	const size_t len = strlen(stream);
	struct sse_parser r;
	size_t used = 0;

	sse_parser_init(&r, SSE_DATA_MAX);
	for (size_t at = 0; at < len; at += chunk_size) {
		struct cursor from =
		    cursor_of(stream + at, at + chunk_size < len ? chunk_size : len - at);
		struct bytes_view data;

		while (sse_parser_next(&r, &from, &data))
			used += (size_t)snprintf(ret + used, cap - used, "[%.*s]", (int)data.len,
			                         (const char *)data.at);
	}
	assert_int_equal(sse_parser_status(&r), ST_OK);
	(void)snprintf(ret + used, cap - used, "%s", r.last_id);
	sse_parser_close(&r);
}

TEST(parsing_is_independent_of_chunk_size)
{
	static const char stream[] =
	    ":\n\nid: 1-0\nretry: 400\ndata: \n\nevent: message\nid: 1-1\n"
	    "data: {\"a\":1}\n\ndata:{\"b\":\ndata:2}\r\n\r\nid:1-2\rdata: x\r\r"
	    "data: unfinished\nid: 1-9\n";
	char all[256];

	for (size_t chunk_size = 1; chunk_size < sizeof stream; chunk_size++) {
		parse_in_chunks(stream, chunk_size, all, sizeof all);
		assert_string_equal(all, "[{\"a\":1}][{\"b\":\n2}][x]1-2");
	}
}

TEST(reconnect_resumes_after_the_last_complete_event)
{
	static const char first[] = "id: a\ndata: 1\n\nid: b\ndata: 2";
	static const char second[] = "data: 3\n\n";
	struct cursor from = cursor_of(first, strlen(first));
	struct sse_parser r;
	struct bytes_view data;

	sse_parser_init(&r, SSE_DATA_MAX);
	assert_true(sse_parser_next(&r, &from, &data));
	assert_false(sse_parser_next(&r, &from, &data));
	sse_parser_restart(&r);
	from = cursor_of(second, strlen(second));
	assert_true(sse_parser_next(&r, &from, &data));
	assert_int_equal(data.len, 1);
	assert_int_equal(data.at[0], '3');
	assert_string_equal(r.last_id, "a");
	sse_parser_close(&r);
}

TEST(oversized_event_is_rejected)
{
	static char chunk[1 << 20];
	struct sse_parser r;
	struct bytes_view data;

	memset(chunk, 'x', sizeof chunk);
	sse_parser_init(&r, SSE_DATA_MAX);
	for (size_t i = 0; i <= SSE_DATA_MAX / sizeof chunk; i++) {
		struct cursor from = cursor_of(chunk, sizeof chunk);

		assert_false(sse_parser_next(&r, &from, &data));
	}
	assert_int_equal(sse_parser_status(&r), ST_LIMIT);
	sse_parser_close(&r);
}

TEST(invalid_retry_field_is_ignored)
{
	static const struct {
		const char *stream;
		int64_t retry_ms;
	} cases[] = {{"data: x\n\n", -1},         {"retry: 400\n\n", 400},
	             {"retry: soon\n\n", -1},     {"retry:\n\n", -1},
	             {"retry: 86400001\n\n", -1}, {"retry: 99999999999999999999\n\n", -1}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct cursor from = cursor_of(cases[i].stream, strlen(cases[i].stream));
		struct sse_parser r;
		struct bytes_view data;

		sse_parser_init(&r, SSE_DATA_MAX);
		while (sse_parser_next(&r, &from, &data))
			;
		assert_int_equal(r.retry_ms, cases[i].retry_ms);
		sse_parser_close(&r);
	}
}
