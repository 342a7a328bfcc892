/* The HTTP+SSE transport of MCP 2024-11-05. */
#ifndef GATEWAY_TRANSPORT_LEGACY_SSE_H
#define GATEWAY_TRANSPORT_LEGACY_SSE_H

#include <stdint.h>

#include "lib/base/cursor.h"

struct http_head;
struct mcp_request;
struct response;
struct response_sink;
struct session_id;
struct sse_event_id;

/* Handle GET /sse: open the event stream of an MCP 2024-11-05 client. */
void handle_legacy_get(struct mcp_request *request);

/* Return whether a request's path is LEGACY_SSE_PATH or below it. */
bool legacy_sse_matches_path(const struct http_head *head);

/* Parse the session ID from the path of a POST to the legacy SSE message endpoint. Returns false if
 * the path contains none. */
bool legacy_sse_parse_session(const struct http_head *head, struct session_id *ret);

/* Return a sink whose messages are delivered on the SSE stream of the request's session. They are
 * charged to the caller until they are stored. If too many of the session's messages wait for that
 * already, reject the request and return NULL. */
struct response_sink *legacy_sse_open_sink(struct mcp_request *request);

/* Send the response an event of its session's stream, with the SSE event ID position, which may be
 * NULL. List entries and instructions that the current access rules deny the response's caller are
 * removed. If they deny the event's target, a response is replaced with an error and any other
 * message is dropped. Returns false if only another node can decrypt the event. */
CHECKED bool legacy_sse_deliver(struct response *response, const struct sse_event_id *position,
                                struct bytes_view event);

/* Send the "endpoint" event, which gives a legacy SSE client the URL to POST its messages to. */
void legacy_sse_send_endpoint(struct response *response, const struct sse_event_id *position);

#endif
