#include "mcp/client/client.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/backoff.h"
#include "lib/base/buf.h"
#include "lib/base/json_text.h"
#include "lib/base/queue.h"
#include "mcp/capabilities.h"
#include "mcp/client/internal.h"
#include "mcp/client/lists.h"
#include "mcp/client/malformed.h"
#include "mcp/footprint.h"
#include "mcp/jsonrpc.h"
#include "mcp/note.h"

/* A message waiting to be sent. It owns everything that `message` points to. */
struct queued_message {
	struct queue link;
	struct mcp_outgoing message;
	char method[RPC_METHOD_MAX + 1];
	struct buf text;
	char *headers;
};

/* An event waiting to be returned by mcp_client_next_event(). */
struct queued_event {
	struct queue link;
	struct mcp_client_event event; /* event.value is owned */
};

/* Request the first page of each list that is due. */
static void client_fetch_lists(struct mcp_client *c, int64_t now_ms);
/* Handle one page of a list, then request the next or emit CLIENT_EV_LISTS. `result` is NULL if the
 * request failed. */
static void client_handle_list_page(struct mcp_client *c, int64_t now_ms, struct mcp_list *list,
                                    const json_t *result, const json_t *error);

/* --- Events ---------------------------------------------------------------------------------- */

struct mcp_client_event *client_emit_event(struct mcp_client *c, enum mcp_client_event_type type,
                                           json_t *value)
{
	struct queued_event *e = xcalloc(1, sizeof *e);

	e->event.type = type;
	e->event.origin = c->origin;
	e->event.value = value;
	queue_push(&c->events, &e->link);
	return &e->event;
}

static void event_free(struct queued_event *e)
{
	if (e == NULL)
		return;
	json_decref(e->event.value);
	free(e);
}

void client_fail(struct mcp_client *c, const char *prefix, const char *reason)
{
	char excerpt[MCP_CLIENT_REASON_MAX];

	if (c->state == CLIENT_FAILED)
		return;
	c->state = CLIENT_FAILED;
	redact_excerpt(c->config.redact, c->config.redact_arg, reason, strlen(reason), excerpt,
	               sizeof excerpt);
	(void)snprintf(client_emit_event(c, CLIENT_EV_FAILED, NULL)->reason, MCP_CLIENT_REASON_MAX,
	               "%s%.*s", prefix, (int)(sizeof excerpt - 1 - strlen(prefix)), excerpt);
}

void mcp_client_fail(struct mcp_client *c, const char *reason)
{
	client_fail(c, "", reason);
}

static void queued_message_free(struct queued_message *m)
{
	if (m == NULL)
		return;
	json_decref(m->message.rpc.id);
	json_decref(m->message.rpc.params);
	buf_close(&m->text);
	free(m->headers);
	free(m);
}

/* Queue the message in `text`, whose memory this takes over. `message` supplies the other fields
 * and is copied. If the buffer has failed, the message is dropped and the request times out. */
static void client_send(struct mcp_client *c, const struct mcp_outgoing *message, struct buf *text)
{
	struct queued_message *m;

	buf_u8(text, '\n');
	if (buf_status(text) != ST_OK) {
		buf_close(text);
		return;
	}
	m = xcalloc(1, sizeof *m);
	m->message = *message;
	m->text = *text;
	m->message.text = buf_view(&m->text);
	json_incref(message->rpc.id);
	json_incref(message->rpc.params);
	if (message->rpc.method != NULL) {
		(void)snprintf(m->method, sizeof m->method, "%s", message->rpc.method);
		m->message.rpc.method = m->method;
	}
	if (message->headers != NULL)
		m->message.headers = m->headers = xstrdup(message->headers);
	queue_push(&c->outgoing, &m->link);
}

/* Queue the response in `text`, whose memory this takes over. */
static void client_send_response(struct mcp_client *c, struct buf *text)
{
	client_send(c, &(struct mcp_outgoing){.rpc.kind = RPC_RESPONSE}, text);
}

bool mcp_client_next_event(struct mcp_client *c, struct mcp_client_event *ret)
{
	struct queued_event *front = QUEUE_FIRST(struct queued_event, &c->events, link);

	event_free(c->current_event);
	c->current_event = NULL;
	queued_message_free(c->sending);
	c->sending = NULL;
	if (!queue_empty(&c->outgoing)) {
		c->sending = CONTAINER_OF(queue_front(&c->outgoing), struct queued_message, link);
		queue_remove(&c->sending->link);
		*ret = (struct mcp_client_event){.type = CLIENT_EV_SEND,
		                                 .message = &c->sending->message};
		return true;
	}
	if (front == NULL)
		return false;
	queue_remove(&front->link);
	/* A batch can finish all lists at once, but only one is decoded at a time. */
	if (front->event.type == CLIENT_EV_LISTS)
		mcp_lists_expand(front->event.value);
	c->current_event = front;
	*ret = c->current_event->event;
	return true;
}

/* --- Outgoing requests ----------------------------------------------------------------------- */

void client_write_request(struct mcp_client *c, struct request *r, json_t *params)
{
	const struct mcp_outgoing message = {.rpc = {.kind = RPC_REQUEST,
	                                             .method = r->method,
	                                             .id = json_integer((json_int_t)r->id),
	                                             .params = params},
	                                     .request_id = r->id,
	                                     .read_only = r->read_only,
	                                     .is_extension = r->is_extension,
	                                     .headers = r->headers};
	struct buf text = buf_with_limit(SIZE_MAX);

	buf_printf(&text,
	           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"%s\",\"params\":", r->id,
	           r->method);
	rpc_put_value(&text, params);
	buf_u8(&text, '}');
	client_send(c, &message, &text);
	json_decref(message.rpc.id);
}

