#include "lib/http/io/pool.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"

enum { CONNECT_TIMEOUT_MS = 10000 /* in line with browsers and other clients */ };

struct http_pool {
	struct http_client *client;
	uint64_t attach_count; /* total ever attached; selects each user's request ID range */
	struct queue ready;    /* users with events to process */
};

static void mark_ready(struct http_pool_user *user)
{
	queue_remove(&user->ready_link);
	queue_push(&user->pool->ready, &user->ready_link);
}

static void on_headers(void *arg, uint64_t request_id, const struct http_client_head *headers)
{
	struct http_pool_user *user = arg;

	mark_ready(user);
	user->ops->on_headers(user, request_id, headers);
}

static void on_body(void *arg, uint64_t request_id, const void *bytes, size_t len)
{
	struct http_pool_user *user = arg;

	mark_ready(user);
	user->ops->on_body(user, request_id, bytes, len);
}

static void on_complete(void *arg, uint64_t request_id, const char *failure, bool sent)
{
	struct http_pool_user *user = arg;
	char text[256];

	if (failure != NULL && (strstr(failure, "self-signed certificate") != NULL ||
	                        strstr(failure, "unable to get local issuer") != NULL)) {
		(void)snprintf(text, sizeof text,
		               "%.160s; for a private CA, set SSL_CERT_FILE on the node", failure);
		failure = text;
	}
	mark_ready(user);
	user->ops->on_complete(user, request_id, failure, sent);
}

static void process_ready_users(void *arg)
{
	struct http_pool *pool = arg;
	struct http_pool_user *user;

	while ((user = QUEUE_FIRST(struct http_pool_user, &pool->ready, ready_link)) != NULL) {
		queue_remove(&user->ready_link);
		user->ops->on_process(user);
	}
}

enum status http_pool_open(struct uv_loop_s *loop, struct http_pool **ret)
{
	const struct http_client_config config = {.connect_timeout_ms = CONNECT_TIMEOUT_MS,
	                                          .multiplex = true};
	struct http_pool *pool = xcalloc(1, sizeof *pool);
	const struct http_client_ops ops = {.on_headers = on_headers,
	                                    .on_body = on_body,
	                                    .on_complete = on_complete,
	                                    .on_batch_end = process_ready_users,
	                                    .batch_arg = pool};
	enum status st;

	queue_init(&pool->ready);
	st = http_client_open(loop, &config, &ops, &pool->client);
	if (st == ST_OK)
		*ret = pool;
	else
		free(pool);
	return st;
}

void http_pool_close(struct http_pool *pool)
{
	if (pool == NULL)
		return;
	http_client_close_gracefully(pool->client);
	free(pool);
}

uint64_t http_pool_attach(struct http_pool *pool, struct http_pool_user *user,
                          const struct http_pool_user_ops *ops)
{
	user->ops = ops;
	user->pool = pool;
	queue_init(&user->ready_link);
	return ++pool->attach_count << 32;
}

void http_pool_detach(struct http_pool_user *user)
{
	queue_remove(&user->ready_link);
	http_client_cancel_by_arg(user->pool->client, user);
}

void http_pool_send(struct http_pool_user *user, const struct http_client_request *req)
{
	struct http_client_request request = *req;

	request.arg = user;
	if (http_client_send(user->pool->client, &request) != ST_OK)
		on_complete(user, req->id, status_text(ST_NOMEM), false);
}

void http_pool_send_oneway(struct http_pool *pool, const struct http_client_request *req)
{
	struct http_client_request request = *req;

	request.arg = NULL;
	/* Best effort: the request is dropped if out of memory. */
	(void)!http_client_send(pool->client, &request);
}

void http_pool_cancel(struct http_pool_user *user, uint64_t request_id)
{
	http_client_cancel(user->pool->client, request_id);
}

void http_pool_pause(struct http_pool_user *user, bool pause)
{
	http_client_pause(user->pool->client, user, pause);
}
