/* The calls on this node: what the rest of the gateway can do with them. HTTP thread only.
 *
 * The files of call/ form three layers, and call only their own layer or a lower one:
 *
 *   entry points    calls.c, peer.c, deadline.c
 *   state machine   route.c, execute.c, input.c, outcome.c, journal_write.c, journal_read.c,
 *                   eviction.c
 *   basics          call.c (the object and its states) and the remaining files */
#ifndef GATEWAY_CALL_CALLS_H
#define GATEWAY_CALL_CALLS_H

#include <stddef.h>
#include <stdint.h>

#include "gateway/call/subscriber.h"
#include "gateway/placement/placement.h"
#include "lib/base/json.h"

struct catalog_entry;
struct call_table;
struct drain_status;
struct frontend_request;
struct gateway;
struct mcp_session;
struct uv_loop_s;

/* Create gw->calls. */
void calls_open(struct gateway *gw, struct uv_loop_s *loop);

/* Enforce deadlines, retry failed journal reads and forwarding, and delete expired cached results.
 * Called on every gateway tick. */
void calls_tick(struct gateway *gw);

/* Stop and release all calls on this node at shutdown. */
void calls_close(struct gateway *gw);

/* Free gw->calls, after the event loop has stopped. Accepts NULL. */
void calls_free(struct call_table *table);

/* Add to *status the calls that this draining node executes or relays to a client, and the
 * forwarded messages that it has yet to pass to the peer link. An executed call counts until its
 * outcome is committed. Also counts the overdue calls and requests. */
void calls_count_work(const struct gateway *gw, struct drain_status *status);

/* Handle TO_FRONTEND_LIST_CALLS, which has no payload. The reply is from gateway_call_list(). */
void calls_on_list_request(struct frontend_request *request);

/* Handle a message about a forwarded call (forwarded.h) from the node process `from`. Any other
 * message is ignored. */
void calls_on_peer_message(struct gateway *gw, uint64_t from, struct bytes_view message);

/* Recover from the possible loss of forwarded messages to or from a node process. */
void calls_on_peer_reset(struct gateway *gw, uint64_t process);

/* Treat a process whose HTTP thread has been blocked for blocked_us like one that has been
 * unreachable for that long, and take over the calls that wait for it. */
void calls_on_peer_blocked(struct gateway *gw, uint64_t process, int64_t blocked_us);

/* A call to a catalog entry, such as a tool. The call takes its own references. */
struct call_params {
	const struct mcp_session *session;
	json_t *request; /* JSON-RPC request */
	const struct catalog_entry *entry;
	uint32_t stream;              /* for the journal of a mutating call or task, or 0 for any */
	struct placement_owner owner; /* from placement_stored_owner(), or zero */
};

/* Start a call for s, which may end before this returns. Returns false, without using s, if
 * policy_hook_prepare_request() fails. */
CHECKED bool gateway_call_start(struct gateway *gw, struct subscriber *s,
                                const struct call_params *params);

/* Attach s to the call whose journal is in s->stream of the session, and deliver what follows
 * s->event and s->progress. If the client has resent a mutating call, resent_id is its JSON-RPC ID,
 * so that it gets a response even if the journal is evicted first. Otherwise it is NULL. */
void gateway_call_resume(struct gateway *gw, struct subscriber *s,
                         const struct mcp_session *session, json_t *resent_id);

/* Send s the status of the task whose journal is in s->stream of the session, once that has been
 * read up to s->event. */
void gateway_call_query_status(struct gateway *gw, struct subscriber *s,
                               const struct mcp_session *session);

/* Return how far s, which must be subscribed, has followed its call's journal. For a mutating call,
 * the location is valid even before the journal exists. */
struct journal_position gateway_call_position_of(const struct subscriber *s);

/* Detach a disconnected client from its call, if it has one. If nobody else waits for the call, it
 * is canceled if it has no journal, or if cancels is set and it is not a task. */
void gateway_call_on_disconnect(struct subscriber *s, bool cancels);

/* Cancel the session's calls with the given JSON-RPC ID that have no journal, on all nodes. */
void gateway_call_cancel(struct gateway *gw, const struct session_id *session, const json_t *id);

/* Cancel the call whose journal is the given stream. The write is asynchronous. principal is the
 * gateway_principal_digest() of the caller. is_task is true if it is known to be a task. */
void gateway_call_cancel_journaled(struct gateway *gw, const struct mcp_session *session,
                                   uint32_t stream, uint64_t principal, bool is_task);

#endif
