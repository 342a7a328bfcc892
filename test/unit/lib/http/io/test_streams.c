/* Tests for the HTTP server's callbacks, backpressure and limits with long-lived requests and
 * streams. */
#include "http_fixture.h"

static void send_text(int fd, const char *text)
{
	assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
}

/* Run the loop until *counter, which a server callback increments, reaches `wanted`. */
static void run_until_count(struct http_fixture *s, const unsigned *counter, unsigned wanted)
{
	for (unsigned i = 0; i < ITERATIONS_MAX && *counter < wanted; i++)
		uv_run(&s->loop, UV_RUN_ONCE);
	assert_int_equal(*counter, wanted);
}

/* Run the loop and read from fd until the input contains `wanted`. Fails the test if it never
 * does. */
static void expect_received(struct http_fixture *s, int fd, const char *wanted)
{
	char bytes[4096] = "";
	size_t len = 0;

	for (unsigned i = 0; i < ITERATIONS_MAX && strstr(bytes, wanted) == NULL; i++) {
		ssize_t n;

		uv_run(&s->loop, UV_RUN_NOWAIT);
		n = recv(fd, bytes + len, sizeof bytes - 1 - len, MSG_DONTWAIT);
		len += n > 0 ? (size_t)n : 0;
		bytes[len] = '\0';
	}
	assert_non_null(strstr(bytes, wanted));
}

static const char wait_request[] = "GET /wait HTTP/1.1\r\nHost: a\r\n\r\n";
static const char stream_request[] = "GET /stream HTTP/1.1\r\nHost: a\r\n\r\n";

static void disconnect_client(int fd, bool reset)
{
	const struct linger no_linger = {.l_onoff = 1};

	if (reset)
		assert_int_equal(
		    setsockopt(fd, SOL_SOCKET, SO_LINGER, &no_linger, sizeof no_linger), 0);
	close(fd);
}

TEST(client_disconnect_is_reported_immediately)
{
	static const char pipelined[HTTP_HEAD_MAX];
	struct http_fixture s;

	fixture_open(&s);
	for (unsigned i = 0; i < 8; i++) {
		const int fd = connect_client(&s);

		send_text(fd, i % 2 == 0 ? wait_request : stream_request);
		run_until_count(&s, &s.requests, i + 1);
		assert_int_equal(s.disconnects, i);
		/* This much pipelined input makes the server stop reading. */
		if (i / 2 % 2 == 1)
			assert_int_equal(send(fd, pipelined, sizeof pipelined, MSG_NOSIGNAL),
			                 sizeof pipelined);
		uv_run(&s.loop, UV_RUN_NOWAIT);
		disconnect_client(fd, i / 4 == 1);
		run_until_count(&s, &s.disconnects, i + 1);
		assert_int_equal(connection_count(&s), 0);
	}
	fixture_close(&s);
	assert_int_equal(s.disconnects, 8);
}

TEST(disconnect_after_the_response_is_not_reported)
{
	const struct http_response response = {.code = 202};
	struct http_fixture s;
	int fd[2];

	fixture_open(&s);
	for (unsigned i = 0; i < 2; i++) {
		fd[i] = connect_client(&s);
		send_text(fd[i], i == 0 ? wait_request : stream_request);
		run_until_count(&s, &s.requests, i + 1);
		if (i == 0)
			http_server_respond(s.server, s.pending_conn, &response);
		else
			http_server_end_stream(s.server, s.pending_conn);
	}
	expect_received(&s, fd[0], "202 Accepted\r\n");
	expect_received(&s, fd[1], "\r\n0\r\n\r\n");
	close(fd[0]);
	close(fd[1]);
	while (connection_count(&s) > 0)
		uv_run(&s.loop, UV_RUN_ONCE);
	assert_int_equal(s.disconnects, 0);
	fixture_close(&s);
}

TEST(request_is_rejected_before_its_body_arrives)
{
	struct http_fixture s;
	int fd;

	fixture_open(&s);
	fd = connect_client(&s);
	send_text(fd, "POST /none HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n");
	expect_received(&s, fd, "404 Not Found\r\n");
	close(fd);
	fd = connect_client(&s);
	send_text(fd, "POST /a HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\n");
	expect_received(&s, fd, "413 Content Too Large\r\n");
	close(fd);
	assert_int_equal(s.requests, 0);
	fixture_close(&s);
}

TEST(stream_signals_backpressure_and_drain)
{
	static const char payload[HTTP_OUT_HIGH_WATER / 2];
	static char received[1 << 20];
	struct http_fixture s;
	unsigned n = 0;
	int fd;

	fixture_open(&s);
	fd = connect_client(&s);
	send_text(fd, stream_request);
	run_until_count(&s, &s.requests, 1);
	/* The kernel's socket buffers absorb the first writes. */
	while (http_server_write(s.server, s.pending_conn, payload, sizeof payload) &&
	       n++ < ITERATIONS_MAX)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	assert_in_range(n, 1, ITERATIONS_MAX - 1);
	for (unsigned i = 0; i < 9; i++)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	assert_int_equal(s.drained, 0);
	while (s.drained == 0) {
		(void)recv(fd, received, sizeof received, MSG_DONTWAIT);
		uv_run(&s.loop, UV_RUN_NOWAIT);
	}
	assert_true(http_server_write(s.server, s.pending_conn, "x", 1));
	assert_int_equal(s.drained, 1);
	assert_int_equal(s.disconnects, 0);
	close(fd);
	fixture_close(&s);
}

