/* Tests that unauthenticated connections cannot deny service on the client, EPMD and HTTP ports.
 * Uses real loopback sockets; the attacker and legitimate clients have different source
 * addresses. */
#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "channel/server.h"
#include "erlang/epmd/server.h"
#include "lib/http/io/server.h"
#include "lib/net/listener.h"
#include "testing.h"

enum {
	TIMEOUT_MS = 1000,
	FLOOD_MAX =
	    2 * CHANNEL_UNAUTHENTICATED_MAX, /* exceeds the connection limit of every port */
	HOST = INADDR_LOOPBACK,
	ATTACKER = INADDR_LOOPBACK + 1,
};

enum port { PORT_CLIENTS, PORT_EPMD, PORT_HTTP, PORTS };

/* For each port, a request to send and the number of response bytes to wait for. */
static const struct {
	const char *request;
	size_t request_len;
	size_t response_len;
} probes[PORTS] = {
    [PORT_CLIENTS] = {"", 0, 6},    /* the server sends its greeting first */
    [PORT_EPMD] = {"\0\2za", 4, 2}, /* PORT2_REQ: "a" is not registered */
    [PORT_HTTP] = {"GET / HTTP/1.1\r\nHost: a\r\n\r\n", 27, 12},
};

struct fixture {
	uv_loop_t loop;
	enum port port;
	struct sockaddr_in address;
	struct channel_server *clients;
	struct epmd_service *epmd;
	struct http_server *http;
	bool hold_requests; /* leave HTTP requests pending */
	int flood_fds[FLOOD_MAX];
	unsigned n_flood;
	bool closed;
};

static void on_frame(void *arg, uint64_t client, const struct client_frame *frame)
{
	(void)arg;
	(void)client;
	(void)frame;
	fail_msg("callback invoked for an unauthenticated peer");
}

static void on_headers(void *arg, uint64_t connection, const struct http_head *head,
                       struct http_request_limits *ret)
{
	(void)arg;
	(void)connection;
	(void)head;
	(void)ret;
}

static void on_http(void *arg, uint64_t connection, const struct http_request *request)
{
	const struct http_response yes = {
	    .code = 200, .content_type = "text/plain", .body = "yes\n", .len = 4};
	struct fixture *s = arg;

	(void)request;
	if (!s->hold_requests)
		http_server_respond(s->http, connection, &yes);
}

static int64_t now_us(void *arg)
{
	(void)arg;
	return (int64_t)(uv_hrtime() / 1000);
}

/* Set *address to a loopback address with a currently unused port. */
static void find_port(struct sockaddr_in *address)
{
	socklen_t len = sizeof *address;
	const int fd = socket(AF_INET, SOCK_STREAM, 0);

	address->sin_family = AF_INET;
	address->sin_addr.s_addr = htonl(HOST);
	address->sin_port = 0;
	assert_int_equal(bind(fd, (const struct sockaddr *)address, len), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)address, &len), 0);
	close(fd);
}

static enum status open_server(struct fixture *s)
{
	const struct channel_server_ops clients = {s, on_frame};
	const struct channel_server_config config = {"a@b", "cookie", "127.0.0.1",
	                                             ntohs(s->address.sin_port), NULL};
	const struct http_server_ops http = {
	    .arg = s, .on_headers = on_headers, .on_request = on_http, .now_us = now_us};
	const struct http_server_config at = {
	    .interface = "127.0.0.1", .port = ntohs(s->address.sin_port), .max_connections = 1};

	if (s->port == PORT_CLIENTS)
		return channel_server_open(&s->loop, &config, &clients, &s->clients);
	if (s->port == PORT_EPMD)
		return epmd_service_open(
		    &s->loop, &(struct epmd_endpoint){.port = ntohs(s->address.sin_port)}, false,
		    NULL, NULL, &s->epmd);
	return http_server_open(&s->loop, &at, &http, &s->http);
}

