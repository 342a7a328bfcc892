#include "conn_fixture.h"

static const struct {
	const char *sent;
	const char *trace;
} cases[] = {
    {"GET /a HTTP/1.1\r\n" HOST "\r\n", "> /a []\n< 200\n"},
    {"GET /a HTTP/1.1\r\n" HOST "\r\nHEAD /b HTTP/1.1\r\n" HOST "\r\n",
     "> /a []\n< 200\n> /b []\n< 200\n"},
    {"\r\nGET /a HTTP/1.1\r\n" HOST "Connection: close\r\n\r\nGET /b HTTP/1.1\r\n" HOST "\r\n",
     "> /a []\n< 200 close\n"},
    {"POST /p HTTP/1.1\r\n" HOST "Content-Length: 5\r\n\r\nhelloGET /q HTTP/1.1\r\n" HOST "\r\n",
     "> /p [hello]\n< 200\n> /q []\n< 200\n"},
    {"POST /p HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n1\r\n!\r\n0\r\n"
     "\r\nGET /q HTTP/1.1\r\n" HOST "\r\n",
     "> /p [hello!]\n< 200\n> /q []\n< 200\n"},
    {"POST /p HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n5;x=1\r\nhello\r\n0\r\n\r\n",
     "< 400 close\n"},
    {"POST /p HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n5\nhello\r\n0\r\n\r\n",
     "< 400 close\n"},
    {"POST /p HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n5\r\nhelloX\r\n0\r\n\r\n",
     "< 400 close\n"},
    {"POST /p HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n0\r\nTrailer: 1\r\n\r\n",
     "< 400 close\n"},
    {"POST /p HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\nFFFFFFFFFF\r\n",
     "< 413 close\n"},
    {"POST /p HTTP/1.1\r\n" HOST "Content-Length: 1\r\nContent-Length: 1\r\n\r\nx",
     "< 400 close\n"},
    {"GET /a HTTP/1.1\r\n" HOST "\r\nGET /b HTTP/9.1\r\n" HOST "\r\nGET /c HTTP/1.1\r\n" HOST
     "\r\n",
     "> /a []\n< 200\n< 505 close\n"},
};

TEST(responses_are_independent_of_read_size)
{
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		const size_t len = strlen(cases[i].sent);

		for (size_t step = 1; step <= len; step += step < 8 ? 1 : len - step + 1) {
			struct conn_fixture s;

			conn_fixture_open(&s);
			send_bytes(&s, cases[i].sent, len, step);
			drain_output(&s);
			if (strcmp(buf_text(&s.trace), cases[i].trace) != 0)
				fail_msg("case %zu in pieces of %zu: %s", i, step,
				         buf_text(&s.trace));
			conn_fixture_close(&s);
		}
	}
}

