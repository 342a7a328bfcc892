/* The HTTP+SSE transport of MCP 2024-11-05. GET /sse creates a session and opens an SSE stream,
 * whose first event gives the URL to POST messages to. Responses arrive on the stream.
 *
 * A load balancer may send each POST to any node. Responses are therefore appended to a replicated
 * event stream of the session, which the node holding the SSE connection follows. After a
 * disconnect, the client sends Last-Event-ID (HTML Living Standard, "Server-sent events"). That ID
 * includes the session ID, so the client can resume on any node.
 *
 * An event is a JSON-RPC message, preceded by labels that name the access targets it refers to.
 * They are checked against the access rules whenever the event is delivered. A label is a u8 enum
 * access_label, a u8 enum catalog_kind, and the NUL-terminated upstream and name, each empty if
 * there is none. The labels of one event are all of the same type. A label can hold a URI, so
 * labels are sealed with their message, though a stored event can have them before the sealed part.
 */
#include "gateway/transport/legacy_sse.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/core/append.h"
#include "gateway/core/config.h"
#include "gateway/core/retained.h"
#include "gateway/core/sealing.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/internal.h"
#include "gateway/limits/quota.h"
#include "gateway/placement/placement.h"
#include "gateway/transport/get.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "gateway/transport/subscriber.h"
#include "lib/base/alloc.h"
#include "lib/base/json_scan.h"

enum {
	/* reconnect delay: short because other nodes are available, but nonzero to avoid a busy
	 * loop */
	RETRY_MS = 100,
	UNAVAILABLE_RETRY_MS = 1000, /* reconnect delay while the cluster is unavailable */
	RETAINED_EVENTS = 128,       /* most recent messages kept for resumption */
	SMALL_MESSAGE_MAX = 4096,    /* bytes; every error that the gateway generates is smaller */
	APPEND_ATTEMPTS_MAX = 50     /* 100 ms apart, enough to outlast an election */
};
static const char endpoint_prefix[] = "/sse/"; /* POST endpoint; the session ID is appended */

/* --- Responses ------------------------------------------------------------------------------- */

struct legacy_sink {
	struct response_sink base;
	struct gateway *gateway;
	struct session_id session;
	struct quota_account *account; /* of the session's principal; holds a reference */
	struct buf labels;             /* precede each message */
	bool seals;                    /* the cluster had a key when the request arrived */
};

static void legacy_sink_label(struct response_sink *base, enum access_label type,
                              const struct access_target *target)
{
	struct legacy_sink *sink = CONTAINER_OF(base, struct legacy_sink, base);
	struct buf *labels = &sink->labels;
	const char *upstream = target->upstream == NULL ? "" : target->upstream;
	const char *name = target->name == NULL ? "" : target->name;

	buf_u8(labels, (uint8_t)type);
	buf_u8(labels, (uint8_t)target->kind);
	buf_bytes(labels, upstream, strlen(upstream) + 1);
	buf_bytes(labels, name, strlen(name) + 1);
}

/* Read a NUL-terminated string into *ret, or NULL if it is empty. Returns false if malformed. */
static bool take_label_text(struct cursor *c, const char **ret)
{
	const size_t len = strnlen((const char *)c->at, c->left);
	const uint8_t *text;

	if (cursor_bytes(c, len + 1, &text) != ST_OK)
		return false;
	*ret = len == 0 ? NULL : (const char *)text;
	return true;
}

/* Remove the first label from *event and return true, or return false if it has none. *ret points
 * into the event. A malformed label leaves an empty message. */
static bool take_label(struct bytes_view *event, struct access_target *ret)
{
	struct cursor c = cursor_of(event->at, event->len);
	uint8_t type;
	uint8_t kind;

	if (cursor_u8(&c, &type) != ST_OK || type >= ACCESS_LABEL_TYPES)
		return false;
	*ret = (struct access_target){.kind = CATALOG_METHOD};
	event->len = 0;
	if (cursor_u8(&c, &kind) == ST_OK && kind <= CATALOG_METHOD &&
	    take_label_text(&c, &ret->upstream) && take_label_text(&c, &ret->name)) {
		ret->kind = (enum catalog_kind)kind;
		*event = (struct bytes_view){c.at, c.left};
	}
	return true;
}

