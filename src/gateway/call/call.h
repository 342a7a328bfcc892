/* The state of one MCP call on this node. Private to src/gateway/call.
 *
 *   LOCAL      -> JOURNALING  the call is slow or has a message for the client
 *   LOCAL      -> finished    the call completes
 *   JOURNALING -> JOURNALED   the journal is committed
 *   JOURNALING -> LOCAL       the journal cannot be written
 *   JOURNALED  -> finished    the final event is read from the journal
 *
 * A mutating call starts in JOURNALING and is dispatched only in JOURNALED. A call that started on
 * another node is JOURNALED from the beginning. */
#ifndef GATEWAY_CALL_CALL_H
#define GATEWAY_CALL_CALL_H

#include "gateway/internal.h"

/* Replication state of a call: known only to this node (LOCAL), waiting for its journal, a
 * replicated event log, to be committed (JOURNALING), or resumable on any node (JOURNALED). */
enum gateway_call_state { CALL_LOCAL, CALL_JOURNALING, CALL_JOURNALED };

/* One in-flight MCP request that this node executes, forwards or relays to a client. Its journal,
 * if it has one, is the replicated event log used for resumption and failover. */
struct gateway_call {
	struct gateway *gateway;
	enum gateway_call_state state;
	struct mcp_session session;
	uint64_t principal;          /* gateway_principal_digest() of the caller */
	struct call call;            /* the provider's view of the call */
	struct queue subscribers;    /* local clients waiting for the result */
	struct queue status_waiters; /* local clients waiting for the task status */
	bool may_be_task;            /* the client supports tasks */
	bool is_task;                /* runs as a task, even with no client waiting */
	bool lingering;              /* kept briefly after a status query to detect owner failure */
	struct queue link;           /* in gateway.local_calls or gateway.journaled_calls */
	struct timer_queue_entry timer; /* starts journaling or switches to SSE */
	json_t *request;                /* JSON-RPC request; owned; NULL if not available here */
	json_t *id;                     /* borrowed from request, or owned if request is NULL */
	struct retained retained;       /* the memory of `request` */
	unsigned refs;                  /* see gateway_call_ref() */
	bool executing;                 /* the provider is executing the call */
	bool speculative;               /* dispatched before its session was validated */
	bool has_response;              /* response is complete */
	struct buf response;            /* serialized JSON-RPC response */
	struct buf notifications;       /* buffered until they can be sent */
	double progress;                /* last progress value reported; negative if none */

	uint64_t begin_event;           /* number of the BEGIN event that this node wrote, or 0 */
	struct replica_request follow;  /* waits for journal events */
	struct stream_cursor cursor;    /* read position in the journal */
	struct queue retry_link;        /* in gateway.read_retry_queue, or unlinked */
	struct journal journal;         /* state derived from the events read so far */
	struct queue entries;           /* cached struct journal_entry, oldest first */
	struct placement_lookup lookup; /* finds the owner of the provider instance */
	uint64_t stored_owner;          /* result of placement_stored_owner() */
	uint64_t forward_to;            /* process that will execute the call; 0 for this one */
	uint64_t failed_owner;          /* previous owner that is known to have failed, or 0 */
	bool undispatched;              /* never dispatched, and this node has the full request */
	uint32_t claim_number;          /* number of this node's latest claim */
	bool remote;                    /* the client is on another node; journal notifications */
	struct queue flush_link;        /* in gateway.flush_queue, or unlinked */
	int64_t dispatched_us, flushed_us; /* times of dispatch and last notification flush */
	unsigned pending_writes;           /* journal appends in flight */
	bool claiming;                     /* a claim by this node is pending */
	bool marking;                      /* dispatch waits for gateway_call_mark_dispatch() */
	bool finished;                     /* no further processing is needed */

	call_input_cb on_input;    /* set while the provider waits for input */
	json_t *input_requests;    /* outstanding, by name; owned */
	json_t *input_responses;   /* received so far, by name; owned */
	uint32_t inputs_completed; /* journaled input requests already completed */
};

/* An event of a call's journal, cached for replay to clients that attach later. */
struct journal_entry {
	struct queue link;
	enum journal_event_type type;
	uint64_t event;        /* event number in the journal stream */
	uint32_t input_number; /* for input requests and responses: request number, from 1 */
	size_t len;
	uint8_t text[];
};