TEST(unread_stream_times_out_but_idle_stream_does_not)
{
	static const char payload[HTTP_OUT_MAX / 4];
	struct http_fixture s;
	int fd[2];

	fixture_open(&s);
	for (unsigned i = 0; i < 2; i++) {
		fd[i] = connect_client(&s);
		send_text(fd[i], stream_request);
		run_until_count(&s, &s.requests, i + 1);
		expect_received(&s, fd[i], ": hi");
	}
	assert_false(http_server_write(s.server, s.pending_conn, payload, sizeof payload));
	for (unsigned i = 0; i < 9; i++)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	s.now_us += 10 * (int64_t)HTTP_IDLE_TIMEOUT_US;
	run_until_count(&s, &s.disconnects, 1);
	assert_int_equal(connection_count(&s), 1);
	close(fd[0]);
	close(fd[1]);
	fixture_close(&s);
}

TEST(streams_are_not_evicted_and_leave_slots_for_other_requests)
{
	int clients[SLOTS_MAX];
	struct http_server_stats counts;
	struct http_fixture s;
	int fd;

	fixture_open(&s);
	for (unsigned i = 0; i < PROTECTED_SLOTS; i++) {
		clients[i] = connect_client(&s);
		send_text(clients[i], stream_request);
		run_until_count(&s, &s.requests, i + 1);
	}
	fd = connect_client(&s);
	send_text(fd, stream_request);
	expect_received(&s, fd, "503 Service Unavailable\r\n");
	close(fd);
	/* New clients from the same address evict only unprotected connections, never streams. */
	for (unsigned i = PROTECTED_SLOTS; i < total_slots(); i++) {
		clients[i] = connect_client(&s);
		uv_run(&s.loop, UV_RUN_ONCE);
	}
	for (unsigned i = 0; i < 2 * total_slots(); i++) {
		s.now_us += GRACE_US;
		fd = connect_client(&s);
		send_requests(fd, 1);
		run_until_responses(&s, fd, 1);
		close(fd);
	}
	http_server_get_stats(s.server, &counts);
	assert_int_equal(s.disconnects, 0);
	assert_int_equal(counts.max_connections, total_slots());
	assert_true(counts.evicted > 0);
	for (unsigned i = 0; i < total_slots(); i++)
		close(clients[i]);
	fixture_close(&s);
}

TEST(ipv4_and_ipv6_are_served_on_one_port)
{
	struct sockaddr_in6 addr6 = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
	struct http_fixture s;
	int fd;

	fixture_open_at(&s, "");
	fd = connect_client(&s);
	send_requests(fd, 1);
	run_until_responses(&s, fd, 1);
	close(fd);
	addr6.sin6_port = s.address.sin_port;
	fd = socket(AF_INET6, SOCK_STREAM, 0);
	/* Not every host has IPv6. IPv4 must work regardless. */
	if (fd >= 0 && connect(fd, (const struct sockaddr *)&addr6, sizeof addr6) == 0) {
		send_requests(fd, 1);
		run_until_responses(&s, fd, 1);
	}
	if (fd >= 0)
		close(fd);
	fixture_close(&s);
}

TEST(total_buffer_memory_is_limited)
{
	static const char payload[HTTP_OUT_MAX / 2];
	AUTO_BUF sample = buf_with_limit(SIZE_MAX);
	unsigned max_streams;
	struct http_fixture s;
	int fd[HTTP_BUFFERED_MAX / sizeof payload + 1];

	/* A buffer counts with its capacity, which exceeds its contents. */
	buf_bytes(&sample, payload, sizeof payload);
	max_streams = (unsigned)(HTTP_BUFFERED_MAX / sample.cap);
	fixture_open(&s);
	for (unsigned i = 0; i <= max_streams; i++) {
		fd[i] = connect_client(&s);
		send_text(fd[i], stream_request);
		run_until_count(&s, &s.requests, i + 1);
		assert_false(http_server_write(s.server, s.pending_conn, payload, sizeof payload));
		uv_run(&s.loop, UV_RUN_NOWAIT);
	}
	run_until_count(&s, &s.disconnects, 1);
	assert_int_equal(connection_count(&s), max_streams);
	for (unsigned i = 0; i <= max_streams; i++)
		close(fd[i]);
	fixture_close(&s);
}

TEST(pending_response_is_flushed_on_server_close)
{
	const struct http_response response = {.code = 200, .body = "done\n", .len = 5};
	struct http_fixture s;
	int fd;

	fixture_open(&s);
	fd = connect_client(&s);
	send_text(fd, wait_request);
	run_until_count(&s, &s.requests, 1);
	http_server_respond(s.server, s.pending_conn, &response);
	fixture_close(&s);
	assert_int_equal(count_responses(fd), 1);
	close(fd);
}
