/* Responses to MCP clients: either a single JSON body or an SSE stream. */
#ifndef GATEWAY_TRANSPORT_RESPONSE_H
#define GATEWAY_TRANSPORT_RESPONSE_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "frontend/frontend.h"
#include "gateway/call/subscriber.h"
#include "mcp/protocol.h"
#include "mcp/sse.h"
#include "os/timer_queue.h"

struct buf;
struct gateway;

/* The operation of the MCP tasks extension that a request performs (transport/tasks.c). */
enum tasks_request { TASKS_NONE, TASKS_CREATE, TASKS_GET, TASKS_UPDATE, TASKS_CANCEL };

/* A pending response to an MCP client: a single JSON body or an SSE stream. It is freed when it
 * completes or the client disconnects. */
struct response {
	struct frontend_client client;
	struct gateway *gateway;
	const char *endpoint; /* NAME of /mcp/NAME, or NULL */
	enum mcp_version version;
	bool streaming;         /* the SSE headers have been sent */
	bool keep_open;         /* stay open even when no calls are pending */
	bool legacy_sse;        /* uses the HTTP+SSE transport of MCP 2024-11-05 */
	int64_t last_write_us;  /* time of the last write to the stream */
	struct queue idle_link; /* in gateway.sse_responses, or unlinked */
	uint64_t principal; /* gateway_principal_digest() of the caller; task IDs are bound to it */

	/* While it waits for a call (transport/subscriber.c): */
	struct subscriber subscriber;
	struct timer_queue_entry upgrade_timer; /* switches to SSE */
	bool has_event_id; /* it has carried one, with the reconnection delay */

	/* For sessionless requests, which any node can complete: */
	json_t *id;              /* JSON-RPC ID; owned; NULL if the client has a session */
	bool cacheable;          /* the client may cache the result */
	uint64_t binding;        /* digest of the request and its caller */
	json_t *progress_token;  /* owned; NULL if progress was not requested */
	json_t *input_responses; /* sent with the request; owned; may be NULL */
	uint32_t input_number;   /* the journaled input request that they respond to */
	struct replica_request *resume_read; /* pending read for resumption, or NULL */

	/* For streams that belong to no call, such as a session's GET stream: */
	struct queue listener_link; /* in gateway.listeners, or unlinked */
	json_t *filter;             /* notifications to deliver; owned; NULL means all */
	json_t *changed_uris;       /* set of changed targets to report; owned; may be NULL */
	json_t *targets; /* subscriptions_put_target() of each URI in filter; owned; may be NULL */
	enum tasks_request task;             /* requested task operation */
	struct queue session_link;           /* in gateway.session_streams, or unlinked */
	struct replica_request follow;       /* waits for events on the session's stream */
	struct replica_request session_read; /* keeps the session alive; reads subscriptions */
	struct stream_cursor cursor;
	int64_t refreshed_us;
};

/* Create a response for the request pending on connection. It is freed when it completes or the
 * client disconnects. If out of memory, send 503 and return NULL. */
struct response *response_new(struct gateway *gw, uint64_t connection, enum mcp_version version);

/* Switch the response to SSE by sending its headers. Does nothing if it is already streaming. */
void response_start_sse(struct response *r);

/* Send one SSE event on a streaming response. position becomes the event's "id" field and retry_ms
 * its "retry" field. Pass NULL or a negative value, respectively, to omit them. */
void response_send_event(struct response *r, const struct sse_event_id *position, int retry_ms,
                         struct bytes_view data);

/* Send the JSON-RPC response in text: as an SSE event if r is streaming, otherwise as the HTTP
 * body. position is the SSE event ID, or NULL. Frees r, unless it has keep_open set. */
void response_send_final(struct response *r, const struct sse_event_id *position,
                         struct bytes_view text);

/* End the response and free r, unless it has keep_open set. Sends 202 if
 * nothing has been sent yet. */
void response_close(struct response *r);

/* Free r without sending anything, and return its connection ID. The caller becomes responsible for
 * responding on that connection. */
uint64_t response_detach(struct response *r);

/* Send a JSON-RPC error for request id and release r. If r is already streaming, the error is sent
 * as an SSE event and http_status is ignored. */
void response_send_error(struct response *r, unsigned http_status, const json_t *id, int rpc_code,
                         const char *reason);

/* Send a JSON-RPC error with a "data" member in response to a sessionless request, and release r.
 * Takes ownership of data. */
void response_send_error_data(struct response *r, unsigned http_status, int rpc_code,
                              const char *reason, json_t *data);

/* Return message followed by the ID of the request that is being answered on connection. The result
 * is valid until b, which this initializes, is closed. The functions that send errors do this
 * themselves. */
const char *gateway_quote_request_id(const struct gateway *gw, uint64_t connection, struct buf *b,
                                     const char *message);

/* Send a JSON-RPC error on a connection that has no struct response. id is the request's ID, or
 * NULL if unknown. */
void gateway_send_error(struct gateway *gw, uint64_t connection, unsigned http_status,
                        const json_t *id, int rpc_code, const char *reason);

/* Send an HTTP response with the given status and no body. */
void gateway_send_status(struct gateway *gw, uint64_t connection, unsigned http_status);

/* Send 503 with a JSON-RPC error that gives st as the cause, states that the request was not
 * executed and advises trying another node. id is the request's ID, or NULL. */
void gateway_send_unavailable(struct gateway *gw, uint64_t connection, const json_t *id,
                              enum status st);

#endif
