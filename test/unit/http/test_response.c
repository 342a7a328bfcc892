/* Tests for streamed HTTP responses and their memory use. */
#include "conn_fixture.h"

static void begin(struct scene *s, const char *request)
{
	static const struct http_field fields[] = {{"Mcp-Session-Id", "7"}, {NULL, NULL}};
	const struct http_answer head = {200, NULL, fields, ": hi\n", 5, 0, false};

	s->hold = true;
	send_text(s, request);
	buf_reset(&s->trace);
	http_conn_begin(&s->c, s->now_us, &head);
}

#define STREAM_HEAD "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n"
#define STREAM_MORE "Cache-Control: no-store\r\nMcp-Session-Id: 7\r\n"

TEST(a_stream_comes_in_chunks_and_its_connection_serves_on)
{
	struct scene s;

	scene_open(&s);
	begin(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	assert_out(&s,
	           STREAM_HEAD "Transfer-Encoding: chunked\r\n" STREAM_MORE "\r\n5\r\n: hi\n\r\n");
	http_conn_write(&s.c, 0, "data: 0123456789\n\n", 18);
	http_conn_write(&s.c, 0, "", 0);
	assert_out(&s, "12\r\ndata: 0123456789\n\n\r\n");
	http_conn_end(&s.c, 0);
	assert_out(&s, "0\r\n\r\n");
	s.hold = false;
	send_text(&s, "GET /b HTTP/1.1\r\n" HOST "\r\n");
	assert_trace(&s, "> /b []\n< 200\n");
	scene_close(&s);
}

TEST(a_stream_for_http_1_0_ends_with_the_connection)
{
	struct scene s;

	scene_open(&s);
	begin(&s, "GET /a HTTP/1.0\r\n\r\n");
	http_conn_write(&s.c, 0, "more\n", 5);
	http_conn_end(&s.c, 0);
	assert_out(&s, STREAM_HEAD STREAM_MORE "Connection: close\r\n\r\n: hi\nmore\n");
	assert_int_equal(s.c.state, HTTP_CONN_DRAIN);
	scene_close(&s);
}

TEST(an_answer_of_somebody_else_passes_as_it_is_and_is_the_last_one)
{
	struct scene s;

	scene_open(&s);
	s.hold = true;
	send_text(&s, "HEAD /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_pass(&s.c, 0);
	http_conn_write(&s.c, 0, "HTTP/1.1 200 OK\r\n", 17);
	http_conn_write(&s.c, 0, "A: b\r\n\r\n", 8);
	http_conn_end(&s.c, 0);
	assert_out(&s, "HTTP/1.1 200 OK\r\nA: b\r\n\r\n");
	assert_int_equal(s.c.state, HTTP_CONN_DRAIN);
	scene_close(&s);
}

TEST(head_gets_the_head_of_a_stream_alone)
{
	struct scene s;

	scene_open(&s);
	begin(&s, "HEAD /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_write(&s.c, 0, "more\n", 5);
	http_conn_end(&s.c, 0);
	assert_out(&s, STREAM_HEAD "Transfer-Encoding: chunked\r\n" STREAM_MORE "\r\n");
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	scene_close(&s);
}

TEST(a_quiet_stream_lives_for_ever_unless_nothing_of_it_is_taken)
{
	const int64_t day_us = 24 * 3600 * SECOND;
	struct scene s;

	scene_open(&s);
	begin(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_sent(&s.c, 0, out_len(&s));
	http_conn_tick(&s.c, day_us);
	assert_int_equal(s.c.state, HTTP_CONN_STREAM);
	http_conn_write(&s.c, day_us, "more\n", 5);
	http_conn_tick(&s.c, day_us + HTTP_SEND_US - 1);
	assert_int_equal(s.c.state, HTTP_CONN_STREAM);
	http_conn_tick(&s.c, day_us + HTTP_SEND_US);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	scene_close(&s);
}

TEST(a_stream_that_nobody_takes_has_a_limit)
{
	static char much[HTTP_OUT_MAX / 4];
	struct scene s;

	scene_open(&s);
	begin(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	for (unsigned i = 0; i < 3; i++)
		http_conn_write(&s.c, 0, much, sizeof much);
	assert_int_equal(s.c.state, HTTP_CONN_STREAM);
	http_conn_write(&s.c, 0, much, sizeof much);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	scene_close(&s);
}

TEST(nobody_writes_more_of_an_answer_than_the_value_of_a_field)
{
	static const struct http_field fields[][2] = {
	    {{"X", "y\r\nSet-Cookie: a=b"}, {NULL, NULL}},
	    {{"X", "y\n"}, {NULL, NULL}},
	    {{"X: y\r\nZ", "z"}, {NULL, NULL}},
	    {{"", "z"}, {NULL, NULL}},
	};

	for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
		const struct http_answer a = {200, "text/plain", fields[i], "yes\n", 4, 0, false};
		struct scene s;

		scene_open(&s);
		s.hold = true;
		send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
		buf_reset(&s.trace);
		if (i % 2 == 0)
			http_conn_answer(&s.c, 0, &a);
		else
			http_conn_begin(&s.c, 0, &a);
		http_conn_write(&s.c, 0, "more", 4);
		http_conn_end(&s.c, 0);
		take_out(&s);
		assert_trace(&s, "< 500 close\n");
		scene_close(&s);
	}
}

TEST(who_has_nothing_to_do_holds_no_memory)
{
	static char body[1 << 20];
	struct scene s;

	scene_open(&s);
	s.hold = true;
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 1048576\r\n\r\n");
	send_bytes(&s, body, sizeof body, HTTP_READ_MAX);
	assert_true(http_conn_held(&s.c) >= sizeof body);
	http_conn_answer(&s.c, 0,
	                 &(struct http_answer){200, "text/plain", NULL, body, 99, 0, false});
	http_conn_sent(&s.c, 0, out_len(&s));
	assert_int_equal(http_conn_held(&s.c), 0);
	assert_null(s.c.request);
	begin(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_sent(&s.c, 0, out_len(&s));
	assert_int_equal(http_conn_held(&s.c), 0);
	assert_null(s.c.request);
	scene_close(&s);
}

TEST(when_memory_is_short_large_requests_and_answers_end)
{
	static char much[2 * HTTP_AHEAD_MAX];
	struct scene s;

	scene_open(&s);
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 9\r\n\r\nx");
	assert_true(http_conn_shed(&s.c, 0));
	take_out(&s);
	assert_trace(&s, "< 503 close\n");
	scene_close(&s);

	scene_open(&s);
	begin(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	assert_false(http_conn_shed(&s.c, 0));
	http_conn_write(&s.c, 0, much, sizeof much);
	assert_true(http_conn_shed(&s.c, 0));
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	scene_close(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_stream_comes_in_chunks_and_its_connection_serves_on),
	    cmocka_unit_test(a_stream_for_http_1_0_ends_with_the_connection),
	    cmocka_unit_test(an_answer_of_somebody_else_passes_as_it_is_and_is_the_last_one),
	    cmocka_unit_test(head_gets_the_head_of_a_stream_alone),
	    cmocka_unit_test(a_quiet_stream_lives_for_ever_unless_nothing_of_it_is_taken),
	    cmocka_unit_test(a_stream_that_nobody_takes_has_a_limit),
	    cmocka_unit_test(nobody_writes_more_of_an_answer_than_the_value_of_a_field),
	    cmocka_unit_test(who_has_nothing_to_do_holds_no_memory),
	    cmocka_unit_test(when_memory_is_short_large_requests_and_answers_end),
	};

	return RUN_TESTS(tests);
}
