/* Tests that unauthenticated connections cannot deny service on the client, EPMD and HTTP ports.
 * Uses real loopback sockets; the attacker and legitimate clients have different source
 * addresses. */
#include <arpa/inet.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "channel/server.h"
#include "erlang/epmd/server.h"
#include "http/io/server.h"
#include "net/listener.h"
#include "testing.h"

enum {
	PATIENCE_MS = 1000,
	CROWD = 5000, /* exceeds the connection limit of every port */
	HOST = INADDR_LOOPBACK,
	STRANGER = INADDR_LOOPBACK + 1,
};

enum port { PORT_CLIENTS, PORT_EPMD, PORT_HTTP, PORTS };

/* For each port, a request to send and the number of response bytes to wait for. */
static const struct {
	const char *ask;
	size_t ask_len;
	size_t answer_len;
} talk[PORTS] = {
    [PORT_CLIENTS] = {"", 0, 6},    /* the server sends its greeting first */
    [PORT_EPMD] = {"\0\2za", 4, 2}, /* PORT2_REQ: "a" is not registered */
    [PORT_HTTP] = {"GET / HTTP/1.1\r\nHost: a\r\n\r\n", 27, 12},
};

struct scene {
	uv_loop_t loop;
	enum port port;
	struct sockaddr_in address;
	struct clients *clients;
	struct epmd_serve *epmd;
	struct http_server *http;
	bool silent; /* leave HTTP requests pending */
	int crowd[CROWD];
	unsigned n_crowd;
	bool closed;
};

static void on_frame(void *arg, uint64_t client, const struct client_frame *frame)
{
	(void)arg;
	(void)client;
	(void)frame;
	fail_msg("nobody has proved the cookie");
}

static void on_head(void *arg, uint64_t connection, const struct http_head *head,
                    struct http_terms *ret)
{
	(void)arg;
	(void)connection;
	(void)head;
	(void)ret;
}

static void on_http(void *arg, uint64_t connection, const struct http_request *request)
{
	const struct http_answer yes = {200, "text/plain", NULL, "yes\n", 4, 0, false};
	struct scene *s = arg;

	(void)request;
	if (!s->silent)
		http_server_answer(s->http, connection, &yes);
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

static enum status serve(struct scene *s)
{
	const struct clients_ops clients = {s, on_frame};
	const struct clients_config config = {"a@b", "cookie", "127.0.0.1",
	                                      ntohs(s->address.sin_port)};
	const struct http_server_ops http = {
	    .arg = s, .head = on_head, .request = on_http, .now_us = now_us};
	const struct http_server_config at = {
	    .interface = "127.0.0.1", .port = ntohs(s->address.sin_port), .connections = 1};

	if (s->port == PORT_CLIENTS)
		return clients_open(&s->loop, &config, &clients, &s->clients);
	if (s->port == PORT_EPMD)
		return epmd_serve_open(&s->loop, ntohs(s->address.sin_port), false, NULL, NULL,
		                       &s->epmd);
	return http_server_open(&s->loop, &at, &http, &s->http);
}

static void scene_open(struct scene *s, enum port port)
{
	enum status st;

	memset(s, 0, sizeof *s);
	s->port = port;
	assert_int_equal(uv_loop_init(&s->loop), 0);
	/* Retry: EPMD binds all addresses, and the port may be in use on another one. */
	do {
		find_port(&s->address);
		st = serve(s);
	} while (st == ST_EXISTS);
	assert_int_equal(st, ST_OK);
}

static void on_closed(void *arg)
{
	((struct scene *)arg)->closed = true;
}

static void scene_close(struct scene *s)
{
	for (unsigned i = 0; i < s->n_crowd; i++)
		close(s->crowd[i]);
	if (s->port == PORT_CLIENTS)
		clients_close(s->clients, on_closed, s);
	else if (s->port == PORT_EPMD)
		epmd_serve_close(s->epmd, on_closed, s);
	else
		http_server_close(s->http, on_closed, s);
	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	assert_true(s->closed);
	clients_free(s->clients);
	http_server_free(s->http);
	assert_int_equal(uv_loop_close(&s->loop), 0);
}

/* Connect from the given source address and return the socket. Fails after one second if the listen
 * backlog is full, since the loop cannot drain it meanwhile. */
static int connected_from(const struct scene *s, in_addr_t address)
{
	const struct sockaddr_in from = {.sin_family = AF_INET,
	                                 .sin_addr = {.s_addr = htonl(address)}};
	const struct timeval patience = {.tv_sec = 1};
	const int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_true(fd >= 0);
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience), 0);
	assert_int_equal(bind(fd, (const struct sockaddr *)&from, sizeof from), 0);
	assert_int_equal(connect(fd, (const struct sockaddr *)&s->address, sizeof s->address), 0);
	return fd;
}

static void turn(struct scene *s, unsigned times)
{
	while (times-- > 0)
		uv_run(&s->loop, UV_RUN_NOWAIT);
}

/* Open n more connections that each send `payload` and then stay idle. */
static void crowd_in(struct scene *s, in_addr_t from, unsigned n, const char *said)
{
	for (; n > 0; n--) {
		const int fd = connected_from(s, from);

		s->crowd[s->n_crowd++] = fd;
		if (said[0] != '\0')
			(void)send(fd, said, strlen(said), MSG_NOSIGNAL);
		turn(s, 1);
	}
	turn(s, 64);
}

/* Run the loop until fd is readable, then read up to len bytes. Returns the number read, 0 at EOF,
 * or -1 on error or timeout. */