/* The request's pending input requests are discarded with it. */
void client_free_request(struct mcp_client *c, struct request *r)
{
	for (size_t i = 0; i < c->input_slots; i++) {
		struct client_input_request *q = &c->input_requests[i];

		if (q->handle == 0 || q->request != r)
			continue;
		free(q->name);
		*q = (struct client_input_request){0};
	}
	queue_remove(&r->link);
	client_task_close(c, r);
	free(r->method);
	free(r->rejection);
	free(r->subscription_uri);
	free(r->headers);
	json_decref(r->params);
	json_decref(r->input_responses);
	json_decref(r->state);
	json_decref(r->capabilities);
	free(r);
}

static void send_first_attempt(struct mcp_client *c, struct request *r)
{
	r->sessionless = r->kind == REQUEST_PROBE || client_sessionless_applies(c, r->generation);
	if (r->capabilities != NULL && (r->sessionless || c->config.has_several_clients))
		(void)json_object_set(json_object_get(r->params, "_meta"),
		                      MCP_META("clientCapabilities"), r->capabilities);
	if (r->sessionless)
		client_sessionless_add_meta(c, r->params);
	if (r->sessionless && r->input_responses != NULL)
		(void)json_object_set(r->params, "inputResponses", r->input_responses);
	client_task_prepare(r);
	client_write_request(c, r, r->params);
	if (r->sessionless)
		return; /* keep params, as the request may be resent with input responses */
	json_decref(r->params);
	r->params = NULL;
}

bool client_request_is_unsent(const struct mcp_client *c, const struct request *r)
{
	return r->kind == REQUEST_CALL && c->state == CLIENT_INITIALIZING;
}

uint64_t client_start_call(struct mcp_client *c, enum request_kind kind,
                           const struct mcp_client_call *call)
{
	struct request *r = xcalloc(1, sizeof *r);

	r->id = r->handle = ++c->last_id;
	r->kind = kind;
	r->deadline_ms = call->deadline_ms;
	r->method = xstrdup(call->method);
	r->params = call->params;
	r->headers = call->headers == NULL ? NULL : xstrdup(call->headers);
	r->read_only = call->read_only;
	r->is_extension = call->is_extension;
	r->session_based = call->session_based;
	r->task.options = json_incref(call->task_options);
	r->task.accepted = call->accepts_task;
	r->generation = call->generation;
	r->input_responses = json_incref(call->input_responses);
	if (call->capabilities != NULL)
		r->capabilities = mcp_client_capabilities(&c->config, call->capabilities);
	queue_push(&c->requests, &r->link);
	if (!client_request_is_unsent(c, r))
		send_first_attempt(c, r);
	return r->handle;
}

uint64_t client_start_request(struct mcp_client *c, enum request_kind kind, const char *method,
                              json_t *params, int64_t deadline_ms)
{
	const struct mcp_client_call call = {.method = method,
	                                     .params = params,
	                                     .deadline_ms = deadline_ms,
	                                     .generation = kind == REQUEST_LISTEN
	                                                       ? MCP_GENERATION_SESSIONLESS
	                                                       : MCP_GENERATION_SESSION};

	return client_start_call(c, kind, &call);
}

void client_notify(struct mcp_client *c, const char *method, json_t *params)
{
	const struct mcp_outgoing message = {
	    .rpc = {.kind = RPC_NOTIFICATION, .method = method, .params = params}};
	struct buf text = buf_with_limit(SIZE_MAX);

	rpc_put_request(&text, NULL, method, json_incref(params));
	json_decref(c->last_notification_params);
	c->last_notification_params = json_incref(params);
	c->last_notification = method;
	c->recent_notifications++;
	c->last_id_before_notification = c->last_id;
	client_send(c, &message, &text);
	json_decref(params);
}

struct request *client_find_request(struct mcp_client *c, uint64_t handle)
{
	QUEUE_EACH (struct request, r, &c->requests, link) {
		if (r->handle == handle)
			return r;
	}
	return NULL;
}

struct request *client_find_request_by_id(struct mcp_client *c, uint64_t id)
{
	QUEUE_EACH (struct request, r, &c->requests, link) {
		if (r->id == id && !client_request_is_unsent(c, r))
			return r;
	}
	return NULL;
}

static size_t count_calls(const struct mcp_client *c)
{
	size_t calls = 0;

	QUEUE_EACH (struct request, request, &c->requests, link)
		calls += request->kind == REQUEST_CALL;
	return calls;
}

bool client_has_pending_call(const struct mcp_client *c)
{
	return count_calls(c) > 0;
}

uint64_t mcp_client_call(struct mcp_client *c, const struct mcp_client_call *call)
{
	json_t *params = call->params;
	json_t *meta = json_object_get(params, "_meta");

	if (meta == NULL) {
		meta = json_object();
		(void)json_object_set_new(params, "_meta", meta);
	}
	/* Use the handle that the request is about to be assigned as its progress token. */
	(void)json_object_set_new(meta, "progressToken", json_integer((json_int_t)c->last_id + 1));
	return client_start_call(c, REQUEST_CALL, call);
}

uint64_t mcp_client_request(struct mcp_client *c, const char *method, json_t *params,
                            int64_t deadline_ms)
{
	const struct mcp_client_call call = {.method = method,
	                                     .params = params,
	                                     .deadline_ms = deadline_ms,
	                                     .generation = MCP_GENERATION_ANY};

	return mcp_client_call(c, &call);
}