/* Return the gateway call in which the provider call c is embedded. */
static inline struct gateway_call *gateway_call_of(struct call *c)
{
	return CONTAINER_OF(c, struct gateway_call, call);
}

/* Take a reference to a call. Enclose every use of a call in gateway_call_ref() and
 * gateway_call_unref(). */
static inline void gateway_call_ref(struct gateway_call *gc)
{
	gc->refs++;
}

/* Release a reference. Releasing the last one frees the call unless it is still executing, is being
 * routed, or has subscribers or pending journal operations. */
void gateway_call_unref(struct gateway_call *gc);

/* Allocate a call in state CALL_LOCAL, with a copy of s and no references. Returns NULL if out of
 * memory. */
struct gateway_call *gateway_call_new(struct gateway *gw, const struct mcp_session *s);

/* Register r to receive the call's notifications and result. Returns the new subscriber, or NULL if
 * out of memory. */
struct subscriber *gateway_call_subscribe(struct gateway_call *gc, struct response *r);
/* Detach a subscriber from its call and free it. Returns its response, which remains open. */
struct response *gateway_call_unsubscribe(struct subscriber *s);
/* If the client cannot resume streams, switch its response to SSE after SSE_UPGRADE_MS, so that
 * keep-alive comments stop proxies from closing the connection. */
void gateway_call_arm_keepalive(struct gateway_call *gc);
/* Start the timer of a read-only call, which is journaled only if it runs longer than
 * JOURNAL_DELAY_MS. If the client cannot resume streams, arm the keep-alive timer instead. */
void gateway_call_defer_journal(struct gateway_call *gc);

/* Set the call's catalog entry, taking a reference to it and releasing the previous one. */
void gateway_call_set_entry(struct gateway_call *gc, const struct catalog_entry *entry);
/* Start executing the call on this node, with the provider of the given catalog entry. */
void gateway_call_dispatch(struct gateway_call *gc, const struct catalog_entry *entry);

/* Stop routing the call and, if its provider is executing it, cancel the execution. Sends no
 * response. */
void gateway_call_cancel_provider(struct gateway_call *gc);
/* End the call with a JSON-RPC error. A provider that is still running it is canceled. */
void gateway_call_fail(struct gateway_call *gc, int code, const char *message);
/* End the call with a tool result that has isError set and contains text. After a JSON-RPC error,
 * clients would keep requesting further events. */
void gateway_call_finish_tool_error(struct gateway_call *gc, const char *text);
/* Pass the collected input responses to the waiting provider, with JSON null for each input request
 * that has no response. */
void gateway_call_deliver_input(struct gateway_call *gc);
/* Send the JSON-RPC response in text to all subscribers and detach them. event is the response's
 * journal event number, used in the SSE event ID, or 0 if it was not journaled. */
void gateway_call_send_response(struct gateway_call *gc, uint64_t event, struct bytes_view text);
/* The error sent to waiting clients when a call is aborted without a result. */
struct abort_error {
	unsigned http_status;
	int rpc_code; /* enum rpc_code */
	const char *message;
};
/* The error for clients whose call was canceled: RPC_REJECTED with HTTP status 200. */
extern const struct abort_error abort_canceled;
/* The error for clients whose session no longer exists: RPC_SESSION_NOT_FOUND with HTTP status
 * 404. */
extern const struct abort_error abort_session_not_found;

/* Detach all local clients that are waiting for the call, without a result. SSE responses are
 * closed; the other clients receive the JSON-RPC error in *error. */
void gateway_call_abort_subscribers(struct gateway_call *gc, const struct abort_error *error);
/* Respond to all local clients that are waiting for the call with an MCP task to poll, and detach
 * them. The call keeps running. */
void gateway_call_send_task(struct gateway_call *gc);

/* Append a timestamped copy of e to the call's journal, asynchronously. Aborts the process if out
 * of memory. */
void gateway_call_append(struct gateway_call *gc, const struct journal_event *e);
/* Start replicating the call by creating its journal. Does nothing unless the call is in state
 * CALL_LOCAL. */
void gateway_call_start_journal(struct gateway_call *gc);
/* Asynchronously create the call's dispatch marker, an empty replicated session whose ID is derived
 * from the request, and then route the call to its provider. If the marker already exists, the call
 * is a duplicate and ends with "Outcome unknown" instead. This detects a retry even after the
 * original call's journal was evicted. */
