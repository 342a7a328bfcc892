#include "mcp/client/client.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/alloc.h"
#include "lib/base/backoff.h"
#include "lib/base/buf.h"
#include "lib/base/json_scan.h"
#include "lib/base/json_text.h"
#include "lib/base/queue.h"
#include "mcp/capabilities.h"
#include "mcp/client/lists.h"
#include "mcp/client/resubscription.h"
#include "mcp/footprint.h"
#include "mcp/gateway_ids.h"
#include "mcp/jsonrpc.h"
#include "mcp/note.h"
#include "mcp/outline.h"
#include "mcp/protocol.h"

/* Bytes in a server's task ID. The request that cancels a task keeps it after the call has ended.
 */
enum { CLIENT_TASK_ID_MAX = 4096 };

/* The task of a call. Zeroed if the call cannot become one. */
struct client_task {
	json_t *options; /* see task_options in struct mcp_client_call; owned */
	bool accepted;   /* see accepts_task there */
	json_t *id;      /* the server's task ID; owned; NULL until it has created the task */
	bool ended;      /* the server has reported a final status */
	bool abandoned;  /* the call was canceled before the server created its task */
	bool unusable;   /* its status or result cannot be decoded */
	uint64_t poll;   /* handle of the latest REQUEST_TASK, which may have finished */
	int64_t poll_ms; /* when the next one is due; 0 for at once */
	int64_t interval_ms;
	json_t *status_message; /* the last one reported; owned; may be NULL */
	json_t *inputs;         /* extension: the input requests emitted so far, by key; owned */
	json_t *responses;      /* extension: responses that the server has not acknowledged */
};

enum client_state { CLIENT_INITIALIZING, CLIENT_READY, CLIENT_FAILED };
enum request_kind {
	REQUEST_CALL,
	REQUEST_HANDSHAKE,
	REQUEST_LIST,
	REQUEST_LISTEN,        /* long-lived subscriptions/listen request */
	REQUEST_PROBE,         /* checks whether the server also supports MCP 2026-07-28 */
	REQUEST_PROBE_PING,    /* shows whether the server is responsive; may go unanswered */
	REQUEST_PROBE_TASKS,   /* a method of the tasks extension, without its params */
	REQUEST_PROBE_UNKNOWN, /* shows whether an unknown method gets another error than that */
	REQUEST_PING,          /* liveness check; any message from the server satisfies it */
	REQUEST_SUBSCRIBE,     /* resources/subscribe */
	REQUEST_TASK,          /* polls, updates or cancels the task of a call */
};

/* A pending JSON-RPC request to an MCP server. */
struct request {
	struct queue link;
	uint64_t handle; /* stable identifier returned to the caller */
	uint64_t id;     /* JSON-RPC ID; changes when the request is resent */
	enum request_kind kind;
	struct mcp_list *list;  /* REQUEST_LIST: the list that it fetches */
	char *subscription_uri; /* REQUEST_SUBSCRIBE: its resource; owned */
	int64_t deadline_ms;
	int64_t not_before_ms;   /* see mcp_client_delay_request() */
	int64_t deadline_max_ms; /* how far progress can extend deadline_ms; 0 before the first */
	/* Set if output that looked like a malformed response has arrived: the request fails at
	 * this time with `rejection` (owned), unless a valid response follows. */
	int64_t reject_at_ms;
	char *rejection;
	bool is_candidate;    /* that output had no ID, so it may belong to another request */
	char *method;         /* owned */
	json_t *params;       /* owned; NULL after sending, unless it may be resent */
	char *headers;        /* additional HTTP headers, or NULL; owned */
	json_t *capabilities; /* of the downstream client, or NULL; owned */
	bool read_only;
	bool is_extension;
	enum mcp_generation generation; /* as requested */
	bool sessionless;               /* sent in MCP 2026-07-28 */
	bool session_based;             /* see struct mcp_client_call */

	/* An MCP 2026-07-28 server can respond with input requests. The request is then resent with
	 * the input responses. */
	json_t *input_responses; /* owned; NULL if no input was requested */
	json_t *state;           /* requestState to echo back, or NULL; owned */
	unsigned pending_inputs; /* input requests still awaiting a response */
	unsigned input_rounds;

	struct client_task task;
};

/* A pending server-to-client request: elicitation, sampling or roots. */
struct client_input_request {
	uint64_t handle;         /* identifier given to the caller; 0 if the slot is free */
	json_t *id;              /* the server's JSON-RPC ID; owned; NULL if `request` is set */
	struct request *request; /* MCP 2026-07-28: the request that needs this input */
	char *name;              /* MCP 2026-07-28: key in inputRequests; owned */
};

/* A test of whether a response without an ID answered a notification or a call. The client repeats
 * the notification and sends a ping. If the server answers only the ping, it was a call. */
struct notification_test {
	uint64_t ping_id;   /* 0 unless the test is running; earlier requests are the candidates */
	int64_t verdict_ms; /* when the test ends; 0 until the ping is answered */
	char reason[RPC_REASON_MAX]; /* for failing the call */
};

/* Protocol state of a client of one MCP server, independent of the transport. */
struct mcp_client {
	enum client_state state;
	bool sessionless;          /* using only MCP 2026-07-28 */
	bool stateless_http;       /* the transport has no session with the server */
	bool survived_probe;       /* a request after the probe has been answered */
	json_t *initialize_result; /* saved while probing or resuming; owned */
	enum mcp_probe probe;
	uint64_t probe_handle; /* the probe, or 0 */
	json_t *discovery;     /* see mcp_client_discovery(); owned */
	struct mcp_client_config config;
	/* most recently assigned request handle, input handle or JSON-RPC ID */
	uint64_t last_id;
	/* handle of the request that caused the current line, or 0 if unknown */
	uint64_t origin;
	int64_t tick_ms; /* time of the last tick */
	struct queue requests;
	struct client_input_request *input_requests; /* owned; see client_claim_input_slot() */
	size_t input_slots;
	uint64_t late_result;          /* see mcp_client_late_result() */
	unsigned invalid_lines;        /* consecutive lines that were not valid JSON-RPC */
	size_t unattributed_responses; /* malformed responses without a readable ID */
	bool ping_pending;             /* a ping was sent and nothing has been received since */
	json_t *subscriptions;         /* object keyed by subscribed resource URI; owned */
	struct queue events;           /* events not yet returned to the caller */
	struct queued_event *current_event; /* event last returned to the caller; owned */
	struct queue outgoing;              /* messages not yet returned to the caller */
	struct queued_message *sending;     /* message last returned to the caller; owned */

	/* Some servers answer notifications, necessarily without an ID. This many such responses
	 * can still arrive, until a request with an ID above last_id_before_notification is
	 * answered. */
	size_t recent_notifications;
	uint64_t last_id_before_notification;
	const char *last_notification;    /* its method; static */
	json_t *last_notification_params; /* owned; may be NULL */
	bool answers_notifications;       /* a test has shown that the server does */
	struct notification_test test;
	bool in_multiline;            /* an earlier line began a JSON object that has not ended */
	struct rpc_outline multiline; /* that object */

	struct resubscription resubscription;

	/* Those of 2026-07-28 are zero unless the server is dual. */
	struct mcp_list lists[MCP_GENERATIONS][CATALOG_KINDS];

	uint64_t listen_handle;  /* the active subscriptions/listen request, or 0 */
	int64_t listen_due_ms;   /* earliest time to send subscriptions/listen */
	int64_t listen_delay_ms; /* the latest delay before it; 0 once it has been acknowledged */
};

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

static void client_reject_response(struct mcp_client *c, int64_t now_ms, uint64_t id,
                                   const char *reason);
static struct client_input_request *client_claim_input_slot(struct mcp_client *c,
                                                            struct request *r);
static void client_finish_call(struct mcp_client *c, struct request *r, json_t *result,
                               json_t *error);
static void client_finish_handshake(struct mcp_client *c, int64_t now_ms, json_t *result);
static void start_handshake(struct mcp_client *c, int64_t deadline_ms);
static bool client_sessionless_applies(const struct mcp_client *c, enum mcp_generation generation);
static void client_sessionless_add_meta(const struct mcp_client *c, json_t *params);
static void client_task_prepare(struct request *r);
static void client_task_provide_input(struct request *r, const char *key, json_t *response);
static bool client_task_defer_cancellation(const struct mcp_client *c, struct request *r);
static bool client_task_is_in_flight(const struct request *r);
static void client_task_close(struct mcp_client *c, struct request *r);

/* --- Events ---------------------------------------------------------------------------------- */

/* Queue an event and return it for the caller to fill in. Takes ownership of `value`. */
static struct mcp_client_event *client_emit_event(struct mcp_client *c,
                                                  enum mcp_client_event_type type, json_t *value)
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