/* Return the message of an event, without its labels. */
static struct bytes_view message_of(struct bytes_view event)
{
	struct access_target target;

	while (take_label(&event, &target))
		continue;
	return event;
}

/* Replace the event of a with an error response that gives the cause, so that the client does not
 * wait forever. Returns false if message, which may be sealed, is not a response. */
static bool replace_with_error(struct append *a, struct bytes_view message, const char *cause)
{
	json_auto_t *id = message_response_id(message);
	const bool ok = id != NULL;
	char reason[256];

	if (ok) {
		(void)snprintf(
		    reason, sizeof reason,
		    "the request completed, but its response cannot be delivered over the "
		    "HTTP+SSE transport: %s",
		    cause);
		buf_close(&a->event);
		buf_init(&a->event, SIZE_MAX);
		rpc_put_error(&a->event, id, RPC_INTERNAL_ERROR, reason, NULL);
		retained_charge_bytes(&a->retained, a->gateway, a->event.len);
		a->request_id[0] = a->request_id[1] = 0;
	}
	return ok;
}

/* Retry transient append failures. A rejection by the store means that the session is deleted or
 * full. */
static void on_appended(struct append *a, enum status st, const struct store_reply *reply)
{
	if (st != ST_OK && st != ST_CLOSED && st != ST_INVALID && a->attempts < APPEND_ATTEMPTS_MAX)
		append_retry(a);
	else if (st == ST_OK && reply->result != RESULT_OK && reply->result != RESULT_NOT_FOUND &&
	         message_of(buf_view(&a->event)).len > SMALL_MESSAGE_MAX &&
	         replace_with_error(a, message_of(buf_view(&a->event)),
	                            store_result_text(reply->result)))
		append_begin(a);
	else
		append_free(a);
}

/* An upstream can send progress and log messages faster than they are committed. They leave room
 * for new requests. */
static bool is_excess_notification(const struct legacy_sink *sink, struct bytes_view message)
{
	struct bytes_view id;

	return append_backlog(sink->gateway, &sink->session, MCP_STREAM_SESSION) >=
	           APPEND_BACKLOG_MAX / 2 &&
	       !payload_find(message, "id", &id);
}

/* Returns false if the event must be sealed, and cannot be. */
static bool put_event(const struct legacy_sink *sink, struct bytes_view message, struct buf *ret)
{
	AUTO_BUF temporary = buf_with_limit(SIZE_MAX);
	struct buf *plain = sink->seals ? &temporary : ret;
	json_auto_t *id = NULL;

	buf_bytes(plain, sink->labels.base, sink->labels.len);
	buf_bytes(plain, message.at, message.len);
	if (!sink->seals)
		return true;
	id = message_response_id(message);
	return buf_status(plain) == ST_OK &&
	       message_seal(sink->gateway, &sink->session, id, buf_view(plain), ret);
}

static void legacy_sink_send(struct response_sink *o, struct bytes_view message)
{
	const struct legacy_sink *sink = CONTAINER_OF(o, struct legacy_sink, base);
	const char *failure = NULL;
	struct append *a;

	if (message.len == 0 || buf_status(&sink->labels) != ST_OK || sink->gateway->closing ||
	    is_excess_notification(sink, message))
		return;
	a = xcalloc(1, sizeof *a);
	a->gateway = sink->gateway;
	a->target.session = sink->session;
	a->target.stream = MCP_STREAM_SESSION;
	a->keep = RETAINED_EVENTS;
	a->lifetime = (struct lifetime){LIFETIME_EVENT, JOURNAL_RETENTION_MS};
	a->done = on_appended;
	buf_init(&a->event, SIZE_MAX);
	retained_charge_bytes(&a->retained, a->gateway, sink->labels.len + message.len);
	retained_assign(&a->retained, sink->account, false);
	if (message.len <= SMALL_MESSAGE_MAX ||
	    (retained_exceeded_limit(&a->retained) == PRINCIPAL_LIMIT_NONE &&
	     retained_fits(&a->retained))) {
		if (!put_event(sink, message, &a->event))
			failure = SEALING_UNAVAILABLE_MESSAGE;
	} else {
		failure = "the node's memory limit (mcp_request_bytes_max) is reached";
	}
	if (failure != NULL && !replace_with_error(a, message, failure)) {
		queue_init(&a->retry_link);
		append_free(a);
		return;
	}
	append_begin(a);
}