static void cancel_request(struct mcp_client *c, struct request *r)
{
	if (c->state == CLIENT_READY && client_task_is_in_flight(r))
		client_notify(c, "notifications/cancelled",
		              json_pack("{s:I}", "requestId", (json_int_t)r->id));
	client_free_request(c, r);
}

void mcp_client_cancel(struct mcp_client *c, uint64_t request)
{
	struct request *r = client_find_request(c, request);

	if (r != NULL && !client_task_defer_cancellation(c, r))
		cancel_request(c, r);
}

void mcp_client_set_subscription(struct mcp_client *c, const char *uri, bool subscribe,
                                 int64_t deadline_ms)
{
	if (subscribe)
		(void)json_object_set_new(c->subscriptions, uri, json_true());
	else
		(void)json_object_del(c->subscriptions, uri);
	if (!client_sessionless_applies(c, MCP_GENERATION_ANY)) {
		/* Ignore the response: a server without subscriptions simply sends no updates. */
		(void)mcp_client_request(
		    c, subscribe ? "resources/subscribe" : "resources/unsubscribe",
		    json_pack("{s:s}", "uri", uri), deadline_ms);
		if (subscribe) /* the new request is the last one */
			CONTAINER_OF(c->requests.prev, struct request, link)->subscription_uri =
			    xstrdup(uri);
		return;
	}
	/* One stream carries all subscriptions, so reopen it with the new set. */
	mcp_client_cancel(c, c->listen_handle);
	c->listen_handle = 0;
	c->listen_due_ms = 0;
}

/* Returns false if the lost request r is not a subscription, or has no time for another attempt. */
static bool schedule_resubscription(struct request *r, int64_t now_ms)
{
	enum { INITIAL_DELAY_MS = 250 };

	if (r->subscription_uri == NULL || r->rejection != NULL)
		return false;
	r->resend_delay_ms = backoff_next(r->resend_delay_ms, INITIAL_DELAY_MS, INT64_MAX);
	r->resend_ms = now_ms + r->resend_delay_ms;
	return r->resend_ms < r->deadline_ms;
}

static void resend_subscriptions(struct mcp_client *c, int64_t now_ms)
{
	QUEUE_EACH (struct request, r, &c->requests, link) {
		json_auto_t *params = NULL;

		if (r->resend_ms == 0 || now_ms < r->resend_ms || c->state == CLIENT_FAILED)
			continue;
		if (json_object_get(c->subscriptions, r->subscription_uri) == NULL) {
			client_free_request(c, r);
			continue;
		}
		r->resend_ms = 0;
		r->id = ++c->last_id;
		params = json_pack("{s:s}", "uri", r->subscription_uri);
		client_write_request(c, r, params);
	}
}

void mcp_client_refresh_lists(struct mcp_client *c)
{
	for (size_t i = 0; i < CATALOG_KINDS; i++)
		c->lists[MCP_GENERATION_SESSION][i].stale =
		    c->lists[MCP_GENERATION_SESSIONLESS][i].stale = true;
}

bool mcp_client_refresh_is_due(const struct mcp_client *c, int64_t now_ms)
{
	for (size_t i = 0; i < CATALOG_KINDS; i++) {
		if (mcp_list_is_due(&c->lists[MCP_GENERATION_SESSION][i], now_ms) ||
		    mcp_list_is_due(&c->lists[MCP_GENERATION_SESSIONLESS][i], now_ms))
			return true;
	}
	return false;
}

bool mcp_client_has_current_lists(const struct mcp_client *c)
{
	for (size_t i = 0; i < CATALOG_KINDS; i++) {
		if (!mcp_list_is_current(&c->lists[MCP_GENERATION_SESSION][i]) ||
		    !mcp_list_is_current(&c->lists[MCP_GENERATION_SESSIONLESS][i]))
			return false;
	}
	return true;
}

void mcp_client_roots_changed(struct mcp_client *c)
{
	/* An uninitialized server has not listed roots yet, and a 2026-07-28 server requests them
	 * each time. */
	if (c->state == CLIENT_READY && !c->sessionless && c->config.accepts_input_requests &&
	    c->config.roots)
		client_notify(c, "notifications/roots/list_changed", NULL);
}

/* --- Responses ------------------------------------------------------------------------------- */

/* `handshake` is the result of initialize or server/discover. */
static void start_lists(struct mcp_client *c, const json_t *handshake,
                        enum mcp_generation generation)
{
	json_t *undeclared = mcp_lists_init(c->lists[generation], generation,
	                                    json_object_get(handshake, "capabilities"));

	client_emit_event(c, CLIENT_EV_LISTS, undeclared)->generation = generation;
}

void client_finish_handshake(struct mcp_client *c, int64_t now_ms, json_t *result)
{
	const json_t *meta = json_object_get(result, "_meta");

	if (c->sessionless) /* 2026-07-28 puts serverInfo in _meta */
		(void)json_object_set(result, "serverInfo",
		                      json_object_get(meta, MCP_META("serverInfo")));
	if (c->config.skips_initialize)
		c->discovery = json_incref(result);
	c->state = CLIENT_READY;
	if (!c->sessionless && c->initialize_result == NULL)
		client_notify(c, "notifications/initialized", NULL);
	QUEUE_EACH (struct request, r, &c->requests, link) {
		if (r->kind == REQUEST_CALL)
			send_first_attempt(c, r);
	}
	(void)client_emit_event(c, CLIENT_EV_READY, json_incref(result));
	if (!c->config.skips_initialize)
		start_lists(c, result, MCP_GENERATION_SESSION);
	if (json_is_object(c->discovery))
		start_lists(c, c->discovery, MCP_GENERATION_SESSIONLESS);
	client_fetch_lists(c, now_ms);
}

