/* HTTP transport for upstreams. It performs the network I/O for the sans-I/O state machine in
 * mcp/client/http.h. */
#include "upstream/transport.h"
#include "upstream/user_values.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/client/http.h"
#include "upstream/credentials.h"
#include "upstream/http_pool.h"
#include "upstream/internal.h"
#include "upstream/secrets.h"

enum { SESSION_DELETE_TIMEOUT_MS = 1000 /* short, because an undeleted session expires anyway */ };

struct http_transport {
	struct transport transport; /* must be first */
	struct http_pool_user user;
	struct transport_ops ops;
	const struct upstream *upstream;
	/* reference to the credentials configured for this URL */
	struct credentials *credentials;
	json_t *user_headers; /* reference to the result of user_values_of(), or NULL */
	struct mcp_http *http;
	struct buf headers;          /* buffer for request headers */
	struct budget_holder memory; /* incomplete responses */
	bool processing;
	bool closed; /* no more callbacks may run */
};

static int64_t now_ms(const struct http_transport *ht)
{
	return upstream_set_now_ms(ht->upstream->set);
}

/* --- HTTP pool callbacks --------------------------------------------------------------------- */

static void on_headers(struct http_pool_user *u, uint64_t request_id,
                       const struct http_client_head *h)
{
	const struct http_transport *ht = CONTAINER_OF(u, struct http_transport, user);
	const struct mcp_http_headers headers = {.status_code = h->code,
	                                         .content_type = h->type,
	                                         .session_id = h->session,
	                                         .location = h->location};

	mcp_http_on_headers(ht->http, now_ms(ht), request_id, &headers);
}

/* The failure is reported by the next process_actions(), on the next tick at the latest. */
static void on_evicted(struct budget_holder *h)
{
	struct http_transport *ht = CONTAINER_OF(h, struct http_transport, memory);

	mcp_http_shed(ht->http, PROVIDER_EVICTED_MESSAGE);
}

static void on_body(struct http_pool_user *u, uint64_t request_id, const void *bytes, size_t len)
{
	struct http_transport *ht = CONTAINER_OF(u, struct http_transport, user);

	mcp_http_on_body(ht->http, now_ms(ht), request_id, bytes, len);
	budget_set_group(&ht->memory, ht->ops.request_group(ht->ops.arg, 0));
	budget_hold(&ht->memory, mcp_http_buffered(ht->http));
}

static void on_complete(struct http_pool_user *u, uint64_t request_id, const char *failure,
                        bool sent)
{
	const struct http_transport *ht = CONTAINER_OF(u, struct http_transport, user);

	mcp_http_on_complete(ht->http, now_ms(ht), request_id, failure, sent);
}

/* --- State machine actions ------------------------------------------------------------------- */

/* Send a request. ht->headers already holds the credentials, and the request's own headers are
 * appended temporarily. */
static void send_request(struct http_transport *ht, const struct mcp_http_action *a)
{
	const size_t credentials_len = ht->headers.len;
	struct http_client_request req = {
	    .id = a->http_id,
	    .method = a->method,
	    .url = a->url,
	    .body = a->text,
	    .at_most_once = a->no_retry,
	};

	buf_printf(&ht->headers, "%s", a->headers);
	req.headers = buf_text(&ht->headers);
	if (req.headers != NULL)
		http_pool_send(&ht->user, &req);
	else
		mcp_http_on_complete(ht->http, now_ms(ht), a->http_id, status_text(ST_NOMEM),
		                     false);
	ht->headers.len = credentials_len;
}

static void fail_transport(struct http_transport *ht, const char *reason, uint64_t unexecuted_id)
{
	const struct transport_ops ops = ht->ops;
	char text[UPSTREAM_REASON_MAX];

	ht->closed = true;
	(void)snprintf(text, sizeof text, "%s", reason);
	ops.on_close(ops.arg, text, unexecuted_id);
}

/* Rebuild the credential headers. Returns the status of credentials_append_headers(). */
static enum status build_credentials(struct http_transport *ht, char reason[CREDENTIALS_REASON_MAX])
{
	const char *name;
	json_t *value;

	buf_reset(&ht->headers);
	json_object_foreach (ht->user_headers, name, value)
		buf_printf(&ht->headers, "%s: %s\n", name, json_string_value(value));
	return credentials_append_headers(ht->credentials, ht->user.pool, now_ms(ht), &ht->headers,
	                                  reason);
}

/* Requests are held while a token is pending, and the transport fails if none can be obtained. */
static void refresh_credentials(struct http_transport *ht)
{
	char reason[CREDENTIALS_REASON_MAX];
	const enum status st = build_credentials(ht, reason);

	mcp_http_set_paused(ht->http, st != ST_OK);
	if (st != ST_OK && st != ST_AGAIN)
		fail_transport(ht, st == ST_REFUSED ? reason : status_text(st), 0);
}

static void run_action(struct http_transport *ht, const struct mcp_http_action *a)
{
	switch (a->type) {
	case MCP_HTTP_MESSAGE:
		ht->ops.on_message(ht->ops.arg, &a->message);
		break;
	case MCP_HTTP_REQUEST_FAILED:
		ht->ops.on_request_failed(ht->ops.arg, a->request_id, a->reason, a->not_executed);
		break;
	case MCP_HTTP_START_REQUEST:
		send_request(ht, a);
		break;
	case MCP_HTTP_ABORT_REQUEST:
		http_pool_cancel(&ht->user, a->http_id);
		break;
	case MCP_HTTP_UNAUTHORIZED:
		credentials_invalidate(ht->credentials, now_ms(ht));
		refresh_credentials(ht);
		break;
	case MCP_HTTP_CLOSED:
		fail_transport(ht, a->reason, a->request_id);
		break;
	case MCP_HTTP_SESSION_EXPIRED:
	case MCP_HTTP_RECONNECTED:
		break; /* reported only for clusters */
	}
}

