#include "upstream/http_pool.h"

#include <stdlib.h>

enum { CONNECT_TIMEOUT_MS = 10000 /* in line with browsers and other clients */ };

struct http_pool {
	struct http_client *client;
	uint64_t attach_count; /* total ever attached; selects each user's request ID range */
	struct queue ready;    /* users with events to process */
};

static void mark_ready(struct http_pool_user *u)
{
	queue_remove(&u->ready_link);
	queue_push(&u->pool->ready, &u->ready_link);
}

static void on_headers(void *arg, uint64_t request_id, const struct http_client_head *headers)
{
	struct http_pool_user *u = arg;

	mark_ready(u);
	u->ops->on_headers(u, request_id, headers);
}

static void on_body(void *arg, uint64_t request_id, const void *bytes, size_t len)
{
	struct http_pool_user *u = arg;

	mark_ready(u);
	u->ops->on_body(u, request_id, bytes, len);
}

static void on_complete(void *arg, uint64_t request_id, const char *failure, bool sent)
{
	struct http_pool_user *u = arg;

	mark_ready(u);
	u->ops->on_complete(u, request_id, failure, sent);
}

static void process_ready_users(void *arg)
{
	struct http_pool *p = arg;
	struct queue *front;

	while ((front = queue_front(&p->ready)) != NULL) {
		struct http_pool_user *u = CONTAINER_OF(front, struct http_pool_user, ready_link);

		queue_remove(front);
		u->ops->on_process(u);
	}
}

enum status http_pool_open(struct uv_loop_s *loop, struct http_pool **ret)
{
	const struct http_client_config config = {.connect_timeout_ms = CONNECT_TIMEOUT_MS,
	                                          .multiplex = true,
	                                          .ca_file = getenv("SSL_CERT_FILE")};
	struct http_pool *p = calloc(1, sizeof *p);
	const struct http_client_ops ops = {.on_headers = on_headers,
	                                    .on_body = on_body,
	                                    .on_complete = on_complete,
	                                    .on_batch_end = process_ready_users,
	                                    .batch_arg = p};
	enum status st;

	if (p == NULL)
		return ST_NOMEM;
	queue_init(&p->ready);
	st = http_client_open(loop, &config, &ops, &p->client);
	if (st == ST_OK)
		*ret = p;
	else
		free(p);
	return st;
}

void http_pool_close(struct http_pool *p)
{
	if (p == NULL)
		return;
	http_client_close_gracefully(p->client);
	free(p);
}

uint64_t http_pool_attach(struct http_pool *p, struct http_pool_user *u,
                          const struct http_pool_user_ops *ops)
{
	u->ops = ops;
	u->pool = p;
	queue_init(&u->ready_link);
	return ++p->attach_count << 32;
}

void http_pool_detach(struct http_pool_user *u)
{
	queue_remove(&u->ready_link);
	http_client_cancel_by_arg(u->pool->client, u);
}

void http_pool_send(struct http_pool_user *u, const struct http_client_request *req)
{
	struct http_client_request request = *req;

	request.arg = u;
	if (http_client_send(u->pool->client, &request) != ST_OK)
		on_complete(u, req->id, status_text(ST_NOMEM), false);
}

void http_pool_send_oneway(struct http_pool *p, const struct http_client_request *req)
{
	struct http_client_request request = *req;

	request.arg = NULL;
	/* Best effort: the request is dropped if out of memory. */
	(void)!http_client_send(p->client, &request);
}

void http_pool_cancel(struct http_pool_user *u, uint64_t request_id)
{
	http_client_cancel(u->pool->client, request_id);
}

void http_pool_pause(struct http_pool_user *u, bool pause)
{
	http_client_pause(u->pool->client, u, pause);
}