static void legacy_sink_end(struct response_sink *o)
{
	struct legacy_sink *sink = CONTAINER_OF(o, struct legacy_sink, base);

	quota_unref(sink->account);
	buf_close(&sink->labels);
	free(sink);
}

struct response_sink *legacy_sse_open_sink(struct mcp_request *request)
{
	static const struct rejection backlogged = {
	    .http_status = 429,
	    .rpc_code = RPC_REJECTED,
	    .cause = "too many of the session's responses wait to be replicated",
	    .advice = "send requests more slowly"};
	struct legacy_sink *sink;

	if (request->message.kind == RPC_REQUEST &&
	    append_backlog(request->gateway, &request->session.id, MCP_STREAM_SESSION) >=
	        APPEND_BACKLOG_MAX) {
		request->overloaded = true;
		rejection_send(request, NULL, &backlogged);
		return NULL;
	}
	sink = xcalloc(1, sizeof *sink);
	sink->base = (struct response_sink){
	    .label = legacy_sink_label, .send = legacy_sink_send, .end = legacy_sink_end};
	sink->gateway = request->gateway;
	sink->session = request->session.id;
	sink->seals = sealing_is_required(request->gateway);
	sink->account = quota_ref(request->limit.account);
	buf_init(&sink->labels, SIZE_MAX);
	return &sink->base;
}

/* --- SSE stream ------------------------------------------------------------------------------ */

static void withhold_message(struct response *response, const struct sse_event_id *position,
                             const struct access_target *target, struct bytes_view message)
{
	const bool named = target->kind == CATALOG_TOOL || target->kind == CATALOG_PROMPT;
	json_auto_t *envelope = rpc_parse_envelope(message.at, message.len);
	struct rpc_message decoded;
	const char *error;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (rpc_decode(envelope, &decoded, &error) == ST_OK && decoded.kind == RPC_RESPONSE) {
		request_record_denial(response->request, target->upstream,
		                      named ? target->name : NULL);
		gateway_put_withheld_result(&text, response, decoded.id,
		                            target->kind == CATALOG_TOOL);
		if (buf_status(&text) == ST_OK)
			response_send_event(response, position, -1, buf_view(&text));
	}
}

/* Append the list response in event to ret, without the entries that the caller may not use.
 * Returns false if it is not a list with one label per entry, or if its cursor, which holds the
 * name of the last entry, would reveal a denied one. */
static bool put_allowed_entries(struct buf *ret, const struct gateway *gw,
                                const struct caller *caller, struct bytes_view event)
{
	const struct bytes_view message = message_of(event);
	struct access_target target;
	struct json_scanner scanner;
	struct bytes_view value;
	bool allowed = true;
	size_t kept = 0;

	if (!payload_find(message, "result", &value))
		return false;
	scanner = json_scanner_of(value);
	if (!json_scan_enter(&scanner, '{') || !json_scan_next_member(&scanner, &value) ||
	    !json_scan_enter(&scanner, '['))
		return false;
	buf_bytes(ret, message.at, (size_t)(scanner.at - message.at));
	while (json_scan_next_element(&scanner)) {
		if (!json_scan_value(&scanner, &value) || !take_label(&event, &target))
			return false;
		allowed = gateway_may_deliver(gw, caller, &target);
		if (allowed && kept++ > 0)
			buf_u8(ret, ',');
		if (allowed)
			buf_bytes(ret, value.at, value.len);
	}
	buf_u8(ret, ']');
	buf_bytes(ret, scanner.at, (size_t)(message.at + message.len - scanner.at));
	return scanner.error == NULL && (allowed || json_scan_peek(&scanner) == '}');
}

