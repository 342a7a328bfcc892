#include "lib/http/io/fetch.h"

#include <stdio.h>
#include <string.h>

#include <uv.h>

static void keep_header(struct http_fetch *fetch, const char *name, const char *value, char *ret,
                        size_t size)
{
	const size_t len = strlen(value);

	if (len < size) {
		memcpy(ret, value, len + 1);
		return;
	}
	(void)snprintf(fetch->failure, sizeof fetch->failure,
	               "the %s header has %zu bytes; the limit is %zu", name, len, size - 1);
	fetch->complete = fetch->sent = true;
}

static void on_headers(struct http_pool_user *user, uint64_t request_id,
                       const struct http_client_head *head)
{
	struct http_fetch *fetch = CONTAINER_OF(user, struct http_fetch, user);

	(void)request_id;
	fetch->code = head->code;
	fetch->retry_after_ms = head->retry_after_ms;
	if (head->code == 401)
		keep_header(fetch, "WWW-Authenticate", head->challenge, fetch->challenge,
		            sizeof fetch->challenge);
	if (head->code / 100 == 3)
		keep_header(fetch, "Location", head->location, fetch->location,
		            sizeof fetch->location);
}

static void on_complete(struct http_pool_user *user, uint64_t request_id, const char *failure,
                        bool sent)
{
	struct http_fetch *fetch = CONTAINER_OF(user, struct http_fetch, user);

	(void)request_id;
	fetch->complete = true;
	fetch->sent = sent;
	if (failure != NULL)
		(void)snprintf(fetch->failure, sizeof fetch->failure, "%s", failure);
}

static void on_body(struct http_pool_user *user, uint64_t request_id, const void *bytes, size_t len)
{
	struct http_fetch *fetch = CONTAINER_OF(user, struct http_fetch, user);
	char failure[HTTP_FETCH_FAILURE_SIZE];

	buf_bytes(&fetch->body, bytes, len);
	if (buf_status(&fetch->body) == ST_OK)
		return;
	(void)snprintf(failure, sizeof failure, "the response is too large; the limit is %zu bytes",
	               fetch->body.max);
	on_complete(user, request_id, failure, true);
}

static void detach(struct http_fetch *fetch)
{
	if (fetch->user.pool != NULL)
		http_pool_detach(&fetch->user);
	fetch->user.pool = NULL;
}

static void on_process(struct http_pool_user *user)
{
	struct http_fetch *fetch = CONTAINER_OF(user, struct http_fetch, user);

	if (!fetch->complete)
		return;
	detach(fetch);
	fetch->on_done(fetch);
}

enum status http_fetch_start(struct http_fetch *fetch, struct http_pool *pool,
                             const struct http_client_request *request, size_t body_max,
                             void (*on_done)(struct http_fetch *fetch))
{
	static const struct http_pool_user_ops ops = {.on_headers = on_headers,
	                                              .on_body = on_body,
	                                              .on_complete = on_complete,
	                                              .on_process = on_process};
	struct http_client_request bounded = *request;

	http_fetch_close(fetch);
	*fetch = (struct http_fetch){.on_done = on_done};
	buf_init(&fetch->body, body_max);
	bounded.id = http_pool_attach(pool, &fetch->user, &ops) + 1;
	if (bounded.timeout_ms <= 0)
		bounded.timeout_ms = HTTP_FETCH_TIMEOUT_MS;
	http_pool_send(&fetch->user, &bounded);
	if (!fetch->complete)
		return ST_OK;
	detach(fetch);
	return ST_NOMEM;
}

void http_fetch_run_loop(bool (*advance)(struct uv_loop_s *loop, void *arg), void *arg)
{
	uv_loop_t loop;

	if (uv_loop_init(&loop) != 0) {
		(void)advance(NULL, arg);
		return;
	}
	while (advance(&loop, arg))
		(void)uv_run(&loop, UV_RUN_ONCE);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	(void)uv_loop_close(&loop);
}

void http_fetch_close(struct http_fetch *fetch)
{
	detach(fetch);
	buf_close(&fetch->body);
}