static ssize_t awaited(struct scene *s, int fd, size_t len)
{
	struct pollfd p = {.fd = fd, .events = POLLIN};
	char answer[512];

	for (unsigned i = 0; i < PATIENCE_MS; i++) {
		turn(s, 1);
		if (poll(&p, 1, 1) == 1)
			return recv(fd, answer, len, MSG_DONTWAIT);
	}
	return -1;
}

/* Return true if a new connection gets a response well before any server-side timeout expires. */
static bool is_served(struct scene *s, in_addr_t from)
{
	const int fd = connected_from(s, from);
	ssize_t n;

	(void)send(fd, talk[s->port].ask, talk[s->port].ask_len, MSG_NOSIGNAL);
	n = awaited(s, fd, talk[s->port].answer_len);
	close(fd);
	turn(s, 2);
	return n == (ssize_t)talk[s->port].answer_len;
}

static void crowd_keeps_nobody_out(enum port port, unsigned crowd)
{
	static struct scene s;

	scene_open(&s, port);
	crowd_in(&s, STRANGER, crowd, "");
	for (unsigned i = 0; i < 10; i++)
		assert_true(is_served(&s, HOST));
	scene_close(&s);
}

TEST(silent_strangers_keep_no_client_out)
{
	crowd_keeps_nobody_out(PORT_CLIENTS, CROWD);
}

TEST(silent_strangers_keep_nobody_from_epmd)
{
	crowd_keeps_nobody_out(PORT_EPMD, 300);
}

TEST(silent_strangers_keep_nobody_from_http)
{
	crowd_keeps_nobody_out(PORT_HTTP, 300);
}

/* With all slots held by in-flight requests, several new clients connect before any of them sends a
 * request. All must be served. */
TEST(newcomers_do_not_displace_each_other)
{
	static struct scene s;
	int fd[10];

	scene_open(&s, PORT_HTTP);
	s.silent = true;
	crowd_in(&s, STRANGER, HTTP_PLACES_LOANED + 1, talk[PORT_HTTP].ask);
	s.silent = false;
	for (unsigned i = 0; i < 10; i++) {
		fd[i] = connected_from(&s, HOST);
		turn(&s, 2);
	}
	for (unsigned i = 0; i < 10; i++)
		(void)send(fd[i], talk[PORT_HTTP].ask, talk[PORT_HTTP].ask_len, MSG_NOSIGNAL);
	for (unsigned i = 0; i < 10; i++) {
		assert_int_equal(awaited(&s, fd[i], 12), 12);
		close(fd[i]);
	}
	scene_close(&s);
}

/* A burst of connections must not starve other work on the event loop. */
TEST(a_turn_takes_few_of_a_crowd)
{
	struct http_server_counts counts;
	static struct scene s;

	scene_open(&s, PORT_HTTP);
	for (unsigned i = 0; i < 200; i++)
		s.crowd[s.n_crowd++] = connected_from(&s, HOST);
	turn(&s, 1);
	http_server_counts(s.http, &counts);
	assert_in_range(counts.connections, 1, PLACES_TURN_MAX);
	turn(&s, 200 / PLACES_TURN_MAX);
	http_server_counts(s.http, &counts);
	assert_int_equal(counts.connections, 200);
	scene_close(&s);
}

static void set_descriptors(rlim_t soft)
{
	struct rlimit limit;

	assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
	limit.rlim_cur = soft;
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

/* Check that the loop keeps running when connections arrive and the process has no file descriptors
 * left, and that the port recovers afterward. */
static void port_outlives_want(enum port port)
{
	static struct scene s;
	struct rlimit before;
	int waiting[4];
	bool served = false;

	scene_open(&s, port);
	for (unsigned i = 0; i < 4; i++)
		waiting[i] = connected_from(&s, HOST);
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
	set_descriptors(3);
	turn(&s, 64);
	set_descriptors(before.rlim_cur);
	for (unsigned i = 0; i < 8 && !served; i++)
		served = is_served(&s, HOST);
	assert_true(served);
	for (unsigned i = 0; i < 4; i++)
		close(waiting[i]);
	scene_close(&s);
}

TEST(ports_outlive_a_want_of_descriptors)
{
	for (enum port port = 0; port < PORTS; port++)
		port_outlives_want(port);
}

/* Before authentication, a frame longer than any authentication message is rejected as soon as its
 * length is known. */
TEST(nothing_long_is_kept_before_the_proof)
{
	static const char head[] = {0, 1, 0, 0, 2};
	static struct scene s;
	ssize_t n;
	int fd;

	scene_open(&s, PORT_CLIENTS);
	fd = connected_from(&s, HOST);
	assert_int_equal(send(fd, head, sizeof head, MSG_NOSIGNAL), sizeof head);
	/* Expect the greeting, the rejection message and EOF. */
	while ((n = awaited(&s, fd, 512)) > 0)
		;
	assert_int_equal(n, 0);
	close(fd);
	scene_close(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(silent_strangers_keep_no_client_out),
	    cmocka_unit_test(silent_strangers_keep_nobody_from_epmd),
	    cmocka_unit_test(silent_strangers_keep_nobody_from_http),
	    cmocka_unit_test(newcomers_do_not_displace_each_other),
	    cmocka_unit_test(a_turn_takes_few_of_a_crowd),
	    cmocka_unit_test(nothing_long_is_kept_before_the_proof),
	    cmocka_unit_test(ports_outlive_a_want_of_descriptors),
	};

	return RUN_TESTS(tests);
}
