/* GET requests to the MCP endpoint. A client opens an SSE stream either to receive server-initiated
 * messages or to resume an interrupted response, which may have started on any node. */
#include "gateway/transport/get.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/calls.h"
#include "gateway/core/digest.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/transport/legacy_sse.h"
#include "gateway/transport/response.h"
#include "gateway/transport/subscriber.h"
#include "gateway/transport/subscriptions.h"

enum { SESSION_REFRESH_US = 300000000 }; /* how often an open stream renews its session's TTL */

/* A GET request that is waiting for its session lookup. */
struct pending_get {
	struct frontend_client client;
	struct replica_request lookup;
	struct gateway *gateway;
	char principal[MCP_PRINCIPAL_MAX];
	struct stream_request request;
};

static void on_disconnect(struct frontend_client *c)
{
	struct pending_get *g = CONTAINER_OF(c, struct pending_get, client);

	frontend_cancel_request(c->frontend, &g->lookup);
	free(g);
}

/* --- Standalone session stream --------------------------------------------------------------- */

static bool uses_event_ids(const struct response *r)
{
	return r->legacy_sse || mcp_supports_resumption(r->version);
}

/* Close a session's standalone SSE stream. If reconnect is set, first send the current event ID and
 * a retry delay, so that the client resumes on another node. */
static void close_session_stream(struct response *r, bool reconnect)
{
	const struct sse_event_id last = {0, r->cursor.after, -1};

	if (reconnect && mcp_supports_priming(r->version))
		response_send_event(r, &last, UNAVAILABLE_RETRY_MIN_MS,
		                    (struct bytes_view){NULL, 0});
	r->keep_open = false;
	response_close(r);
}

static void follow_session_stream(struct response *r)
{
	frontend_read_events(r->gateway->frontend, &r->follow, &r->cursor);
}

static void on_stream_events(struct replica_request *a, const struct ipc_reply *reply)
{
	struct response *r = CONTAINER_OF(a, struct response, follow);
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;

	if (reply->outcome == IPC_EVENTS) {
		while (ipc_next_event(&c, &r->cursor.after, &event)) {
			const struct sse_event_id position = {0, r->cursor.after, -1};

			legacy_sse_deliver(r, uses_event_ids(r) ? &position : NULL, event);
		}
		follow_session_stream(r);
	} else if (reply->outcome == IPC_TRIMMED) {
		r->cursor.after = reply->first - 1;
		follow_session_stream(r);
	} else {
		close_session_stream(r, reply->outcome == IPC_REJECTED);
	}
}

void gateway_refresh_session(struct gateway *gw, struct response *r)
{
	const int64_t now_us = frontend_now_us(gw->frontend);

	if (!r->keep_open || now_us - r->refreshed_us < SESSION_REFRESH_US)
		return;
	r->refreshed_us = now_us;
	subscriptions_read_session(r);
}

/* Register r as its session's only standalone stream on this node. Any previous stream is closed,
 * since the client has disconnected from it or no longer needs it. */
static void register_session_stream(struct gateway *m, struct response *r)
{
	struct queue *bucket;
	struct queue *after;
	struct queue *pos;
	uint64_t hash;

	memcpy(&hash, r->cursor.session.bytes, sizeof hash);
	bucket = &m->session_streams[hash % GATEWAY_BUCKETS];
	QUEUE_EACH (pos, after, bucket) {
		struct response *old = CONTAINER_OF(pos, struct response, session_link);

		if (memcmp(&old->cursor.session, &r->cursor.session, sizeof r->cursor.session) == 0)
			close_session_stream(old, false);
	}
	queue_push(bucket, &r->session_link);
}

static void open_session_stream(struct response *r, const struct stream_request *request)
{
	const struct sse_event_id position = {0, request->last.number, -1};

	r->keep_open = true;
	r->endpoint = request->endpoint;
	r->legacy_sse = request->legacy_sse;
	r->refreshed_us = frontend_now_us(r->gateway->frontend);
	r->cursor = (struct stream_cursor){.session = request->session,
	                                   .stream = MCP_STREAM_SESSION,
	                                   .after = request->last.number};
	r->follow.on_reply = on_stream_events;
	register_session_stream(r->gateway, r);
	response_start_sse(r);
	if (r->legacy_sse)
		legacy_sse_send_endpoint(r);
	else if (mcp_supports_priming(r->version))
		response_send_event(r, &position, SSE_RETRY_MS, (struct bytes_view){NULL, 0});
	follow_session_stream(r);
	subscriptions_listen(r, NULL);
}