static bool has_supported_version(const struct mcp_client *c, json_t *result,
                                  enum mcp_version version)
{
	if (c->sessionless)
		return client_sessionless_is_supported(result);
	return version != MCP_VERSION_NONE && version <= MCP_2025_11_25;
}

static void handle_handshake_response(struct mcp_client *c, int64_t now_ms, json_t *result,
                                      const json_t *error)
{
	const char *version = json_opt_str(result, "protocolVersion");
	const char *message = payload_text(json_object_get(error, "message"));
	const enum mcp_version v =
	    version == NULL ? MCP_VERSION_NONE : mcp_version_parse(version, strlen(version));

	if (c->config.resume_after_id != 0 && !client_sessionless_probe(c, now_ms, NULL))
		client_finish_handshake(c, now_ms, c->initialize_result);
	if (c->config.resume_after_id != 0 ||
	    (result == NULL && client_sessionless_try_discover(c, now_ms, error)))
		return;
	if (result == NULL)
		client_fail(c, "server rejected the MCP handshake: ",
		            message == NULL ? "no error message provided" : message);
	else if (!c->sessionless && v == MCP_2026_07_28)
		client_fail(
		    c,
		    "server answered initialize with MCP 2026-07-28, which has no initialize; it "
		    "must answer with 2025-11-25 or earlier, or reject the request",
		    "");
	else if (!has_supported_version(c, result, v))
		client_fail(c, "server requires an unsupported MCP version: ",
		            version == NULL ? "none" : version);
	else if (!client_sessionless_probe(c, now_ms, result))
		client_finish_handshake(c, now_ms, result);
}

/* Return a new reference to the server's error, with defaults for a missing code or message. */
static json_t *normalize_error(json_t *error)
{
	json_t *copy = json_is_object(error) ? json_copy(error) : NULL;
	double code;

	if (copy == NULL)
		return json_incref(error);
	if (!payload_number(json_object_get(copy, "code"), &code))
		(void)json_object_set_new(copy, "code", json_integer(RPC_INTERNAL_ERROR));
	if (payload_type(json_object_get(copy, "message")) != JSON_STRING)
		(void)json_object_set_new(copy, "message",
		                          json_string("no error message provided"));
	return copy;
}

/* Return a new copy of a 2026-07-28 result without resultType, which is set per downstream client.
 */
static json_t *adapt_sessionless_result(const struct request *r, const json_t *result)
{
	json_t *patch = json_pack("{s:n}", "resultType");
	struct bytes_view structured;

	if (r->session_based &&
	    payload_find(payload_bytes(result), "structuredContent", &structured) &&
	    structured.at[0] != '{')
		(void)json_object_set_new(patch, "structuredContent", json_null());
	return payload_patched(result, patch);
}

/* The result stays opaque. */
void client_finish_call(struct mcp_client *c, struct request *r, json_t *result, json_t *error)
{
	json_auto_t *own =
	    r->task.id == NULL ? json_incref(result) : client_task_unwrap(c, result, NULL);
	struct mcp_client_event *event;

	if (result == NULL)
		event = client_emit_event(c, CLIENT_EV_ERROR, normalize_error(error));
	else
		event = client_emit_event(c, CLIENT_EV_RESULT,
		                          r->sessionless ? adapt_sessionless_result(r, own)
		                                         : json_incref(own));
	event->request = r->handle;
	client_free_request(c, r);
}

/* Complete one of the client's own requests with its decoded result or error. Both are NULL if no
 * usable response arrived. */
static void complete_request(struct mcp_client *c, int64_t now_ms, struct request *r,
                             json_t *result, const json_t *error)
{
	const enum request_kind kind = r->kind;
	struct mcp_list *list = r->list;

	client_free_request(c, r);
	if (kind == REQUEST_HANDSHAKE)
		handle_handshake_response(c, now_ms, result, error);
	else if (kind == REQUEST_LIST)
		client_handle_list_page(c, now_ms, list, result, error);
	else if (kind == REQUEST_PROBE)
		client_sessionless_finish_probe(c, now_ms, result, error);
	else if (kind == REQUEST_LISTEN)
		client_sessionless_handle_listen_end(c, now_ms, error);
	else if (kind == REQUEST_PING)
		c->ping_pending = false;
}

uint64_t client_read_own_id(const json_t *id)
{
	const char *text = json_string_value(id);
	double number = 0;

	if (!payload_number(id, &number) && text != NULL &&
	    strspn(text, "0123456789") == json_string_length(id))
		number = strtod(text, NULL);
	return number >= 1 && number < 1e15 && number == floor(number) ? (uint64_t)number : 0;
}

void client_reject_response(struct mcp_client *c, int64_t now_ms, uint64_t id, const char *reason)
{
	char message[MCP_CLIENT_REASON_MAX];

	(void)snprintf(message, sizeof message, "upstream response rejected: %.256s", reason);
	mcp_client_fail_request(c, now_ms, client_task_reject(c, id), message, false);
}

