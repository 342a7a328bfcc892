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

#include "http/io/server.h"
#include "net/listener.h"
#include "testing.h"

enum {
	COST_US = 900, /* fake clock time that each request takes */
	FLOOD = 400,   /* number of pipelined requests in a flood */
	TURNS_MAX = 100000,
	GRACE_US = 1000 * PLACES_GRACE_MS, /* eviction grace period of a new connection */
	KEPT = 8,                          /* connection slots that are protected from eviction */
	PLACES = KEPT + HTTP_PLACES_LOANED,
};

static const char get[] = "GET /a HTTP/1.1\r\nHost: a\r\n\r\n";

/* An HTTP server with a fake clock, which advances by REQUEST_COST_US per request and otherwise
 * only when the test changes it. */
struct scene {
	uv_loop_t loop;
	uv_timer_t pulse;
	struct http_server *server;
	struct sockaddr_in address;
	int64_t now_us;
	unsigned answered;
	unsigned answered_before; /* value of requests at the last timer tick */
	unsigned most;            /* most requests handled between two timer ticks */
	unsigned gone;
	unsigned drained;
	uint64_t asked; /* connection ID of the last request left pending */
	bool closed;
};

static inline int64_t now_us(void *arg)
{
	return ((struct scene *)arg)->now_us;
}

/* Header callback of the test server. Marks all paths but /a as long-lived, which protects the
 * connection from eviction, and rejects /none with 404. Later, on_request() responds to /a
 * immediately and leaves /wait and /stream for the test to finish. */
static inline void on_head(void *arg, uint64_t connection, const struct http_head *head,
                           struct http_terms *ret)
{
	const struct http_answer no = {404, NULL, NULL, NULL, 0, 0, false};
	struct scene *s = arg;

	ret->body_max = 9;
	ret->is_long = !http_text_is(&head->path, "/a");
	if (http_text_is(&head->path, "/none"))
		http_server_answer(s->server, connection, &no);
}

static inline void on_request(void *arg, uint64_t connection, const struct http_request *request)
{
	const struct http_answer yes = {200, "text/plain", NULL, "yes\n", 4, 0, false};
	const struct http_answer stream = {200, NULL, NULL, ": hi\n", 5, 0, false};
	struct scene *s = arg;

	s->now_us += COST_US;
	s->answered++;
	if (http_text_is(&request->head.path, "/a")) {
		http_server_answer(s->server, connection, &yes);
		return;
	}
	s->asked = connection;
	if (http_text_is(&request->head.path, "/stream"))
		http_server_begin(s->server, connection, &stream);
}

static inline void on_gone(void *arg, uint64_t connection)
{
	struct scene *s = arg;

	assert_int_not_equal(connection, 0);
	s->gone++;
	/* Both calls must be harmless after a disconnect. */
	http_server_end(s->server, connection);
	assert_false(http_server_write(s->server, connection, "x", 1));
}

static inline void on_drained(void *arg, uint64_t connection)
{
	struct scene *s = arg;

	assert_int_equal(connection, s->asked);
	s->drained++;
}

static inline struct http_server_ops ops_of(struct scene *s)
{
	return (struct http_server_ops){s, on_head, on_request, on_gone, on_drained, now_us};
}

static inline void on_pulse(uv_timer_t *timer)
{
	struct scene *s = timer->data;
	const unsigned n = s->answered - s->answered_before;

	s->most = n > s->most ? n : s->most;
	s->answered_before = s->answered;
}

/* Set *address to the loopback address and a currently unused port. Its port must be 0 on entry. */
static inline void find_port(struct sockaddr_in *address)
{
	socklen_t len = sizeof *address;
	const int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_true(fd >= 0);
	address->sin_family = AF_INET;
	address->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(bind(fd, (const struct sockaddr *)address, sizeof *address), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)address, &len), 0);
	close(fd);
}

static inline void scene_open_at(struct scene *s, const char *interface)
{
	const struct http_server_ops ops = ops_of(s);
	struct http_server_config config = {.interface = interface, .connections = KEPT};

	memset(s, 0, sizeof *s);
	assert_int_equal(uv_loop_init(&s->loop), 0);
	assert_int_equal(uv_timer_init(&s->loop, &s->pulse), 0);
	s->pulse.data = s;
	assert_int_equal(uv_timer_start(&s->pulse, on_pulse, 1, 1), 0);
	find_port(&s->address);
	config.port = ntohs(s->address.sin_port);
	assert_int_equal(http_server_open(&s->loop, &config, &ops, &s->server), ST_OK);
}

static inline void scene_open(struct scene *s)
{
	scene_open_at(s, "127.0.0.1");
}

static inline void on_closed(void *arg)
{
	((struct scene *)arg)->closed = true;
}

static inline void scene_close(struct scene *s)
{
	http_server_close(s->server, on_closed, s);
	uv_close((uv_handle_t *)&s->pulse, NULL);
	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	assert_true(s->closed);
	http_server_free(s->server);
	assert_int_equal(uv_loop_close(&s->loop), 0);
}

/* Connect to the test server from a local IPv4 address, given in host byte order. Returns the
 * socket, which the caller closes. */
static inline int connected_from(const struct scene *s, in_addr_t address)
{
	const struct sockaddr_in from = {.sin_family = AF_INET,
	                                 .sin_addr = {.s_addr = htonl(address)}};
	const int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_true(fd >= 0);
	assert_int_equal(bind(fd, (const struct sockaddr *)&from, sizeof from), 0);
	assert_int_equal(connect(fd, (const struct sockaddr *)&s->address, sizeof s->address), 0);
	return fd;
}

static inline int connected(const struct scene *s)
{
	return connected_from(s, INADDR_LOOPBACK);
}

static inline void send_times(int fd, unsigned times)
{
	while (times-- > 0)
		assert_int_equal(send(fd, get, sizeof get - 1, MSG_NOSIGNAL), sizeof get - 1);
}

/* Return the number of 200 responses received on fd so far, without consuming them or blocking. */
static inline int answers(int fd)
{
	static char bytes[1 << 18];
	const ssize_t n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT | MSG_PEEK);
	int count = 0;

	for (ssize_t i = 0; i + 12 < n; i++)
		count += memcmp(bytes + i, "HTTP/1.1 200", 12) == 0;
	return count;
}

static inline void turn_until_asked(struct scene *s, unsigned wanted)
{
	for (unsigned i = 0; i < TURNS_MAX && s->answered < wanted; i++)
		uv_run(&s->loop, UV_RUN_ONCE);
	assert_true(s->answered >= wanted);
}

static inline void turn_until_answered(struct scene *s, int fd, int wanted)
{
	for (unsigned i = 0; i < TURNS_MAX && answers(fd) < wanted; i++)
		uv_run(&s->loop, UV_RUN_ONCE);
	assert_int_equal(answers(fd), wanted);
}

static inline uint64_t places(const struct scene *s)
{
	struct http_server_counts counts;

	http_server_counts(s->server, &counts);
	return counts.connections;
}

#endif
