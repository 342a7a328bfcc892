/* --- Standalone session stream --------------------------------------------------------------- */
#include "gateway/transport/get.h"

#include "frontend/frontend.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/transport/legacy_sse.h"
#include "gateway/transport/listener.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "gateway/transport/subscriber.h"

static void on_stream_events(struct replica_request *follow, const struct ipc_reply *reply)
{
	struct change_listener *listener = CONTAINER_OF(follow, struct change_listener, follow);
	struct response *r = listener->response;
	const bool uses_event_ids = r->names_session || mcp_supports_resumption(r->version);
	struct cursor events = cursor_of(reply->bytes, reply->len);
	struct sse_event_id position = {0, listener->cursor.after, -1};
	struct bytes_view event;

	if (reply->outcome == IPC_TRIMMED) {
		position.number = reply->first - 1;
	} else if (reply->outcome == IPC_EVENTS) {
		while (ipc_next_event(&events, &position.number, &event))
			legacy_sse_deliver(r, uses_event_ids ? &position : NULL, event);
	} else {
		/* An event ID and a delay make the client resume on another node. */
		if (reply->outcome == IPC_REJECTED && mcp_supports_priming(r->version))
			response_send_event(r, &position, UNAVAILABLE_RETRY_MIN_MS,
			                    (struct bytes_view){NULL, 0});
		response_close(r);
		return;
	}
	listener->cursor.after = position.number;
	frontend_read_events(r->gateway->frontend, follow, &listener->cursor);
}

/* A session has one such stream on a node. The client has disconnected from the previous one, or no
 * longer needs it. */
static void open_session_stream(struct response *r)
{
	const struct mcp_request *rq = r->request;
	const struct sse_event_id position = {0, rq->last_event.number, -1};
	struct change_listener *listener = change_listener_of_session(r->gateway, &rq->session.id);

	if (listener != NULL)
		response_close(listener->response);
	r->names_session = rq->legacy_sse;
	listener = change_listener_open(r, NULL);
	if (listener == NULL)
		return;
	if (rq->legacy_sse)
		legacy_sse_send_endpoint(r, &position);
	else if (mcp_supports_priming(r->version))
		response_send_event(r, &position, SSE_RETRY_MS, (struct bytes_view){NULL, 0});
	listener->cursor.stream = MCP_STREAM_SESSION;
	listener->cursor.after = position.number;
	listener->follow.on_reply = on_stream_events;
	frontend_read_events(r->gateway->frontend, &listener->follow, &listener->cursor);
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

/* Send a retry delay and close the stream, so that the client reconnects, possibly to another node.
 * An HTTP error would make it give up. */
static void send_reconnect(struct mcp_request *rq)
{
	struct response *r = response_new(rq, MCP_2025_11_25);

	if (r == NULL)
		return;
	r->names_session = rq->legacy_sse;
	response_start_sse(r);
	response_send_event(r, &rq->last_event, UNAVAILABLE_RETRY_MIN_MS,
	                    (struct bytes_view){NULL, 0});
	response_close(r);
}

static void start_stream(struct mcp_request *rq)
{
	/* Resuming can end the request. */
	const struct mcp_session session = rq->session;
	const struct sse_event_id last = rq->last_event;
	struct response *r = response_new(rq, session.version);

	if (r != NULL && last.stream != 0) {
		response_start_sse(r);
		response_resume_call(r, &session, &last);
	} else if (r != NULL) {
		open_session_stream(r);
	}
}

static void on_session_lookup(struct replica_request *lookup, const struct ipc_reply *reply)
{
	static const struct http_field allow[] = {{"Allow", "POST, DELETE"}, {NULL, NULL}};
	struct mcp_request *rq = CONTAINER_OF(lookup, struct mcp_request, lookup);
	const struct session_id id = rq->session.id;
	struct ipc_session stored;

	if (reply->outcome == IPC_REJECTED) {
		send_reconnect(rq);
	} else if (reply->outcome != IPC_DONE || ipc_decode_session(reply, &stored) != ST_OK ||
	           !mcp_session_decode(&id, stored, rq->caller->principal, &rq->session)) {
		request_send_error(rq, 404, NULL, RPC_SESSION_NOT_FOUND, "Session not found");
	} else if (rq->last_event.stream != 0 && !has_stream(stored, rq->last_event.stream)) {
		/* The response has been delivered already, or has expired. */
		request_respond(rq, &(struct http_response){.code = 405, .headers = allow});
	} else {
		rq->gateway->process = reply->first;
		start_stream(rq);
	}
}

void get_open_stream(struct mcp_request *rq)
{
	rq->lookup.on_reply = on_session_lookup;
	rq->lookup.deferrable = false;
	frontend_read_session(rq->gateway->frontend, &rq->lookup, &rq->session.id, MCP_KEY_PREFIX,
	                      1);
}

void handle_get(struct mcp_request *rq)
{
	const struct http_text *last = http_header(rq->head, "last-event-id");

	rq->last_event.progress = -1;
	if (last != NULL && !sse_event_id_parse(last->at, last->len, &rq->last_event))
		request_send_error(rq, 400, NULL, RPC_REJECTED,
		                   "Last-Event-ID was not issued by this server");
	else
		get_open_stream(rq);
}