/* The instructions of all upstreams are one text, so they are removed together. */
static void put_without_instructions(struct buf *ret, struct bytes_view message)
{
	json_auto_t *patch = json_pack("{s:{s:n}}", "result", "instructions");

	payload_patch(ret, message, patch);
}

/* Return whether the caller is denied any label of event, and store the first such one in *ret. */
static bool find_denied_label(const struct gateway *gw, const struct caller *caller,
                              struct bytes_view event, struct access_target *ret)
{
	const bool any_grant_suffices = event.len > 0 && event.at[0] == ACCESS_LABEL_INSTRUCTIONS;

	while (take_label(&event, ret)) {
		if (any_grant_suffices && !access_allows_some(gw, caller, ret->upstream))
			return true;
		if (!any_grant_suffices && !gateway_may_deliver(gw, caller, ret))
			return true;
	}
	return false;
}

static void deliver_plain(struct response *response, const struct sse_event_id *position,
                          struct bytes_view event)
{
	const struct caller *caller = response->request->caller;
	const struct bytes_view message = message_of(event);
	struct access_target denied;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	bool filtered = true;

	if (!find_denied_label(response->gateway, caller, event, &denied)) {
		response_send_event(response, position, -1, message);
		return;
	}
	if (event.at[0] == ACCESS_LABEL_TARGET) {
		withhold_message(response, position, &denied, message);
		return;
	}
	if (event.at[0] == ACCESS_LABEL_ENTRY)
		filtered = put_allowed_entries(&text, response->gateway, caller, event);
	else
		put_without_instructions(&text, message);
	if (filtered && buf_status(&text) == ST_OK)
		response_send_event(response, position, -1, buf_view(&text));
	else
		withhold_message(
		    response, position,
		    &(struct access_target){.kind = CATALOG_METHOD, .upstream = denied.upstream},
		    message);
}

bool legacy_sse_deliver(struct response *response, const struct sse_event_id *position,
                        struct bytes_view event)
{
	const struct bytes_view message = message_of(event);
	const size_t labels_len = event.len - message.len;
	bool handled = true;
	json_auto_t *id = NULL;
	AUTO_BUF plain = buf_with_limit(SIZE_MAX);

	if (!message_is_sealed(message, SEAL_MAY_BE_TEXT)) {
		deliver_plain(response, position, event);
		return true;
	}
	buf_bytes(&plain, event.at, labels_len);
	if (!message_unseal(response->gateway, &response->request->session.id, message, &plain)) {
		handled = sealing_is_available(response->gateway);
		id = handled ? message_response_id(message) : NULL;
	}
	if (id != NULL)
		rpc_put_error(&plain, id, RPC_INTERNAL_ERROR, UNDECRYPTABLE_MESSAGE, NULL);
	if (buf_status(&plain) == ST_OK && plain.len > labels_len)
		deliver_plain(response, position, buf_view(&plain));
	return handled;
}

void legacy_sse_send_endpoint(struct response *response, const struct sse_event_id *position)
{
	char session[SESSION_ID_STR_SIZE];
	char endpoint[sizeof endpoint_prefix + SESSION_ID_STR_SIZE];
	AUTO_BUF event = buf_with_limit(512);
	char id[SSE_EVENT_ID_MAX];

	session_id_format(&response->request->session.id, session);
	sse_event_id_format(position, session, id);
	(void)snprintf(endpoint, sizeof endpoint, "%s%s", response->request->legacy_endpoint,
	               session);
	sse_append_named_event(&event, "endpoint", id, RETRY_MS, text_view(endpoint));
	request_write_event(response->request, buf_view(&event), (struct bytes_view){NULL, 0});
}

