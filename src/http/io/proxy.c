#include "http/io/proxy.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#include "base/queue.h"
#include "http/io/server.h"
#include "net/socket.h"
#include "net/tcp_request.h"

enum {
	CLIENTS = 256, /* hash buckets, keyed by connection ID */
	CHECK_QUESTION_MAX = 128,
	CHECK_ANSWER_MAX = 4096, /* only the start of the response is examined */
};

/* A client connection with a request in progress. */
struct client {
	struct balancer *balancer;
	struct queue link;
	uint64_t connection;
	struct buf request;
	struct errand *errand; /* NULL while waiting to retry all backends */
	unsigned server;       /* index of the current backend */
	uint32_t tried;        /* bitmask of the backends already tried */
	uint64_t since_ms;
	bool answered;
};

struct check {
	struct balancer *balancer;
	struct errand *errand; /* NULL if no check is in progress */
	struct buf answer;
	unsigned turns; /* timer ticks since the check started */
};

struct balancer {
	struct uv_loop_s *loop;
	struct balancer_config config;
	struct balancer_ops ops;
	struct http_server *http;
	uv_timer_t timer;
	struct balance balance;
	struct buf question; /* GET /readyz */
	struct check checks[BALANCE_SERVERS_MAX];
	struct queue clients[CLIENTS];
	uint64_t seed; /* random prefix of generated idempotency keys */
	uint64_t requests;
	uint8_t chunk[ERRAND_READ_MAX];
};

static int64_t now_us(void *arg)
{
	(void)arg;
	return (int64_t)(uv_hrtime() / 1000);
}

/* --- Request forwarding ---------------------------------------------------------------------- */

static void client_free(struct client *c)
{
	errand_drop(c->errand);
	buf_close(&c->request);
	queue_remove(&c->link);
	free(c);
}

static struct client *client_find(struct balancer *b, uint64_t connection)
{
	struct queue *clients = &b->clients[connection % CLIENTS];
	struct queue *after;
	struct queue *pos;

	QUEUE_EACH (pos, after, clients) {
		struct client *c = CONTAINER_OF(pos, struct client, link);

		if (c->connection == connection)
			return c;
	}
	return NULL;
}

static void on_came(void *arg, const uint8_t *bytes, size_t len);
static void on_over(void *arg);

/* Send the request to the next backend. If all have been tried, the timer retries it later. */
static void client_go(struct client *c)
{
	struct balancer *b = c->balancer;
	const struct errand_ops ops = {
	    .arg = c, .came = on_came, .over = on_over, .chunk = b->chunk};

	errand_drop(c->errand);
	c->errand = NULL;
	do
		c->server = balance_next(&b->balance, &c->tried);
	while (c->server < b->balance.n && errand_begin(b->loop, &b->config.servers[c->server],
	                                                &c->request, &ops, &c->errand) != ST_OK);
}

static void client_give_up(struct client *c)
{
	static const char text[] = "Service Unavailable: no server answers\n";
	static const struct http_answer nobody = {
	    .code = 503, .type = "text/plain; charset=utf-8", .body = text, .len = sizeof text - 1};

	http_server_answer(c->balancer->http, c->connection, &nobody);
	client_free(c);
}

static void on_came(void *arg, const uint8_t *bytes, size_t len)
{
	struct client *c = arg;
	struct http_server *http = c->balancer->http;

	if (!c->answered && balance_is_refusal(bytes, len)) {
		client_go(c);
		return;
	}
	if (!c->answered)
		http_server_pass(http, c->connection);
	c->answered = true;
	if (!http_server_write(http, c->connection, bytes, len))
		errand_pause(c->errand, true);
}

static void on_over(void *arg)
{
	struct client *c = arg;

	if (!c->answered) {
		client_go(c);
		return;
	}
	http_server_end(c->balancer->http, c->connection);
	client_free(c);
}

static void on_head(void *arg, uint64_t connection, const struct http_head *head,
                    struct http_terms *ret)
{
	(void)arg;
	(void)connection;
	(void)head;
	ret->body_max = HTTP_BODY_MAX;
	ret->is_long = true;
}

static void on_request(void *arg, uint64_t connection, const struct http_request *request)
{
	static const struct http_answer full = {.code = 503};
	struct balancer *b = arg;
	struct client *c = calloc(1, sizeof *c);
	char key[40];

	if (c == NULL) {
		http_server_answer(b->http, connection, &full);
		return;
	}
	c->balancer = b;
	c->connection = connection;
	c->since_ms = uv_now(b->loop);
	queue_push(&b->clients[connection % CLIENTS], &c->link);
	(void)snprintf(key, sizeof key, "%016" PRIx64 "-%" PRIu64, b->seed, b->requests++);
	buf_init(&c->request, HTTP_BODY_MAX + 2 * HTTP_HEAD_MAX);
	balance_request_put(&c->request, request, key);
	if (buf_status(&c->request) == ST_OK)
		client_go(c);
	else
		client_give_up(c);
}

static void on_gone(void *arg, uint64_t connection)
{
	struct client *c = client_find(arg, connection);

	if (c != NULL)
		client_free(c);
}

static void on_drained(void *arg, uint64_t connection)
{
	struct client *c = client_find(arg, connection);

	if (c != NULL)
		errand_pause(c->errand, false);
}

