/* Test fixture: an HTTP server on the loopback interface, with request handlers and client
 * helpers. */
#ifndef UNIT_HTTP_IO_HTTP_FIXTURE_H
#define UNIT_HTTP_IO_HTTP_FIXTURE_H

#include <arpa/inet.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/address.h"
#include "lib/http/io/server.h"
#include "lib/net/listener.h"
#include "testing.h"

enum {
	REQUEST_COST_US = 900, /* fake clock time that each request takes */
	FLOOD_REQUESTS = 400,  /* number of pipelined requests in a flood */
	ITERATIONS_MAX = 100000,
	GRACE_US = 1000 * CONN_EVICTION_GRACE_MS, /* eviction grace period of a new connection */
	PROTECTED_SLOTS = 8, /* connection slots that are protected from eviction */
	SLOTS_MAX = PROTECTED_SLOTS + HTTP_EVICTABLE_SLOTS,
};

/* Return the number of connections that the server admits under this process's descriptor limit. */
static inline unsigned total_slots(void)
{
	return listener_http_conn_limit(SLOTS_MAX);
}

static const char get_request[] = "GET /a HTTP/1.1\r\nHost: a\r\n\r\n";

/* An HTTP server with a fake clock, which advances by REQUEST_COST_US per request and otherwise
 * only when the test changes it. */
struct http_fixture {
	uv_loop_t loop;
	uv_timer_t tick_timer;
	struct http_server *server;
	struct sockaddr_in address;
	int64_t now_us;
	unsigned requests;
	unsigned requests_at_tick; /* value of requests at the last timer tick */
	unsigned max_per_tick;     /* most requests handled between two timer ticks */
	unsigned disconnects;
	unsigned drained;
	uint64_t pending_conn; /* connection ID of the last request left pending */
	bool closed;
};

static inline int64_t now_us(void *arg)
{
	return ((struct http_fixture *)arg)->now_us;
}

/* Header callback of the test server. Marks all paths but /a as long-lived, which protects the
 * connection from eviction, and rejects /none with 404. Later, on_request() responds to /a
 * immediately and leaves /wait and /stream for the test to finish. */
static inline void on_headers(void *arg, uint64_t connection, const struct http_head *head,
                              struct http_request_limits *ret)
{
	const struct http_response not_found = {.code = 404};
	struct http_fixture *s = arg;

	ret->body_max = 9;
	ret->long_running = !http_text_equals(&head->path, "/a");
	if (http_text_equals(&head->path, "/none"))
		http_server_respond(s->server, connection, &not_found);
}

static inline void on_request(void *arg, uint64_t connection, const struct http_request *request)
{
	const struct http_response ok = {
	    .code = 200, .content_type = "text/plain", .body = "yes\n", .len = 4};
	const struct http_response stream = {.code = 200, .body = ": hi\n", .len = 5};
	struct http_fixture *s = arg;

	s->now_us += REQUEST_COST_US;
	s->requests++;
	if (http_text_equals(&request->head.path, "/a")) {
		http_server_respond(s->server, connection, &ok);
		assert_true(http_text_equals(&request->head.path, "/a")); /* it is still valid */
		return;
	}
	s->pending_conn = connection;
	if (http_text_equals(&request->head.path, "/stream"))
		http_server_begin_stream(s->server, connection, &stream);
}

static inline void on_disconnect(void *arg, uint64_t connection)
{
	struct http_fixture *s = arg;

	assert_int_not_equal(connection, 0);
	s->disconnects++;
	/* Both calls must be harmless after a disconnect. */
	http_server_end_stream(s->server, connection);
	assert_false(http_server_write(s->server, connection, "x", 1));
}

static inline void on_drained(void *arg, uint64_t connection)
{
	struct http_fixture *s = arg;

	assert_int_equal(connection, s->pending_conn);
	s->drained++;
}

static inline struct http_server_ops fixture_ops(struct http_fixture *s)
{
	return (struct http_server_ops){s,          on_headers, on_request, on_disconnect,
	                                on_drained, now_us,     NULL,       NULL};
}

static inline void on_tick(uv_timer_t *timer)
{
	struct http_fixture *s = timer->data;
	const unsigned n = s->requests - s->requests_at_tick;

	s->max_per_tick = n > s->max_per_tick ? n : s->max_per_tick;
	s->requests_at_tick = s->requests;
}

/* Set *address to the loopback address and a port that is unused on every local address. A probe on
 * 127.0.0.1 alone could return a port that a socket on 127.0.0.2 or ::1 has, and listening on all
 * addresses would then fail. */
