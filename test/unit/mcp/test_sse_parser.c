/* Tests for the SSE parser with fragmented input and all line endings. */
#include "mcp/sse_parser.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/prng.h"
#include "mcp/sse.h"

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
	(void)snprintf(ret + used, cap - used, "%s", sse_parser_last_id(&r));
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
	assert_string_equal(sse_parser_last_id(&r), "a");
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

TEST(retry_field_must_be_digits_and_is_at_most_a_day)
{
	static const struct {
		const char *stream;
		int64_t retry_ms;
	} cases[] = {{"data: x\n\n", -1},
	             {"retry: 400\n\n", 400},
	             {"retry: soon\n\n", -1},
	             {"retry:\n\n", -1},
	             {"retry: 86400001\n\n", SSE_RETRY_MAX_MS},
	             {"retry: 99999999999999999999\n\n", SSE_RETRY_MAX_MS}};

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

/* The variables of "Interpreting an event stream" in the standard. */
struct reference {
	char data[1024];
	char id[1024];
	char last_id[1024];
	int64_t retry_ms;
	struct buf events;
};

static void reference_line(struct reference *r, char *line)
{
	const size_t len = strlen(r->data);
	char *colon = strchr(line, ':');
	const char *value = colon == NULL ? "" : colon + 1 + (colon[1] == ' ');

	if (line[0] == '\0') {
		memcpy(r->last_id, r->id, sizeof r->id);
		if (len > 1) /* MCP has no use for an event with empty data */
			buf_printf(&r->events, "[%.*s|%s]", (int)len - 1, r->data, r->last_id);
		r->data[0] = '\0';
	}
	if (colon != NULL)
		*colon = '\0';
	if (strcmp(line, "data") == 0)
		(void)snprintf(r->data + len, sizeof r->data - len, "%s\n", value);
	if (strcmp(line, "id") == 0)
		(void)snprintf(r->id, sizeof r->id, "%s", value);
	if (strcmp(line, "retry") == 0 && value[0] != '\0' &&
	    strspn(value, "0123456789") == strlen(value))
		r->retry_ms = strtoll(value, NULL, 10);
}

/* Parse a whole stream at once. */
static void reference_parse(struct reference *r, const char *stream)
{
	char line[1024];

	if (strncmp(stream, "\xef\xbb\xbf", 3) == 0)
		stream += 3;
	for (size_t len; stream[len = strcspn(stream, "\r\n")] != '\0';) {
		(void)snprintf(line, sizeof line, "%.*s", (int)len, stream);
		reference_line(r, line);
		stream += len + (strncmp(stream + len, "\r\n", 2) == 0 ? 2 : 1);
	}
}

static const char *random_stream(struct prng *random, struct buf *stream)
{
	static const char *const pieces[] = {
	    "\n",       "\n",    "\n\n",   "\r",           "\r",       "\r\n",
	    "\r\n\r\n", "data",  "data:",  "data: ",       "data: x",  "id",
	    "id:",      "id: 7", "retry:", "retry: 25",    "event: e", ":",
	    " ",        "datum", "y",      "\xef\xbb\xbf", "\xef\xbb"};

	buf_printf(stream, "%s", prng_range(random, 0, 3) == 0 ? "\xef\xbb\xbf" : "");
	for (int64_t n = prng_range(random, 1, 40); n > 0; n--)
		buf_printf(stream, "%s",
		           pieces[prng_next(random) % (sizeof pieces / sizeof *pieces)]);
	return buf_text(stream);
}

/* Compare the parser with the reference, for reads of random sizes from min_read to max_read. */
static void check_reads(struct prng *random, const char *stream, int64_t min_read, int64_t max_read)
{
	struct reference expected = {.retry_ms = -1, .events = buf_with_limit(SIZE_MAX)};
	AUTO_BUF events = buf_with_limit(SIZE_MAX);
	struct sse_parser parser;
	struct bytes_view data;

	reference_parse(&expected, stream);
	sse_parser_init(&parser, SSE_DATA_MAX);
	while (*stream != '\0') {
		const size_t len = strnlen(stream, (size_t)prng_range(random, min_read, max_read));
		struct cursor from = cursor_of(stream, len);

		while (sse_parser_next(&parser, &from, &data))
			buf_printf(&events, "[%.*s|%s]", (int)data.len, (const char *)data.at,
			           sse_parser_last_id(&parser));
		stream += len;
	}
	assert_string_equal(buf_text(&events), buf_text(&expected.events));
	assert_string_equal(sse_parser_last_id(&parser), expected.last_id);
	assert_int_equal(parser.retry_ms, expected.retry_ms);
	sse_parser_close(&parser);
	buf_close(&expected.events);
}

TEST(parser_follows_the_standard_however_its_input_is_split)
{
	for (uint64_t seed = 1; seed <= 5000; seed++) {
		struct prng random = {seed};
		AUTO_BUF text = buf_with_limit(SIZE_MAX);
		const char *stream = random_stream(&random, &text);

		check_reads(&random, stream, 1, 1);
		check_reads(&random, stream, 0, 8);
		check_reads(&random, stream, 1024, 1024);
	}
}

TEST(event_id_is_kept_whole_or_reported_as_too_long)
{
	for (int len = SSE_PARSER_ID_MAX; len <= SSE_PARSER_ID_MAX + 1; len++) {
		AUTO_BUF stream = buf_with_limit(SIZE_MAX);
		struct sse_parser parser;
		struct bytes_view data;
		struct cursor from;

		buf_printf(&stream, "id: early\n\nid: %0*d\ndata: x\n\n", len, 1);
		from = cursor_of(stream.base, stream.len);
		sse_parser_init(&parser, SSE_DATA_MAX);
		assert_true(sse_parser_next(&parser, &from, &data));
		if (len == SSE_PARSER_ID_MAX)
			assert_int_equal(strlen(sse_parser_last_id(&parser)), len);
		else
			assert_null(sse_parser_last_id(&parser));
		sse_parser_close(&parser);
	}
}

TEST(sent_events_escape_unicode_line_separators)
{
	static const char data[] =
	    "\"\xc2\x85\xe2\x80\xa8\xe2\x80\xa9 \xc2\xa8\xe2\x80\xa6\"\xe2\x80";
	AUTO_BUF event = buf_with_limit(SIZE_MAX);

	sse_append_named_event(&event, NULL, NULL, -1,
	                       (struct bytes_view){(const uint8_t *)data, sizeof data - 1});
	assert_string_equal(buf_text(&event),
	                    "data: \"\\u0085\\u2028\\u2029 \xc2\xa8\xe2\x80\xa6\"\xe2\x80\n\n");
}
