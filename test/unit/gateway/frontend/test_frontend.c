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

enum { APPENDS = 10000, CLOCK_READS = 10, BACKLOG = 4000, SLOW_MESSAGE_US = 5000 };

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

static void notify_often(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	(void)q;
	for (unsigned i = 0; i < BACKLOG; i++)
		frontend_notify_node(f, TO_NODE_LOG, NULL, 0);
	frontend_respond(f, connection, &(struct http_response){.code = 204});
}

static const struct route routes[] = {
    PROBE_ROUTES,
    {"/notify", NULL, 1U << HTTP_METHOD_GET, {0}, notify_often, NULL},
    {"/append", NULL, 1U << HTTP_METHOD_GET, {0}, append_all, NULL},
    {.path = NULL}};

static atomic_int_fast64_t time_us;
static atomic_uint clock_reads;

static int64_t fake_clock(void *arg)
{
	(void)arg;
	atomic_fetch_add(&clock_reads, 1);
	return atomic_load(&time_us);
}

static atomic_bool messages_are_slow;
static atomic_uint slow_messages;
static bool queuing_alarm;

/* Use up a time slice. The real delay keeps the backlog from running out while the other thread
 * waits for a processor. */
static void process_slowly(void)
{
	if (!atomic_load(&messages_are_slow))
		return;
	atomic_fetch_add(&slow_messages, 1);
	atomic_fetch_add(&time_us, (int64_t)200 * MS);
	(void)usleep(SLOW_MESSAGE_US);
}

static void on_slow_notification(struct frontend_request *request)
{
	AUTO_BUF body = buf_with_limit(8);

	process_slowly();
	frontend_reply(request, ST_OK, &body);
}

static void on_node_request(void *arg, struct node_request *request)
{
	const struct frontend_alarm *change = request->payload;

	(void)arg;
	if (request->type == TO_NODE_LOG)
		process_slowly();
	if (request->type == TO_NODE_ALARM && change->alarm == ALARM_QUEUING)
		queuing_alarm = change->detail[0] != '\0';
	buf_printf(request->reply, "fine\n");
	request->code = 200;
}

static void echo_payload(struct frontend_request *request)
{
	AUTO_BUF body = buf_with_limit(8);

	buf_bytes(&body, request->payload, request->len);
	frontend_reply(request, ST_OK, &body);
}

static void echo_when_canceled(struct frontend_request *request)
{
	request->on_cancel = echo_payload;
}

#define ECHO_NOW           TO_FRONTEND_ACCESS_QUERY
#define ECHO_WHEN_CANCELED TO_FRONTEND_REVISION
#define SLOW               TO_FRONTEND_LOG_LEVEL

static const struct frontend_handler handlers[FRONTEND_REQUEST_TYPES] = {
    [SLOW] = {on_slow_notification, 0},
    [ECHO_NOW] = {echo_payload, 0},
    [ECHO_WHEN_CANCELED] = {echo_when_canceled, 0},
};

static uint64_t on_status_stalled(void *arg, enum node_request_type page, int64_t stall_us,
                                  struct buf *ret)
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
	const struct frontend_ops ops = {.on_request = on_node_request,
	                                 .render_fallback_page = on_status_stalled,
	                                 .now_us = fake_clock,
	                                 .wall_ms = fake_clock};
	const struct frontend_config config = {.routes = routes,
	                                       .handlers = handlers,
	                                       .http = {.interface = "127.0.0.1",
	                                                .port = free_port(),
	                                                .max_connections = 8,
	                                                .dedicated_loop = true}};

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

static void open_slow_fixture(struct fixture *s)
{
	fixture_open(s);
	frontend_replica_tick(s->frontend, INT64_MAX / 2);
	atomic_store(&slow_messages, 0);
	atomic_store(&messages_are_slow, true);
}

static void run_replica_briefly(struct fixture *s)
{
	(void)uv_run(&s->loop, UV_RUN_NOWAIT);
	(void)usleep(1000);
}

