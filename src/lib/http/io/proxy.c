#include "lib/http/io/proxy.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/base/queue.h"
#include "lib/http/io/server.h"
#include "lib/net/socket.h"
#include "lib/net/tcp_request.h"

enum {
	CLIENT_BUCKETS = 256, /* hash buckets, keyed by connection ID */
	CHECK_REQUEST_MAX = 128,
	CHECK_RESPONSE_MAX = 4096, /* only the start of the response is examined */
	REJECTION_MAX = 16384,     /* bytes of a 503 that is kept for the client */
};

/* A client connection with a request in progress. */
struct client {
	struct http_proxy *proxy;
	struct queue link;
	uint64_t connection;
	struct buf request;
	struct tcp_request *backend_request; /* NULL while waiting to retry all backends */
	unsigned backend;                    /* index of the current backend */
	uint32_t tried;                      /* bitmask of the backends already tried */
	uint64_t start_ms;
	bool response_started;
	bool rejected;        /* the current backend is responding with 503 */
	struct buf rejection; /* the 503 of the last backend that was reached, or empty */
};

struct health_check {
	struct http_proxy *proxy;
	struct tcp_request *request; /* NULL if no check is in progress */
	struct buf response;
	bool keeps_requests;     /* result of the last check */
	unsigned stalled_checks; /* see balance_keeps_requests() */
	unsigned ticks;          /* timer ticks since the check started */
};

struct http_proxy {
	struct uv_loop_s *loop;
	struct http_proxy_config config;
	struct http_proxy_ops ops;
	struct http_server *http;
	uv_timer_t timer;
	struct balance balance;
	struct buf check_request; /* GET /readyz */
	struct health_check checks[BALANCE_SERVERS_MAX];
	struct queue clients[CLIENT_BUCKETS];
	uint64_t key_prefix; /* random prefix of generated idempotency keys */
	uint64_t requests;
	uint8_t read_buf[TCP_REQUEST_READ_MAX];
};

static int64_t now_us(void *arg)
{
	(void)arg;
	return (int64_t)(uv_hrtime() / 1000);
}

/* --- Request forwarding ---------------------------------------------------------------------- */

static void client_free(struct client *c)
{
	tcp_request_close(c->backend_request);
	buf_close(&c->request);
	buf_close(&c->rejection);
	queue_remove(&c->link);
	free(c);
}

static struct client *client_find(struct http_proxy *proxy, uint64_t connection)
{
	struct queue *clients = &proxy->clients[connection % CLIENT_BUCKETS];

	QUEUE_EACH (struct client, c, clients, link) {
		if (c->connection == connection)
			return c;
	}
	return NULL;
}

static void on_backend_data(void *arg, const uint8_t *bytes, size_t len);
static void on_backend_close(void *arg);

/* Send the request to the next backend. If all have been tried, the timer retries it later. */
static void try_next_backend(struct client *c)
{
	struct http_proxy *proxy = c->proxy;
	const struct tcp_request_ops ops = {.arg = c,
	                                    .on_data = on_backend_data,
	                                    .on_close = on_backend_close,
	                                    .read_buf = proxy->read_buf};

	do
		c->backend = balance_next_server(&proxy->balance, &c->tried);
	while (c->backend < proxy->balance.n_servers &&
	       tcp_request_start(proxy->loop, &proxy->config.backends[c->backend], &c->request,
	                         &ops, &c->backend_request) != ST_OK);
}

/* Close the connection of a failed attempt, and record whether it may have started the request. */
static void end_attempt(struct client *c)
{
	const bool connected = tcp_request_has_connected(c->backend_request);

	tcp_request_close(c->backend_request);
	c->backend_request = NULL;
	if (!connected)
		return;
	if (!c->rejected)
		buf_reset(&c->rejection); /* it may deny what this attempt did */
	if (!balance_was_not_dispatched(c->rejection.base, c->rejection.len))
		balance_mark_resend(&c->request);
	c->rejected = false;
}

static void send_own_error(struct http_proxy *proxy, uint64_t connection)
{
	const struct http_response unavailable = {.code = 503,
	                                          .content_type = "text/plain; charset=utf-8",
	                                          .body = proxy->config.unavailable_text,
	                                          .len = strlen(proxy->config.unavailable_text)};

	http_server_respond(proxy->http, connection, &unavailable);
}