/* Mark the client as permanently failed and emit CLIENT_EV_FAILED with `prefix` followed by
 * `reason`. Does nothing if it has already failed. */
static void client_fail(struct mcp_client *c, const char *prefix, const char *reason)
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

static void expand_lists(const struct mcp_client *c, const struct mcp_client_event *event)
{
	const struct mcp_client_config *config = &c->config;

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const json_t *known = NULL;

		if (config->known_items != NULL)
			known =
			    config->known_items(config->known_items_arg, event->generation, kind);
		mcp_list_expand(json_object_get(event->value, catalog_kinds[kind].list), known);
	}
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
		expand_lists(c, &front->event);
	c->current_event = front;
	*ret = c->current_event->event;
	return true;
}

/* --- Outgoing requests ----------------------------------------------------------------------- */

/* Serialize request `r` with `params` and queue it for sending. `params` is borrowed. */
static void client_write_request(struct mcp_client *c, struct request *r, json_t *params)
{
	const struct mcp_outgoing message = {.rpc = {.kind = RPC_REQUEST,
	                                             .method = r->method,
	                                             .id = json_integer((json_int_t)r->id),
	                                             .params = params},
	                                     .request_id = r->id,
	                                     .deadline_ms = r->deadline_ms,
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

/* Dequeue and free `r` and its pending input requests, without notifying the server.
 * The request's pending input requests are discarded with it. */
static void client_free_request(struct mcp_client *c, struct request *r)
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

/* Whether r waits for the end of the handshake, so no message of the server can refer to it. */
static bool client_request_is_unsent(const struct mcp_client *c, const struct request *r)
{
	return r->kind == REQUEST_CALL && c->state == CLIENT_INITIALIZING;
}

/* Like client_start_request(), with all the fields of `call`. */
static uint64_t client_start_call(struct mcp_client *c, enum request_kind kind,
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

/* Send a request, or queue it until the handshake completes. Takes ownership of `params`. Returns
 * the request's handle. */
static uint64_t client_start_request(struct mcp_client *c, enum request_kind kind,
                                     const char *method, json_t *params, int64_t deadline_ms)
{
	const struct mcp_client_call call = {.method = method,
	                                     .params = params,
	                                     .deadline_ms = deadline_ms,
	                                     .generation = kind == REQUEST_LISTEN
	                                                       ? MCP_GENERATION_SESSIONLESS
	                                                       : MCP_GENERATION_SESSION};

	return client_start_call(c, kind, &call);
}

/* Send a notification to the server. `method` must be static. Takes ownership of `params`, which
 * may be NULL. */
static void client_notify(struct mcp_client *c, const char *method, json_t *params)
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

/* Return the pending request with this handle, or NULL. */
static struct request *client_find_request(struct mcp_client *c, uint64_t handle)
{
	QUEUE_EACH (struct request, r, &c->requests, link) {
		if (r->handle == handle)
			return r;
	}
	return NULL;
}

/* Return the sent request with this JSON-RPC ID, which may differ from its handle, or NULL. */
static struct request *client_find_request_by_id(struct mcp_client *c, uint64_t id)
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

/* Return true if a request from mcp_client_call() is pending. */
static bool client_has_pending_call(const struct mcp_client *c)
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

/* uri may be a key in c->resubscription. */
static void send_subscription(struct mcp_client *c, const char *uri, int64_t now_ms)
{
	struct request *r;

	(void)client_start_request(c, REQUEST_SUBSCRIBE, "resources/subscribe",
	                           json_pack("{s:s}", "uri", uri), now_ms + c->config.timeout_ms);
	r = CONTAINER_OF(c->requests.prev, struct request, link);
	r->subscription_uri = xstrdup(uri);
	resubscription_on_sent(&c->resubscription, r->subscription_uri);
}

void mcp_client_set_subscription(struct mcp_client *c, const char *uri, bool subscribe,
                                 int64_t now_ms)
{
	if (subscribe) {
		(void)json_object_set_new(c->subscriptions, uri, json_true());
	} else {
		(void)json_object_del(c->subscriptions, uri);
		resubscription_withdraw(&c->resubscription, uri);
	}
	if (!client_sessionless_applies(c, MCP_GENERATION_ANY)) {
		if (subscribe)
			send_subscription(c, uri, now_ms);
		else
			(void)mcp_client_request(c, "resources/unsubscribe",
			                         json_pack("{s:s}", "uri", uri),
			                         now_ms + c->config.timeout_ms);
		return;
	}
	/* One stream carries all subscriptions, so reopen it with the new set. */
	mcp_client_cancel(c, c->listen_handle);
	c->listen_handle = 0;
	c->listen_due_ms = 0;
}

/* Free the subscription r, which the server has answered. The response does not matter: a server
 * without subscriptions simply sends no updates. */
static void finish_subscription(struct mcp_client *c, struct request *r)
{
	resubscription_on_answered(&c->resubscription);
	client_free_request(c, r);
}

/* Record that the subscription r will get no response. The caller frees it. */
static void note_lost_subscription(struct mcp_client *c, int64_t now_ms, const struct request *r)
{
	const bool is_wanted = json_object_get(c->subscriptions, r->subscription_uri) != NULL;

	resubscription_on_lost(&c->resubscription, is_wanted ? r->subscription_uri : NULL, now_ms,
	                       r->not_before_ms);
}

static void resend_subscriptions(struct mcp_client *c, int64_t now_ms)
{
	const char *uri;

	while (c->state == CLIENT_READY &&
	       (uri = resubscription_next(&c->resubscription, now_ms)) != NULL)
		send_subscription(c, uri, now_ms);
}

int64_t mcp_client_resubscription_due_ms(const struct mcp_client *c)
{
	return resubscription_due_ms(&c->resubscription);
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

/* Request the first page of each list that is due. */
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

/* Handle one page of a list, then request the next or emit CLIENT_EV_LISTS. `result` is NULL if the
 * request failed.
 * Some servers declare capabilities that they do not implement, so "Method not found" counts as an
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

/* --- MCP 2026-07-28 --------------------------------------------------------------------------- */

/* Each request carries the client's
 * identity and capabilities. Input requests arrive in a result, and the original request is resent
 * with the responses. Change notifications arrive on a long-lived subscriptions/listen request. */

enum {
	INPUT_ROUNDS_MAX = 64, /* input_required results allowed per request */
	/* The delay before subscriptions/listen is reopened doubles, from the first to a limit. */
	LISTEN_RETRY_MS = 5000,
	LISTEN_RETRY_MAX_MS = 60000,
	LISTEN_UNKNOWN_RETRY_MAX_MS = 300000, /* after "Method not found" */
};

/* If the error response to initialize indicates an MCP 2026-07-28 server, switch to that version
 * and send server/discover. Returns true if the request was sent. */
static bool client_sessionless_try_discover(struct mcp_client *c, int64_t now_ms,
                                            const json_t *error)
{
	const json_int_t code = json_get_int(error, "code");
	const bool suggests_sessionless =
	    code == RPC_METHOD_NOT_FOUND || code == RPC_INVALID_PARAMS ||
	    code == RPC_HEADER_MISMATCH || code == RPC_MISSING_CAPABILITY ||
	    code == RPC_UNSUPPORTED_VERSION;

	if (c->sessionless || !suggests_sessionless)
		return false;
	c->sessionless = true;
	(void)client_start_request(c, REQUEST_HANDSHAKE, "server/discover", json_object(),
	                           now_ms + c->config.timeout_ms);
	return true;
}

/* Return true if a server/discover result lists MCP 2026-07-28 as a supported version. */
static bool client_sessionless_is_supported(const json_t *result)
{
	const json_t *version;
	size_t i;

	json_array_foreach (json_object_get(result, "supportedVersions"), i, version) {
		const char *name = json_string_value(version);

		if (name != NULL && strcmp(name, mcp_version_name(MCP_2026_07_28)) == 0)
			return true;
	}
	return false;
}

void mcp_client_set_stateless_http(struct mcp_client *c)
{
	c->stateless_http = true;
}

void mcp_client_set_probe(struct mcp_client *c, enum mcp_probe probe)
{
	c->probe = probe;
}

bool mcp_client_is_probing(const struct mcp_client *c)
{
	return c->probe_handle != 0 && !c->survived_probe;
}

json_t *mcp_client_discovery(const struct mcp_client *c)
{
	return c->discovery;
}

/* Return true if a request that asks for this generation is sent in MCP 2026-07-28. */
static bool client_sessionless_applies(const struct mcp_client *c, enum mcp_generation generation)
{
	const bool prefers_sessionless = generation == MCP_GENERATION_SESSIONLESS ||
	                                 (generation == MCP_GENERATION_ANY && c->stateless_http);

	return c->sessionless || (json_is_object(c->discovery) && prefers_sessionless);
}

/* Send server/discover to check whether a server that accepted initialize is dual.
 * Keeps a reference to initialize_result as the fallback.
 * Returns false if no probe was sent. */
static bool client_sessionless_probe(struct mcp_client *c, int64_t now_ms,
                                     json_t *initialize_result)
{
	const int64_t timeout_ms =
	    c->stateless_http ? c->config.timeout_ms : MCP_CLIENT_PROBE_TIMEOUT_MS;

	if (c->sessionless || (!c->stateless_http && c->probe == MCP_PROBE_NEVER)) {
		c->discovery = json_false();
		return false;
	}
	if (c->initialize_result == NULL) { /* otherwise the session was resumed */
		c->initialize_result = json_incref(initialize_result);
		client_notify(c, "notifications/initialized", NULL);
	}
	c->probe_handle = client_start_request(c, REQUEST_PROBE, "server/discover", json_object(),
	                                       now_ms + timeout_ms);
	if (c->probe == MCP_PROBE_STDIO)
		(void)client_start_request(c, REQUEST_PROBE_PING, "ping", json_object(),
		                           now_ms + timeout_ms);
	return true;
}

/* Record that the server has responded to the request with this JSON-RPC ID. */
static void client_sessionless_note_response(struct mcp_client *c, int64_t now_ms, uint64_t id)
{
	struct request *probe;

	if (!mcp_client_is_probing(c) || id <= c->probe_handle)
		return;
	c->survived_probe = true;
	probe = client_find_request(c, c->probe_handle);
	if (probe != NULL && probe->kind == REQUEST_PROBE) /* the server probably ignores it */
		probe->deadline_ms = now_ms + MCP_CLIENT_PROBE_GRACE_MS;
}

/* Complete the handshake with the outcome of the probe. `result` and `error` may be NULL. */
static void client_sessionless_finish_probe(struct mcp_client *c, int64_t now_ms, json_t *result,
                                            const json_t *error)
{
	const bool answered = result != NULL || error != NULL;

	if (!answered && c->probe == MCP_PROBE_STDIO && !c->survived_probe) {
		client_fail(c, "server stopped responding after server/discover", "");
		return;
	}
	if (client_sessionless_is_supported(result))
		c->discovery = json_incref(result);
	else if (answered || c->probe == MCP_PROBE_STDIO)
		c->discovery = answered ? json_false() : json_null();
	client_finish_handshake(c, now_ms, c->initialize_result);
}

static void send_late_probe(struct mcp_client *c, int64_t now_ms, enum request_kind kind,
                            const char *method)
{
	c->survived_probe = false;
	c->probe_handle =
	    client_start_request(c, kind, method, json_object(), now_ms + c->config.timeout_ms);
	(void)mcp_client_ping(c, now_ms);
}

/* A server that knows tasks/update rejects its params. So do some servers for every method that
 * they do not know, and a second request tells those apart. */
void mcp_client_probe_tasks(struct mcp_client *c, int64_t now_ms)
{
	send_late_probe(c, now_ms, REQUEST_PROBE_TASKS, "tasks/update");
}

static void continue_tasks_probe(struct mcp_client *c, int64_t now_ms, enum request_kind answered,
                                 const json_t *error)
{
	const json_int_t code = json_get_int(error, "code");

	if (answered == REQUEST_PROBE_TASKS && code == RPC_INVALID_PARAMS)
		send_late_probe(c, now_ms, REQUEST_PROBE_UNKNOWN, "server/discover");
	if (answered == REQUEST_PROBE_UNKNOWN && code == RPC_METHOD_NOT_FOUND)
		(void)client_emit_event(c, CLIENT_EV_HIDDEN_TASKS, NULL);
}

/* Add the per-request fields of MCP 2026-07-28 to params._meta: protocol version, client info,
 * log level and, unless it has them, capabilities. */
static void client_sessionless_add_meta(const struct mcp_client *c, json_t *params)
{
	json_t *meta = json_object_get(params, "_meta");
	json_t *capabilities = json_incref(json_object_get(meta, MCP_META("clientCapabilities")));

	if (capabilities == NULL) {
		struct mcp_client_config config = c->config;

		config.accepts_input_requests = true;
		capabilities = mcp_client_capabilities(&config, NULL);
	}
	/* This version has no such notification. */
	(void)json_object_del(json_object_get(capabilities, "roots"), "listChanged");
	if (meta == NULL) {
		meta = json_object();
		(void)json_object_set_new(params, "_meta", meta);
	}
	(void)json_object_set_new(meta, MCP_META("protocolVersion"),
	                          json_string(mcp_version_name(MCP_2026_07_28)));
	(void)json_object_set_new(
	    meta, MCP_META("clientInfo"),
	    json_pack("{s:s, s:s}", "name", "erlmcp", "version", ERLMCP_VERSION));
	(void)json_object_set_new(meta, MCP_META("clientCapabilities"), capabilities);
	/* Request all log levels, as for any upstream. Messages are filtered per downstream
	 * client. */
	(void)json_object_set_new(meta, MCP_META("logLevel"), json_string("debug"));
}

/* --- MCP 2026-07-28: input requests ----------------------------------------------------------- */

/* Fail the call `r` with an internal error that has this reason, and free it. */
static void client_sessionless_fail_request(struct mcp_client *c, struct request *r,
                                            const char *reason)
{
	client_emit_event(c, CLIENT_EV_ERROR,
	                  json_pack("{s:i, s:s}", "code", RPC_INTERNAL_ERROR, "message", reason))
	    ->request = r->handle;
	client_free_request(c, r);
}

/* Resend the request under a new ID, with the collected input responses and requestState. */
static void resend_with_inputs(struct mcp_client *c, struct request *r)
{
	json_auto_t *params = json_copy(r->params);

	(void)json_object_del(params, "inputResponses");
	if (json_object_size(r->input_responses) > 0)
		(void)json_object_set(params, "inputResponses", r->input_responses);
	if (r->state != NULL)
		(void)json_object_set(params, "requestState", r->state);
	r->id = ++c->last_id;
	client_write_request(c, r, params);
}

/* Register an input request and emit its event. Returns false if no slot is free or the
 * request has no method. */
static bool add_input_request(struct mcp_client *c, struct request *r, const char *name,
                              json_t *input)
{
	struct client_input_request *q =
	    json_is_string(json_object_get(input, "method")) ? client_claim_input_slot(c, r) : NULL;
	struct mcp_client_event *event;

	if (q == NULL)
		return false;
	q->name = xstrdup(name);
	r->pending_inputs++;
	if (json_object_get(input, "params") == NULL)
		(void)json_object_set_new(input, "params", json_object());
	event = client_emit_event(c, CLIENT_EV_INPUT_REQUEST, json_incref(input));
	event->request = q->handle;
	event->origin = r->handle;
	event->generation = MCP_GENERATION_SESSIONLESS;
	return true;
}

/* Emit one input request of `r`. If it cannot be forwarded, fail and free `r` and return false. */
static bool client_sessionless_request_input(struct mcp_client *c, struct request *r,
                                             const char *name, json_t *input)
{
	const char *method = json_opt_str(input, "method");

	if (!c->config.roots && method != NULL && strcmp(method, "roots/list") == 0)
		client_sessionless_fail_request(
		    c, r, "the upstream requested the client's roots, but \"forwardRoots\" is off");
	else if (!add_input_request(c, r, name, input))
		client_sessionless_fail_request(
		    c, r,
		    "the upstream sent an input request that cannot be forwarded to a client");
	else
		return true;
	return false;
}

/* `inputs` is the decoded inputRequests of an input_required result. */
static void request_inputs(struct mcp_client *c, struct request *r, const json_t *result,
                           json_t *inputs)
{
	const char *name;
	json_t *input;

	json_decref(r->input_responses);
	json_decref(r->state);
	r->input_responses = json_object();
	r->state = payload_member(result, "requestState");
	if (++r->input_rounds > INPUT_ROUNDS_MAX) {
		client_sessionless_fail_request(
		    c, r, "the upstream requested input too many times in one call");
		return;
	}
	json_object_foreach (inputs, name, input) {
		if (!client_sessionless_request_input(c, r, name, input))
			return;
	}
	if (r->pending_inputs == 0)
		resend_with_inputs(c, r);
}

/* If `result` has type input_required, emit its input requests and return true. If they cannot be
 * forwarded, this also fails and frees `r`. Returns false for a final result. */
static bool client_sessionless_handle_input_required(struct mcp_client *c, struct request *r,
                                                     const json_t *result)
{
	struct bytes_view type;
	json_auto_t *opaque = NULL;
	json_auto_t *inputs = NULL;

	if (r->params == NULL || !payload_find(payload_bytes(result), "resultType", &type) ||
	    type.at[0] != '"' || !json_string_equals(type, "input_required"))
		return false;
	opaque = payload_member(result, "inputRequests");
	inputs = footprint_expand_small(opaque, 2); /* the params of each request stay opaque */
	if (payload_type(opaque) != JSON_NULL && !json_is_object(inputs))
		client_sessionless_fail_request(
		    c, r, "the upstream's inputRequests is not an object with unique keys");
	else
		request_inputs(c, r, result, inputs);
	return true;
}

json_t *mcp_client_input_round(const struct mcp_client *c, uint64_t input_request)
{
	const struct client_input_request *all = c->input_requests;
	const struct request *r = NULL;
	json_t *round;

	for (size_t i = 0; i < c->input_slots; i++)
		r = all[i].handle == input_request ? all[i].request : r;
	round = r == NULL ? NULL : json_object();
	for (size_t i = 0; round != NULL && i < c->input_slots; i++) {
		if (all[i].request == r)
			(void)json_object_set_new_nocheck(round, all[i].name,
			                                  json_integer((json_int_t)all[i].handle));
	}
	return round;
}

/* Record the response to input request `q` and release its slot. The original request is resent
 * once all its inputs have arrived. A NULL `result` means that no client can respond, and fails
 * that request. */
static void client_sessionless_provide_input(struct mcp_client *c, struct client_input_request *q,
                                             json_t *result)
{
	struct request *r = q->request;
	char *name = q->name;

	*q = (struct client_input_request){0};
	if (result == NULL || name == NULL) {
		client_sessionless_fail_request(
		    c, r, "the upstream requested input, but no client is available to respond");
	} else if (r->task.id != NULL) {
		client_task_provide_input(r, name, result);
	} else {
		(void)json_object_set(r->input_responses, name, result);
		if (--r->pending_inputs == 0)
			resend_with_inputs(c, r);
	}
	free(name);
}

/* --- MCP 2026-07-28: change notifications ----------------------------------------------------- */

/* Open the subscriptions/listen stream for change notifications, if none is active and an attempt
 * is due. */
static void client_sessionless_tick(struct mcp_client *c, int64_t now_ms)
{
	json_t *uris;
	const char *uri;
	json_t *value;

	if (c->state != CLIENT_READY || c->listen_handle != 0 || now_ms < c->listen_due_ms)
		return;
	/* A session on the same pipe brings the same notifications, and a server that handles one
	 * request at a time would never read another. Over HTTP, a session may have no stream. */
	if (c->probe == MCP_PROBE_STDIO && !c->sessionless)
		return;
	uris = json_array();
	json_object_foreach (c->subscriptions, uri, value) {
		if (client_sessionless_applies(c,
		                               MCP_GENERATION_ANY)) /* or else the session has it */
			(void)json_array_append_new(uris, json_string(uri));
	}
	c->listen_handle = client_start_request(
	    c, REQUEST_LISTEN, "subscriptions/listen",
	    json_pack("{s:{s:b, s:b, s:b, s:o}}", "notifications", "toolsListChanged", true,
	              "promptsListChanged", true, "resourcesListChanged", true,
	              "resourceSubscriptions", uris),
	    INT64_MAX);
}

/* Handle the end of the subscriptions/listen stream. `error` may be NULL. No refusal is final,
 * because it may come from a proxy while the server is being deployed. */
static void client_sessionless_handle_listen_end(struct mcp_client *c, int64_t now_ms,
                                                 const json_t *error)
{
	const bool is_unknown = json_get_int(error, "code") == RPC_METHOD_NOT_FOUND;

	if (c->listen_delay_ms == 0) /* change notifications may have been missed */
		mcp_client_refresh_lists(c);
	c->listen_delay_ms =
	    backoff_next(c->listen_delay_ms, LISTEN_RETRY_MS,
	                 is_unknown ? LISTEN_UNKNOWN_RETRY_MAX_MS : LISTEN_RETRY_MAX_MS);
	c->listen_handle = 0;
	c->listen_due_ms = now_ms + c->listen_delay_ms;
}

static void client_sessionless_handle_acknowledgment(struct mcp_client *c)
{
	if (c->listen_delay_ms != 0) /* the lists may have changed while there was no stream */
		mcp_client_refresh_lists(c);
	c->listen_delay_ms = 0;
}

/* --- Tasks ------------------------------------------------------------------------------------ */

/* Tasks of a server, in both forms: MCP 2025-11-25 ("Tasks") and the tasks extension of MCP
 * 2026-07-28 (SEP-2663).
 *
 * When the server answers a call with a task, the call's request stays pending. The client polls
 * the task with requests of kind REQUEST_TASK, one at a time, and completes the call with the
 * task's outcome. The server's task ID never leaves the client. */

enum {
	POLL_DEFAULT_MS = 1000, /* if the server suggests no interval */
	POLL_MIN_MS = 100,
	POLL_MAX_MS = 30000,
	ABANDONED_WAIT_MS = 5000, /* for the task of a call that has been canceled */
};

/* The JSON-RPC ID of a call that only waits for its task. No response matches it. */
static const uint64_t no_request_id = UINT64_MAX;

static bool member_equals(const json_t *object, const char *key, const char *text)
{
	json_auto_t *value = payload_member(object, key);

	return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

/* Return the call whose task has this ID, or whose latest poll has this handle; or NULL. */
static struct request *find_call(struct mcp_client *c, const json_t *id, uint64_t poll)
{
	QUEUE_EACH (struct request, r, &c->requests, link) {
		if (r->task.id != NULL &&
		    (json_equal(r->task.id, id) || (poll != 0 && r->task.poll == poll)))
			return r;
	}
	return NULL;
}

/* Return whether the server has a request with r's JSON-RPC ID to respond to. */
static bool client_task_is_in_flight(const struct request *r)
{
	return r->id != no_request_id;
}

/* --- Tasks: requests -------------------------------------------------------------------------- */

/* Add what lets the server create a task to r->params, which must have their per-request fields. */
static void client_task_prepare(struct request *r)
{
	json_t *meta = json_object_get(r->params, "_meta");
	json_t *capabilities;

	if (!r->sessionless && r->task.options != NULL)
		(void)json_object_set(r->params, "task", r->task.options);
	if (!r->sessionless || !r->task.accepted)
		return;
	capabilities = json_deep_copy(json_object_get(meta, MCP_META("clientCapabilities")));
	if (!json_is_object(json_object_get(capabilities, "extensions")))
		(void)json_object_set_new(capabilities, "extensions", json_object());
	(void)json_object_set_new(json_object_get(capabilities, "extensions"), MCP_META("tasks"),
	                          json_object());
	(void)json_object_set_new(meta, MCP_META("clientCapabilities"), capabilities);
}

/* Requests about a task are charged to the instance, which other users may share. They therefore
 * declare the default capabilities (NULL) in place of implausibly large ones. */
static json_t *repeated_capabilities(const struct request *r)
{
	enum { BYTES_MAX = 32 << 10 };

	return r->sessionless && footprint_of(r->capabilities) <= BYTES_MAX ? r->capabilities
	                                                                    : NULL;
}

/* Send a request about r's task, with the call's headers, which may identify its user. All of these
 * requests are idempotent. Takes ownership of `responses`, which may be NULL. */
static uint64_t send_task_request(struct mcp_client *c, const struct request *r, const char *method,
                                  json_t *responses, int64_t deadline_ms)
{
	const struct mcp_client_call call = {
	    .method = method,
	    .params = json_pack("{s:O, s:o*}", "taskId", r->task.id, "inputResponses", responses),
	    .deadline_ms = deadline_ms,
	    .read_only = true,
	    .accepts_task = true,
	    .generation = r->sessionless ? MCP_GENERATION_SESSIONLESS : MCP_GENERATION_SESSION,
	    .capabilities = repeated_capabilities(r),
	    .headers = r->headers};

	return client_start_call(c, REQUEST_TASK, &call);
}

/* In MCP 2025-11-25, the response to tasks/result is that of the call, and carries its input
 * requests. It is requested no earlier than needed, because it blocks a serial server. */
static void request_result(struct mcp_client *c, struct request *r)
{
	json_auto_t *params = json_pack("{s:O}", "taskId", r->task.id);
	char *method = xstrdup("tasks/result");

	free(r->method);
	r->method = method;
	r->id = ++c->last_id;
	r->read_only = true;
	client_write_request(c, r, params);
}

/* Queue the borrowed response to the input request of r's task that has this key. */
static void client_task_provide_input(struct request *r, const char *key, json_t *response)
{
	(void)json_object_set(r->task.responses, key, response);
	r->task.poll_ms = 0;
}

static void poll_task(struct mcp_client *c, int64_t now_ms, struct request *r)
{
	const bool updates = json_object_size(r->task.responses) > 0;

	r->task.poll_ms = now_ms + r->task.interval_ms;
	r->task.poll = send_task_request(c, r, updates ? "tasks/update" : "tasks/get",
	                                 updates ? json_copy(r->task.responses) : NULL,
	                                 now_ms + c->config.timeout_ms / 2);
}

/* Send the polls that are due. */
static void client_task_tick(struct mcp_client *c, int64_t now_ms)
{
	for (struct queue *pos = c->requests.next; pos != &c->requests; pos = pos->next) {
		struct request *r = CONTAINER_OF(pos, struct request, link);

		if (r->task.abandoned && r->deadline_ms > now_ms + ABANDONED_WAIT_MS)
			r->deadline_ms = now_ms + ABANDONED_WAIT_MS;
		if (r->task.id != NULL && c->state == CLIENT_READY && now_ms >= r->task.poll_ms &&
		    !(r->task.ended && client_task_is_in_flight(r)) &&
		    client_find_request(c, r->task.poll) == NULL)
			poll_task(c, now_ms, r);
	}
	c->tick_ms = now_ms;
}

/* --- Tasks: cancellation ---------------------------------------------------------------------- */

/* The budget for requests covers a client's data only until its call ends. */
static void release_client_data(struct request *r)
{
	json_decref(r->params);
	json_decref(r->input_responses);
	json_decref(r->task.options);
	r->params = r->input_responses = r->task.options = NULL;
	if (!r->sessionless) {
		json_decref(r->capabilities);
		r->capabilities = NULL;
	}
}

/* Start canceling the call r. Returns true if r must be kept, because the server is about
 * to name a task that has to be canceled. No further event refers to r.
 * A sessionless client cannot have the task before the server has created it. */
static bool client_task_defer_cancellation(const struct mcp_client *c, struct request *r)
{
	if (c->state != CLIENT_READY || r->task.id != NULL || r->pending_inputs > 0)
		return false;
	if (r->sessionless && (!r->task.accepted || !r->session_based))
		return false;
	if (!r->sessionless && r->task.options == NULL)
		return false;
	r->kind = REQUEST_TASK;
	r->task.abandoned = true;
	release_client_data(r);
	return true;
}

/* Free the task of r, and cancel it at the server unless it has ended. */
static void client_task_close(struct mcp_client *c, struct request *r)
{
	if (r->task.id != NULL && !r->task.ended && c->state == CLIENT_READY)
		(void)send_task_request(c, r, "tasks/cancel", NULL,
		                        c->tick_ms + c->config.timeout_ms);
	json_decref(r->task.options);
	json_decref(r->task.id);
	json_decref(r->task.status_message);
	json_decref(r->task.inputs);
	json_decref(r->task.responses);
}

/* --- Tasks: status ---------------------------------------------------------------------------- */

static void fail_call(struct mcp_client *c, struct request *r, const char *reason,
                      const json_t *task)
{
	json_auto_t *detail = payload_member(task, "statusMessage");
	json_t *message = json_is_string(detail)
	                      ? json_sprintf("%s: %s", reason, json_string_value(detail))
	                      : json_string(reason);
	json_auto_t *error =
	    json_pack("{s:i, s:o}", "code", RPC_INTERNAL_ERROR, "message", message);

	client_finish_call(c, r, NULL, error);
}

/* In the extension, a final status includes the outcome. */
static void finish_with_outcome(struct mcp_client *c, struct request *r, const json_t *task)
{
	const bool completed = member_equals(task, "status", "completed");
	json_auto_t *outcome = payload_member(task, completed ? "result" : "error");
	json_auto_t *error = completed ? NULL : payload_expand(outcome, 1);

	if (!payload_is_object(outcome))
		fail_call(c, r, "the upstream's task ended without a result", task);
	else
		client_finish_call(c, r, completed ? outcome : NULL, error);
}

/* Every poll repeats the input requests that are still open. Emit those that are new. */
static void request_task_inputs(struct mcp_client *c, struct request *r, const json_t *task)
{
	json_auto_t *opaque = payload_member(task, "inputRequests");
	json_auto_t *inputs =
	    footprint_expand_small(opaque, 2); /* the params of each request stay opaque */
	json_auto_t *earlier = r->task.inputs;
	const char *key;
	json_t *input;

	r->task.inputs = json_deep_copy(inputs);
	json_object_foreach (inputs, key, input) {
		if (!json_equal(input, json_object_get(earlier, key)) &&
		    !client_sessionless_request_input(c, r, key, input))
			break; /* r has been freed */
	}
}

/* Poll at least twice per timeout, because only a poll extends the deadline. */
static void set_interval(const struct mcp_client *c, struct request *r, const json_t *task)
{
	json_auto_t *suggested =
	    payload_member(task, r->sessionless ? "pollIntervalMs" : "pollInterval");
	const int64_t third_ms = c->config.timeout_ms / 3;
	const double max_ms = third_ms < POLL_MAX_MS ? (double)third_ms : POLL_MAX_MS;
	double ms = POLL_DEFAULT_MS;

	(void)payload_number(suggested, &ms);
	ms = ms < max_ms ? ms : max_ms;
	r->task.interval_ms = ms > POLL_MIN_MS ? (int64_t)ms : POLL_MIN_MS;
}

static void report_status(struct mcp_client *c, struct request *r, const json_t *task, bool created)
{
	json_t *message = payload_member(task, "statusMessage");

	if (!json_is_string(message)) {
		json_decref(message);
		message = NULL;
	}
	if (created ||
	    (message != r->task.status_message && !json_equal(message, r->task.status_message)))
		client_emit_event(c, CLIENT_EV_TASK, json_incref(message))->request = r->handle;
	json_decref(r->task.status_message);
	r->task.status_message = message;
}

/* Act on a description of r's task. This may free r. */
static void handle_status(struct mcp_client *c, int64_t now_ms, struct request *r,
                          const json_t *task, bool created)
{
	const bool canceled = member_equals(task, "status", "cancelled");
	const bool needs_input = member_equals(task, "status", "input_required");
	const bool ended = canceled || member_equals(task, "status", "completed") ||
	                   member_equals(task, "status", "failed");

	if (!ended && !needs_input && !member_equals(task, "status", "working")) {
		fail_call(c, r, "the upstream reported an invalid task status", NULL);
		return;
	}
	if (!r->task.ended)
		r->deadline_ms = now_ms + c->config.timeout_ms;
	r->task.ended = ended;
	set_interval(c, r, task);
	if (created)
		r->task.poll_ms = ended || needs_input ? 0 : now_ms + POLL_MIN_MS;
	if (created || !ended)
		report_status(c, r, task, created);
	if (canceled)
		fail_call(c, r, "the upstream canceled the task", task);
	else if (!r->sessionless && (ended || needs_input) && !client_task_is_in_flight(r))
		request_result(c, r);
	else if (r->sessionless && !created && ended)
		finish_with_outcome(c, r, task);
	else if (r->sessionless && !created)
		request_task_inputs(c, r, task);
}

/* --- Tasks: responses ------------------------------------------------------------------------- */

/* Returns false if the result of r does not announce a task. */
static bool adopt_task(struct mcp_client *c, int64_t now_ms, struct request *r, json_t *result)
{
	json_auto_t *task = NULL;
	json_t *id;

	if (r->sessionless && r->task.accepted && member_equals(result, "resultType", "task"))
		task = json_incref(result);
	else if (!r->sessionless && (r->task.options != NULL || r->task.abandoned))
		task = payload_member(result, "task");
	id = payload_member(task, "taskId");
	if (!json_is_string(id) || json_string_length(id) > CLIENT_TASK_ID_MAX) {
		const bool announced = r->sessionless ? task != NULL : id != NULL;

		json_decref(id);
		if (announced)
			client_reject_response(c, now_ms, r->id,
			                       "taskId must be valid text of at most 4 KiB");
		return announced;
	}
	r->task.id = id;
	r->task.responses = json_object();
	r->id = no_request_id;
	free(r->rejection);
	r->rejection = NULL;
	r->is_candidate = false;
	if (r->task.abandoned)
		client_free_request(c, r);
	else
		handle_status(c, now_ms, r, task, true);
	return true;
}

/* Errors other than these may be temporary, so polling continues until the deadline. */
static bool is_permanent(const json_t *error)
{
	const json_int_t code = json_get_int(error, "code");

	return code == RPC_INVALID_PARAMS || code == RPC_METHOD_NOT_FOUND;
}

static void handle_poll(struct mcp_client *c, int64_t now_ms, struct request *poll,
                        const struct rpc_message *m)
{
	struct request *r = find_call(c, NULL, poll->handle);
	json_auto_t *sent = json_incref(json_object_get(poll->params, "inputResponses"));
	const char *key;
	json_t *response;

	client_free_request(c, poll);
	if (r != NULL && m->result == NULL) {
		/* A server may forget a task as soon as it has answered tasks/result. */
		if (is_permanent(m->error) && !client_task_is_in_flight(r))
			fail_call(
			    c, r,
			    "the upstream no longer knows its task, which may have taken effect",
			    NULL);
	} else if (r != NULL && sent != NULL) {
		json_object_foreach (sent, key, response)
			(void)json_object_del(r->task.responses, key);
		r->task.poll_ms = 0;
	} else if (r != NULL) {
		handle_status(c, now_ms, r, m->result, false);
	}
}

/* A client with a session cannot declare the extension. The server has not run the call if it
 * requires that, so the call is sent again as a task. */
static bool resend_as_task(struct mcp_client *c, struct request *r, const json_t *error)
{
	json_auto_t *required = NULL;

	if (!r->sessionless || !r->session_based || r->task.accepted ||
	    json_get_int(error, "code") != RPC_MISSING_CAPABILITY)
		return false;
	required = payload_decode(json_object_get(error, "data"), NULL);
	r->task.accepted =
	    json_object_get(
	        json_object_get(json_object_get(required, "requiredCapabilities"), "extensions"),
	        MCP_META("tasks")) != NULL &&
	    r->input_rounds == 0;
	if (!r->task.accepted)
		return false;
	client_task_prepare(r);
	r->id = ++c->last_id;
	client_write_request(c, r, r->params);
	return true;
}

/* Handle the response to a call or to a REQUEST_TASK. Returns false if it is the outcome of the
 * call r, which the caller must then complete. Otherwise r may have been freed. */
static bool client_task_handle_response(struct mcp_client *c, int64_t now_ms, struct request *r,
                                        const struct rpc_message *m)
{
	if (r->task.id != NULL) {
		r->task.ended = r->task.ended || m->result != NULL;
		return false;
	}
	if ((r->kind == REQUEST_CALL || r->task.abandoned) && adopt_task(c, now_ms, r, m->result))
		return true;
	if (r->kind == REQUEST_CALL)
		return resend_as_task(c, r, m->error);
	handle_poll(c, now_ms, r, m);
	return true;
}

/* The response to the request with this JSON-RPC ID is unusable. Return the ID of the request to
 * fail, which for a poll is that of its call, because the next poll would fare no better. */
static uint64_t client_task_reject(struct mcp_client *c, uint64_t id)
{
	struct request *r = client_find_request_by_id(c, id);
	struct request *call =
	    r != NULL && r->kind == REQUEST_TASK ? find_call(c, NULL, r->handle) : r;

	if (call == NULL)
		return id;
	if (call != r) {
		client_free_request(c, r);
		call->id = ++c->last_id;
	}
	call->task.unusable = true;
	return call->id;
}

/* Handle the loss of the response to r. Returns false if the caller must fail r.
 * The call has run, whatever happened to a later request. The next poll repeats that request. */
static bool client_task_handle_loss(struct mcp_client *c, struct request *r)
{
	if (r->kind == REQUEST_TASK)
		client_free_request(c, r);
	else if (r->task.id != NULL && !r->task.unusable)
		r->id = no_request_id;
	else
		return false;
	return true;
}

/* Handle a notification about the status of a task. Returns false for any other notification. */
static bool client_task_handle_notification(struct mcp_client *c, const struct rpc_message *m)
{
	struct request *r;

	if (strcmp(m->method, "notifications/tasks/status") != 0 &&
	    strcmp(m->method, "notifications/tasks") != 0)
		return false;
	r = find_call(c, json_object_get(m->params, "taskId"), 0);
	if (r != NULL)
		r->task.poll_ms = 0;
	return true;
}

/* Return a new reference to a result or to params, without their related-task metadata. If that
 * names the task of a call, store the call's handle in *ret_handle, which may be NULL. */
static json_t *client_task_unwrap(struct mcp_client *c, json_t *object, uint64_t *ret_handle)
{
	json_auto_t *opaque = payload_member(object, "_meta");
	json_auto_t *related = payload_member(opaque, MCP_META("related-task"));
	json_auto_t *id = payload_member(related, "taskId");
	const struct request *r = find_call(c, id, 0);
	json_auto_t *meta = related == NULL ? NULL : payload_expand(opaque, 1);
	json_t *ret;

	if (r != NULL && ret_handle != NULL)
		*ret_handle = r->handle;
	if (related == NULL || !payload_is_opaque(object))
		ret = json_incref(object);
	else if (json_object_size(meta) == 1)
		ret = payload_patched(object, json_pack("{s:n}", "_meta"));
	else
		ret = payload_patched(object,
		                      json_pack("{s:{s:n}}", "_meta", MCP_META("related-task")));
	if (related != NULL && !payload_is_opaque(object))
		(void)json_object_del(opaque, MCP_META("related-task"));
	return ret;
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

/* Complete the handshake: send the queued requests, emit CLIENT_EV_READY and start fetching the
 * lists. `result` is the initialize or server/discover result. */
static void client_finish_handshake(struct mcp_client *c, int64_t now_ms, json_t *result)
{
	const json_t *meta = json_object_get(result, "_meta");

	if (c->config.gateway_id != NULL &&
	    json_has_str(gateway_ids_of(result), c->config.gateway_id)) {
		client_fail(c,
		            "the server leads back to this gateway, which cannot list itself; "
		            "remove or disable the entry",
		            "");
		return;
	}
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

/* Send initialize and return true if the client has opened with server/discover in vain. That
 * request does not fix the generation of a process. `result` may be NULL. */
static bool fall_back_to_session(struct mcp_client *c, int64_t now_ms, const json_t *result)
{
	const bool has_tasks =
	    client_sessionless_is_supported(result) &&
	    mcp_declares_tasks_extension(json_object_get(result, "capabilities"));

	if (!c->config.seeks_tasks || has_tasks)
		return false;
	c->config.seeks_tasks = c->sessionless = false;
	start_handshake(c, now_ms + c->config.timeout_ms);
	return true;
}

static void handle_handshake_response(struct mcp_client *c, int64_t now_ms, json_t *result,
                                      const json_t *error)
{
	const char *version = json_opt_str(result, "protocolVersion");
	const char *message = payload_text(json_object_get(error, "message"));
	const enum mcp_version v =
	    version == NULL ? MCP_VERSION_NONE : mcp_version_parse(version, strlen(version));

	if (fall_back_to_session(c, now_ms, result))
		return;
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

/* Emit the borrowed result of call `r` or, if that is NULL, its error. Frees `r`.
 * The result stays opaque. */
static void client_finish_call(struct mcp_client *c, struct request *r, json_t *result,
                               json_t *error)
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
	const int64_t not_before_ms = r->not_before_ms;
	struct mcp_list *list = r->list;

	client_free_request(c, r);
	if (kind == REQUEST_HANDSHAKE)
		handle_handshake_response(c, now_ms, result, error);
	else if (kind == REQUEST_LIST)
		client_handle_list_page(c, now_ms, list, result, error);
	else if (kind == REQUEST_PROBE)
		client_sessionless_finish_probe(c, now_ms, result, error);
	else if (kind == REQUEST_PROBE_TASKS || kind == REQUEST_PROBE_UNKNOWN)
		continue_tasks_probe(c, now_ms, kind, error);
	else if (kind == REQUEST_LISTEN)
		client_sessionless_handle_listen_end(c, now_ms, error);
	else if (kind == REQUEST_PING)
		c->ping_pending = false;
	if (kind == REQUEST_LIST)
		list->due_ms = MAX(list->due_ms, not_before_ms);
	if (kind == REQUEST_LISTEN)
		c->listen_due_ms = MAX(c->listen_due_ms, not_before_ms);
}

uint64_t mcp_client_read_own_id(const json_t *id)
{
	const char *text = json_string_value(id);
	double number = 0;

	if (!payload_number(id, &number) && text != NULL &&
	    strspn(text, "0123456789") == json_string_length(id))
		number = strtod(text, NULL);
	return number >= 1 && number < 1e15 && number == floor(number) ? (uint64_t)number : 0;
}

bool mcp_client_id_answers(const json_t *echoed, const json_t *sent)
{
	const uint64_t number = json_is_integer(sent) ? mcp_client_read_own_id(sent) : 0;

	return json_equal(echoed, sent) == 1 ||
	       (number != 0 && number == mcp_client_read_own_id(echoed));
}

/* Fail the request with this JSON-RPC ID, if it is pending, because its response is unusable. */
static void client_reject_response(struct mcp_client *c, int64_t now_ms, uint64_t id,
                                   const char *reason)
{
	struct request *r = client_find_request_by_id(c, id);
	char message[MCP_CLIENT_REASON_MAX];

	if (r != NULL && r->kind == REQUEST_SUBSCRIBE) {
		finish_subscription(c, r);
		return;
	}
	(void)snprintf(message, sizeof message, "upstream response rejected: %.256s", reason);
	mcp_client_fail_request(c, now_ms, client_task_reject(c, id), message, false);
}

/* Complete the matching request. Unsolicited and duplicate responses are ignored. */
static void handle_response(struct mcp_client *c, int64_t now_ms, const struct rpc_message *m)
{
	struct request *r = client_find_request_by_id(c, mcp_client_read_own_id(m->id));
	json_auto_t *result = NULL;

	if (r == NULL && m->result != NULL)
		c->late_result = mcp_client_read_own_id(m->id);
	if (r == NULL)
		return;
	client_sessionless_note_response(c, now_ms, r->id);
	if (r->id > c->last_id_before_notification)
		c->recent_notifications = 0;
	if (r->id == c->test.ping_id)
		c->test.verdict_ms = now_ms + MCP_CLIENT_REJECTION_DELAY_MS;
	resubscription_on_response(&c->resubscription);
	if (r->kind == REQUEST_SUBSCRIBE) {
		finish_subscription(c, r);
		return;
	}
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
	result = r->kind == REQUEST_LIST ? payload_expand(m->result, MCP_LIST_PAGE_LEVELS)
	                                 : footprint_expand_small(m->result, PAYLOAD_DEPTH_MAX);
	if (m->result != NULL && !json_is_object(result))
		client_reject_response(c, now_ms, r->id,
		                       result == NULL ? RPC_TOO_COMPLEX
		                                      : "result has a duplicate key");
	else
		complete_request(c, now_ms, r, result, m->error);
}

void mcp_client_delay_request(struct mcp_client *c, uint64_t id, int64_t until_ms)
{
	struct request *r = client_find_request_by_id(c, id);
	struct request *call;

	if (r == NULL)
		return;
	r->not_before_ms = until_ms;
	call = r->kind == REQUEST_TASK ? find_call(c, NULL, r->handle) : r;
	if (call != NULL && call->task.id != NULL)
		call->task.poll_ms = until_ms;
}

void mcp_client_fail_request(struct mcp_client *c, int64_t now_ms, uint64_t id, const char *reason,
                             bool not_executed)
{
	struct request *r = client_find_request_by_id(c, id);
	struct mcp_client_event *e;

	if (r == NULL || c->state == CLIENT_FAILED || client_task_handle_loss(c, r))
		return;
	if (r->kind == REQUEST_HANDSHAKE) {
		client_fail(c, "", reason);
	} else if (r->kind == REQUEST_LIST) {
		json_auto_t *error = json_pack("{s:o}", "message", json_string_nocheck(reason));

		complete_request(c, now_ms, r, NULL, error);
	} else if (r->kind == REQUEST_SUBSCRIBE) {
		note_lost_subscription(c, now_ms, r);
		client_free_request(c, r);
	} else if (r->kind != REQUEST_CALL) {
		complete_request(c, now_ms, r, NULL, NULL);
	} else {
		e = client_emit_event(c, CLIENT_EV_REQUEST_LOST, NULL);
		e->request = r->handle;
		e->must_wait = r->not_before_ms > now_ms;
		/* The transport knows only this message, but an earlier round may have had effects.
		 */
		e->not_executed =
		    not_executed && r->task.id == NULL && (r->read_only || r->input_rounds == 0);
		(void)snprintf(e->reason, sizeof e->reason, "%s", reason);
		client_free_request(c, r);
	}
}

/* --- Server-to-client requests --------------------------------------------------------------- */

/* Respond with an error to the server's request `id`, which is borrowed. */
static void client_send_error(struct mcp_client *c, const json_t *id, int code, const char *message)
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

/* Return a slot with a new handle for an input request in the result of `r` or, if that is NULL,
 * for a JSON-RPC request of the server. Returns NULL if too many are pending. Invalidates pointers
 * to other slots.
 * The limit grows with the calls, so that unanswered input requests do not exclude later ones. */
static struct client_input_request *client_claim_input_slot(struct mcp_client *c, struct request *r)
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

/* --- Invalid output --------------------------------------------------------------------------- */

/* For output that is not a valid JSON-RPC message, find the request that it belongs to, so that
 * neither side waits for a timeout. */

enum { QUOTED_LINE_MAX = 100 }; /* bytes of an invalid line that are quoted in a reason */

/* Many servers print a banner or debug output to stdout. Only a flood of it before the handshake
 * shows that the program is not an MCP server. */
static void handle_invalid_line(struct mcp_client *c, const char *line, size_t len)
{
	if (c->state == CLIENT_INITIALIZING && ++c->invalid_lines > MCP_CLIENT_INVALID_LINES_MAX)
		client_fail(c, "server output is not valid JSON-RPC", "");
	else if (len > 0)
		redact_excerpt(c->config.redact, c->config.redact_arg, line, len,
		               client_emit_event(c, CLIENT_EV_INVALID_LINE, NULL)->reason,
		               QUOTED_LINE_MAX + 1);
}

/* Output that only resembles a response to r may be a debug copy of the real one. */
static void reject_response_later(struct request *r, int64_t now_ms, const char *reason)
{
	if (r == NULL || r->rejection != NULL)
		return;
	r->rejection = xstrdup(reason);
	r->reject_at_ms = now_ms + MCP_CLIENT_REJECTION_DELAY_MS;
}

/* A response without a readable ID answers one of the pending requests. It is the one that remains
 * when the others have been answered, unless the transport knows which. Requests with an ID above
 * last_id were sent after it. */
static void reject_unattributed_response(struct mcp_client *c, int64_t now_ms, uint64_t last_id,
                                         const char *reason)
{
	if (c->origin != 0) {
		reject_response_later(client_find_request(c, c->origin), now_ms, reason);
		return;
	}
	c->unattributed_responses++;
	QUEUE_EACH (struct request, r, &c->requests, link) {
		if (r->kind == REQUEST_LISTEN || r->rejection != NULL || r->id > last_id ||
		    client_request_is_unsent(c, r))
			continue;
		reject_response_later(r, now_ms, reason);
		r->is_candidate = true;
	}
}

/* Fail the requests whose malformed response was not followed by a valid one. */
static void expire_rejections(struct mcp_client *c, int64_t now_ms)
{
	size_t candidates = 0;

	QUEUE_EACH (struct request, request, &c->requests, link)
		candidates += request->is_candidate;
	if (c->unattributed_responses > candidates)
		c->unattributed_responses = candidates;
	QUEUE_EACH (const struct request, r, &c->requests, link) {
		if (r->rejection != NULL && now_ms >= r->reject_at_ms &&
		    (!r->is_candidate || candidates == c->unattributed_responses))
			client_reject_response(c, now_ms, r->id, r->rejection);
	}
}

/* Fail the request that an unusable message belongs to, or respond with an error if the message is
 * itself a request. Finishes `outline`, which has been fed the whole message. */
static void client_malformed_reject_message(struct mcp_client *c, int64_t now_ms,
                                            struct rpc_outline *outline, const char *reason)
{
	json_auto_t *id = rpc_outline_finish(outline);
	const bool is_message = outline->has_version && !outline->has_prefix;

	if (outline->has_method) {
		if (is_message && id != NULL && !json_is_null(id))
			client_send_error(c, id, RPC_INVALID_REQUEST, reason);
	} else if (is_message && (id == NULL || json_is_null(id)) && outline->has_outcome) {
		reject_unattributed_response(c, now_ms, c->last_id, reason);
	} else if (is_message) {
		client_reject_response(c, now_ms, mcp_client_read_own_id(id), reason);
	} else if (outline->has_outcome) {
		reject_response_later(client_find_request_by_id(c, mcp_client_read_own_id(id)),
		                      now_ms, reason);
	}
}

static void start_notification_test(struct mcp_client *c, int64_t now_ms, const char *reason)
{
	client_notify(c, c->last_notification, json_incref(c->last_notification_params));
	c->test = (struct notification_test){
	    .ping_id =
	        client_start_request(c, REQUEST_PING, c->sessionless ? "server/discover" : "ping",
	                             json_object(), now_ms + c->config.timeout_ms)};
	(void)snprintf(c->test.reason, sizeof c->test.reason, "%s", reason);
}

static void finish_notification_test(struct mcp_client *c, int64_t now_ms)
{
	if (c->test.verdict_ms == 0 || now_ms < c->test.verdict_ms)
		return;
	reject_unattributed_response(c, now_ms, c->test.ping_id, c->test.reason);
	c->test = (struct notification_test){0};
}

/* Return true if a response without an ID may be the answer to a notification. If a call could fail
 * with `reason` instead, start a test to find out. */
static bool may_answer_notification(struct mcp_client *c, int64_t now_ms, const char *reason)
{
	const size_t recent = c->recent_notifications;

	c->recent_notifications -= recent > 0;
	if (c->test.ping_id != 0) {
		c->answers_notifications = true;
		c->test = (struct notification_test){0};
		return true;
	}
	if (recent == 1 && !c->answers_notifications && client_has_pending_call(c))
		start_notification_test(c, now_ms, reason);
	return recent > 0;
}

/* Handle a complete response whose ID is null or missing. The reason omits the error's message,
 * which may be meant for another client of a shared upstream. */
static void reject_response_without_id(struct mcp_client *c, int64_t now_ms, const json_t *error)
{
	const json_int_t code = json_get_int(error, "code");
	char reason[RPC_REASON_MAX] = "the response has no request ID";

	if (code == RPC_PARSE_ERROR)
		(void)snprintf(reason, sizeof reason,
		               "the upstream reported a parse error without a request ID");
	else if (code != 0)
		(void)snprintf(reason, sizeof reason,
		               "error %" JSON_INTEGER_FORMAT " has no request ID", code);
	if (c->origin != 0 || code == RPC_PARSE_ERROR ||
	    !may_answer_notification(c, now_ms, reason))
		reject_unattributed_response(c, now_ms, c->last_id, reason);
}

/* Follow a JSON object that spans several lines, and fail the request if it is a response. */
static void track_multiline(struct mcp_client *c, int64_t now_ms, struct bytes_view line)
{
	struct rpc_outline *o = &c->multiline;
	const bool begins = line.len > 0 && line.at[0] == '{';
	json_auto_t *id = NULL;

	if (!begins && !c->in_multiline)
		return;
	if (begins)
		*o = (struct rpc_outline){0};
	rpc_outline_feed(o, line);
	c->in_multiline = !o->closed;
	if (begins || !o->closed)
		return;
	id = rpc_outline_finish(o);
	if (o->has_version && o->has_outcome && !o->has_method) {
		if (id == NULL || json_is_null(id))
			reject_response_without_id(c, now_ms, NULL);
		else
			reject_response_later(
			    client_find_request_by_id(c, mcp_client_read_own_id(id)), now_ms,
			    "it spans several lines; write each message on one line");
	}
}

/* Quote the text before the first brace. It ends at the first non-ASCII byte, so that it remains
 * valid UTF-8. */
static void describe_prefix(const struct mcp_client *c, struct bytes_view line,
                            char ret[MCP_CLIENT_REASON_MAX])
{
	static const char intro[] = "other output precedes it on the same line: ";
	size_t len = sizeof intro - 1;
	char excerpt[QUOTED_LINE_MAX + 1];

	redact_excerpt(c->config.redact, c->config.redact_arg, (const char *)line.at, line.len,
	               excerpt, sizeof excerpt);
	memcpy(ret, intro, len);
	for (const char *at = excerpt; *at != '\0' && *at != '{' && (uint8_t)*at < 0x7f; at++)
		ret[len++] = (char)(*at < ' ' ? '?' : *at);
	ret[len] = '\0';
}

/* Handle a line that is not a JSON-RPC message because of `reason`. `root` is the parsed line, or
 * NULL if it is not JSON. */
static void client_malformed_reject_line(struct mcp_client *c, int64_t now_ms,
                                         struct bytes_view line, const json_t *root,
                                         const char *reason)
{
	const json_t *id = json_object_get(root, "id");
	const json_t *error = json_object_get(root, "error");
	char prefix_reason[MCP_CLIENT_REASON_MAX];
	struct rpc_outline outline = {0};

	rpc_outline_feed(&outline, line);
	if (root == NULL && outline.has_prefix) {
		describe_prefix(c, line, prefix_reason);
		reason = prefix_reason;
	}
	if (!json_is_object(root) || (id != NULL && !json_is_null(id)))
		client_malformed_reject_message(c, now_ms, &outline, reason);
	else if (json_object_get(root, "jsonrpc") != NULL &&
	         json_object_get(root, "method") == NULL &&
	         (error != NULL || json_object_get(root, "result") != NULL))
		reject_response_without_id(c, now_ms, error);
	track_multiline(c, now_ms, line);
	/* A response that is recognizable from its first line has been dealt with above. */
	if (outline.has_version && outline.has_outcome)
		c->in_multiline = false;
	if (c->state != CLIENT_FAILED)
		handle_invalid_line(c, (const char *)line.at, line.len);
}

/* Fail the requests whose malformed response was not followed by a valid one in time. */
static void client_malformed_tick(struct mcp_client *c, int64_t now_ms)
{
	finish_notification_test(c, now_ms);
	expire_rejections(c, now_ms);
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
	struct request *r = client_find_request(
	    c, mcp_client_read_own_id(json_object_get(m->params, "progressToken")));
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
	else if (strcmp(m->method, "notifications/subscriptions/acknowledged") == 0)
		client_sessionless_handle_acknowledgment(c);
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
	} else if (r->kind == REQUEST_PROBE_PING || r->kind == REQUEST_PROBE_TASKS ||
	           r->kind == REQUEST_PROBE_UNKNOWN) {
		client_free_request(c, r);
	} else if (r->kind == REQUEST_TASK) {
		cancel_request(c, r);
	} else if (r->kind == REQUEST_SUBSCRIBE) {
		/* No ping follows: its timeout would end the session that holds the others. */
		note_lost_subscription(c, now_ms, r);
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
	c->sessionless = config->skips_initialize || config->seeks_tasks;
	if (config->resume_after_id == 0)
		start_handshake(c, now_ms + config->timeout_ms);
	return c;
}

void mcp_client_resume(struct mcp_client *c, int64_t now_ms, json_t *initialize_result)
{
	c->initialize_result = json_incref(initialize_result);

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
	resubscription_close(&c->resubscription);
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

/* --- Memory ----------------------------------------------------------------------------------- */

/* The params of a call are its client's, and count against the budget for requests. Those of a list
 * hold the server's cursor, and input responses have the server's keys. */
static size_t request_kept_bytes(const struct request *r)
{
	/* It can outlast its call, and an HTTP transport has a copy of the task's ID. */
	if (r->kind == REQUEST_TASK)
		return sizeof *r + footprint_of(r->params) + footprint_of(r->capabilities) +
		       footprint_of(r->state) + (r->headers == NULL ? 0 : strlen(r->headers)) +
		       CLIENT_TASK_ID_MAX;
	return (r->kind == REQUEST_LIST ? footprint_of(r->params) : 0) +
	       (r->input_rounds > 0 ? footprint_of(r->input_responses) : 0) +
	       footprint_of(r->state) + footprint_of(r->task.id) +
	       footprint_of(r->task.status_message) + footprint_of(r->task.inputs) +
	       footprint_of(r->task.responses);
}

size_t mcp_client_kept_bytes(const struct mcp_client *c)
{
	size_t bytes = footprint_of(c->initialize_result) + footprint_of(c->discovery);

	for (size_t i = 0; i < CATALOG_KINDS; i++)
		bytes += mcp_list_kept_bytes(&c->lists[MCP_GENERATION_SESSION][i]) +
		         mcp_list_kept_bytes(&c->lists[MCP_GENERATION_SESSIONLESS][i]);
	for (size_t i = 0; i < c->input_slots; i++) {
		const struct client_input_request *input = &c->input_requests[i];

		bytes += footprint_of(input->id) + (input->name == NULL ? 0 : strlen(input->name));
	}
	QUEUE_EACH (const struct request, request, &c->requests, link)
		bytes += request_kept_bytes(request);
	return bytes;
}

size_t mcp_client_shed_lists(struct mcp_client *c)
{
	size_t bytes = 0;

	for (size_t i = 0; i < CATALOG_KINDS; i++)
		bytes += mcp_list_shed(&c->lists[MCP_GENERATION_SESSION][i]) +
		         mcp_list_shed(&c->lists[MCP_GENERATION_SESSIONLESS][i]);
	return bytes;
}

enum mcp_request_waiter mcp_client_request_waiter(struct mcp_client *c, uint64_t id,
                                                  int64_t *ret_deadline_ms)
{
	const struct request *r = client_find_request_by_id(c, id);

	if (r == NULL)
		return MCP_WAITER_NONE;
	*ret_deadline_ms = r->deadline_ms;
	return r->kind == REQUEST_CALL ? MCP_WAITER_CALL : MCP_WAITER_CLIENT;
}
