/* What the rest of the gateway can do with calls. HTTP thread only. */
#ifndef GATEWAY_CALL_CALLS_H
#define GATEWAY_CALL_CALLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "gateway/placement/placement.h"
#include "mcp/sse.h"

struct buf;
struct catalog_entry;
struct forwarded_message;
struct gateway;
struct gateway_call;
struct mcp_session;
struct response;
struct session_id;

/* Links a client's pending response to a call whose result it is waiting for. */
struct subscriber {
	struct queue response_link;
	struct queue call_link;
	struct response *response;
	struct gateway_call *call;
	struct sse_event_id last; /* ID of the last event sent to the client */
	bool has_event_id;        /* this response has carried one, with the reconnection delay */
	bool unauthorized;        /* resumed a call whose target is not known yet */
};

/* Start a call to a catalog entry, such as a tool, and send its result or error to r. root is the
 * JSON-RPC request; the call adds its own reference. stream is the ID of the session stream for the
 * journal (replicated event log) of a mutating call or task, or 0 for any. owner is the result of
 * placement_stored_owner(), or zero. */
void gateway_call_start(struct response *r, const struct mcp_session *s, json_t *root,
                        const struct catalog_entry *entry, uint32_t stream,
                        struct placement_owner owner);

/* Handle a message about a forwarded call from the node process `from`. */
void forward_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f);

/* Recover from the possible loss of forwarded messages to or from a node process. */
void forward_on_peer_reset(struct gateway *gw, uint64_t process);

/* Treat a process whose HTTP thread has been blocked for blocked_us like one that has been
 * unreachable for that long, and take over the calls that wait for it. */
void gateway_call_on_owner_blocked(struct gateway *gw, uint64_t process, int64_t blocked_us);

/* Return the number of calls that this node executes or relays to a client, plus the forwarded
 * messages that it has yet to pass to the peer link. An executed call counts until its outcome is
 * committed. */
size_t gateway_calls_in_flight(const struct gateway *gw);

/* Attach r to the journaled call that the SSE event ID `at` refers to, and deliver the events that
 * follow that ID. */
void gateway_call_resume(struct response *r, const struct mcp_session *s,
                         const struct sse_event_id *at);

/* Append the response to JSON-RPC request id which says that the access rules withhold its result.
 * It quotes the ID of the request that r answers. */
void gateway_put_withheld_result(struct buf *text, const struct response *r, const json_t *id,
                                 bool is_tool);

/* Send r the status of the task journaled in stream, once the journal has been read up to the given
 * event number. */
void gateway_call_query_status(struct response *r, const struct mcp_session *s, uint32_t stream,
                               uint64_t event);

/* Detach a disconnected client from its call and free s. If it was the last subscriber, this
 * cancels a call that has no journal, or a streaming sessionless call that is not a task. */
void gateway_call_on_disconnect(struct subscriber *s);

/* Cancel the session's call with the given JSON-RPC ID, if it is on this node and has no journal.
 * Otherwise, ask the other nodes to do so and return false. */
bool gateway_call_cancel(struct gateway *gw, const struct session_id *session, const json_t *id);

/* Do the periodic work for calls: retry failed journal reads and forwarding, and delete
 * expired journals and cached results. */
void gateway_call_tick(struct gateway *gw);

/* Stop and release all calls on this node at shutdown. */
void gateway_call_close_all(struct gateway *gw);

#endif
