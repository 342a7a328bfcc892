/* GET requests to the MCP endpoint. A client opens an SSE stream either to receive server-initiated
 * messages or to resume an interrupted response, which may have started on any node. */
#ifndef GATEWAY_TRANSPORT_GET_H
#define GATEWAY_TRANSPORT_GET_H

struct mcp_request;

/* The value of request->last_event.progress without a Last-Event-ID. */
enum { GET_NOT_RESUMED = -2 };

/* Handle GET /mcp: open the session's SSE stream, or resume a stream from Last-Event-ID. */
void handle_get(struct mcp_request *request);

/* Read the session request->session.id and, if it belongs to the caller, open or resume the SSE
 * stream at request->last_event. Otherwise send an error. */
void get_open_stream(struct mcp_request *request);

#endif
