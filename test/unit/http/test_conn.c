#include "conn_fixture.h"

static const struct {
	const char *sent;
	const char *trace;
} stories[] = {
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

TEST(what_is_sent_gets_the_same_answers_in_whatever_pieces_it_comes)
{
	for (size_t i = 0; i < sizeof stories / sizeof stories[0]; i++) {
		const size_t len = strlen(stories[i].sent);

		for (size_t step = 1; step <= len; step += step < 8 ? 1 : len - step + 1) {
			struct scene s;

			scene_open(&s);
			send_bytes(&s, stories[i].sent, len, step);
			take_out(&s);
			if (strcmp(buf_text(&s.trace), stories[i].trace) != 0)
				fail_msg("story %zu in pieces of %zu: %s", i, step,
				         buf_text(&s.trace));
			scene_close(&s);
		}
	}
}

TEST(head_has_no_body_but_tells_its_length)
{
	static const struct http_field fields[] = {{"X", "y"}, {NULL, NULL}};
	const struct http_answer a = {200, "text/plain", fields, "yes\n", 4, 784111777, false};
	struct scene s;

	scene_open(&s);
	s.hold = true;
	send_text(&s, "HEAD /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_answer(&s.c, 0, &a);
	assert_out(&s, "HTTP/1.1 200 OK\r\nDate: Sun, 06 Nov 1994 08:49:37 GMT\r\n"
	               "Content-Type: text/plain\r\nContent-Length: 4\r\n"
	               "Cache-Control: no-store\r\nX: y\r\n\r\n");
	scene_close(&s);
}

TEST(dates_are_right_over_leap_years)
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
		const struct http_answer a = {200, "text/plain",    NULL, "",
		                              0,   dates[i].wall_s, false};
		struct buf b;

		buf_init(&b, 4096);
		http_answer_put(&b, &a, false, true);
		assert_non_null(strstr(buf_text(&b), dates[i].date));
		buf_close(&b);
	}
}

TEST(who_waits_to_be_asked_for_the_body_is_asked)
{
	struct scene s;

	scene_open(&s);
	send_text(&s,
	          "POST /p HTTP/1.1\r\n" HOST "Expect: 100-continue\r\nContent-Length: 2\r\n\r\n");
	assert_trace(&s, "< 100\n");
	send_text(&s, "ok");
	assert_trace(&s, "> /p [ok]\n< 200\n");
	scene_close(&s);
}

TEST(a_head_that_comes_too_slowly_is_answered_and_cut_off)
{
	struct scene s;

	scene_open(&s);
	send_text(&s, "GET / HT");
	for (s.now_us = SECOND; s.now_us < HTTP_HEAD_US; s.now_us += SECOND) {
		send_text(&s, "T");
		http_conn_tick(&s.c, s.now_us);
		take_out(&s);
	}
	assert_trace(&s, "");
	http_conn_tick(&s.c, HTTP_HEAD_US);
	take_out(&s);
	assert_trace(&s, "< 408 close\n");
	assert_int_equal(s.c.state, HTTP_CONN_DRAIN);
	http_conn_tick(&s.c, s.now_us + HTTP_DRAIN_US);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	scene_close(&s);
}

TEST(a_body_that_comes_too_slowly_is_answered_and_cut_off)
{
	struct scene s;

	scene_open(&s);
	send_text(&s, "POST / HTTP/1.1\r\n" HOST "Content-Length: 9\r\n\r\nx");
	http_conn_tick(&s.c, HTTP_BODY_US - 1);
	take_out(&s);
	assert_trace(&s, "");
	http_conn_tick(&s.c, HTTP_BODY_US);
	take_out(&s);
	assert_trace(&s, "< 408 close\n");
	scene_close(&s);
}

TEST(an_idle_connection_is_closed_without_a_word)
{
	struct scene s;

	scene_open(&s);
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_tick(&s.c, HTTP_IDLE_US - 1);
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	http_conn_tick(&s.c, HTTP_IDLE_US);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	assert_int_equal(out_len(&s), 0);
	scene_close(&s);
}

TEST(a_peer_that_takes_nothing_is_closed)
{
	const struct http_answer a = {200, "text/plain", NULL, "yes\n", 4, 0, false};
	struct scene s;

	scene_open(&s);
	s.hold = true;
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_answer(&s.c, SECOND, &a);
	http_conn_sent(&s.c, 5 * SECOND, 1);
	http_conn_tick(&s.c, 5 * SECOND + HTTP_SEND_US - 1);
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	http_conn_tick(&s.c, 5 * SECOND + HTTP_SEND_US);
	assert_int_equal(s.c.state, HTTP_CONN_CLOSED);
	scene_close(&s);
}

TEST(what_is_sent_ahead_is_bounded)
{
	static char ahead[HTTP_HEAD_MAX];
	struct scene s;

	scene_open(&s);
	s.hold = true;
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	assert_true(http_conn_reads(&s.c));
	http_conn_take(&s.c, 0, (const uint8_t *)ahead, sizeof ahead);
	assert_false(http_conn_reads(&s.c));
	scene_close(&s);
}

