/* Tests for the HTTP server's callbacks, backpressure and limits with long-lived requests and
 * streams. */
#include "http_fixture.h"

static void send_text(int fd, const char *text)
{
	assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
}

/* Run the loop until *counter, which a server callback increments, reaches `wanted`. */
static void turn_until(struct scene *s, const unsigned *counter, unsigned wanted)
{
	for (unsigned i = 0; i < TURNS_MAX && *counter < wanted; i++)
		uv_run(&s->loop, UV_RUN_ONCE);
	assert_int_equal(*counter, wanted);
}

/* Run the loop and read from fd until the input contains `wanted`. Fails the test if it never
 * does. */
static void expect(struct scene *s, int fd, const char *wanted)
{
	char bytes[4096] = "";
	size_t len = 0;

	for (unsigned i = 0; i < TURNS_MAX && strstr(bytes, wanted) == NULL; i++) {
		ssize_t n;

		uv_run(&s->loop, UV_RUN_NOWAIT);
		n = recv(fd, bytes + len, sizeof bytes - 1 - len, MSG_DONTWAIT);
		len += n > 0 ? (size_t)n : 0;
		bytes[len] = '\0';
	}
	assert_non_null(strstr(bytes, wanted));
}

static const char wait[] = "GET /wait HTTP/1.1\r\nHost: a\r\n\r\n";
static const char stream[] = "GET /stream HTTP/1.1\r\nHost: a\r\n\r\n";

static void hang_up(int fd, bool reset)
{
	const struct linger at_once = {.l_onoff = 1};

	if (reset)
		assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once),
		                 0);
	close(fd);
}

TEST(the_owner_hears_at_once_that_a_client_is_gone)
{
	static const char ahead[HTTP_HEAD_MAX];
	struct scene s;

	scene_open(&s);
	for (unsigned i = 0; i < 8; i++) {
		const int fd = connected(&s);

		send_text(fd, i % 2 == 0 ? wait : stream);
		turn_until(&s, &s.answered, i + 1);
		assert_int_equal(s.gone, i);
		/* This much pipelined input makes the server stop reading. */
		if (i / 2 % 2 == 1)
			assert_int_equal(send(fd, ahead, sizeof ahead, MSG_NOSIGNAL), sizeof ahead);
		uv_run(&s.loop, UV_RUN_NOWAIT);
		hang_up(fd, i / 4 == 1);
		turn_until(&s, &s.gone, i + 1);
		assert_int_equal(places(&s), 0);
	}
	scene_close(&s);
	assert_int_equal(s.gone, 8);
}

TEST(nobody_is_gone_who_had_his_answer)
{
	const struct http_answer yes = {202, NULL, NULL, NULL, 0, 0, false};
	struct scene s;
	int fd[2];

	scene_open(&s);
	for (unsigned i = 0; i < 2; i++) {
		fd[i] = connected(&s);
		send_text(fd[i], i == 0 ? wait : stream);
		turn_until(&s, &s.answered, i + 1);
		if (i == 0)
			http_server_answer(s.server, s.asked, &yes);
		else
			http_server_end(s.server, s.asked);
	}
	expect(&s, fd[0], "202 Accepted\r\n");
	expect(&s, fd[1], "\r\n0\r\n\r\n");
	close(fd[0]);
	close(fd[1]);
	while (places(&s) > 0)
		uv_run(&s.loop, UV_RUN_ONCE);
	assert_int_equal(s.gone, 0);
	scene_close(&s);
}

TEST(a_refusal_comes_before_the_body)
{
	struct scene s;
	int fd;

	scene_open(&s);
	fd = connected(&s);
	send_text(fd, "POST /none HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n");
	expect(&s, fd, "404 Not Found\r\n");
	close(fd);
	fd = connected(&s);
	send_text(fd, "POST /a HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\n");
	expect(&s, fd, "413 Content Too Large\r\n");
	close(fd);
	assert_int_equal(s.answered, 0);
	scene_close(&s);
}

TEST(the_owner_of_a_stream_is_told_to_wait_and_when_there_is_room)
{
	static const char much[HTTP_AHEAD_MAX / 2];
	static char taken[1 << 20];
	struct scene s;
	unsigned n = 0;
	int fd;

	scene_open(&s);
	fd = connected(&s);
	send_text(fd, stream);
	turn_until(&s, &s.answered, 1);
	/* The kernel's socket buffers absorb the first writes. */
	while (http_server_write(s.server, s.asked, much, sizeof much) && n++ < TURNS_MAX)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	assert_in_range(n, 1, TURNS_MAX - 1);
	for (unsigned i = 0; i < 9; i++)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	assert_int_equal(s.drained, 0);
	while (s.drained == 0) {
		(void)recv(fd, taken, sizeof taken, MSG_DONTWAIT);
		uv_run(&s.loop, UV_RUN_NOWAIT);
	}
	assert_true(http_server_write(s.server, s.asked, "x", 1));
	assert_int_equal(s.drained, 1);
	assert_int_equal(s.gone, 0);
	close(fd);
	scene_close(&s);
}

