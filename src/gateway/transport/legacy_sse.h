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
 * legacy_label, a u8 enum catalog_kind, and the NUL-terminated upstream and name, each empty if
 * there is none. The labels of one event are all of the same type. */
#ifndef GATEWAY_TRANSPORT_LEGACY_SSE_H
#define GATEWAY_TRANSPORT_LEGACY_SSE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/cursor.h"

struct access_target;
struct gateway;
struct http_head;
struct quota_account;
struct response;
struct session_id;
struct sse_event_id;

/* Handle GET /sse: open the event stream of an MCP 2024-11-05 client. */
void legacy_sse_get(struct gateway *gw, uint64_t connection, const struct http_head *head,
                    const char *principal);

/* Return whether a request's path is LEGACY_SSE_PATH or below it. */
bool legacy_sse_matches_path(const struct http_head *head);

/* Parse the session ID from the path of a POST to the legacy SSE message endpoint. Returns false if
 * the path contains none. */
bool legacy_sse_parse_session(const struct http_head *head, struct session_id *ret);

/* Return a virtual connection ID whose responses are delivered on the session's legacy SSE stream,
 * or 0 if out of memory. They are charged to account, which may be NULL, until they are stored. */
uint64_t legacy_sse_open_sink(struct gateway *gw, const struct session_id *session,
                              struct quota_account *account);

/* Types of the access labels that precede a message for a legacy SSE client. The values are stored
 * in the session's stream, and must differ from the first byte of any JSON text. */
enum legacy_label {
	LEGACY_LABEL_TARGET,       /* the message belongs to a request for the target */
	LEGACY_LABEL_ENTRY,        /* the target is the next entry of the list in the result */
	LEGACY_LABEL_INSTRUCTIONS, /* the result has the instructions of the target's upstream */
	LEGACY_LABEL_TYPES,
};

/* Add a label to the following messages for a connection ID, so that legacy_sse_deliver() can
 * authorize them. Copies target. Does nothing unless the ID is from legacy_sse_open_sink(). */
void legacy_sse_add_label(uint64_t connection, enum legacy_label type,
                          const struct access_target *target);

/* Send r an event of its session's stream, with the SSE event ID position, which may be NULL. List
 * entries and instructions that the current access rules deny r's caller are removed. If they deny
 * the event's target, a response is replaced with an error and any other message is dropped. */
void legacy_sse_deliver(struct response *r, const struct sse_event_id *position,
                        struct bytes_view event);

/* Send the "endpoint" event, which gives a legacy SSE client the URL to POST its messages to. */
void legacy_sse_send_endpoint(struct response *r);

#endif