TEST(an_end_in_the_middle_of_a_request_closes_and_after_it_lets_the_answer_out)
{
	struct scene s;

	scene_open(&s);
	send_text(&s, "GET /a HT");
	http_conn_ended(&s.c);
	assert_int_equal(http_conn_next(&s.c, 0), HTTP_CONN_CLOSED);
	scene_close(&s);

	scene_open(&s);
	take_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\nGET");
	http_conn_ended(&s.c);
	answer(&s);
	assert_trace(&s, "> /a []\n< 200\n");
	assert_int_equal(http_conn_next(&s.c, 0), HTTP_CONN_CLOSED);
	scene_close(&s);
}

TEST(who_ends_its_side_while_it_is_served_has_left)
{
	const struct http_answer head = {200, NULL, NULL, NULL, 0, 0, false};
	struct scene s;

	for (unsigned begun = 0; begun < 2; begun++) {
		scene_open(&s);
		s.hold = true;
		send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
		if (begun == 1)
			http_conn_begin(&s.c, 0, &head);
		assert_false(http_conn_is_ready(&s.c));
		http_conn_ended(&s.c);
		assert_true(http_conn_is_ready(&s.c));
		assert_int_equal(http_conn_next(&s.c, 0), HTTP_CONN_CLOSED);
		scene_close(&s);
	}
}

TEST(who_only_has_no_more_to_say_gets_a_short_answer)
{
	const struct http_answer a = {200, "text/plain", NULL, "yes\n", 4, 0, false};
	struct scene s;

	scene_open(&s);
	s.hold = true;
	s.terms.is_long = false;
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	http_conn_ended(&s.c);
	assert_false(http_conn_is_ready(&s.c));
	assert_int_equal(http_conn_next(&s.c, 0), HTTP_CONN_ASKED);
	http_conn_answer(&s.c, 0, &a);
	take_out(&s);
	assert_trace(&s, "> /a []\n< 200\n");
	assert_int_equal(http_conn_next(&s.c, 0), HTTP_CONN_CLOSED);
	scene_close(&s);
}

TEST(a_body_that_grows_beyond_its_limit_is_refused)
{
	static char chunk[HTTP_READ_MAX / 4];
	struct scene s;
	char line[32];

	scene_open(&s);
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n");
	memset(chunk, 'x', sizeof chunk);
	(void)snprintf(line, sizeof line, "%zx\r\n", sizeof chunk);
	for (size_t all = 0; all <= s.terms.body_max && s.c.state == HTTP_CONN_BODY;
	     all += sizeof chunk) {
		send_text(&s, line);
		send_bytes(&s, chunk, sizeof chunk, sizeof chunk);
		send_text(&s, "\r\n");
	}
	assert_trace(&s, "< 413 close\n");
	scene_close(&s);
}

TEST(who_does_not_take_answers_gets_no_more_of_them_made)
{
	const struct http_answer a = {200, "text/plain", NULL, "yes\n", 4, 0, false};
	struct scene s;
	size_t sent = 0;

	scene_open(&s);
	for (;;) {
		while (http_conn_reads(&s.c) > 0) {
			take_text(&s, "GET / HTTP/1.1\r\n" HOST "\r\n");
			sent++;
		}
		if (next_request(&s) == NULL)
			break;
		http_conn_answer(&s.c, 0, &a);
		assert_true(sent < HTTP_OUT_MAX / sizeof "HTTP/1.1 200");
	}
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	assert_in_range(out_len(&s), HTTP_AHEAD_MAX, 2 * HTTP_AHEAD_MAX);
	http_conn_sent(&s.c, 0, out_len(&s));
	assert_non_null(next_request(&s));
	scene_close(&s);
}

TEST(a_body_is_refused_before_it_is_sent)
{
	static const struct http_field who[] = {{"WWW-Authenticate", "Bearer"}, {NULL, NULL}};
	const struct http_answer no = {401, NULL, who, NULL, 0, 0, false};
	struct scene s;

	scene_open(&s);
	s.terms.body_max = 9;
	send_text(&s,
	          "POST /p HTTP/1.1\r\n" HOST "Expect: 100-continue\r\nContent-Length: 10\r\n\r\n");
	assert_trace(&s, "< 413 close\n");
	scene_close(&s);

	scene_open(&s);
	take_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 1\r\n\r\n");
	assert_int_equal(http_conn_next(&s.c, 0), HTTP_CONN_DECIDE);
	http_conn_answer(&s.c, 0, &no);
	assert_out(&s, "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n"
	               "Cache-Control: no-store\r\nWWW-Authenticate: Bearer\r\n"
	               "Connection: close\r\n\r\n");
	/* Further input is read and discarded. */
	assert_int_equal(s.c.state, HTTP_CONN_DRAIN);
	assert_int_equal(http_conn_reads(&s.c), HTTP_READ_MAX);
	scene_close(&s);
}

