#include "http_fixture.h"

TEST(request_flood_does_not_starve_the_event_loop)
{
	const unsigned slice = HTTP_TIME_SLICE_US / REQUEST_COST_US + 1;
	struct http_fixture s;
	int fd;

	fixture_open(&s);
	fd = connect_client(&s);
	send_requests(fd, FLOOD_REQUESTS);
	run_until_responses(&s, fd, FLOOD_REQUESTS);
	/* The tick and the server's pause can expire together, in either order. */
	assert_in_range(s.max_per_tick, 1, 2 * slice);
	close(fd);
	fixture_close(&s);
}

TEST(flooding_clients_do_not_starve_a_single_request)
{
	struct http_fixture s;
	int flood[4];
	int fd;

	fixture_open(&s);
	for (unsigned i = 0; i < 4; i++) {
		flood[i] = connect_client(&s);
		send_requests(flood[i], FLOOD_REQUESTS);
	}
	run_until_requests(&s, 8);
	fd = connect_client(&s);
	send_requests(fd, 1);
	run_until_responses(&s, fd, 1);
	assert_in_range(s.requests, 8, FLOOD_REQUESTS);
	for (unsigned i = 0; i < 4; i++)
		close(flood[i]);
	close(fd);
	fixture_close(&s);
}

static bool is_head_request(const uint8_t *input, size_t len)
{
	return len > 0 && input[0] == 'H';
}

TEST(pipelined_requests_wait_behind_new_ones)
{
	const struct http_server_config config = {
	    .interface = "127.0.0.1", .max_connections = PROTECTED_SLOTS, .dedicated_loop = true};
	struct http_fixture s;
	struct http_server_ops ops = fixture_ops(&s);
	int flood;

	ops.is_probe = is_head_request;
	fixture_open_with(&s, config, &ops);
	flood = connect_client(&s);
	send_requests(flood, FLOOD_REQUESTS);
	run_until_requests(&s, 2);
	s.now_us++;
	assert_true(http_server_queue_delay_us(s.server) > 0);
	run_until_responses(&s, flood, FLOOD_REQUESTS);
	close(flood);
	fixture_close(&s);
}

/* Check that a request is served before most of many copies of an earlier one. */
static void assert_passes(const char *request, const char *earlier)
{
	const struct http_server_config config = {
	    .interface = "127.0.0.1", .max_connections = PROTECTED_SLOTS, .dedicated_loop = true};
	enum { WAITING = 3 * CONN_ACCEPT_BATCH_MAX };
	struct http_fixture s;
	struct http_server_ops ops = fixture_ops(&s);
	int waiting[WAITING];
	int late;

	ops.is_probe = is_head_request;
	fixture_open_with(&s, config, &ops);
	for (unsigned i = 0; i < WAITING; i++) {
		waiting[i] = connect_client(&s);
		assert_int_equal(send(waiting[i], earlier, strlen(earlier), 0), strlen(earlier));
	}
	late = connect_client(&s);
	assert_int_equal(send(late, request, strlen(request), 0), strlen(request));
	uv_run(&s.loop, UV_RUN_NOWAIT);
	assert_true(connection_count(&s) > CONN_ACCEPT_BATCH_MAX);
	run_until_responses(&s, late, 1);
	assert_in_range(s.requests, 1, WAITING / 2);
	assert_true(http_server_queue_delay_us(s.server) > 0);
	for (unsigned i = 0; i < WAITING; i++) {
		run_until_responses(&s, waiting[i], 1);
		close(waiting[i]);
	}
	assert_int_equal(http_server_queue_delay_us(s.server), 0);
	close(late);
	fixture_close(&s);
}

TEST(probe_passes_waiting_connections_and_requests)
{
	assert_passes("HEAD /a HTTP/1.1\r\nHost: a\r\n\r\n", "POST /a HTTP/1.1\r\nHost: a\r\n\r\n");
}

TEST(calls_and_reconnecting_streams_take_turns)
{
	static const char get[] = "GET /a HTTP/1.1\r\nHost: a\r\n\r\n";
	static const char post[] = "POST /a HTTP/1.1\r\nHost: a\r\n\r\n";

	assert_passes(post, get);
	assert_passes(get, post);
}

static uint64_t deferred[3 * CONN_ACCEPT_BATCH_MAX];
static size_t n_deferred;

static void defer_first_requests(void *arg, uint64_t connection, const struct http_head *head,
                                 struct http_request_limits *ret)
{
	struct http_fixture *s = arg;

	if (n_deferred == sizeof deferred / sizeof deferred[0]) {
		fixture_ops(s).on_headers(arg, connection, head, ret);
		return;
	}
	deferred[n_deferred++] = connection;
	http_server_defer_headers(s->server, connection);
}

