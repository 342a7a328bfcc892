#include "upstream/http_pool.h"

#include <stdlib.h>

enum { CONNECT_MS = 10000 /* in line with browsers and other clients */ };

struct http_pool {
	struct http_client *client;
	uint64_t users;     /* total ever attached; selects each user's request ID range */
	struct queue awake; /* users with events to process */
};

static void wake(struct http_user *u)
{
	queue_remove(&u->awake);
	queue_push(&u->pool->awake, &u->awake);
}

static void on_head(void *arg, uint64_t exchange, const struct http_client_head *head)
{
	struct http_user *u = arg;

	wake(u);
	u->ops->head(u, exchange, head);
}

static void on_body(void *arg, uint64_t exchange, const void *bytes, size_t len)
{
	struct http_user *u = arg;

	wake(u);
	u->ops->body(u, exchange, bytes, len);
}

static void on_over(void *arg, uint64_t exchange, const char *failure, bool sent)
{
	struct http_user *u = arg;

	wake(u);
	u->ops->over(u, exchange, failure, sent);
}

static void on_told(void *arg)
{
	struct http_pool *p = arg;
	struct queue *front;

	while ((front = queue_front(&p->awake)) != NULL) {
		struct http_user *u = CONTAINER_OF(front, struct http_user, awake);

		queue_remove(front);
		u->ops->turn(u);
	}
}

enum status http_pool_open(struct uv_loop_s *loop, struct http_pool **ret)
{
	const struct http_client_config config = {
	    .connect_ms = CONNECT_MS, .shares = true, .authorities = getenv("SSL_CERT_FILE")};
	struct http_pool *p = calloc(1, sizeof *p);
	const struct http_client_ops ops = {
	    .head = on_head, .body = on_body, .over = on_over, .told = on_told, .all = p};
	enum status st;

	if (p == NULL)
		return ST_NOMEM;
	queue_init(&p->awake);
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
	http_client_finish(p->client);
	free(p);
}

uint64_t http_pool_enter(struct http_pool *p, struct http_user *u, const struct http_user_ops *ops)
{
	u->ops = ops;
	u->pool = p;
	queue_init(&u->awake);
	return ++p->users << 32;
}

void http_pool_leave(struct http_user *u)
{
	queue_remove(&u->awake);
	http_client_forget(u->pool->client, u);
}

void http_pool_ask(struct http_user *u, const struct http_client_request *q)
{
	struct http_client_request request = *q;

	request.arg = u;
	if (http_client_ask(u->pool->client, &request) != ST_OK)
		on_over(u, q->exchange, status_text(ST_NOMEM), false);
}

void http_pool_tell(struct http_pool *p, const struct http_client_request *q)
{
	struct http_client_request request = *q;

	request.arg = NULL;
	/* Best effort: the request is dropped if out of memory. */
	(void)!http_client_ask(p->client, &request);
}

void http_pool_drop(struct http_user *u, uint64_t exchange)
{
	http_client_drop(u->pool->client, exchange);
}

void http_pool_pause(struct http_user *u, bool pause)
{
	http_client_pause(u->pool->client, u, pause);
}