static void send_unavailable(struct client *c)
{
	struct http_server *http = c->proxy->http;

	if (c->rejection.len > 0 && buf_status(&c->rejection) == ST_OK) {
		http_server_begin_passthrough(http, c->connection);
		(void)http_server_write(http, c->connection, c->rejection.base, c->rejection.len);
		http_server_end_stream(http, c->connection);
	} else {
		send_own_error(c->proxy, c->connection);
	}
	client_free(c);
}

static void on_backend_data(void *arg, const uint8_t *bytes, size_t len)
{
	struct client *c = arg;
	struct http_server *http = c->proxy->http;

	if (!c->response_started && !c->rejected && balance_should_retry(bytes, len)) {
		c->rejected = true;
		buf_reset(&c->rejection);
	}
	if (c->rejected) {
		buf_bytes(&c->rejection, bytes, len);
		return;
	}
	if (!c->response_started)
		http_server_begin_passthrough(http, c->connection);
	c->response_started = true;
	if (!http_server_write(http, c->connection, bytes, len))
		tcp_request_set_paused(c->backend_request, true);
}

static void on_backend_close(void *arg)
{
	struct client *c = arg;

	if (!c->response_started) {
		end_attempt(c);
		try_next_backend(c);
		return;
	}
	http_server_end_stream(c->proxy->http, c->connection);
	client_free(c);
}

static void on_headers(void *arg, uint64_t connection, const struct http_head *head,
                       struct http_request_limits *ret)
{
	(void)arg;
	(void)connection;
	(void)head;
	ret->body_max = HTTP_BODY_MAX;
	ret->long_running = true;
}

static void on_request(void *arg, uint64_t connection, const struct http_request *request)
{
	struct http_proxy *proxy = arg;
	struct client *c = xcalloc(1, sizeof *c);
	char key[40];

	c->proxy = proxy;
	c->connection = connection;
	c->start_ms = uv_now(proxy->loop);
	queue_push(&proxy->clients[connection % CLIENT_BUCKETS], &c->link);
	(void)snprintf(key, sizeof key, "%016" PRIx64 "-%" PRIu64, proxy->key_prefix,
	               proxy->requests++);
	buf_init(&c->rejection, REJECTION_MAX);
	buf_init(&c->request, HTTP_BODY_MAX + 2 * HTTP_HEAD_MAX);
	balance_encode_request(&c->request, request, key);
	if (buf_status(&c->request) == ST_OK)
		try_next_backend(c);
	else
		send_unavailable(c);
}

static void on_disconnect(void *arg, uint64_t connection)
{
	struct client *c = client_find(arg, connection);

	if (c != NULL)
		client_free(c);
}

static void on_drain(void *arg, uint64_t connection)
{
	struct client *c = client_find(arg, connection);

	if (c != NULL)
		tcp_request_set_paused(c->backend_request, false);
}

/* --- Health checks and retries --------------------------------------------------------------- */

/* Call visit for every client. The callback may free the client it is given. */
static void for_each_client(struct http_proxy *proxy,
                            void (*visit)(struct client *c, unsigned backend), unsigned backend)
{
	for (unsigned i = 0; i < CLIENT_BUCKETS; i++) {
		QUEUE_EACH (struct client, client, &proxy->clients[i], link)
			visit(client, backend);
	}
}

/* Detach the client from an unhealthy backend. Its request is retried transparently unless the
 * response has started, in which case the client must reconnect. */
static void fail_over_client(struct client *c, unsigned backend)
{
	if (c->backend_request != NULL && c->backend == backend)
		on_backend_close(c);
}

static void retry_waiting_client(struct client *c, unsigned backend)
{
	(void)backend;
	if (c->backend_request != NULL)
		return;
	if (uv_now(c->proxy->loop) - c->start_ms < c->proxy->config.retry_timeout_ms)
		try_next_backend(c);
	else
		send_unavailable(c);
}

static void health_check_finish(void *arg)
{
	struct health_check *check = arg;
	struct http_proxy *proxy = check->proxy;
	const unsigned backend = (unsigned)(check - proxy->checks);
	const bool healthy = balance_is_ready(check->response.base, check->response.len);
	const bool was_healthy = proxy->balance.healthy[backend];
	const bool kept_requests = check->keeps_requests;

	check->keeps_requests = balance_keeps_requests(check->response.base, check->response.len,
	                                               &check->stalled_checks);
	tcp_request_close(check->request);
	check->request = NULL;
	buf_close(&check->response);
	proxy->balance.healthy[backend] = healthy;
	if (kept_requests && !check->keeps_requests)
		for_each_client(proxy, fail_over_client, backend);
	if (healthy != was_healthy)
		proxy->ops.on_health_change(proxy->ops.arg, backend, healthy);
}