static inline void find_free_port(struct sockaddr_in *address)
{
	union address any = {.v6 = {.sin6_family = AF_INET6}};
	int fd = socket(AF_INET6, SOCK_STREAM, 0);
	socklen_t len = sizeof any;
	const int off = 0;

	if (fd >= 0) {
		assert_int_equal(setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off), 0);
	} else { /* the host has no IPv6 */
		any.any.sa_family = AF_INET;
		fd = socket(AF_INET, SOCK_STREAM, 0);
	}
	assert_true(fd >= 0);
	assert_int_equal(bind(fd, &any.any, address_len(&any)), 0);
	assert_int_equal(getsockname(fd, &any.any, &len), 0);
	close(fd);
	address->sin_family = AF_INET;
	address->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	address->sin_port = htons(address_port(&any));
}

/* Open the fixture with this configuration, on a free port. */
static inline void fixture_open_with(struct http_fixture *s, struct http_server_config config,
                                     const struct http_server_ops *ops)
{
	memset(s, 0, sizeof *s);
	assert_int_equal(uv_loop_init(&s->loop), 0);
	assert_int_equal(uv_timer_init(&s->loop, &s->tick_timer), 0);
	s->tick_timer.data = s;
	assert_int_equal(uv_timer_start(&s->tick_timer, on_tick, 1, 1), 0);
	find_free_port(&s->address);
	config.port = ntohs(s->address.sin_port);
	assert_int_equal(http_server_open(&s->loop, &config, ops, &s->server), ST_OK);
}

static inline void fixture_open_at(struct http_fixture *s, const char *interface)
{
	const struct http_server_ops ops = fixture_ops(s);
	const struct http_server_config config = {.interface = interface,
	                                          .max_connections = PROTECTED_SLOTS};

	fixture_open_with(s, config, &ops);
}

static inline void fixture_open(struct http_fixture *s)
{
	fixture_open_at(s, "127.0.0.1");
}

static inline void on_closed(void *arg)
{
	((struct http_fixture *)arg)->closed = true;
}

static inline void fixture_close(struct http_fixture *s)
{
	http_server_close(s->server, on_closed, s);
	uv_close((uv_handle_t *)&s->tick_timer, NULL);
	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	assert_true(s->closed);
	http_server_free(s->server);
	assert_int_equal(uv_loop_close(&s->loop), 0);
}

/* Connect to the test server from a local IPv4 address, given in host byte order. Returns the
 * socket, which the caller closes. */
static inline int connect_client_from(const struct http_fixture *s, in_addr_t address)
{
	const struct sockaddr_in from = {.sin_family = AF_INET,
	                                 .sin_addr = {.s_addr = htonl(address)}};
	const int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_true(fd >= 0);
	assert_int_equal(bind(fd, (const struct sockaddr *)&from, sizeof from), 0);
	assert_int_equal(connect(fd, (const struct sockaddr *)&s->address, sizeof s->address), 0);
	return fd;
}

static inline int connect_client(const struct http_fixture *s)
{
	return connect_client_from(s, INADDR_LOOPBACK);
}

static inline void send_requests(int fd, unsigned count)
{
	while (count-- > 0)
		assert_int_equal(send(fd, get_request, sizeof get_request - 1, MSG_NOSIGNAL),
		                 sizeof get_request - 1);
}

/* Return the number of 200 responses received on fd so far, without consuming them or blocking. */
static inline int count_responses(int fd)
{
	static char bytes[1 << 18];
	const ssize_t n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT | MSG_PEEK);
	int count = 0;

	for (ssize_t i = 0; i + 12 < n; i++)
		count += memcmp(bytes + i, "HTTP/1.1 200", 12) == 0;
	return count;
}

static inline void run_until_requests(struct http_fixture *s, unsigned wanted)
{
	for (unsigned i = 0; i < ITERATIONS_MAX && s->requests < wanted; i++)
		uv_run(&s->loop, UV_RUN_ONCE);
	assert_true(s->requests >= wanted);
}

static inline void run_until_responses(struct http_fixture *s, int fd, int wanted)
{
	for (unsigned i = 0; i < ITERATIONS_MAX && count_responses(fd) < wanted; i++)
		uv_run(&s->loop, UV_RUN_ONCE);
	assert_int_equal(count_responses(fd), wanted);
}

static inline uint64_t connection_count(const struct http_fixture *s)
{
	struct http_server_stats counts;

	http_server_get_stats(s->server, &counts);
	return counts.connections;
}

#endif