static void fixture_open(struct fixture *s, enum port port)
{
	enum status st;

	memset(s, 0, sizeof *s);
	s->port = port;
	assert_int_equal(uv_loop_init(&s->loop), 0);
	/* Retry: EPMD binds all addresses, and the port may be in use on another one. */
	do {
		find_port(&s->address);
		st = open_server(s);
	} while (st == ST_EXISTS);
	assert_int_equal(st, ST_OK);
}

static void on_closed(void *arg)
{
	((struct fixture *)arg)->closed = true;
}

static void fixture_close(struct fixture *s)
{
	for (unsigned i = 0; i < s->n_flood; i++)
		close(s->flood_fds[i]);
	if (s->port == PORT_CLIENTS)
		channel_server_close(s->clients, on_closed, s);
	else if (s->port == PORT_EPMD)
		epmd_service_close(s->epmd, on_closed, s);
	else
		http_server_close(s->http, on_closed, s);
	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	assert_true(s->closed);
	channel_server_free(s->clients);
	http_server_free(s->http);
	assert_int_equal(uv_loop_close(&s->loop), 0);
}

/* Connect from the given source address and return the socket. Fails after one second if the listen
 * backlog is full, since the loop cannot drain it meanwhile. */
static int connect_from(const struct fixture *s, in_addr_t address)
{
	const struct sockaddr_in from = {.sin_family = AF_INET,
	                                 .sin_addr = {.s_addr = htonl(address)}};
	const struct sockaddr *to = (const struct sockaddr *)&s->address;
	const struct timeval timeout = {.tv_sec = 1};
	const int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_true(fd >= 0);
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout), 0);
	if (bind(fd, (const struct sockaddr *)&from, sizeof from) != 0)
		fail_msg("bind: %s", strerror(errno));
	/* The io_uring of libuv 1.45 can interrupt a call on a socket that has a timeout. */
	if (TEMP_FAILURE_RETRY(connect(fd, to, sizeof s->address)) != 0)
		fail_msg("connect to port %u: %s", ntohs(s->address.sin_port), strerror(errno));
	return fd;
}

static void run_loop(struct fixture *s, unsigned times)
{
	while (times-- > 0)
		uv_run(&s->loop, UV_RUN_NOWAIT);
}

/* Open n more connections that each send `payload` and then stay idle. */
static void flood(struct fixture *s, in_addr_t from, unsigned n, const char *payload)
{
	for (; n > 0; n--) {
		const int fd = connect_from(s, from);

		s->flood_fds[s->n_flood++] = fd;
		if (payload[0] != '\0')
			(void)send(fd, payload, strlen(payload), MSG_NOSIGNAL);
		run_loop(s, 1);
	}
	run_loop(s, 64);
}

/* Run the loop until fd is readable, then read up to len bytes. Returns the number read, 0 at EOF,
 * or -1 on error or timeout. */
static ssize_t await_recv(struct fixture *s, int fd, size_t len)
{
	struct pollfd p = {.fd = fd, .events = POLLIN};
	char response[512];

	for (unsigned i = 0; i < TIMEOUT_MS; i++) {
		run_loop(s, 1);
		if (poll(&p, 1, 1) == 1)
			return recv(fd, response, len, MSG_DONTWAIT);
	}
	return -1;
}

/* Return true if a new connection gets a response well before any server-side timeout expires. */
static bool is_served(struct fixture *s, in_addr_t from)
{
	const int fd = connect_from(s, from);
	ssize_t n;

	(void)send(fd, probes[s->port].request, probes[s->port].request_len, MSG_NOSIGNAL);
	n = await_recv(s, fd, probes[s->port].response_len);
	close(fd);
	run_loop(s, 2);
	return n == (ssize_t)probes[s->port].response_len;
}

static void check_serves_during_flood(enum port port, unsigned n_connections)
{
	static struct fixture s;

	fixture_open(&s, port);
	flood(&s, ATTACKER, n_connections, "");
	for (unsigned i = 0; i < 10; i++)
		assert_true(is_served(&s, HOST));
	fixture_close(&s);
}

