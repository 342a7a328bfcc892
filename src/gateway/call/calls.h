/* What the rest of the gateway can do with calls. HTTP thread only. */
#ifndef GATEWAY_CALL_CALLS_H
#define GATEWAY_CALL_CALLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "gateway/call/subscriber.h"
#include "gateway/placement/placement.h"

struct catalog_entry;
struct forwarded_message;
struct gateway;
struct mcp_session;
struct session_id;

/* A call to a catalog entry, such as a tool. The call takes its own references. */
struct call_params {
	const struct mcp_session *session;
	json_t *request; /* JSON-RPC request */
	const struct catalog_entry *entry;
	uint32_t stream;              /* for the journal of a mutating call or task, or 0 for any */
	struct placement_owner owner; /* from placement_stored_owner(), or zero */
};

/* Start a call for s, which may end before this returns. Returns false, without using s, if out of
 * memory. */
CHECKED bool gateway_call_start(struct gateway *gw, struct subscriber *s,
                                const struct call_params *params);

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

/* Attach s to the call whose journal is in s->stream of the session, and deliver what follows
 * s->event and s->progress. */
void gateway_call_resume(struct gateway *gw, struct subscriber *s,
                         const struct mcp_session *session);

/* Send s the status of the task whose journal is in s->stream of the session, once that has been
 * read up to s->event. */
void gateway_call_query_status(struct gateway *gw, struct subscriber *s,
                               const struct mcp_session *session);

/* Detach a disconnected client from its call, if it has one. If nobody else waits for the call, it
 * is canceled if it has no journal, or if cancels is set and it is not a task. */
void gateway_call_on_disconnect(struct subscriber *s, bool cancels);

/* Cancel the session's call with the given JSON-RPC ID, if it is on this node and has no journal.
 * Otherwise, ask the other nodes to do so and return false. */
bool gateway_call_cancel(struct gateway *gw, const struct session_id *session, const json_t *id);

/* Do the periodic work for calls: retry failed journal reads and forwarding, and delete
 * expired journals and cached results. */
void gateway_call_tick(struct gateway *gw);

/* Stop and release all calls on this node at shutdown. */
void gateway_call_close_all(struct gateway *gw);

#endif