/* --- GET ------------------------------------------------------------------------------------- */

static bool has_stream(struct ipc_session session, uint32_t id)
{
	struct ipc_stream s;

	while (ipc_next_stream(&session, &s)) {
		if (s.id == id)
			return true;
	}
	return false;
}

static void send_method_not_allowed(struct gateway *m, uint64_t connection)
{
	static const struct http_field allow[] = {{"Allow", "POST, DELETE"}, {NULL, NULL}};
	struct http_response a = {.code = 405, .headers = allow};

	frontend_respond(m->frontend, connection, &a);
}

/* Send a retry delay and close the stream, so that the client reconnects, possibly to another node.
 * An HTTP error would make it give up. */
static void send_reconnect(struct pending_get *g, uint64_t connection)
{
	struct response *r = response_new(g->gateway, connection, MCP_2025_11_25);

	if (r == NULL)
		return;
	r->legacy_sse = g->request.legacy_sse;
	r->cursor.session = g->request.session;
	response_start_sse(r);
	response_send_event(r, &g->request.last, UNAVAILABLE_RETRY_MIN_MS,
	                    (struct bytes_view){NULL, 0});
	response_close(r);
}

static void on_session_lookup(struct replica_request *a, const struct ipc_reply *reply)
{
	struct pending_get *g = CONTAINER_OF(a, struct pending_get, lookup);
	const uint64_t connection = g->client.connection;
	const struct stream_request *request = &g->request;
	struct ipc_session session;
	struct mcp_session s;
	struct response *r;

	frontend_detach(&g->client);
	if (reply->outcome == IPC_REJECTED) {
		send_reconnect(g, connection);
	} else if (reply->outcome != IPC_DONE || ipc_decode_session(reply, &session) != ST_OK ||
	           !mcp_session_decode(&request->session, session, g->principal, &s)) {
		gateway_send_error(g->gateway, connection, 404, NULL, RPC_SESSION_NOT_FOUND,
		                   "Session not found");
	} else if (request->last.stream != 0 && !has_stream(session, request->last.stream)) {
		send_method_not_allowed(g->gateway, connection); /* already delivered, or expired */
	} else {
		g->gateway->process = reply->first;
		r = response_new(g->gateway, connection, s.version);
		if (r != NULL)
			r->principal = gateway_principal_digest(g->gateway, g->principal);
		if (r != NULL && request->last.stream != 0) {
			response_start_sse(r);
			response_resume_call(r, &s, &request->last);
		} else if (r != NULL) {
			open_session_stream(r, request);
		}
	}
	free(g);
}

void gateway_open_stream(struct gateway *gw, uint64_t connection, const char *principal,
                         const struct stream_request *request)
{
	struct pending_get *g = calloc(1, sizeof *g);

	if (g == NULL) {
		gateway_send_unavailable(gw, connection, NULL, ST_NOMEM);
		return;
	}
	g->gateway = gw;
	g->request = *request;
	(void)snprintf(g->principal, sizeof g->principal, "%s", principal);
	g->client.on_disconnect = on_disconnect;
	g->lookup.on_reply = on_session_lookup;
	frontend_attach(gw->frontend, &g->client, connection);
	frontend_read_session(gw->frontend, &g->lookup, &g->request.session, MCP_KEY_PREFIX, 1);
}

void gateway_handle_get(struct gateway *gw, uint64_t connection, const struct http_head *head,
                        const struct session_id *session, const char *principal,
                        const char *endpoint)
{
	const struct http_text *last = http_header(head, "last-event-id");
	struct stream_request request = {
	    .session = *session, .endpoint = endpoint, .last.progress = -1};

	if (last != NULL && !sse_event_id_parse(last->at, last->len, &request.last))
		gateway_send_error(gw, connection, 400, NULL, RPC_REJECTED,
		                   "Last-Event-ID was not issued by this server");
	else
		gateway_open_stream(gw, connection, principal, &request);
}
