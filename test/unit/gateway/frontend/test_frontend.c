/* Tests for the HTTP thread. Each request from a route to the replica completes exactly once, even
 * at shutdown. The replica itself serves probes as long as its event loop is running. */
#include "gateway/frontend/frontend.h"

#include <arpa/inet.h>
#include <assert.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "../../replication/replica/core_fixture.h"
#include "gateway/frontend/probes.h"
#include "testing.h"

enum { APPENDS = 10000, CLOCK_READS = 10 };

/* Written by the HTTP thread, and read by the test only after that thread has exited. */
static struct state_write calls[APPENDS];
static unsigned n_completed;

static void on_append_done(struct state_write *c, enum status st, const struct store_reply *reply)
{
	(void)c;
	(void)reply;
	assert(st != ST_OK);
	n_completed++;
}

/* Route handler that queues APPENDS appends to one stream. Each waits for the previous one. */
static void append_all(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	struct http_response done = {.code = 204};

	(void)q;
	for (unsigned i = 0; i < APPENDS; i++) {
		calls[i].done = on_append_done;
		state_append(frontend_state(f), &calls[i], 1, 0,
		             (struct bytes_view){(const uint8_t *)"x", 1});
	}
	frontend_respond(f, connection, &done);
}

static const struct route routes[] = {
    PROBE_ROUTES, {"/append", NULL, 1U << HTTP_METHOD_GET, {0}, append_all, NULL}, {.path = NULL}};

static atomic_int_fast64_t time_us;
static atomic_uint clock_reads;

static int64_t fake_clock(void *arg)
{
	(void)arg;
	atomic_fetch_add(&clock_reads, 1);
	return atomic_load(&time_us);
}

static uint64_t on_status_query(void *arg, uint32_t page, const uint8_t *bytes, size_t len,
                                struct buf *ret)
{
	(void)arg;
	(void)page;
	(void)bytes;
	(void)len;
	buf_printf(ret, "fine\n");
	return 200;
}

static uint64_t on_status_stalled(void *arg, uint32_t page, int64_t stall_us, struct buf *ret)
{
	(void)arg;
	(void)page;
	(void)stall_us;
	buf_printf(ret, "stalled\n");
	return 503;
}

/* Return a currently unused loopback TCP port. */
static uint16_t free_port(void)
{
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
	const int fd = socket(AF_INET, SOCK_STREAM, 0);
	socklen_t len = sizeof a;

	assert_int_equal(bind(fd, (const struct sockaddr *)&a, sizeof a), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&a, &len), 0);
	close(fd);
	return ntohs(a.sin_port);
}

struct fixture {
	struct core_fixture replica;
	struct state *state;
	struct frontend *frontend;
	uv_loop_t loop;
	uint16_t port;
};

static void fixture_open(struct fixture *s)
{
	const struct frontend_ops ops = {.render_page = on_status_query,
	                                 .render_fallback_page = on_status_stalled,
	                                 .now_us = fake_clock,
	                                 .wall_ms = fake_clock};
	const struct frontend_config config = {
	    .routes = routes,
	    .http = {.interface = "127.0.0.1", .port = free_port(), .max_connections = 8}};

	(void)core_fixture_open(&s->replica);
	assert_int_equal(uv_loop_init(&s->loop), 0);
	assert_int_equal(state_new(s->replica.core, 1, &s->state), ST_OK);
	assert_int_equal(frontend_open(&s->loop, &config, &ops, s->state, &s->frontend), ST_OK);
	s->port = config.http.port;
}

static void fixture_close(struct fixture *s)
{
	assert_true(frontend_close(s->frontend));
	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&s->loop), 0);
	frontend_free(s->frontend);
	core_fixture_close(&s->replica);
	state_free(s->state);
}

static int send_get(const struct fixture *s, const char *path)
{
	const struct sockaddr_in a = {.sin_family = AF_INET,
	                              .sin_port = htons(s->port),
	                              .sin_addr = {htonl(INADDR_LOOPBACK)}};
	const int fd = socket(AF_INET, SOCK_STREAM, 0);
	char text[128];

	assert_int_equal(connect(fd, (const struct sockaddr *)&a, sizeof a), 0);
	(void)snprintf(text, sizeof text, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", path);
	assert_int_equal(send(fd, text, strlen(text), 0), strlen(text));
	return fd;
}

static void expect_response(int fd, const char *prefix)
{
	char text[128];

	assert_true(recv(fd, text, sizeof text, 0) > (ssize_t)strlen(prefix));
	assert_memory_equal(text, prefix, strlen(prefix));
	close(fd);
}

static void await_clock_reads(void)
{
	atomic_store(&clock_reads, 0);
	while (atomic_load(&clock_reads) < CLOCK_READS)
		(void)sched_yield();
}

TEST(pending_appends_complete_at_shutdown)
{
	struct fixture s;

	fixture_open(&s);
	expect_response(send_get(&s, "/append"), "HTTP/1.1 204");
	fixture_close(&s);
	assert_int_equal(n_completed, APPENDS);
}

TEST(probe_waits_for_slow_replica_that_is_not_stalled)
{
	struct fixture s;
	char byte;
	int fd;

	fixture_open(&s);
	frontend_replica_tick(s.frontend, INT64_MAX / 2);
	fd = send_get(&s, "/readyz");
	await_clock_reads();
	atomic_fetch_add(&time_us, (int64_t)1000 * MS);
	await_clock_reads();
	while (recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) != 1)
		(void)uv_run(&s.loop, UV_RUN_NOWAIT);
	expect_response(fd, "HTTP/1.1 200");
	fixture_close(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(pending_appends_complete_at_shutdown),
	    cmocka_unit_test(probe_waits_for_slow_replica_that_is_not_stalled),
	};

	return RUN_TESTS(tests);
}
