/* Tests for streamed HTTP responses and their memory use. */
#include "conn_fixture.h"

static void begin_stream(struct conn_fixture *s, const char *request)
{
	static const struct http_field fields[] = {{"Mcp-Session-Id", "7"}, {NULL, NULL}};
	const struct http_response head = {
	    .code = 200, .headers = fields, .body = ": hi\n", .len = 5};

	s->hold = true;
	send_text(s, request);
	buf_reset(&s->trace);
	http_conn_begin_stream(&s->c, s->now_us, &head);
}

#define STREAM_HEAD          "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n"
#define STREAM_EXTRA_HEADERS "Cache-Control: no-store, no-transform\r\nMcp-Session-Id: 7\r\n"

TEST(stream_is_chunked_and_connection_is_reusable)
{
	struct conn_fixture s;

	conn_fixture_open(&s);
	begin_stream(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	assert_out(&s, STREAM_HEAD "Transfer-Encoding: chunked\r\n" STREAM_EXTRA_HEADERS
	                           "\r\n5\r\n: hi\n\r\n");
	http_conn_write(&s.c, 0, "data: 0123456789\n\n", 18);
	http_conn_write(&s.c, 0, "", 0);
	assert_out(&s, "12\r\ndata: 0123456789\n\n\r\n");
	http_conn_end_stream(&s.c, 0);
	assert_out(&s, "0\r\n\r\n");
	s.hold = false;
	send_text(&s, "GET /b HTTP/1.1\r\n" HOST "\r\n");
	assert_trace(&s, "> /b []\n< 200\n");
	conn_fixture_close(&s);
}

TEST(http_1_0_stream_ends_by_closing_the_connection)
{
	struct conn_fixture s;

	conn_fixture_open(&s);
	begin_stream(&s, "GET /a HTTP/1.0\r\n\r\n");
	http_conn_write(&s.c, 0, "more\n", 5);
	http_conn_end_stream(&s.c, 0);
	assert_out(&s, STREAM_HEAD STREAM_EXTRA_HEADERS "Connection: close\r\n\r\n: hi\nmore\n");
	assert_int_equal(s.c.state, HTTP_CONN_DRAIN);
	conn_fixture_close(&s);
}

TEST(proxied_response_is_unmodified_and_closes_the_connection)
{
	struct conn_fixture s;

	conn_fixture_open(&s);
	s.hold = true;
	send_text(&s, "HEAD /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_begin_passthrough(&s.c, 0);
	http_conn_write(&s.c, 0, "HTTP/1.1 200 OK\r\n", 17);
	http_conn_write(&s.c, 0, "A: b\r\n\r\n", 8);
	http_conn_end_stream(&s.c, 0);
	assert_out(&s, "HTTP/1.1 200 OK\r\nA: b\r\n\r\n");
	assert_int_equal(s.c.state, HTTP_CONN_DRAIN);
	conn_fixture_close(&s);
}

TEST(head_request_gets_only_the_stream_headers)
{
	struct conn_fixture s;

	conn_fixture_open(&s);
	begin_stream(&s, "HEAD /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_write(&s.c, 0, "more\n", 5);
	http_conn_end_stream(&s.c, 0);
	assert_out(&s, STREAM_HEAD "Transfer-Encoding: chunked\r\n" STREAM_EXTRA_HEADERS "\r\n");
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	conn_fixture_close(&s);
}

TEST(stream_times_out_only_when_the_client_stops_reading)
{
	const int64_t day_us = 24 * 3600 * SECOND;
	struct conn_fixture s;

	conn_fixture_open(&s);
	begin_stream(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_consume_output(&s.c, 0, out_len(&s));
	http_conn_tick(&s.c, day_us);
	assert_int_equal(s.c.state, HTTP_CONN_STREAM);
	http_conn_write(&s.c, day_us, "more\n", 5);
	http_conn_tick(&s.c, day_us + HTTP_SEND_TIMEOUT_US - 1);
	assert_int_equal(s.c.state, HTTP_CONN_STREAM);
	http_conn_tick(&s.c, day_us + HTTP_SEND_TIMEOUT_US);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	conn_fixture_close(&s);
}

TEST(unread_stream_is_closed_at_the_output_limit)
{
	static char payload[HTTP_OUT_MAX / 4];
	struct conn_fixture s;

	conn_fixture_open(&s);
	begin_stream(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	for (unsigned i = 0; i < 3; i++)
		http_conn_write(&s.c, 0, payload, sizeof payload);
	assert_int_equal(s.c.state, HTTP_CONN_STREAM);
	http_conn_write(&s.c, 0, payload, sizeof payload);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	conn_fixture_close(&s);
}

TEST(response_header_injection_is_rejected)
{
	static const struct http_field fields[][2] = {
	    {{"X", "y\r\nSet-Cookie: a=b"}, {NULL, NULL}},
	    {{"X", "y\n"}, {NULL, NULL}},
	    {{"X: y\r\nZ", "z"}, {NULL, NULL}},
	    {{"", "z"}, {NULL, NULL}},
	};

	for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
		const struct http_response a = {.code = 200,
		                                .content_type = "text/plain",
		                                .headers = fields[i],
		                                .body = "yes\n",
		                                .len = 4};
		struct conn_fixture s;

		conn_fixture_open(&s);
		s.hold = true;
		send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
		buf_reset(&s.trace);
		if (i % 2 == 0)
			http_conn_respond(&s.c, 0, &a);
		else
			http_conn_begin_stream(&s.c, 0, &a);
		http_conn_write(&s.c, 0, "more", 4);
		http_conn_end_stream(&s.c, 0);
		drain_output(&s);
		assert_trace(&s, "< 500 close\n");
		conn_fixture_close(&s);
	}
}

TEST(idle_connection_holds_no_buffers)
{
	static char body[1 << 20];
	struct conn_fixture s;

	conn_fixture_open(&s);
	s.hold = true;
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 1048576\r\n\r\n");
	send_bytes(&s, body, sizeof body, HTTP_READ_MAX);
	assert_true(http_conn_memory_usage(&s.c) >= sizeof body);
	http_conn_respond(&s.c, 0,
	                  &(struct http_response){
	                      .code = 200, .content_type = "text/plain", .body = body, .len = 99});
	http_conn_consume_output(&s.c, 0, out_len(&s));
	assert_int_equal(http_conn_memory_usage(&s.c), 0);
	assert_non_null(s.c.request); /* its handler may still be running */
	assert_memory_equal(s.c.request->body, body, sizeof body);
	http_conn_release_request(&s.c);
	assert_int_equal(s.c.body.cap, 0); /* the usage counts only the body's length */
	assert_null(s.c.request);
	begin_stream(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_consume_output(&s.c, 0, out_len(&s));
	assert_int_equal(http_conn_memory_usage(&s.c), 0);
	assert_non_null(s.c.request);
	http_conn_release_request(&s.c);
	assert_null(s.c.request);
	conn_fixture_close(&s);
}

TEST(memory_pressure_sheds_partial_requests_and_large_responses)
{
	static char payload[2 * HTTP_OUT_HIGH_WATER];
	struct conn_fixture s;

	conn_fixture_open(&s);
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 9\r\n\r\nx");
	assert_true(http_conn_shed(&s.c, 0));
	assert_int_equal(s.c.body.cap, 0);
	drain_output(&s);
	assert_trace(&s, "< 503 close\n");
	conn_fixture_close(&s);

	conn_fixture_open(&s);
	begin_stream(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_consume_output(&s.c, 0, s.c.out.len);
	assert_false(http_conn_shed(&s.c, 0));
	http_conn_write(&s.c, 0, payload, sizeof payload);
	assert_true(http_conn_shed(&s.c, 0));
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	conn_fixture_close(&s);
}