void gateway_call_mark_dispatch(struct gateway_call *gc);
/* Append the final JSON-RPC response, gc->response, to the call's journal (its replicated event
 * log), asynchronously. */
void gateway_call_journal_response(struct gateway_call *gc);
/* Record in the call's journal (its replicated event log) that it has become an MCP task, which the
 * client polls. The write is asynchronous. */
void gateway_call_journal_task(struct gateway_call *gc);
/* Append the call's outstanding input requests to its journal, skipping those that an attempt
 * before failover already wrote. Fails the call if they differ from that attempt's. */
void gateway_call_journal_input_requests(struct gateway_call *gc);

/* Route the call to the provider of entry. A stateless provider runs on this node; a stateful one
 * runs on the node that owns the client's instance. */
void gateway_call_route(struct gateway_call *gc, const struct catalog_entry *entry);
/* Route or forward the call, once its journal shows that this node was the first to start it. */
void gateway_call_on_journal_started(struct gateway_call *gc);
/* Cancel the call's pending placement lookup and forwarding, because another process has claimed
 * the call or it no longer needs to run. */
void gateway_call_cancel_routing(struct gateway_call *gc);
/* Return whether an unfinished call is being forwarded to another node, or has a journal and is
 * waiting for a placement lookup. */
bool gateway_call_is_routing(const struct gateway_call *gc);

/* Provider callback (struct call_ops) that relays progress to the client as
 * notifications/progress. */
void gateway_call_progress(struct call *c, json_t *params);

/* Relay a provider's log message to the client as notifications/message, unless level is unknown or
 * below the client's log level. Takes ownership of params. Implements call_ops.log. */
void gateway_call_log(struct call *c, json_t *params);
/* Send a batch of buffered notifications to the call's subscribers. If another node produced the
 * batch, event is the number of the journal event that carried it. */
void gateway_call_send_notifications(struct gateway_call *gc, struct bytes_view notifications,
                                     uint64_t event);
/* Emit the notifications that were withheld because the call started before its session was
 * validated, dropping log messages below the session's log level. */
void gateway_call_emit_withheld(struct gateway_call *gc);
/* Append the call's buffered notifications to its journal, for a client connected to another
 * node. */
void gateway_call_journal_notifications(struct gateway_call *gc);
/* Journal the buffered notifications of each forwarded call whose flush interval has elapsed.
 * Called on every gateway tick. */
void gateway_flush_notifications(struct gateway *gw);

/* Return the first cached journal entry with the given type and input request number, or NULL if
 * there is none. The call owns the entry. */
const struct journal_entry *gateway_call_find_event(const struct gateway_call *gc,
                                                    enum journal_event_type type,
                                                    uint32_t input_number);
/* Collect the client's input responses from the journal, and resume the provider if all have
 * arrived. Does nothing if the provider is not waiting for input. */
void gateway_call_collect_input(struct gateway_call *gc);

/* Read the call's journal from its current cursor, processing new events as they arrive. */
void gateway_call_follow_journal(struct gateway_call *gc);
/* Schedule a failed read of the call's journal to be retried on the next tick. */
void gateway_call_retry_read(struct gateway_call *gc);
/* Replay the call's cached journal entries to a subscriber that attached after they were read. */
void gateway_call_replay(struct gateway_call *gc, struct subscriber *s);

/* Free this node's in-memory copies of the call's journal events. The replicated journal is not
 * affected. */
void gateway_call_clear_cache(struct gateway_call *gc);
/* Return this node's call for the given session and journal stream, creating it if necessary.
 * principal is the caller's gateway_principal_digest(). Never returns NULL and does not take a
 * reference. */
struct gateway_call *gateway_call_open(struct gateway *gw, const struct mcp_session *s,
                                       uint32_t stream, uint64_t principal);
/* Return a JSON object of the call's input requests that have no response yet, keyed by name. The
 * caller must release it. */
json_t *gateway_call_pending_inputs(const struct gateway_call *gc);

/* Return the JSON-RPC response in the call's journal as a new reference, or NULL if none has been
 * read. */
json_t *gateway_call_get_response(const struct gateway_call *gc);

/* Respond to a task request based on the current state of the call's journal, and free r. */
void tasks_send_status(struct response *r, const struct gateway_call *gc);

#endif