static void on_health_check_data(void *arg, const uint8_t *bytes, size_t len)
{
	struct health_check *check = arg;

	buf_bytes(&check->response, bytes, len);
}

static void health_check_start(struct health_check *check)
{
	struct http_proxy *proxy = check->proxy;
	const struct tcp_request_ops ops = {.arg = check,
	                                    .on_data = on_health_check_data,
	                                    .on_close = health_check_finish,
	                                    .read_buf = proxy->read_buf};

	check->ticks = 0;
	buf_init(&check->response, CHECK_RESPONSE_MAX);
	/* If no file descriptor is available, try again on the next tick. */
	if (tcp_request_start(proxy->loop, &proxy->config.backends[check - proxy->checks],
	                      &proxy->check_request, &ops, &check->request) != ST_OK)
		check->request = NULL;
}

static void on_timer(uv_timer_t *timer)
{
	struct http_proxy *proxy = timer->data;

	for (unsigned i = 0; i < proxy->balance.n_servers; i++) {
		struct health_check *check = &proxy->checks[i];

		if (check->request != NULL && ++check->ticks == HTTP_PROXY_CHECK_TIMEOUT_TICKS)
			health_check_finish(check);
		if (check->request == NULL)
			health_check_start(check);
	}
	for_each_client(proxy, retry_waiting_client, proxy->balance.n_servers);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

enum status http_proxy_open(struct uv_loop_s *loop, const struct http_proxy_config *config,
                            const struct http_proxy_ops *ops, struct http_proxy **ret)
{
	const struct http_server_config http = {.interface = config->interface,
	                                        .port = config->port,
	                                        .max_connections = HTTP_PROXY_CONNECTIONS_MAX,
	                                        .dedicated_loop = true};
	struct http_proxy *proxy = xcalloc(1, sizeof *proxy);
	const struct http_server_ops server_ops = {.arg = proxy,
	                                           .on_headers = on_headers,
	                                           .on_request = on_request,
	                                           .on_disconnect = on_disconnect,
	                                           .on_drain = on_drain,
	                                           .now_us = now_us};
	enum status st;

	assert(config->n_backends > 0 && config->n_backends <= BALANCE_SERVERS_MAX);
	net_socket_ignore_sigpipe();
	net_socket_random(&proxy->key_prefix, sizeof proxy->key_prefix);
	proxy->loop = loop;
	proxy->config = *config;
	proxy->ops = *ops;
	proxy->balance.n_servers = config->n_backends;
	buf_init(&proxy->check_request, CHECK_REQUEST_MAX);
	buf_printf(&proxy->check_request,
	           "GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
	for (unsigned i = 0; i < CLIENT_BUCKETS; i++)
		queue_init(&proxy->clients[i]);
	for (unsigned i = 0; i < config->n_backends; i++)
		proxy->checks[i].proxy = proxy;
	st = buf_status(&proxy->check_request);
	if (st == ST_OK)
		st = http_server_open(loop, &http, &server_ops, &proxy->http);
	if (st != ST_OK) {
		http_proxy_free(proxy);
		return st;
	}
	(void)uv_timer_init(loop, &proxy->timer);
	proxy->timer.data = proxy;
	(void)uv_timer_start(&proxy->timer, on_timer, 0, HTTP_PROXY_CHECK_INTERVAL_MS);
	*ret = proxy;
	return ST_OK;
}

static void discard_client(struct client *c, unsigned backend)
{
	(void)backend;
	client_free(c);
}

/* Nothing to do: the owner waits for the event loop to exit. */
static void on_http_closed(void *arg)
{
	(void)arg;
}

void http_proxy_close(struct http_proxy *proxy)
{
	uv_close((uv_handle_t *)&proxy->timer, NULL);
	for (unsigned i = 0; i < proxy->balance.n_servers; i++) {
		tcp_request_close(proxy->checks[i].request);
		buf_close(&proxy->checks[i].response);
	}
	for_each_client(proxy, discard_client, 0);
	http_server_close(proxy->http, on_http_closed, proxy);
}

void http_proxy_free(struct http_proxy *proxy)
{
	if (proxy == NULL)
		return;
	http_server_free(proxy->http);
	buf_close(&proxy->check_request);
	free(proxy);
}
