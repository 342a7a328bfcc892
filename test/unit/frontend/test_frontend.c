/* Tests for the HTTP thread. Each request from a route to the replica completes exactly once, even
 * at shutdown. The replica itself serves probes as long as its event loop is running. */
#include "frontend/frontend.h"

#include <arpa/inet.h>
#include <assert.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "../replica/core_fixture.h"
#include "frontend/probes.h"
#include "testing.h"

enum { APPENDS = 10000, LOOKS = 10 };

/* Written by the HTTP thread, and read by the test only after that thread has exited. */
static struct state_call calls[APPENDS];
static unsigned told;

static void on_told(struct state_call *c, enum status st, const struct store_answer *answer)
{
	(void)c;
	(void)answer;
	assert(st != ST_OK);
	told++;
}

/* Route handler that queues APPENDS appends to one stream. Each waits for the previous one. */
static void append_all(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	struct http_answer done = {.code = 204};

	(void)q;
	for (unsigned i = 0; i < APPENDS; i++) {
		calls[i].done = on_told;
		state_append(frontend_state(f), &calls[i], 1, 0,
		             (struct bytes_view){(const uint8_t *)"x", 1});
	}
	frontend_answer(f, connection, &done);
}

static const struct route routes[] = {
    PROBE_ROUTES, {"/append", NULL, 1U << VERB_GET, {0}, append_all, NULL}, {.path = NULL}};

static atomic_int_fast64_t time_us;
static atomic_uint looks;

static int64_t now(void *arg)
{
	(void)arg;
	atomic_fetch_add(&looks, 1);
	return atomic_load(&time_us);
}

static uint64_t on_page(void *arg, uint32_t page, const uint8_t *bytes, size_t len, struct buf *ret)
{
	(void)arg;
	(void)page;
	(void)bytes;
	(void)len;
	buf_printf(ret, "fine\n");
	return 200;
}

static uint64_t on_page_alone(void *arg, uint32_t page, int64_t still_us, struct buf *ret)
{
	(void)arg;
	(void)page;
	(void)still_us;
	buf_printf(ret, "standing still\n");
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

struct scene {
	struct one one;
	struct state *state;
	struct frontend *frontend;
	uv_loop_t loop;
	uint16_t port;
};

static void scene_open(struct scene *s)
{
	const struct frontend_ops ops = {
	    .page = on_page, .page_alone = on_page_alone, .now_us = now, .wall_ms = now};
	const struct frontend_config config = {
	    .routes = routes,
	    .http = {.interface = "127.0.0.1", .port = free_port(), .connections = 8}};

	(void)open_one(&s->one);
	assert_int_equal(uv_loop_init(&s->loop), 0);
	assert_int_equal(state_new(s->one.core, 1, &s->state), ST_OK);
	assert_int_equal(frontend_open(&s->loop, &config, &ops, s->state, &s->frontend), ST_OK);
	s->port = config.http.port;
}

static void scene_close(struct scene *s)
{
	assert_true(frontend_close(s->frontend));
	assert_int_equal(uv_run(&s->loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&s->loop), 0);
	frontend_free(s->frontend);
	close_one(&s->one);
	state_free(s->state);
}

static int ask(const struct scene *s, const char *path)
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

static void hear(int fd, const char *wanted)
{
	char text[128];

	assert_true(recv(fd, text, sizeof text, 0) > (ssize_t)strlen(wanted));
	assert_memory_equal(text, wanted, strlen(wanted));
	close(fd);
}

static void await_looks(void)
{
	atomic_store(&looks, 0);
	while (atomic_load(&looks) < LOOKS)
		(void)sched_yield();
}

TEST(all_appends_that_wait_are_told_when_it_ends)
{
	struct scene s;

	scene_open(&s);
	hear(ask(&s, "/append"), "HTTP/1.1 204");
	scene_close(&s);
	assert_int_equal(told, APPENDS);
}

TEST(a_node_whose_loop_turns_answers_itself_however_long_it_takes)
{
	struct scene s;
	char byte;
	int fd;

	scene_open(&s);
	frontend_turned(s.frontend, INT64_MAX / 2);
	fd = ask(&s, "/readyz");
	await_looks();
	atomic_fetch_add(&time_us, (int64_t)1000 * MS);
	await_looks();
	while (recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) != 1)
		(void)uv_run(&s.loop, UV_RUN_NOWAIT);
	hear(fd, "HTTP/1.1 200");
	scene_close(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(all_appends_that_wait_are_told_when_it_ends),
	    cmocka_unit_test(a_node_whose_loop_turns_answers_itself_however_long_it_takes),
	};

	return RUN_TESTS(tests);
}