/* Complete the matching request. Unsolicited and duplicate responses are ignored. */
static void handle_response(struct mcp_client *c, int64_t now_ms, const struct rpc_message *m)
{
	struct request *r = client_find_request_by_id(c, client_read_own_id(m->id));
	json_auto_t *result = NULL;

	if (r == NULL && m->result != NULL)
		c->late_result = client_read_own_id(m->id);
	if (r == NULL)
		return;
	client_sessionless_note_response(c, now_ms, r->id);
	if (r->id > c->last_id_before_notification)
		c->recent_notifications = 0;
	if (r->id == c->test.ping_id)
		c->test.verdict_ms = now_ms + MCP_CLIENT_REJECTION_DELAY_MS;
	if (m->result != NULL && !payload_is_object(m->result)) {
		client_reject_response(c, now_ms, r->id, "result must be an object");
		return;
	}
	if (r->kind == REQUEST_CALL || r->kind == REQUEST_TASK) {
		if (!client_task_handle_response(c, now_ms, r, m) &&
		    !(r->sessionless && client_sessionless_handle_input_required(c, r, m->result)))
			client_finish_call(c, r, m->result, m->error);
		return;
	}
	result = r->kind == REQUEST_LIST ? payload_expand(m->result, PAYLOAD_DEPTH_MAX)
	                                 : footprint_expand_small(m->result, PAYLOAD_DEPTH_MAX);
	if (m->result != NULL && !json_is_object(result))
		client_reject_response(c, now_ms, r->id,
		                       result == NULL ? RPC_TOO_COMPLEX
		                                      : "result has a duplicate key");
	else
		complete_request(c, now_ms, r, result, m->error);
}

void mcp_client_fail_request(struct mcp_client *c, int64_t now_ms, uint64_t id, const char *reason,
                             bool not_executed)
{
	struct request *r = client_find_request_by_id(c, id);
	struct mcp_client_event *e;

	if (r == NULL || c->state == CLIENT_FAILED || client_task_handle_loss(c, r) ||
	    schedule_resubscription(r, now_ms))
		return;
	if (r->kind == REQUEST_HANDSHAKE) {
		client_fail(c, "", reason);
	} else if (r->kind == REQUEST_LIST) {
		json_auto_t *error = json_pack("{s:o}", "message", json_string_nocheck(reason));

		complete_request(c, now_ms, r, NULL, error);
	} else if (r->kind != REQUEST_CALL) {
		c->listen_unsupported =
		    c->listen_unsupported || (not_executed && r->kind == REQUEST_LISTEN);
		complete_request(c, now_ms, r, NULL, NULL);
	} else {
		e = client_emit_event(c, CLIENT_EV_REQUEST_LOST, NULL);
		e->request = r->handle;
		/* The transport knows only this message, but an earlier round may have had effects.
		 */
		e->not_executed =
		    not_executed && r->task.id == NULL && (r->read_only || r->input_rounds == 0);
		(void)snprintf(e->reason, sizeof e->reason, "%s", reason);
		client_free_request(c, r);
	}
}

/* --- Server-to-client requests --------------------------------------------------------------- */

void client_send_error(struct mcp_client *c, const json_t *id, int code, const char *message)
{
	struct buf text = buf_with_limit(SIZE_MAX);

	rpc_put_error(&text, id, code, message, NULL);
	client_send_response(c, &text);
}

static void send_result(struct mcp_client *c, const json_t *id, struct bytes_view result)
{
	struct buf text = buf_with_limit(SIZE_MAX);

	rpc_put_result(&text, id, result);
	client_send_response(c, &text);
}

static bool is_forwarded_to_client(const struct mcp_client *c, const char *method)
{
	if (!c->config.accepts_input_requests)
		return false;
	if (strcmp(method, "roots/list") == 0)
		return c->config.roots;
	return strcmp(method, "sampling/createMessage") == 0 ||
	       strcmp(method, "elicitation/create") == 0;
}

static size_t count_input_requests(const struct mcp_client *c, const struct request *r)
{
	size_t count = 0;

	for (size_t i = 0; i < c->input_slots; i++)
		count += c->input_requests[i].handle != 0 && c->input_requests[i].request == r;
	return count;
}

/* The limit grows with the calls, so that unanswered input requests do not exclude later ones. */
struct client_input_request *client_claim_input_slot(struct mcp_client *c, struct request *r)
{
	const size_t pending = count_input_requests(c, r);
	size_t i = 0;

	if (pending >= MCP_CLIENT_INPUT_REQUESTS_MAX && (r != NULL || pending >= count_calls(c)))
		return NULL;
	while (i < c->input_slots && c->input_requests[i].handle != 0)
		i++;
	if (i == c->input_slots) {
		c->input_slots++;
		c->input_requests =
		    xreallocarray(c->input_requests, c->input_slots, sizeof *c->input_requests);
	}
	c->input_requests[i] = (struct client_input_request){.handle = ++c->last_id, .request = r};
	return &c->input_requests[i];
}

static struct client_input_request *find_input_request(const struct mcp_client *c, uint64_t handle)
{
	for (size_t i = 0; i < c->input_slots && handle != 0; i++) {
		if (c->input_requests[i].handle == handle)
			return &c->input_requests[i];
	}
	return NULL;
}

static void handle_request(struct mcp_client *c, const struct rpc_message *m)
{
	static const struct bytes_view empty = {(const uint8_t *)"{}", 2};
	struct client_input_request *q;

	if (strcmp(m->method, "ping") == 0) {
		send_result(c, m->id, empty);
		return;
	}
	if (!is_forwarded_to_client(c, m->method)) {
		client_send_error(c, m->id, RPC_METHOD_NOT_FOUND, "Method not found");
		return;
	}
	q = client_claim_input_slot(c, NULL);
	if (q == NULL) {
		client_send_error(c, m->id, RPC_REJECTED, "too many pending input requests");
		return;
	}
	q->id = json_incref(m->id);
	client_emit_event(c, CLIENT_EV_INPUT_REQUEST,
	                  json_pack("{s:s, s:o}", "method", m->method, "params",
	                            m->params == NULL ? json_object() : json_incref(m->params)))
	    ->request = q->handle;
}