TEST(probe_passes_requests_in_progress)
{
	static const char request[] = "HEAD /a HTTP/1.1\r\nHost: a\r\n\r\n";
	const struct http_server_config config = {
	    .interface = "127.0.0.1", .max_connections = PROTECTED_SLOTS, .dedicated_loop = true};
	enum { WAITING = sizeof deferred / sizeof deferred[0] };
	struct http_fixture s;
	struct http_server_ops ops = fixture_ops(&s);
	int waiting[WAITING];
	int probe;

	ops.is_probe = is_head_request;
	ops.on_headers = defer_first_requests;
	fixture_open_with(&s, config, &ops);
	probe = connect_client(&s);
	for (unsigned i = 0; i < WAITING; i++) {
		waiting[i] = connect_client(&s);
		send_requests(waiting[i], 1);
	}
	for (unsigned i = 0; i < 10000 && n_deferred < WAITING; i++)
		uv_run(&s.loop, UV_RUN_ONCE);
	assert_int_equal(n_deferred, WAITING);
	assert_int_equal(send(probe, request, sizeof request - 1, 0), sizeof request - 1);
	for (unsigned i = 0; i < WAITING; i++)
		http_server_resume_headers(s.server, deferred[i]);
	run_until_responses(&s, probe, 1);
	assert_in_range(s.requests, 1, WAITING - 1);
	for (unsigned i = 0; i < WAITING; i++) {
		run_until_responses(&s, waiting[i], 1);
		close(waiting[i]);
	}
	close(probe);
	fixture_close(&s);
}

TEST(requests_sent_before_half_close_get_responses)
{
	struct http_fixture s;
	int fd;

	fixture_open(&s);
	fd = connect_client(&s);
	send_requests(fd, 10);
	assert_int_equal(shutdown(fd, SHUT_WR), 0);
	run_until_responses(&s, fd, 10);
	close(fd);
	fixture_close(&s);
}

/* Fill all connection slots with clients that each send the text `sent` the given number of times.
 * Assert that one more client is served by evicting exactly one of them. */
static void assert_new_client_evicts_one(const char *sent, unsigned times)
{
	struct http_server_stats counts;
	int clients[SLOTS_MAX];
	struct http_fixture s;
	int fd;

	fixture_open(&s);
	for (unsigned i = 0; i < total_slots(); i++) {
		clients[i] = connect_client(&s);
		uv_run(&s.loop, UV_RUN_ONCE);
	}
	for (unsigned i = 0; i < total_slots(); i++) {
		for (unsigned k = 0; k < times; k++)
			assert_int_equal(send(clients[i], sent, strlen(sent), MSG_NOSIGNAL),
			                 strlen(sent));
	}
	/* Let the server read this input before the next client connects. */
	for (unsigned i = 0; i < total_slots(); i++)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	s.now_us += GRACE_US;
	fd = connect_client(&s);
	send_requests(fd, 1);
	run_until_responses(&s, fd, 1);
	http_server_get_stats(s.server, &counts);
	assert_int_equal(counts.connections, total_slots());
	assert_int_equal(counts.evicted, 1);
	assert_int_equal(counts.rejected, 0);
	for (unsigned i = 0; i < total_slots(); i++)
		close(clients[i]);
	close(fd);
	fixture_close(&s);
}

TEST(idle_connections_are_evictable)
{
	assert_new_client_evicts_one(get_request, 0);
}

TEST(connections_with_incomplete_headers_are_evictable)
{
	assert_new_client_evicts_one("G", 1);
}

TEST(connections_with_missing_bodies_are_evictable)
{
	assert_new_client_evicts_one("GET /a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n", 1);
}

TEST(rejected_connections_are_evictable)
{
	assert_new_client_evicts_one("nonsense\r\n\r\n", 1);
}

TEST(busy_connections_are_evictable)
{
	assert_new_client_evicts_one(get_request, 16);
}

/* Discard pending input on fd. Returns false if the server has closed the connection. */
static bool is_open(int fd)
{
	char bytes[4096];
	ssize_t n;

	do
		n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);
	while (n > 0);
	return n < 0 && errno == EAGAIN;
}

TEST(eviction_picks_oldest_connection_of_busiest_address)
{
	int clients[SLOTS_MAX];
	struct http_fixture s;
	int fd;

	fixture_open(&s);
	for (unsigned i = 0; i < total_slots(); i++) {
		clients[i] = connect_client_from(&s, INADDR_LOOPBACK + (i < 2));
		while (connection_count(&s) <= i)
			uv_run(&s.loop, UV_RUN_ONCE);
		s.now_us++;
	}
	for (unsigned i = 0; i < total_slots(); i++)
		send_requests(clients[i], 16);
	for (unsigned i = 0; i < total_slots(); i++)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	s.now_us += GRACE_US;
	fd = connect_client(&s);
	send_requests(fd, 1);
	run_until_responses(&s, fd, 1);
	for (unsigned i = 0; i < total_slots(); i++) {
		assert_int_equal(is_open(clients[i]), i != 2);
		close(clients[i]);
	}
	close(fd);
	fixture_close(&s);
}

TEST(connection_close_sends_eof_without_delay)
{
	static const char last[] = "GET /a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
	char bytes[1024];
	struct http_fixture s;
	ssize_t n = -1;
	int fd;

	fixture_open(&s);
	fd = connect_client(&s);
	assert_int_equal(send(fd, last, sizeof last - 1, MSG_NOSIGNAL), sizeof last - 1);
	/* The fake clock does not advance here, so the EOF cannot be caused by a timeout. */
	for (unsigned i = 0; i < ITERATIONS_MAX && n != 0; i++) {
		uv_run(&s.loop, UV_RUN_ONCE);
		n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);
	}
	assert_int_equal(n, 0);
	assert_int_equal(s.requests, 1);
	close(fd);
	fixture_close(&s);
}