/* A rejected request without a body leaves no unread input, so the connection can be reused. */
TEST(a_connection_outlives_the_refusal_of_a_request_without_a_body)
{
	const struct http_answer no = {404, NULL, NULL, NULL, 0, 0, false};
	struct scene s;

	scene_open(&s);
	take_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\n");
	assert_int_equal(http_conn_next(&s.c, 0), HTTP_CONN_DECIDE);
	http_conn_answer(&s.c, 0, &no);
	take_out(&s);
	send_text(&s, "GET /b HTTP/1.1\r\n" HOST "\r\n");
	assert_trace(&s, "< 404\n> /b []\n< 200\n");
	scene_close(&s);
}

TEST(answers_without_a_body_tell_no_length)
{
	const struct http_answer a = {204, NULL, NULL, NULL, 0, 0, false};
	struct buf b;

	buf_init(&b, 4096);
	http_answer_put(&b, &a, false, true);
	assert_string_equal(buf_text(&b),
	                    "HTTP/1.1 204 No Content\r\nCache-Control: no-store\r\n\r\n");
	buf_close(&b);
}

TEST(a_request_is_not_slow_while_the_answer_before_it_is_taken_slowly)
{
	const struct http_answer a = {200, "text/plain", NULL, "yes\n", 4, 0, false};
	struct scene s;

	scene_open(&s);
	s.hold = true;
	send_text(&s, "GET /a HTTP/1.1\r\n" HOST "\r\nGET /b");
	http_conn_answer(&s.c, 0, &a);
	for (s.now_us = 0; s.now_us < 2 * HTTP_HEAD_US; s.now_us += SECOND) {
		http_conn_sent(&s.c, s.now_us, 1);
		http_conn_tick(&s.c, s.now_us);
	}
	assert_int_equal(s.c.state, HTTP_CONN_HEAD);
	http_conn_sent(&s.c, s.now_us, out_len(&s));
	http_conn_tick(&s.c, s.now_us + HTTP_HEAD_US - 1);
	assert_int_equal(out_len(&s), 0);
	http_conn_tick(&s.c, s.now_us + HTTP_HEAD_US);
	assert_true(out_len(&s) > 0);
	scene_close(&s);
}

TEST(a_long_body_may_take_its_time_while_it_comes)
{
	static char piece[HTTP_READ_MAX];
	struct scene s;

	scene_open(&s);
	send_text(&s, "POST /p HTTP/1.1\r\n" HOST "Content-Length: 1000000\r\n\r\n");
	for (unsigned i = 0; i < 10; i++) {
		s.now_us += HTTP_BODY_US - 1;
		http_conn_tick(&s.c, s.now_us);
		send_bytes(&s, piece, sizeof piece, sizeof piece);
	}
	assert_int_equal(s.c.state, HTTP_CONN_BODY);
	http_conn_tick(&s.c, s.now_us + HTTP_BODY_US);
	take_out(&s);
	assert_trace(&s, "< 408 close\n");
	scene_close(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(what_is_sent_gets_the_same_answers_in_whatever_pieces_it_comes),
	    cmocka_unit_test(head_has_no_body_but_tells_its_length),
	    cmocka_unit_test(dates_are_right_over_leap_years),
	    cmocka_unit_test(who_waits_to_be_asked_for_the_body_is_asked),
	    cmocka_unit_test(a_head_that_comes_too_slowly_is_answered_and_cut_off),
	    cmocka_unit_test(a_body_that_comes_too_slowly_is_answered_and_cut_off),
	    cmocka_unit_test(an_idle_connection_is_closed_without_a_word),
	    cmocka_unit_test(a_peer_that_takes_nothing_is_closed),
	    cmocka_unit_test(what_is_sent_ahead_is_bounded),
	    cmocka_unit_test(
	        an_end_in_the_middle_of_a_request_closes_and_after_it_lets_the_answer_out),
	    cmocka_unit_test(who_ends_its_side_while_it_is_served_has_left),
	    cmocka_unit_test(who_only_has_no_more_to_say_gets_a_short_answer),
	    cmocka_unit_test(a_body_that_grows_beyond_its_limit_is_refused),
	    cmocka_unit_test(who_does_not_take_answers_gets_no_more_of_them_made),
	    cmocka_unit_test(a_body_is_refused_before_it_is_sent),
	    cmocka_unit_test(a_connection_outlives_the_refusal_of_a_request_without_a_body),
	    cmocka_unit_test(answers_without_a_body_tell_no_length),
	    cmocka_unit_test(a_request_is_not_slow_while_the_answer_before_it_is_taken_slowly),
	    cmocka_unit_test(a_long_body_may_take_its_time_while_it_comes),
	};

	return RUN_TESTS(tests);
}