TEST(idle_connection_flood_does_not_block_client_port)
{
	/* The port's limit depends on the descriptor limit, within which the flood must fit too. */
	const unsigned limit =
	    listener_conn_limit(CHANNEL_UNAUTHENTICATED_MAX, LISTENER_UNAUTH_DIVISOR);

	check_serves_during_flood(PORT_CLIENTS, 2 * limit);
}

TEST(idle_connection_flood_does_not_block_epmd)
{
	check_serves_during_flood(PORT_EPMD, 300);
}

TEST(idle_connection_flood_does_not_block_http)
{
	check_serves_during_flood(PORT_HTTP, 300);
}

/* With all slots held by in-flight requests, several new clients connect before any of them sends a
 * request. All must be served. */
TEST(new_connections_do_not_evict_each_other)
{
	static struct fixture s;
	int fd[10];

	fixture_open(&s, PORT_HTTP);
	s.hold_requests = true;
	flood(&s, ATTACKER, listener_http_conn_limit(HTTP_EVICTABLE_SLOTS + 1),
	      probes[PORT_HTTP].request);
	s.hold_requests = false;
	for (unsigned i = 0; i < 10; i++) {
		fd[i] = connect_from(&s, HOST);
		run_loop(&s, 2);
	}
	for (unsigned i = 0; i < 10; i++)
		(void)send(fd[i], probes[PORT_HTTP].request, probes[PORT_HTTP].request_len,
		           MSG_NOSIGNAL);
	for (unsigned i = 0; i < 10; i++) {
		assert_int_equal(await_recv(&s, fd[i], 12), 12);
		close(fd[i]);
	}
	fixture_close(&s);
}

/* A burst of connections must not starve other work on the event loop. */
TEST(accepts_per_loop_iteration_are_limited)
{
	struct http_server_stats counts;
	static struct fixture s;

	fixture_open(&s, PORT_HTTP);
	for (unsigned i = 0; i < 200; i++)
		s.flood_fds[s.n_flood++] = connect_from(&s, HOST);
	run_loop(&s, 1);
	http_server_get_stats(s.http, &counts);
	assert_in_range(counts.connections, 1, CONN_ACCEPT_BATCH_MAX);
	run_loop(&s, 200 / CONN_ACCEPT_BATCH_MAX);
	http_server_get_stats(s.http, &counts);
	assert_int_equal(counts.connections, 200);
	fixture_close(&s);
}

static void set_fd_limit(rlim_t soft)
{
	struct rlimit limit;

	assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
	limit.rlim_cur = soft;
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

/* Check that the loop keeps running when connections arrive and the process has no file descriptors
 * left, and that the port recovers afterward. */
static void check_survives_fd_exhaustion(enum port port)
{
	static struct fixture s;
	struct rlimit before;
	int waiting[4];
	bool served = false;

	fixture_open(&s, port);
	for (unsigned i = 0; i < 4; i++)
		waiting[i] = connect_from(&s, HOST);
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
	set_fd_limit(3);
	run_loop(&s, 64);
	set_fd_limit(before.rlim_cur);
	for (unsigned i = 0; i < 8 && !served; i++)
		served = is_served(&s, HOST);
	assert_true(served);
	for (unsigned i = 0; i < 4; i++)
		close(waiting[i]);
	fixture_close(&s);
}

TEST(listeners_survive_fd_exhaustion)
{
	for (enum port port = 0; port < PORTS; port++)
		check_survives_fd_exhaustion(port);
}

/* Before authentication, a frame longer than any authentication message is rejected as soon as its
 * length is known. */
TEST(large_frame_is_rejected_before_authentication)
{
	static const char head[] = {0, 1, 0, 0, 2};
	static struct fixture s;
	ssize_t n;
	int fd;

	fixture_open(&s, PORT_CLIENTS);
	fd = connect_from(&s, HOST);
	assert_int_equal(send(fd, head, sizeof head, MSG_NOSIGNAL), sizeof head);
	/* Expect the greeting, the rejection message and EOF. */
	while ((n = await_recv(&s, fd, 512)) > 0)
		;
	assert_int_equal(n, 0);
	close(fd);
	fixture_close(&s);
}