/* A GET /sse request that is waiting for its session to be created. */
struct pending_open {
	struct state_write write;
	struct cleanup cleanup;
	struct mcp_request *request; /* NULL once it has ended */
};

static void on_abandoned(struct cleanup *cleanup)
{
	CONTAINER_OF(cleanup, struct pending_open, cleanup)->request = NULL;
}

/* Send a retry delay and close the stream. An SSE client reconnects after a stream ends, but never
 * after an HTTP error ("Server-sent events", "fail the connection"). */
static void send_reconnect(struct mcp_request *request)
{
	AUTO_BUF event = buf_with_limit(64);

	buf_printf(&event, "retry: %d\n\n", UNAVAILABLE_RETRY_MS);
	request_begin_stream(request);
	request_write_event(request, buf_view(&event), (struct bytes_view){NULL, 0});
	request_end_stream(request);
}

static void on_session_created(struct state_write *write, enum status st,
                               const struct store_reply *reply)
{
	struct pending_open *pending = CONTAINER_OF(write, struct pending_open, write);
	struct mcp_request *request = pending->request;
	INPUT_SCOPE(request_source(request));

	if (request != NULL) {
		request->cleanup = NULL;
		if (st != ST_OK)
			send_reconnect(request);
		else if (reply->result != RESULT_OK)
			request_send_store_error(request, NULL, reply->result);
		else
			get_open_stream(request);
	}
	free(pending);
}

static void create_session(struct mcp_request *request)
{
	struct frontend *f = request->gateway->frontend;
	const char *protocol = mcp_version_name(MCP_2024_11_05);
	const uint64_t random[2] = {frontend_random(f), frontend_random(f)};
	struct pending_open *pending = xcalloc(1, sizeof *pending);

	memcpy(request->session.id.bytes, random, sizeof random);
	request->last_event = (struct sse_event_id){.progress = GET_NOT_RESUMED};
	request->cleanup = &pending->cleanup;
	pending->request = request;
	pending->cleanup.run = on_abandoned;
	pending->write.id = request->session.id;
	pending->write.done = on_session_created;
	state_create(
	    frontend_state(f), &pending->write,
	    &(struct session_attrs){.protocol = (const uint8_t *)protocol,
	                            .protocol_len = strlen(protocol),
	                            .principal = (const uint8_t *)request->caller->principal,
	                            .principal_len = strlen(request->caller->principal),
	                            .ttl_ms = request->gateway->config.session_ttl_ms});
}

void handle_legacy_get(struct mcp_request *request)
{
	const struct http_text *last = http_header(request->head, "last-event-id");
	const char *session = last == NULL ? NULL : memchr(last->at, '_', last->len);

	/* A relative reference (RFC 3986, 4.2) keeps a path prefix that a proxy has removed. */
	request->legacy_endpoint =
	    http_text_equals(&request->head->path, LEGACY_SSE_PATH) ? "sse/" : "./";
	if (!sealing_is_available(request->gateway))
		send_reconnect(request);
	else if (session != NULL && sse_event_id_parse(last->at, last->len, &request->last_event) &&
	         session_id_parse(session + 1, (size_t)(last->at + last->len - session - 1),
	                          &request->session.id) == ST_OK)
		get_open_stream(request);
	else
		create_session(request);
}

bool legacy_sse_matches_path(const struct http_head *head)
{
	const size_t len = sizeof endpoint_prefix - 1;

	return http_text_equals(&head->path, LEGACY_SSE_PATH) ||
	       (head->path.len >= len && memcmp(head->path.at, endpoint_prefix, len) == 0);
}

bool legacy_sse_parse_session(const struct http_head *head, struct session_id *ret)
{
	const size_t skip = sizeof endpoint_prefix - 1;

	return head->path.len > skip &&
	       session_id_parse(head->path.at + skip, head->path.len - skip, ret) == ST_OK;
}