bool mcp_client_input_pending(const struct mcp_client *c, uint64_t input_request)
{
	return find_input_request(c, input_request) != NULL;
}

/* Send the result or, if that is NULL, the error. */
static void answer_input_request(struct mcp_client *c, uint64_t handle, json_t *result,
                                 const json_t *error)
{
	struct client_input_request *q = find_input_request(c, handle);
	struct buf text = buf_with_limit(SIZE_MAX);

	if (q == NULL)
		return;
	if (q->request != NULL) {
		client_sessionless_provide_input(c, q, result);
		return;
	}
	if (result != NULL) {
		rpc_begin_result(&text, q->id);
		rpc_put_value(&text, result);
		buf_u8(&text, '}');
	} else if (error != NULL) {
		rpc_put_error_object(&text, q->id, error);
	} else {
		rpc_put_error(&text, q->id, RPC_METHOD_NOT_FOUND,
		              "no client is available to handle this request", NULL);
	}
	client_send_response(c, &text);
	json_decref(q->id);
	*q = (struct client_input_request){0};
}

void mcp_client_provide_input(struct mcp_client *c, uint64_t input_request, json_t *result)
{
	answer_input_request(c, input_request, result, NULL);
}

void mcp_client_refuse_input(struct mcp_client *c, uint64_t input_request, const char *capability)
{
	const struct client_input_request *q = find_input_request(c, input_request);
	char reason[MCP_CLIENT_REASON_MAX];
	json_auto_t *error = NULL;

	(void)snprintf(reason, sizeof reason,
	               "the client of this call did not declare the capability \"%s\"", capability);
	if (q != NULL && q->request != NULL)
		client_sessionless_fail_request(c, q->request, reason);
	error = rpc_error_new(RPC_METHOD_NOT_FOUND, reason, NULL);
	answer_input_request(c, input_request, NULL, error);
}

void mcp_client_reject_input(struct mcp_client *c, uint64_t input_request, const json_t *error)
{
	answer_input_request(c, input_request, NULL, error);
}

/* --- Notifications, input and timeouts ------------------------------------------------------- */

/* Progress restarts the timeout of a call, up to a maximum (MCP 2025-11-25, "Timeouts"). The
 * status of a task can move the deadline beyond that maximum. */
static void extend_deadline(const struct mcp_client *c, struct request *r, int64_t now_ms)
{
	const int64_t wanted_ms = now_ms + c->config.timeout_ms;

	if (r->deadline_ms >= wanted_ms)
		return;
	if (r->deadline_max_ms == 0)
		r->deadline_max_ms =
		    r->deadline_ms + (MCP_CLIENT_TIMEOUT_FACTOR_MAX - 1) * c->config.timeout_ms;
	if (r->deadline_ms < r->deadline_max_ms)
		r->deadline_ms = wanted_ms < r->deadline_max_ms ? wanted_ms : r->deadline_max_ms;
}

static void handle_progress(struct mcp_client *c, int64_t now_ms, const struct rpc_message *m)
{
	struct request *r =
	    client_find_request(c, client_read_own_id(json_object_get(m->params, "progressToken")));
	double progress;

	if (r == NULL || r->kind != REQUEST_CALL || client_request_is_unsent(c, r) ||
	    !payload_number(json_object_get(m->params, "progress"), &progress))
		return;
	extend_deadline(c, r, now_ms);
	client_emit_event(c, CLIENT_EV_PROGRESS, json_incref(m->params))->request = r->handle;
}

static void handle_notification(struct mcp_client *c, int64_t now_ms, const struct rpc_message *m)
{
	const char *uri = json_opt_str(m->params, "uri");
	/* A dual server need not announce a change in both generations. */
	const bool sessionless_list =
	    mcp_lists_on_notification(c->lists[MCP_GENERATION_SESSIONLESS], m->method, now_ms);

	if (strcmp(m->method, "notifications/progress") == 0)
		handle_progress(c, now_ms, m);
	else if (strcmp(m->method, "notifications/message") == 0 && m->params != NULL)
		(void)client_emit_event(c, CLIENT_EV_LOG, json_incref(m->params));
	else if (strcmp(m->method, "notifications/resources/updated") == 0 && uri != NULL)
		(void)client_emit_event(c, CLIENT_EV_RESOURCE_UPDATED, json_string(uri));
	else if (!client_task_handle_notification(c, m) &&
	         !mcp_lists_on_notification(c->lists[MCP_GENERATION_SESSION], m->method, now_ms) &&
	         !sessionless_list)
		(void)client_emit_event(
		    c, CLIENT_EV_NOTIFICATION,
		    json_pack("{s:s, s:O*}", "method", m->method, "params", m->params));
}

/* Returns false, with a static reason, if value is not a JSON-RPC message. */
static bool handle_message(struct mcp_client *c, int64_t now_ms, json_t *value,
                           const char **ret_error)
{
	const uint64_t origin = c->origin;
	struct rpc_message m;

	if (rpc_decode(value, &m, ret_error) != ST_OK)
		return false;
	c->invalid_lines = 0;
	c->in_multiline = false;
	c->ping_pending = false;
	m.params = client_task_unwrap(c, m.params, &c->origin);
	if (m.kind == RPC_RESPONSE)
		handle_response(c, now_ms, &m);
	else if (m.kind == RPC_REQUEST)
		handle_request(c, &m);
	else
		handle_notification(c, now_ms, &m);
	json_decref(m.params);
	c->origin = origin;
	return true;
}