TEST(a_stream_is_cut_when_nothing_of_it_is_taken_and_not_when_it_is_quiet)
{
	static const char much[HTTP_OUT_MAX / 4];
	struct scene s;
	int fd[2];

	scene_open(&s);
	for (unsigned i = 0; i < 2; i++) {
		fd[i] = connected(&s);
		send_text(fd[i], stream);
		turn_until(&s, &s.answered, i + 1);
		expect(&s, fd[i], ": hi");
	}
	assert_false(http_server_write(s.server, s.asked, much, sizeof much));
	for (unsigned i = 0; i < 9; i++)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	s.now_us += 10 * (int64_t)HTTP_IDLE_US;
	turn_until(&s, &s.gone, 1);
	assert_int_equal(places(&s), 1);
	close(fd[0]);
	close(fd[1]);
	scene_close(&s);
}

TEST(streams_keep_their_places_and_leave_some_to_others)
{
	int crowd[PLACES];
	struct http_server_counts counts;
	struct scene s;
	int fd;

	scene_open(&s);
	for (unsigned i = 0; i < KEPT; i++) {
		crowd[i] = connected(&s);
		send_text(crowd[i], stream);
		turn_until(&s, &s.answered, i + 1);
	}
	fd = connected(&s);
	send_text(fd, stream);
	expect(&s, fd, "503 Service Unavailable\r\n");
	close(fd);
	/* New clients from the same address evict only unprotected connections, never streams. */
	for (unsigned i = KEPT; i < PLACES; i++) {
		crowd[i] = connected(&s);
		uv_run(&s.loop, UV_RUN_ONCE);
	}
	for (unsigned i = 0; i < 2 * PLACES; i++) {
		s.now_us += GRACE_US;
		fd = connected(&s);
		send_times(fd, 1);
		turn_until_answered(&s, fd, 1);
		close(fd);
	}
	http_server_counts(s.server, &counts);
	assert_int_equal(s.gone, 0);
	assert_int_equal(counts.places, PLACES);
	assert_true(counts.displaced > 0);
	for (unsigned i = 0; i < PLACES; i++)
		close(crowd[i]);
	scene_close(&s);
}

TEST(ipv4_and_ipv6_are_served_on_one_port)
{
	struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
	struct scene s;
	int fd;

	scene_open_at(&s, "");
	fd = connected(&s);
	send_times(fd, 1);
	turn_until_answered(&s, fd, 1);
	close(fd);
	six.sin6_port = s.address.sin_port;
	fd = socket(AF_INET6, SOCK_STREAM, 0);
	/* Not every host has IPv6. IPv4 must work regardless. */
	if (fd >= 0 && connect(fd, (const struct sockaddr *)&six, sizeof six) == 0) {
		send_times(fd, 1);
		turn_until_answered(&s, fd, 1);
	}
	if (fd >= 0)
		close(fd);
	scene_close(&s);
}

TEST(together_they_hold_no_more_than_there_is_memory_for)
{
	static const char much[HTTP_OUT_MAX / 2];
	const unsigned most = HTTP_HELD_MAX / HTTP_OUT_MAX;
	struct scene s;
	int fd[HTTP_HELD_MAX / HTTP_OUT_MAX + 1];

	scene_open(&s);
	for (unsigned i = 0; i <= most; i++) {
		fd[i] = connected(&s);
		send_text(fd[i], stream);
		turn_until(&s, &s.answered, i + 1);
		/* A buffer grows to twice the size last needed. */
		assert_false(http_server_write(s.server, s.asked, much, sizeof much));
		uv_run(&s.loop, UV_RUN_NOWAIT);
	}
	turn_until(&s, &s.gone, 1);
	assert_int_equal(places(&s), most);
	for (unsigned i = 0; i <= most; i++)
		close(fd[i]);
	scene_close(&s);
}

TEST(who_was_answered_hears_it_though_the_server_ends)
{
	const struct http_answer yes = {200, NULL, NULL, "done\n", 5, 0, false};
	struct scene s;
	int fd;

	scene_open(&s);
	fd = connected(&s);
	send_text(fd, wait);
	turn_until(&s, &s.answered, 1);
	http_server_answer(s.server, s.asked, &yes);
	scene_close(&s);
	assert_int_equal(answers(fd), 1);
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(the_owner_hears_at_once_that_a_client_is_gone),
	    cmocka_unit_test(nobody_is_gone_who_had_his_answer),
	    cmocka_unit_test(a_refusal_comes_before_the_body),
	    cmocka_unit_test(the_owner_of_a_stream_is_told_to_wait_and_when_there_is_room),
	    cmocka_unit_test(a_stream_is_cut_when_nothing_of_it_is_taken_and_not_when_it_is_quiet),
	    cmocka_unit_test(streams_keep_their_places_and_leave_some_to_others),
	    cmocka_unit_test(ipv4_and_ipv6_are_served_on_one_port),
	    cmocka_unit_test(together_they_hold_no_more_than_there_is_memory_for),
	    cmocka_unit_test(who_was_answered_hears_it_though_the_server_ends),
	};

	return RUN_TESTS(tests);
}
