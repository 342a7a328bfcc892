/* --- Standalone session stream --------------------------------------------------------------- */
#include "gateway/transport/get.h"

#include <limits.h>

#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/revision/store.h"
#include "gateway/transport/legacy_sse.h"
#include "gateway/transport/listener.h"
#include "gateway/transport/reconnection.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "gateway/transport/seen_lists.h"
#include "gateway/transport/subscriber.h"

/* Return the delay before a client tries again to open a stream that this node cannot serve. */
static int unavailable_retry_ms(const struct mcp_request *request)
{
	const bool carries_results = request->legacy_sse || request->last_event.stream != 0;

	return carries_results ? UNAVAILABLE_RETRY_MIN_MS : reconnection_refusal_ms(request);
}

static void on_stream_events(struct replica_request *follow, const struct ipc_reply *reply)
{
	struct change_listener *listener = CONTAINER_OF(follow, struct change_listener, follow);
	struct response *response = listener->response;
	const bool uses_event_ids =
	    response->names_session || mcp_supports_resumption(response->version);
	struct cursor events = cursor_of(reply->bytes, reply->len);
	struct sse_event_id position = change_listener_event_id(listener);
	struct bytes_view event;
	INPUT_SCOPE(request_source(response->request));

	if (reply->outcome == IPC_EVENTS) {
		while (ipc_next_event(&events, &position.number, &event)) {
			if (legacy_sse_deliver(response, uses_event_ids ? &position : NULL, event))
				continue;
			response_close(response); /* the client resumes at another node */
			return;
		}
	} else {
		/* An event ID makes the client resume on another node. Unless the stream carries
		 * results, the client already has the right delay. */
		if (reply->outcome == IPC_REJECTED && mcp_supports_priming(response->version))
			response_send_event(response, &position,
			                    response->names_session ? UNAVAILABLE_RETRY_MIN_MS : -1,
			                    (struct bytes_view){NULL, 0});
		response_close(response);
		return;
	}
	listener->cursor.after = position.number;
	listener->delivered_bytes += reply->len;
	frontend_read_events(response->gateway->frontend, follow, &listener->cursor);
}

/* The messages cannot be recovered, and nothing records which requests they answered, so tell the
 * client. With Streamable HTTP, the gateway itself stores nothing in this stream. */
static void on_stream_gap(struct replica_request *follow, uint64_t after)
{
	static const char message[] =
	    "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/message\",\"params\":{"
	    "\"level\":\"error\",\"logger\":\"erlmcp\",\"data\":\"messages on this stream were "
	    "discarded before they could be delivered: a request that is still unanswered may have "
	    "completed\"}}";
	struct change_listener *listener = CONTAINER_OF(follow, struct change_listener, follow);
	struct response *response = listener->response;
	const struct sse_event_id position = {0, after, -1};

	if (response->names_session)
		response_send_event(
		    response, &position, -1,
		    (struct bytes_view){(const uint8_t *)message, sizeof message - 1});
	listener->cursor.after = after;
	frontend_read_events(response->gateway->frontend, follow, &listener->cursor);
}

/* Nodes announce changes only on open streams. Returns a bit (1 << kind) for each list that may
 * have changed without the client's knowledge. */
static unsigned find_missed_changes(const struct change_listener *listener,
                                    struct ipc_session stored)
{
	const struct mcp_request *request = listener->response->request;

	if (request->last_event.progress > GET_NOT_RESUMED)
		return change_listener_is_current(listener, &request->last_event) ? 0 : UINT_MAX;
	if (request->legacy_sse) /* this request has created the session */
		return 0;
	return seen_lists_on_stream(request, stored);
}

/* A session has one such stream on a node. The client has disconnected from the previous one, or no
 * longer needs it. */
static void open_session_stream(struct response *response, struct ipc_session stored)
{
	const struct mcp_request *request = response->request;
	struct sse_event_id position;
	struct change_listener *listener =
	    change_listener_of_session(response->gateway, &request->session.id);

	if (listener != NULL)
		response_close(listener->response);
	response->names_session = request->legacy_sse;
	listener = change_listener_open(response, NULL);
	listener->cursor.stream = MCP_STREAM_SESSION;
	listener->cursor.after = request->last_event.number;
	change_listener_invalidate_lists(listener, find_missed_changes(listener, stored));
	position = change_listener_event_id(listener);
	if (request->legacy_sse)
		legacy_sse_send_endpoint(response, &position);
	else if (mcp_supports_priming(response->version))
		response_send_event(response, &position, idle_stream_take_delay_ms(&listener->idle),
		                    (struct bytes_view){NULL, 0});
	listeners_send_pending(response->gateway);
	change_listener_invalidate_resources(listener, stored);
	listener->follow.on_reply = on_stream_events;
	listener->follow.on_gap = on_stream_gap;
	frontend_read_events(response->gateway->frontend, &listener->follow, &listener->cursor);
	change_listener_restore(listener, stored);
}

/* --- GET ------------------------------------------------------------------------------------- */

/* Send a retry delay and close the stream, so that the client reconnects, possibly to another node.
 * An HTTP error would make it give up. */
static void send_reconnect(struct mcp_request *request)
{
	struct response *response = response_new(request, MCP_2025_11_25);

	response->names_session = request->legacy_sse;
	response_start_sse(response);
	response_send_event(response, &request->last_event, unavailable_retry_ms(request),
	                    (struct bytes_view){NULL, 0});
	response_close(response);
}

static void start_stream(struct mcp_request *request, struct ipc_session stored)
{
	/* Resuming can end the request. */
	const struct mcp_session session = request->session;
	const struct sse_event_id last = request->last_event;
	struct response *response = response_new(request, session.version);

	if (last.stream != 0) {
		response_start_sse(response);
		response_resume_call(response, &session, &last, NULL);
	} else {
		open_session_stream(response, stored);
	}
}

static void on_session_lookup(struct replica_request *lookup, const struct ipc_reply *reply)
{
	struct mcp_request *request = CONTAINER_OF(lookup, struct mcp_request, lookup);
	const struct session_id id = request->session.id;
	struct ipc_session stored;
	INPUT_SCOPE(request_source(request));

	if (reply->outcome == IPC_REJECTED || !revision_on_confirmed_read(request->gateway)) {
		send_reconnect(request);
	} else if (reply->outcome != IPC_DONE || ipc_decode_session(reply, &stored) != ST_OK ||
	           !mcp_session_decode(&id, stored, request->caller->principal,
	                               &request->session)) {
		request_send_error(request, 404, NULL, RPC_SESSION_NOT_FOUND, "Session not found");
	} else if (request->last_event.stream != 0 &&
	           !ipc_has_stream(stored, request->last_event.stream)) {
		/* The response has been delivered already, or has expired. */
		request_send_error(request, 405, NULL, RPC_REJECTED,
		                   "the response to this call is no longer stored");
	} else {
		request->gateway->process = reply->process;
		start_stream(request, stored);
	}
}

void get_open_stream(struct mcp_request *request)
{
	request->lookup.on_reply = on_session_lookup;
	frontend_read_session(request->gateway->frontend, &request->lookup, &request->session.id,
	                      MCP_KEY_PREFIX, 1);
}

void handle_get(struct mcp_request *request)
{
	const struct http_text *last = http_header(request->head, "last-event-id");

	request->last_event.progress = GET_NOT_RESUMED;
	if (last != NULL && !sse_event_id_parse(last->at, last->len, &request->last_event))
		request_send_error(request, 400, NULL, RPC_REJECTED,
		                   "Last-Event-ID was not issued by this server");
	else
		get_open_stream(request);
}
