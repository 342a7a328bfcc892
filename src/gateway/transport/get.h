/* GET requests to the MCP endpoint. A client opens an SSE stream either to receive server-initiated
 * messages or to resume an interrupted response, which may have started on any node. */
#ifndef GATEWAY_TRANSPORT_GET_H
#define GATEWAY_TRANSPORT_GET_H

#include <stdbool.h>
#include <stdint.h>

#include "mcp/sse.h"
#include "store/store.h"

struct gateway;
struct http_head;
struct response;

/* Handle GET /mcp: open the session's SSE stream, or resume a stream from Last-Event-ID. */
void gateway_handle_get(struct gateway *gw, uint64_t connection, const struct http_head *head,
                        const struct session_id *session, const char *principal,
                        const char *endpoint);

/* A client's request to open or resume an SSE stream. The session has not been validated yet. */
struct stream_request {
	struct session_id session;
	const char *endpoint;     /* NAME of /mcp/NAME, or NULL */
	struct sse_event_id last; /* last event that the client received */
	bool legacy_sse;          /* the client uses MCP 2024-11-05 */
};

/* Look up the requested session and, if it belongs to principal, open or resume the SSE stream on
 * connection. Otherwise send an error. */
void gateway_open_stream(struct gateway *gw, uint64_t connection, const char *principal,
                         const struct stream_request *request);

/* Reset the idle timeout of the session of a long-lived stream, so that it does not expire while r
 * is open. Does nothing if it was refreshed recently. */
void gateway_refresh_session(struct gateway *gw, struct response *r);

#endif