/* `parsed` is the borrowed result of rpc_parse() for the line, or NULL to parse it here. */
static void handle_line(struct mcp_client *c, int64_t now_ms, const char *line, size_t len,
                        json_t *parsed)
{
	char parse_error[RPC_REASON_MAX];
	const char *error = parse_error;
	json_auto_t *root = NULL;
	bool valid;

	if (c->state == CLIENT_FAILED)
		return;
	root = parsed != NULL ? json_incref(parsed) : rpc_parse_from_server(line, len, parse_error);
	valid = root != NULL;
	if (json_array_size(root) > 0 && json_array_size(root) <= RPC_BATCH_MAX) {
		for (size_t i = 0; i < json_array_size(root) && c->state != CLIENT_FAILED; i++)
			valid = handle_message(c, now_ms, json_array_get(root, i), &error) && valid;
	} else if (valid) {
		valid = handle_message(c, now_ms, root, &error);
	}
	if (!valid)
		client_malformed_reject_line(
		    c, now_ms, (struct bytes_view){(const uint8_t *)line, len}, root, error);
}

void mcp_client_feed_message(struct mcp_client *c, int64_t now_ms,
                             const struct mcp_incoming *message)
{
	const uint64_t id = message->origin_id;
	const struct request *r = id == 0 ? NULL : client_find_request_by_id(c, id);

	/* Handles are not reused, so the ID of a finished request matches no other call. */
	c->origin = r == NULL ? id : r->handle;
	if (message->oversized != NULL)
		client_malformed_reject_message(c, now_ms, message->oversized,
		                                "message exceeds the limit of 12 MiB");
	else
		handle_line(c, now_ms, (const char *)message->text.at, message->text.len,
		            message->value);
	c->origin = 0;
}

/* Check whether the server is hung, in which case every call would wait for its full timeout. */
static void send_ping(struct mcp_client *c, int64_t now_ms)
{
	if (c->ping_pending || c->stateless_http)
		return;
	(void)client_start_request(c, REQUEST_PING, c->sessionless ? "server/discover" : "ping",
	                           json_object(), now_ms + MCP_CLIENT_PING_TIMEOUT_MS);
	c->ping_pending = true;
}

uint64_t mcp_client_ping(struct mcp_client *c, int64_t now_ms)
{
	return client_start_request(c, REQUEST_PROBE_PING, "ping", json_object(),
	                            now_ms + c->config.timeout_ms);
}

bool mcp_client_request_pending(struct mcp_client *c, uint64_t request)
{
	return client_find_request(c, request) != NULL;
}

uint64_t mcp_client_late_result(const struct mcp_client *c)
{
	return c->late_result;
}

/* Handle the timeout of a request that the client made itself. Many servers process requests
 * serially, so a late list suggests a hang only if no call is in progress. */
static void handle_internal_timeout(struct mcp_client *c, int64_t now_ms, struct request *r)
{
	if (r->kind == REQUEST_PROBE) {
		if (c->probe != MCP_PROBE_STDIO) /* closes its HTTP request */
			client_notify(c, "notifications/cancelled",
			              json_pack("{s:I}", "requestId", (json_int_t)r->id));
		complete_request(c, now_ms, r, NULL, NULL);
	} else if (r->kind == REQUEST_PROBE_PING) {
		client_free_request(c, r);
	} else if (r->kind == REQUEST_TASK) {
		cancel_request(c, r);
	} else if (r->kind == REQUEST_PING) {
		client_free_request(c, r);
		/* A serial server reads nothing else while it waits for input. */
		if (c->ping_pending && count_input_requests(c, NULL) == 0)
			client_fail(c, "server is unresponsive: ping timed out", "");
		c->ping_pending = false;
	} else if (r->kind == REQUEST_LIST) {
		complete_request(c, now_ms, r, NULL, NULL);
		if (!client_has_pending_call(c))
			send_ping(c, now_ms);
	} else {
		client_fail(c, "timed out waiting for a response to the MCP handshake", "");
	}
}