static void expect_probe_to_pass_backlog(struct fixture *s, const char *path)
{
	const int fd = send_get(s, path);
	char byte;

	while (recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) != 1)
		run_replica_briefly(s);
	expect_response(fd, "HTTP/1.1 200");
	assert_true(atomic_load(&slow_messages) < BACKLOG);
}

TEST(probe_passes_messages_to_the_replica)
{
	struct fixture s;

	open_slow_fixture(&s);
	expect_response(send_get(&s, "/notify"), "HTTP/1.1 204");
	expect_probe_to_pass_backlog(&s, "/readyz");
	atomic_store(&messages_are_slow, false);
	fixture_close(&s);
}

TEST(busy_http_thread_answers_probes_and_raises_an_alarm)
{
	struct fixture s;

	open_slow_fixture(&s);
	for (unsigned i = 0; i < BACKLOG; i++)
		frontend_send_notification(s.frontend, SLOW, NULL, 0);
	expect_probe_to_pass_backlog(&s, "/readyz");
	expect_probe_to_pass_backlog(&s, "/metrics");
	while (!queuing_alarm && atomic_load(&slow_messages) < BACKLOG)
		run_replica_briefly(&s);
	assert_true(queuing_alarm);
	atomic_store(&messages_are_slow, false);
	fixture_close(&s);
}

struct test_query {
	struct frontend_query query;
	unsigned replies;
	enum status st;
	char body[16];
};

static void record_reply(struct frontend_query *query, const struct frontend_reply *reply)
{
	struct test_query *q = CONTAINER_OF(query, struct test_query, query);

	q->replies++;
	q->st = reply->st;
	if (reply->body.len > 0)
		memcpy(q->body, reply->body.at, reply->body.len);
}

static void send_query(struct fixture *s, struct test_query *q, enum frontend_request_type type,
                       const char *text)
{
	q->query.on_reply = record_reply;
	frontend_send_query(s->frontend, &q->query, type, text, strlen(text));
}

static void expect_reply(struct fixture *s, struct test_query *q, enum status st, const char *body)
{
	while (q->replies == 0)
		(void)uv_run(&s->loop, UV_RUN_ONCE);
	assert_int_equal(q->replies, 1);
	assert_int_equal(q->st, st);
	assert_string_equal(q->body, body);
}

TEST(each_query_gets_its_own_reply_even_at_shutdown)
{
	struct test_query q[5] = {0};
	struct fixture s;

	fixture_open(&s);
	send_query(&s, &q[0], ECHO_WHEN_CANCELED, "zero");
	send_query(&s, &q[1], ECHO_WHEN_CANCELED, "one");
	frontend_send_notification(s.frontend, ECHO_NOW, "unread", 6);
	send_query(&s, &q[2], ECHO_NOW, "two");
	send_query(&s, &q[3], ECHO_NOW, "too long for the reply");
	frontend_cancel_query(s.frontend, &q[1].query);
	expect_reply(&s, &q[1], ST_OK, "one");
	expect_reply(&s, &q[2], ST_OK, "two");
	expect_reply(&s, &q[3], ST_NOMEM, "");
	frontend_close_queries(s.frontend);
	send_query(&s, &q[4], ECHO_NOW, "four");
	expect_reply(&s, &q[0], ST_CLOSED, "");
	expect_reply(&s, &q[4], ST_CLOSED, "");
	fixture_close(&s);
}

TEST(reply_after_the_timeout_is_dropped)
{
	struct test_query late = {.query.timeout_us = 1000};
	struct test_query patient = {0};
	struct fixture s;

	fixture_open(&s);
	send_query(&s, &late, ECHO_NOW, "late");
	send_query(&s, &patient, ECHO_NOW, "patient");
	frontend_replica_tick(s.frontend, INT64_MAX / 2);
	assert_int_equal(late.replies, 0);
	atomic_fetch_add(&time_us, 1000);
	frontend_replica_tick(s.frontend, INT64_MAX / 2);
	expect_reply(&s, &patient, ST_OK, "patient");
	expect_reply(&s, &late, ST_TIMEOUT, "");
	fixture_close(&s);
}