static void http_transport_free(struct http_transport *ht)
{
	budget_hold(&ht->memory, 0);
	http_pool_detach(&ht->user);
	mcp_http_free(ht->http);
	credentials_unref(ht->credentials);
	json_decref(ht->user_headers);
	buf_close(&ht->headers);
	free(ht);
}

static void process_actions(struct http_transport *ht)
{
	struct mcp_http_action a;

	if (ht->processing)
		return;
	ht->processing = true;
	refresh_credentials(ht);
	while (!ht->closed && mcp_http_next_action(ht->http, &a))
		run_action(ht, &a);
	ht->processing = false;
	if (ht->closed)
		http_transport_free(ht);
	else
		budget_hold(&ht->memory, mcp_http_buffered(ht->http));
}

static void on_process(struct http_pool_user *u)
{
	process_actions(CONTAINER_OF(u, struct http_transport, user));
}

/* --- Transport methods ----------------------------------------------------------------------- */

static void http_transport_send(struct transport *t, const struct mcp_outgoing *message)
{
	struct http_transport *ht = (struct http_transport *)t;

	mcp_http_send(ht->http, now_ms(ht), message);
	process_actions(ht);
}

static void http_transport_pause(struct transport *t, bool pause)
{
	http_pool_pause(&((struct http_transport *)t)->user, pause);
}

static void http_transport_tick(struct transport *t)
{
	struct http_transport *ht = (struct http_transport *)t;

	mcp_http_tick(ht->http, now_ms(ht));
	process_actions(ht);
}

static bool http_transport_has_state(const struct transport *t)
{
	return mcp_http_has_session(((const struct http_transport *)t)->http);
}

static json_t *build_delete_request(struct http_transport *ht)
{
	struct mcp_http_action a;

	if (buf_text(&ht->headers) == NULL || !mcp_http_delete_session(ht->http, &a))
		return NULL;
	return json_pack("{s:I, s:s, s:s+}", "id", (json_int_t)a.http_id, "url", a.url, "headers",
	                 buf_text(&ht->headers), a.headers);
}

void transport_http_send_delete(struct upstream_set *set, const json_t *request)
{
	const struct http_client_request req = {
	    .id = (uint64_t)json_integer_value(json_object_get(request, "id")),
	    .method = "DELETE",
	    .url = json_string_value(json_object_get(request, "url")),
	    .headers = json_string_value(json_object_get(request, "headers")),
	    .timeout_ms = SESSION_DELETE_TIMEOUT_MS,
	};

	if (request != NULL)
		http_pool_send_oneway(set->pool, &req);
}

static void http_transport_close(struct transport *t)
{
	struct http_transport *ht = (struct http_transport *)t;
	json_t *request = build_delete_request(ht);

	transport_http_send_delete(ht->upstream->set, request);
	json_decref(request);
	ht->closed = true;
	if (!ht->processing)
		http_transport_free(ht);
}

enum status transport_open_http(const struct instance *inst, const struct transport_ops *ops,
                                struct transport **ret, char *reason)
{
	static const struct transport_type type = {http_transport_send, http_transport_pause,
	                                           http_transport_tick, http_transport_has_state,
	                                           http_transport_close};
	static const struct http_pool_user_ops user = {on_headers, on_body, on_complete,
	                                               on_process};
	struct upstream *up = inst->upstream;
	struct http_transport *ht = calloc(1, sizeof *ht);
	enum status st = ht == NULL ? ST_NOMEM : ST_OK;

	if (st == ST_OK && up->set->pool == NULL)
		st = http_pool_open(up->set->loop, &up->set->pool);
	if (st == ST_OK) {
		const struct credentials_config *auth = credentials_config(up->credentials);
		const struct mcp_http_config config = {
		    .url = up->url,
		    .kind = up->kind,
		    .session = remote_session_get(inst),
		    .redact = secrets_redact_instance,
		    .redact_arg = inst,
		    .renews_token = auth->token_file != NULL || auth->token_url != NULL,
		    .http_id_base = http_pool_attach(up->set->pool, &ht->user, &user)};

		*ht = (struct http_transport){
		    .transport = {&type},
		    .user = ht->user,
		    .ops = *ops,
		    .upstream = up,
		    .memory = {.budget = up->set->ops.buffers, .evict = on_evicted},
		    .credentials = credentials_ref(up->credentials),
		    .user_headers = json_incref(user_values_of(inst))};
		buf_init(&ht->headers, SIZE_MAX);
		queue_init(&ht->user.ready_link);
		st = mcp_http_new(&config, now_ms(ht), &ht->http);
	}
	if (st == ST_OK) {
		*ret = &ht->transport;
		return ST_OK;
	}
	if (ht != NULL) {
		credentials_unref(ht->credentials);
		json_decref(ht->user_headers);
	}
	free(ht);
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", status_text(st));
	return st;
}

struct mcp_http *transport_http_state(const struct transport *t)
{
	return t->type->close == http_transport_close ? ((const struct http_transport *)t)->http
	                                              : NULL;
}

json_t *transport_http_prepare_delete(const struct instance *inst)
{
	static const struct transport_ops no_callbacks;
	char reason[UPSTREAM_REASON_MAX];
	struct transport *t = inst->transport;
	json_t *request = NULL;

	if (t == NULL && transport_open_http(inst, &no_callbacks, &t, reason) != ST_OK)
		return NULL;
	if (build_credentials((struct http_transport *)t, reason) == ST_OK)
		request = build_delete_request((struct http_transport *)t);
	if (t != inst->transport)
		http_transport_free((struct http_transport *)t);
	return request;
}