void mcp_client_tick(struct mcp_client *c, int64_t now_ms)
{
	client_malformed_tick(c, now_ms);
	QUEUE_EACH (struct request, r, &c->requests, link) {
		if (now_ms < r->deadline_ms || c->state == CLIENT_FAILED)
			continue;
		if (r->kind != REQUEST_CALL) {
			handle_internal_timeout(c, now_ms, r);
			continue;
		}
		client_emit_event(c, CLIENT_EV_ERROR, NULL)->request = r->handle;
		cancel_request(c, r);
		send_ping(c, now_ms);
	}
	resend_subscriptions(c, now_ms);
	client_task_tick(c, now_ms);
	client_fetch_lists(c, now_ms);
	if (client_sessionless_applies(c, MCP_GENERATION_SESSIONLESS))
		client_sessionless_tick(c, now_ms);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static enum capability_scope default_scope(const struct mcp_client_config *config)
{
	if (!config->accepts_input_requests)
		return CAPABILITIES_PASSIVE;
	return config->has_several_clients ? CAPABILITIES_ALL : CAPABILITIES_TYPICAL;
}

json_t *mcp_client_capabilities(const struct mcp_client_config *config, const json_t *declared)
{
	const enum capability_scope scope = default_scope(config);
	json_t *capabilities;

	if (!json_is_object(declared))
		declared = config->capabilities;
	capabilities =
	    json_is_object(declared) ? json_deep_copy(declared) : capabilities_default(scope);
	if (!config->roots)
		(void)json_object_del(capabilities, "roots");
	(void)json_object_del(capabilities, NOTE_CAPABILITY);
	/* The server cannot ask for tasks of its own, and each call declares the extension. */
	(void)json_object_del(capabilities, "tasks");
	(void)json_object_del(json_object_get(capabilities, "extensions"), MCP_META("tasks"));
	return capabilities;
}

static void start_handshake(struct mcp_client *c, int64_t deadline_ms)
{
	if (c->sessionless)
		(void)client_start_request(c, REQUEST_HANDSHAKE, "server/discover", json_object(),
		                           deadline_ms);
	else
		(void)client_start_request(
		    c, REQUEST_HANDSHAKE, "initialize",
		    json_pack("{s:s, s:o, s:{s:s, s:s}}", "protocolVersion",
		              mcp_version_name(MCP_2025_11_25), "capabilities",
		              mcp_client_capabilities(&c->config, NULL), "clientInfo", "name",
		              "erlmcp", "version", ERLMCP_VERSION),
		    deadline_ms);
}

struct mcp_client *mcp_client_new(const struct mcp_client_config *config, int64_t now_ms)
{
	struct mcp_client *c = xcalloc(1, sizeof *c);

	c->config = *config;
	queue_init(&c->requests);
	queue_init(&c->events);
	queue_init(&c->outgoing);
	c->subscriptions = json_object();
	json_incref(config->capabilities);
	c->last_id = config->resume_after_id;
	c->sessionless = config->skips_initialize;
	if (config->resume_after_id == 0)
		start_handshake(c, now_ms + config->timeout_ms);
	return c;
}

void mcp_client_resume(struct mcp_client *c, int64_t now_ms, json_t *initialize_result)
{
	c->initialize_result = json_incref(initialize_result);
	if (initialize_result == NULL)
		client_fail(c, "", status_text(ST_NOMEM));
	else
		(void)client_start_request(c, REQUEST_HANDSHAKE, "ping", json_object(),
		                           now_ms + c->config.timeout_ms);
}

uint64_t mcp_client_last_id(const struct mcp_client *c)
{
	return c->last_id;
}

void mcp_client_free(struct mcp_client *c)
{
	struct queue *front;

	if (c == NULL)
		return;
	c->state = CLIENT_FAILED; /* nothing more is sent */
	while ((front = queue_front(&c->requests)) != NULL)
		client_free_request(c, CONTAINER_OF(front, struct request, link));
	while ((front = queue_front(&c->events)) != NULL) {
		queue_remove(front);
		event_free(CONTAINER_OF(front, struct queued_event, link));
	}
	event_free(c->current_event);
	for (size_t i = 0; i < c->input_slots; i++)
		json_decref(c->input_requests[i].id);
	free(c->input_requests);
	json_decref(c->config.capabilities);
	json_decref(c->initialize_result);
	json_decref(c->last_notification_params);
	json_decref(c->subscriptions);
	json_decref(c->discovery);
	mcp_lists_close(c->lists[MCP_GENERATION_SESSION]);
	mcp_lists_close(c->lists[MCP_GENERATION_SESSIONLESS]);
	while ((front = queue_front(&c->outgoing)) != NULL) {
		queue_remove(front);
		queued_message_free(CONTAINER_OF(front, struct queued_message, link));
	}
	queued_message_free(c->sending);
	free(c);
}

/* --- Lists ----------------------------------------------------------------------------------- */

static void request_page(struct mcp_client *c, int64_t now_ms, struct mcp_list *list,
                         json_t *cursor)
{
	const struct mcp_client_call call = {.method = list->names->method,
	                                     .params = json_pack("{s:O*}", "cursor", cursor),
	                                     .deadline_ms = now_ms + c->config.timeout_ms,
	                                     .generation = list->generation};
	const uint64_t handle = client_start_call(c, REQUEST_LIST, &call);

	client_find_request(c, handle)->list = list;
}

static void client_fetch_lists(struct mcp_client *c, int64_t now_ms)
{
	for (size_t i = 0; i < CATALOG_KINDS && c->state == CLIENT_READY; i++) {
		for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
			if (mcp_list_begin(&c->lists[gen][i], now_ms))
				request_page(c, now_ms, &c->lists[gen][i], NULL);
		}
	}
}

bool mcp_client_expedite_lists(struct mcp_client *c, int64_t now_ms)
{
	const bool sessionless = mcp_lists_expedite(c->lists[MCP_GENERATION_SESSIONLESS], now_ms);

	if (!mcp_lists_expedite(c->lists[MCP_GENERATION_SESSION], now_ms) && !sessionless)
		return false;
	client_fetch_lists(c, now_ms);
	return true;
}

/* Some servers declare capabilities that they do not implement, so "Method not found" counts as an
 * empty list. */
static void client_handle_list_page(struct mcp_client *c, int64_t now_ms, struct mcp_list *list,
                                    const json_t *result, const json_t *error)
{
	const bool failed =
	    list->shed || (result == NULL && json_get_int(error, "code") != RPC_METHOD_NOT_FOUND);
	const char *message = payload_text(json_object_get(error, "message"));
	json_t *cursor = mcp_list_add_page(list, result);
	struct mcp_client_event *e;

	if (cursor != NULL) {
		request_page(c, now_ms, list, cursor);
		return;
	}
	e = client_emit_event(c, CLIENT_EV_LISTS, mcp_list_finish(list, failed, now_ms));
	e->generation = list->generation;
	if (failed && message != NULL) {
		char excerpt[220];

		redact_excerpt(c->config.redact, c->config.redact_arg, message, strlen(message),
		               excerpt, sizeof excerpt);
		(void)snprintf(e->reason, sizeof e->reason, "%s failed: %s", list->names->method,
		               excerpt);
	} else if (list->problem != NULL) {
		(void)snprintf(e->reason, sizeof e->reason, "%s %s", list->names->method,
		               list->problem);
	}
}