/* --- Health checks and retries --------------------------------------------------------------- */

/* Call visit for every client. The callback may free the client it is given. */
static void each_client(struct balancer *b, void (*act)(struct client *c, unsigned server),
                        unsigned server)
{
	struct queue *after;
	struct queue *pos;

	for (unsigned i = 0; i < CLIENTS; i++) {
		QUEUE_EACH (pos, after, &b->clients[i])
			act(CONTAINER_OF(pos, struct client, link), server);
	}
}

/* Detach the client from an unhealthy backend. Its request is retried transparently unless the
 * response has started, in which case the client must reconnect. */
static void leave(struct client *c, unsigned server)
{
	if (c->errand != NULL && c->server == server)
		on_over(c);
}

static void go_on(struct client *c, unsigned server)
{
	(void)server;
	if (c->errand != NULL)
		return;
	if (uv_now(c->balancer->loop) - c->since_ms < BALANCER_PATIENCE_MS)
		client_go(c);
	else
		client_give_up(c);
}

static void check_over(void *arg)
{
	struct check *k = arg;
	struct balancer *b = k->balancer;
	const unsigned server = (unsigned)(k - b->checks);
	const bool serves = balance_is_ready(k->answer.base, k->answer.len);

	errand_drop(k->errand);
	k->errand = NULL;
	buf_close(&k->answer);
	if (serves == b->balance.serves[server])
		return;
	b->balance.serves[server] = serves;
	if (!serves)
		each_client(b, leave, server);
	b->ops.changed(b->ops.arg, server, serves);
}

static void check_came(void *arg, const uint8_t *bytes, size_t len)
{
	struct check *k = arg;

	buf_bytes(&k->answer, bytes, len);
}

static void check_begin(struct check *k)
{
	struct balancer *b = k->balancer;
	const struct errand_ops ops = {
	    .arg = k, .came = check_came, .over = check_over, .chunk = b->chunk};

	k->turns = 0;
	buf_init(&k->answer, CHECK_ANSWER_MAX);
	/* If no file descriptor is available, try again on the next tick. */
	if (errand_begin(b->loop, &b->config.servers[k - b->checks], &b->question, &ops,
	                 &k->errand) != ST_OK)
		k->errand = NULL;
}

static void on_timer(uv_timer_t *timer)
{
	struct balancer *b = timer->data;

	for (unsigned i = 0; i < b->balance.n; i++) {
		struct check *k = &b->checks[i];

		if (k->errand != NULL && ++k->turns == BALANCER_SILENCE_CHECKS)
			check_over(k);
		if (k->errand == NULL)
			check_begin(k);
	}
	each_client(b, go_on, b->balance.n);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

enum status balancer_open(struct uv_loop_s *loop, const struct balancer_config *config,
                          const struct balancer_ops *ops, struct balancer **ret)
{
	const struct http_server_config http = {.interface = config->interface,
	                                        .port = config->port,
	                                        .connections = BALANCER_CONNECTIONS_MAX,
	                                        .alone = true};
	struct balancer *b = calloc(1, sizeof *b);
	const struct http_server_ops serve = {.arg = b,
	                                      .head = on_head,
	                                      .request = on_request,
	                                      .gone = on_gone,
	                                      .drained = on_drained,
	                                      .now_us = now_us};
	enum status st;

	assert(config->n_servers > 0 && config->n_servers <= BALANCE_SERVERS_MAX);
	if (b == NULL)
		return ST_NOMEM;
	net_socket_no_sigpipe();
	net_socket_random(&b->seed, sizeof b->seed);
	b->loop = loop;
	b->config = *config;
	b->ops = *ops;
	b->balance.n = config->n_servers;
	buf_init(&b->question, CHECK_QUESTION_MAX);
	buf_printf(&b->question,
	           "GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
	for (unsigned i = 0; i < CLIENTS; i++)
		queue_init(&b->clients[i]);
	for (unsigned i = 0; i < config->n_servers; i++)
		b->checks[i].balancer = b;
	st = buf_status(&b->question);
	if (st == ST_OK)
		st = http_server_open(loop, &http, &serve, &b->http);
	if (st != ST_OK) {
		balancer_free(b);
		return st;
	}
	(void)uv_timer_init(loop, &b->timer);
	b->timer.data = b;
	(void)uv_timer_start(&b->timer, on_timer, 0, BALANCER_CHECK_MS);
	*ret = b;
	return ST_OK;
}

static void drop(struct client *c, unsigned server)
{
	(void)server;
	client_free(c);
}

/* Nothing to do: the owner waits for the event loop to exit. */
static void on_http_closed(void *arg)
{
	(void)arg;
}

void balancer_close(struct balancer *b)
{
	uv_close((uv_handle_t *)&b->timer, NULL);
	for (unsigned i = 0; i < b->balance.n; i++) {
		errand_drop(b->checks[i].errand);
		buf_close(&b->checks[i].answer);
	}
	each_client(b, drop, 0);
	http_server_close(b->http, on_http_closed, b);
}

void balancer_free(struct balancer *b)
{
	if (b == NULL)
		return;
	http_server_free(b->http);
	buf_close(&b->question);
	free(b);
}