TEST(head_response_has_content_length_but_no_body)
{
	static const struct http_field fields[] = {{"X", "y"}, {NULL, NULL}};
	const struct http_response a = {.code = 200,
	                                .content_type = "text/plain",
	                                .headers = fields,
	                                .body = "yes\n",
	                                .len = 4,
	                                .wall_s = 784111777};
	struct conn_fixture s;

	conn_fixture_open(&s);
	s.hold = true;
	send_text(&s, "HEAD /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_respond(&s.c, 0, &a);
	assert_out(&s, "HTTP/1.1 200 OK\r\nDate: Sun, 06 Nov 1994 08:49:37 GMT\r\n"
	               "Content-Type: text/plain\r\nContent-Length: 4\r\n"
	               "Cache-Control: no-store\r\nX: y\r\n\r\n");
	conn_fixture_close(&s);
}

TEST(date_header_handles_leap_years)
{
	static const struct {
		int64_t wall_s;
		const char *date;
	} dates[] = {
	    {1, "Thu, 01 Jan 1970 00:00:01 GMT"},
	    {951782400, "Tue, 29 Feb 2000 00:00:00 GMT"},
	    {1709251199, "Thu, 29 Feb 2024 23:59:59 GMT"},
	    {1709251200, "Fri, 01 Mar 2024 00:00:00 GMT"},
	    {4107542400, "Mon, 01 Mar 2100 00:00:00 GMT"},
	    {1767225599, "Wed, 31 Dec 2025 23:59:59 GMT"},
	};

	for (size_t i = 0; i < sizeof dates / sizeof dates[0]; i++) {
		const struct http_response a = {.code = 200,
		                                .content_type = "text/plain",
		                                .body = "",
		                                .wall_s = dates[i].wall_s};
		struct buf b;

		buf_init(&b, 4096);
		http_encode_response(&b, &a, false, true);
		assert_non_null(strstr(buf_text(&b), dates[i].date));
		buf_close(&b);
	}
}

TEST(expect_header_gets_100_continue)
{
	struct conn_fixture s;

	conn_fixture_open(&s);
	send_text(&s,
	          "POST /p HTTP/1.1\r\n" HOST "Expect: 100-continue\r\nContent-Length: 2\r\n\r\n");
	assert_trace(&s, "< 100\n");
	send_text(&s, "ok");
	assert_trace(&s, "> /p [ok]\n< 200\n");
	conn_fixture_close(&s);
}

TEST(slow_headers_time_out_with_408)
{
	struct conn_fixture s;

	conn_fixture_open(&s);
	send_text(&s, "GET / HT");
	for (s.now_us = SECOND; s.now_us < HTTP_HEAD_TIMEOUT_US; s.now_us += SECOND) {
		send_text(&s, "T");
		http_conn_tick(&s.c, s.now_us);
		drain_output(&s);
	}
	assert_trace(&s, "");
	http_conn_tick(&s.c, HTTP_HEAD_TIMEOUT_US);
	drain_output(&s);
	assert_trace(&s, "< 408 close\n");
	assert_int_equal(s.c.state, HTTP_CONN_DRAIN);
	http_conn_tick(&s.c, s.now_us + HTTP_DRAIN_TIMEOUT_US);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	conn_fixture_close(&s);
}

TEST(slow_body_times_out_with_408)
{
	struct conn_fixture s;

	conn_fixture_open(&s);
	send_text(&s, "POST / HTTP/1.1\r\n" HOST "Content-Length: 9\r\n\r\nx");
	http_conn_tick(&s.c, HTTP_BODY_TIMEOUT_US - 1);
	drain_output(&s);
	assert_trace(&s, "");
	http_conn_tick(&s.c, HTTP_BODY_TIMEOUT_US);
	drain_output(&s);
	assert_trace(&s, "< 408 close\n");
	conn_fixture_close(&s);
}

TEST(idle_connection_is_closed_without_response)
{
	struct conn_fixture s;

	conn_fixture_open(&s);
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_tick(&s.c, HTTP_IDLE_TIMEOUT_US - 1);
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	http_conn_tick(&s.c, HTTP_IDLE_TIMEOUT_US);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	assert_int_equal(out_len(&s), 0);
	conn_fixture_close(&s);
}

TEST(send_timeout_closes_connection)
{
	const struct http_response a = {
	    .code = 200, .content_type = "text/plain", .body = "yes\n", .len = 4};
	struct conn_fixture s;

	conn_fixture_open(&s);
	s.hold = true;
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_respond(&s.c, SECOND, &a);
	http_conn_consume_output(&s.c, 5 * SECOND, 1);
	http_conn_tick(&s.c, 5 * SECOND + HTTP_SEND_TIMEOUT_US - 1);
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	http_conn_tick(&s.c, 5 * SECOND + HTTP_SEND_TIMEOUT_US);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	conn_fixture_close(&s);
}

TEST(pipelined_input_is_bounded)
{
	static char ahead[HTTP_HEAD_MAX];
	struct conn_fixture s;

	conn_fixture_open(&s);
	s.hold = true;
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	assert_true(http_conn_read_capacity(&s.c));
	http_conn_feed(&s.c, 0, (const uint8_t *)ahead, sizeof ahead);
	assert_false(http_conn_read_capacity(&s.c));
	conn_fixture_close(&s);
}

TEST(eof_drops_partial_request_but_serves_complete_one)
{
	struct conn_fixture s;

	conn_fixture_open(&s);
	send_text(&s, "GET /a HT");
	http_conn_feed_eof(&s.c);
	assert_int_equal(http_conn_advance(&s.c, 0), HTTP_CONN_CLOSED);
	conn_fixture_close(&s);

	conn_fixture_open(&s);
	feed_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\nGET");
	http_conn_feed_eof(&s.c);
	serve_requests(&s);
	assert_trace(&s, "> /a []\n< 200\n");
	assert_int_equal(http_conn_advance(&s.c, 0), HTTP_CONN_CLOSED);
	conn_fixture_close(&s);
}

TEST(half_close_aborts_long_running_request)
{
	const struct http_response head = {.code = 200};
	struct conn_fixture s;

	for (unsigned begun = 0; begun < 2; begun++) {
		conn_fixture_open(&s);
		s.hold = true;
		send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
		if (begun == 1)
			http_conn_begin_stream(&s.c, 0, &head);
		assert_false(http_conn_can_advance(&s.c));
		http_conn_feed_eof(&s.c);
		assert_true(http_conn_can_advance(&s.c));
		assert_int_equal(http_conn_advance(&s.c, 0), HTTP_CONN_CLOSED);
		conn_fixture_close(&s);
	}
}

TEST(half_close_does_not_abort_short_request)
{
	const struct http_response a = {
	    .code = 200, .content_type = "text/plain", .body = "yes\n", .len = 4};
	struct conn_fixture s;

	conn_fixture_open(&s);
	s.hold = true;
	s.limits.long_running = false;
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_feed_eof(&s.c);
	assert_false(http_conn_can_advance(&s.c));
	assert_int_equal(http_conn_advance(&s.c, 0), HTTP_CONN_HANDLING);
	http_conn_respond(&s.c, 0, &a);
	drain_output(&s);
	assert_trace(&s, "> /a []\n< 200\n");
	assert_int_equal(http_conn_advance(&s.c, 0), HTTP_CONN_CLOSED);
	conn_fixture_close(&s);
}

TEST(oversized_chunked_body_is_rejected)
{
	static char chunk[HTTP_READ_MAX / 4];
	struct conn_fixture s;
	char line[32];

	conn_fixture_open(&s);
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n");
	memset(chunk, 'x', sizeof chunk);
	(void)snprintf(line, sizeof line, "%zx\r\n", sizeof chunk);
	for (size_t all = 0; all <= s.limits.body_max && s.c.state == HTTP_CONN_BODY;
	     all += sizeof chunk) {
		send_text(&s, line);
		send_bytes(&s, chunk, sizeof chunk, sizeof chunk);
		send_text(&s, "\r\n");
	}
	assert_trace(&s, "< 413 close\n");
	conn_fixture_close(&s);
}

TEST(unread_responses_pause_request_processing)
{
	const struct http_response a = {
	    .code = 200, .content_type = "text/plain", .body = "yes\n", .len = 4};
	struct conn_fixture s;
	size_t sent = 0;

	conn_fixture_open(&s);
	for (;;) {
		while (http_conn_read_capacity(&s.c) > 0) {
			feed_text(&s, "GET / HTTP/1.1\r\n" HOST "\r\n");
			sent++;
		}
		if (next_request(&s) == NULL)
			break;
		http_conn_respond(&s.c, 0, &a);
		assert_true(sent < HTTP_OUT_MAX / sizeof "HTTP/1.1 200");
	}
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	assert_in_range(out_len(&s), HTTP_OUT_HIGH_WATER, 2 * HTTP_OUT_HIGH_WATER);
	http_conn_consume_output(&s.c, 0, out_len(&s));
	assert_non_null(next_request(&s));
	conn_fixture_close(&s);
}

TEST(request_can_be_rejected_before_body_is_sent)
{
	static const struct http_field challenge[] = {{"WWW-Authenticate", "Bearer"}, {NULL, NULL}};
	const struct http_response rejection = {.code = 401, .headers = challenge};
	struct conn_fixture s;

	conn_fixture_open(&s);
	s.limits.body_max = 9;
	send_text(&s,
	          "POST /p HTTP/1.1\r\n" HOST "Expect: 100-continue\r\nContent-Length: 10\r\n\r\n");
	assert_trace(&s, "< 413 close\n");
	conn_fixture_close(&s);

	conn_fixture_open(&s);
	feed_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 1\r\n\r\n");
	assert_int_equal(http_conn_advance(&s.c, 0), HTTP_CONN_HEAD_DONE);
	http_conn_respond(&s.c, 0, &rejection);
	assert_out(&s, "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n"
	               "Cache-Control: no-store\r\nWWW-Authenticate: Bearer\r\n"
	               "Connection: close\r\n\r\n");
	/* Further input is read and discarded. */
	assert_int_equal(s.c.state, HTTP_CONN_DRAIN);
	assert_int_equal(http_conn_read_capacity(&s.c), HTTP_READ_MAX);
	conn_fixture_close(&s);
}

/* A rejected request without a body leaves no unread input, so the connection can be reused. */
TEST(rejecting_bodyless_request_keeps_connection_open)
{
	const struct http_response rejection = {.code = 404};
	struct conn_fixture s;

	conn_fixture_open(&s);
	feed_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	assert_int_equal(http_conn_advance(&s.c, 0), HTTP_CONN_HEAD_DONE);
	http_conn_respond(&s.c, 0, &rejection);
	drain_output(&s);
	send_text(&s, "GET /b HTTP/1.1\r\n" HOST "\r\n");
	assert_trace(&s, "< 404\n> /b []\n< 200\n");
	conn_fixture_close(&s);
}

TEST(status_204_has_no_content_length)
{
	const struct http_response a = {.code = 204};
	struct buf b;

	buf_init(&b, 4096);
	http_encode_response(&b, &a, false, true);
	assert_string_equal(buf_text(&b),
	                    "HTTP/1.1 204 No Content\r\nCache-Control: no-store\r\n\r\n");
	buf_close(&b);
}

TEST(header_timeout_starts_after_previous_response_is_sent)
{
	const struct http_response a = {
	    .code = 200, .content_type = "text/plain", .body = "yes\n", .len = 4};
	struct conn_fixture s;

	conn_fixture_open(&s);
	s.hold = true;
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\nGET /b");
	http_conn_respond(&s.c, 0, &a);
	for (s.now_us = 0; s.now_us < 2 * HTTP_HEAD_TIMEOUT_US; s.now_us += SECOND) {
		http_conn_consume_output(&s.c, s.now_us, 1);
		http_conn_tick(&s.c, s.now_us);
	}
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	http_conn_consume_output(&s.c, s.now_us, out_len(&s));
	http_conn_tick(&s.c, s.now_us + HTTP_HEAD_TIMEOUT_US - 1);
	assert_int_equal(out_len(&s), 0);
	http_conn_tick(&s.c, s.now_us + HTTP_HEAD_TIMEOUT_US);
	assert_true(out_len(&s) > 0);
	conn_fixture_close(&s);
}

TEST(upload_progress_extends_body_timeout)
{
	static char piece[HTTP_READ_MAX];
	struct conn_fixture s;

	conn_fixture_open(&s);
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 1000000\r\n\r\n");
	for (unsigned i = 0; i < 10; i++) {
		s.now_us += HTTP_BODY_TIMEOUT_US - 1;
		http_conn_tick(&s.c, s.now_us);
		send_bytes(&s, piece, sizeof piece, sizeof piece);
	}
	assert_int_equal(s.c.state, HTTP_CONN_BODY);
	http_conn_tick(&s.c, s.now_us + HTTP_BODY_TIMEOUT_US);
	drain_output(&s);
	assert_trace(&s, "< 408 close\n");
	conn_fixture_close(&s);
}

/* Return how many pieces of an upload are read after its rejection, if each arrives just before the
 * timeout. */
static size_t pieces_read_after_rejection(size_t piece_bytes)
{
	static const uint8_t piece[HTTP_READ_MAX];
	struct conn_fixture s;
	size_t n = 0;

	conn_fixture_open(&s);
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 999999999\r\n\r\n");
	drain_output(&s);
	assert_trace(&s, "< 413 close\n");
	while (n < 2 * HTTP_BODY_MAX / HTTP_READ_MAX) {
		s.now_us += HTTP_DRAIN_TIMEOUT_US - 1;
		http_conn_tick(&s.c, s.now_us);
		if (s.c.state != HTTP_CONN_DRAIN)
			break;
		http_conn_feed(&s.c, s.now_us, piece, piece_bytes);
		n++;
	}
	conn_fixture_close(&s);
	return n;
}

/* Many clients read the response only after they have sent the whole body. */
TEST(upload_progress_extends_lingering_close_up_to_a_limit)
{
	assert_int_equal(pieces_read_after_rejection(HTTP_READ_MAX),
	                 HTTP_BODY_MAX / HTTP_READ_MAX + 1);
	assert_int_equal(pieces_read_after_rejection(HTTP_READ_MAX - 1), 1);
}

/* A busy server reads a socket several times before the connection gets its turn. */
TEST(body_survives_several_reads_between_turns)
{
	enum { BODY_BYTES = 1000000, READS_PER_TURN = 4 };
	static const uint8_t piece[HTTP_READ_MAX];
	const struct http_request *q = NULL;
	size_t left = BODY_BYTES;
	struct conn_fixture s;

	conn_fixture_open(&s);
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 1000000\r\n\r\n");
	while (left > 0) {
		assert_true(http_conn_read_capacity(&s.c) > 0);
		for (unsigned i = 0; i < READS_PER_TURN; i++) {
			const size_t capacity = http_conn_read_capacity(&s.c);
			const size_t len = left < capacity ? left : capacity;

			http_conn_feed(&s.c, s.now_us, piece, len);
			left -= len;
		}
		q = next_request(&s);
	}
	assert_int_equal(q == NULL ? 0 : q->body_len, BODY_BYTES);
	conn_fixture_close(&s);
}
