/* The state of one MCP call on this node. Private to src/gateway/call.
 *
 * A call has two independent states. enum call_state is what this node does with it; call.c has
 * the table of transitions. The usual paths are:
 *
 *   owner, read-only:   ROUTING -> RUNNING -> COMPLETING -> DONE
 *   owner, mutating:    ROUTING -> BEGINNING -> RUNNING -> COMPLETING -> DONE
 *   entry node:         ROUTING -> FORWARDED -> FOLLOWING (once there is a journal) -> DONE
 *   resumed elsewhere:  FOLLOWING -> DONE
 *   failover:           FOLLOWING -> CLAIMING -> ROUTING -> ...
 *
 * enum call_replication is whether it has a journal. The owner creates the journal: before dispatch
 * if the call is mutating or a task, and otherwise once it is slow or has a message for its
 * client. */
#ifndef GATEWAY_CALL_CALL_H
#define GATEWAY_CALL_CALL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "audit/call_record.h"
#include "frontend/frontend.h"
#include "gateway/call/forwarded.h"
#include "gateway/call/journal.h"
#include "gateway/call/subscriber.h"
#include "gateway/core/retained.h"
#include "gateway/placement/placement.h"
#include "mcp/catalog.h"
#include "os/timer_queue.h"

struct audit_entry;
struct catalog_entry;
struct gateway;
struct placement;
struct session_id;

/* What this node is doing with a call. */
enum call_state {
	CALL_NEW,        /* just allocated */
	CALL_ROUTING,    /* looking up the owner of the provider instance */
	CALL_FORWARDED,  /* sent to the owner, which the journal does not name yet */
	CALL_BEGINNING,  /* waiting to learn whether its BEGIN event won and it may dispatch */
	CALL_CLAIMING,   /* waiting to learn whether its CLAIM event won */
	CALL_RUNNING,    /* the provider holds a pointer to the call */
	CALL_COMPLETING, /* has a response, which is not confirmed yet */
	CALL_FOLLOWING,  /* another execution is responsible; reading its journal */
	CALL_DONE,       /* nothing is left to do */
	CALL_STATES
};

/* Replication state of a call: known only to its entry node and owner (LOCAL), waiting for its
 * journal, a replicated event log, to be committed (JOURNALING), or resumable on any node
 * (JOURNALED). */
enum call_replication { CALL_LOCAL, CALL_JOURNALING, CALL_JOURNALED };

/* The creation of a call's journal. */
struct call_begin {
	/* Store request ID for BEGIN, shared by all attempts so that at most one is appended. Zero
	 * if the call has never been forwarded. */
	uint64_t id[2];
	uint64_t after;      /* with id: log index that precedes all attempts */
	bool stalled;        /* this node cannot write, and BEGIN may or may not be committed */
	bool marker_pending; /* the dispatch marker is being created */
	/* Reasons not to dispatch the call even if its BEGIN event wins: */
	bool duplicate;    /* an earlier attempt may have executed it */
	const char *error; /* static message of the JSON-RPC error to end it with, or NULL */
	int error_code;
	enum principal_limit limit; /* takes precedence over error */
};

/* The entry node's side of a relay (gateway/call/forwarded.h). */
struct call_forward {
	uint64_t target;      /* process that was last asked for the call */
	uint64_t relay;       /* ID of the open relay from target, or 0 if there is none */
	uint32_t claims;      /* journal.claims when target was asked */
	bool fetch;           /* target was asked for a result that the journal refers to */
	unsigned declined;    /* consecutive requests that were answered with FORWARD_GONE */
	int64_t declined_us;  /* when the first of them was */
	bool orphaned;        /* the owner that the journal names does not have the call */
	unsigned lost_owners; /* owners that failed before the call had a journal */
};

/* How long a call has been waiting for something other than its provider, in microseconds
 * (deadline.c). */
struct call_waits {
	int64_t owner_us;    /* for a node to accept it, in total */
	int64_t commit_us;   /* for the commit of a journal event, since its last change of state */
	int64_t executor_us; /* for its owner, which has declined to relay it */
	int64_t input_us;    /* for input, before its last attempt */
};

/* What is needed to record a call (record.c). */
struct call_audit {
	bool recorded;             /* this object has reported the call's outcome */
	enum call_outcome denial;  /* set before failing the call if this node denies it */
	struct audit_entry *entry; /* its write-ahead record, or NULL */
	struct buf begin_record;   /* from the BEGIN event of another execution; may be empty */
};

/* One in-flight MCP request that this node executes, forwards or relays to a client. Its journal,
 * if it has one, is the replicated event log used for resumption and failover. */
struct gateway_call {
	struct gateway *gateway;
	struct queue link;        /* in gateway.calls */
	struct queue stream_link; /* in gateway.calls_by_stream, or unlinked */
	struct queue retry_link;  /* in gateway.call_retry_queue, or unlinked */
	unsigned refs;            /* see gateway_call_ref() */
	enum call_state state;    /* change it with gateway_call_enter() */
	enum call_replication replication;

	/* The request */
	struct mcp_session session;
	struct client_traits client;
	uint64_t principal;       /* gateway_principal_digest() of the caller */
	uint8_t group;            /* principal_group() of the caller */
	json_t *request;          /* JSON-RPC request; owned; NULL if not available here */
	json_t *id;               /* borrowed from request, or owned if request is NULL */
	struct retained retained; /* the memory of `request` */
	int64_t received_us;
	bool retryable;   /* has no side effects, so it may be executed again */
	bool may_be_task; /* the client supports tasks */
	bool is_task;     /* runs as a task, even with no client waiting */
	bool speculative; /* dispatched before its session was validated */

	/* Listeners */
	struct queue subscribers;       /* local clients waiting for the result */
	struct queue relays;            /* entry nodes waiting for it (relay.c) */
	struct queue status_waiters;    /* local clients waiting for the task status */
	struct timer_queue_entry timer; /* expires after JOURNAL_DELAY_MS */

	/* Routing */
	struct placement_lookup lookup; /* finds the owner of the provider instance */
	struct placement_owner owner;   /* result of a linearizable read; zero if not known */
	struct placement *admission;    /* from placement_admit(), while BEGINNING or RUNNING */
	uint64_t failed_owner;          /* previous owner that is known to have failed, or 0 */
	unsigned reroutes;              /* see call_ops.reroute */
	struct call_forward forward;

	/* Execution */
	struct call invocation;    /* the provider's view of the call */
	uint64_t execution;        /* identifies this object's latest BEGIN or CLAIM event */
	int64_t dispatched_us;     /* start of its sampled client span, or 0 if none is open */
	uint32_t claim_number;     /* journal.claims that the latest CLAIM event expects */
	int64_t claim_rejected_us; /* since when the store has had no room for a CLAIM, or 0 */
	bool undispatched;         /* no provider on any node has started the call */
	struct buf response;       /* serialized JSON-RPC response, while COMPLETING */
	bool provider_response;    /* the provider, not the gateway, produced the response */
	struct buf notifications;  /* buffered until they can be sent */
	double progress;           /* last progress value reported; negative if none */
	call_input_cb on_input;    /* set while the provider waits for input */
	json_t *input_requests;    /* outstanding, by name; owned */
	json_t *input_responses;   /* received so far, by name; owned */
	json_t *input_error;       /* first error among the client's responses, or NULL; owned */
	uint32_t inputs_completed; /* journaled input requests already completed */

	struct call_audit audit;
	struct call_waits waits;

	/* The journal */
	struct call_begin begin;
	struct replica_request follow; /* waits for journal events or the loss of an owner */
	struct stream_cursor cursor;   /* location of the journal, and read position in it */
	struct journal journal;        /* state derived from the events read so far */
	struct queue entries;          /* cached struct journal_entry, oldest first */
	uint64_t outcome_event;        /* number of the latest END or COMPLETED event read */
	uint64_t appended_outcome;     /* number of the one that this object has written, or 0 */
	bool journal_deleted;          /* it was evicted before the call was done here */
	unsigned pending_writes;       /* journal appends in flight */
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
	return CONTAINER_OF(c, struct gateway_call, invocation);
}

/* Take a reference to a call. Enclose every use of a call in gateway_call_ref() and
 * gateway_call_unref(). */
static inline void gateway_call_ref(struct gateway_call *call)
{
	call->refs++;
}

/* Release a reference. Releasing the last one cancels a call that has neither a journal nor anyone
 * waiting, and frees a call that this node has no more work for. */
void gateway_call_unref(struct gateway_call *call);

/* Allocate a call in states CALL_NEW and CALL_LOCAL, with a copy of s and no references. Returns
 * NULL if out of memory. */
struct gateway_call *gateway_call_new(struct gateway *gw, const struct mcp_session *s);
/* Change the call's state and release what only the old state needed. In particular, leaving
 * CALL_RUNNING cancels the provider. Aborts the process if the transition is not allowed. */
void gateway_call_enter(struct gateway_call *call, enum call_state next);
/* Return whether this node executes the call, or is about to. */
bool gateway_call_is_executor(const struct gateway_call *call);
/* Return whether a local client or an entry node is waiting for the call's result. */
bool gateway_call_has_listeners(const struct gateway_call *call);
/* Return whether the call must have a journal before it is dispatched. */
static inline bool gateway_call_needs_journal(const struct gateway_call *call)
{
	return !call->retryable || call->is_task;
}
/* Set the call's JSON-RPC request, adding a reference to it and charging its memory. */
void gateway_call_set_request(struct gateway_call *call, json_t *request);
/* Charge the call to the principal in its request. gateway_call_set_request() does this unless the
 * call is speculative. */
void gateway_call_charge_principal(struct gateway_call *call);
/* Set the stream of the call's journal, in session call->session.id. If stream is 0, a random one
 * is chosen. A sessionless call without a session ID gets a random one. */
void gateway_call_set_stream(struct gateway_call *call, uint32_t stream);
/* Return the next call on this node whose journal is at the given location, or NULL. Pass NULL as
 * previous to get the first. */
struct gateway_call *gateway_call_next_at(struct gateway *gw, const struct session_id *session,
                                          uint32_t stream, const struct gateway_call *previous);
/* Invoke fn for every call on this node, holding a reference to it. */
void gateway_call_for_each(struct gateway *gw, void (*fn)(struct gateway_call *call, void *arg),
                           void *arg);
/* Call gateway_call_continue() on the next tick. */
void gateway_call_retry_later(struct gateway_call *call);
/* Cancel a call on behalf of its client, recording that in the journal if there is one. */
void gateway_call_cancel_by_client(struct gateway_call *call);
/* Cancel the session's unjournaled call with this JSON-RPC ID. Returns false if this node has
 * none. */
bool gateway_call_cancel_local(struct gateway *gw, const struct session_id *session,
                               const json_t *id);

/* Register s to receive the call's notifications and result. */
void gateway_call_subscribe(struct gateway_call *call, struct subscriber *s);
/* Detach s from its call. The caller must then end it with one of its operations. */
void gateway_call_unsubscribe(struct subscriber *s);
/* Return the position of an event in the call's journal. */
struct journal_position gateway_call_position(const struct gateway_call *call, uint64_t event);
/* Send s the status of the task, as far as its journal has been read, and detach it. */
void gateway_call_send_status(struct gateway_call *call, struct subscriber *s);
/* Give a sessionless client the input requests in entry, and detach it, unless its request has
 * responses to all of them. In that case, journal those and return true. */
bool gateway_call_resolve_input(struct subscriber *s, const struct journal_entry *entry);
/* Start the timer of a running read-only call, which is journaled only if it runs longer than
 * JOURNAL_DELAY_MS and its client can resume streams. */
void gateway_call_defer_journal(struct gateway_call *call);

/* Set the call's catalog entry, taking a reference to it and releasing the previous one. */
void gateway_call_set_entry(struct gateway_call *call, const struct catalog_entry *entry);
/* Start executing the call on this node, with the provider of its catalog entry. */
void gateway_call_dispatch(struct gateway_call *call);

/* End the call with a JSON-RPC error. A provider that is still running it is canceled. */
void gateway_call_fail(struct gateway_call *call, int code, const char *message);
/* Complete a call that has not been dispatched with the error for a per-principal limit. */
void gateway_call_fail_limited(struct gateway_call *call, enum principal_limit limit);
/* End the call with a tool result that has isError set and contains text. After a JSON-RPC error,
 * clients would keep requesting further events. */
void gateway_call_finish_tool_error(struct gateway_call *call, const char *text);
/* Pass the collected input responses to the waiting provider, with JSON null for each input request
 * that has no response. */
void gateway_call_deliver_input(struct gateway_call *call);
/* Send the JSON-RPC response in text to all subscribers and entry nodes, and enter CALL_DONE. event
 * is the journal event that committed the outcome, used in the SSE event ID, or 0 if there is
 * none. */
void gateway_call_respond(struct gateway_call *call, uint64_t event, struct bytes_view text);
/* Like gateway_call_respond(), with an unjournaled tool result that has isError set. */
void gateway_call_respond_tool_error(struct gateway_call *call, const char *text);

/* Error for the subscribers of a canceled call. */
#define CALL_CANCELED_MESSAGE "the request was cancelled"

/* Tool error for a repeated mutating call whose journal no longer exists. */
#define CALL_DUPLICATE_MESSAGE                                                                     \
	"Outcome unknown: this call was already received, and its result is no longer stored. It " \
	"was not run again."

/* End all subscribers in a queue of the call without a result. */
void gateway_call_abort_queue(struct gateway_call *call, struct queue *subscribers,
                              enum abort_reason reason, const char *message);
/* End the subscribers that wait for the call's result. Records a call that is done and that no node
 * has executed. */
void gateway_call_abort_subscribers(struct gateway_call *call, enum abort_reason reason,
                                    const char *message);
/* Enter CALL_DONE and end the subscribers, because the client has canceled the call. */
void gateway_call_end_canceled(struct gateway_call *call);
/* Enter CALL_DONE and end the subscribers, because the session no longer exists. */
void gateway_call_end_without_session(struct gateway_call *call);
/* Respond to all local clients that are waiting for the call with an MCP task to poll, and detach
 * them. The call keeps running. */
void gateway_call_send_task(struct gateway_call *call);

/* Append a timestamped copy of e to the call's journal, asynchronously. Aborts the process if out
 * of memory. */
void gateway_call_append(struct gateway_call *call, const struct journal_event *e);
/* Start replicating the call by creating its journal. Does nothing unless the call is in state
 * CALL_LOCAL. */
void gateway_call_start_journal(struct gateway_call *call);
/* Record that the call's journal exists, and give resumable clients their first event ID. */
void gateway_call_mark_journaled(struct gateway_call *call);
/* Append the outcome of the call to its journal, asynchronously. call->response is included only if
 * it is worth replicating; otherwise it goes to this node's result cache. */
void gateway_call_journal_response(struct gateway_call *call);
/* Record in the call's journal (its replicated event log) that it has become an MCP task, which the
 * client polls. The write is asynchronous. */
void gateway_call_journal_task(struct gateway_call *call);
/* Append the call's outstanding input requests to its journal, skipping those that an attempt
 * before failover already wrote. Fails the call if they differ from that attempt's. */
void gateway_call_journal_input_requests(struct gateway_call *call);

/* Send the call's clients and entry nodes elsewhere, because this node cannot write its journal. A
 * call in state CALL_BEGINNING is not dispatched afterward unless a resend would be recognized. */
void gateway_call_on_write_stalled(struct gateway_call *call);

/* Limits on waiting (deadline.c) */

/* End or hand on the calls that have waited too long. elapsed_us is the time since the last tick.
 */
void gateway_call_check_deadlines(struct gateway *gw, int64_t elapsed_us);
/* Return whether the call has waited longer than its timeout for a node to accept it. */
bool gateway_call_routing_is_overdue(const struct gateway_call *call);
/* Return whether starting its upstream on yet another node could take the call past its
 * deadline. */
bool gateway_call_start_is_overdue(const struct gateway_call *call);
/* Return whether this node has failed to commit an event of the call for the partition grace. */
bool gateway_call_commit_is_overdue(const struct gateway_call *call);
/* Retry on the next tick a claim that the store has no room for. After the partition grace, end the
 * call for the clients of this node instead. */
void gateway_call_on_claim_rejected(struct gateway_call *call);
/* Return whether the last attempt of a read-only call must not be started yet, because its client
 * is still being asked for input. */
bool gateway_call_defers_last_attempt(const struct gateway_call *call);

/* The call's record (record.c) */

/* Report the call's outcome to gateway_record_call(). Does nothing if it has been reported already,
 * or while the call is speculative. */
void gateway_call_record(struct gateway_call *call, enum call_outcome outcome);
/* Record the outcome in call->response, which the provider has produced. */
void gateway_call_record_response(struct gateway_call *call);
/* Record a running call that is about to be stopped, without a response, by entering state next. */
void gateway_call_record_interruption(struct gateway_call *call, enum call_state next);
/* Return whether the call must not be dispatched before gateway_call_write_ahead(). */
bool gateway_call_needs_write_ahead(const struct gateway_call *call);
/* Start storing the write-ahead record of a call in state CALL_BEGINNING, if it needs one. It
 * continues with gateway_call_on_begin_progress(). Returns false, with call->begin.error set, if
 * the audit log rejects the call. */
bool gateway_call_write_ahead(struct gateway_call *call);
/* Append to b the JSON record that stands for a mutating call if its owner fails. */
void gateway_call_put_begin_record(const struct gateway_call *call, struct buf *b);
/* Return message followed by the call's request ID, formatted in the empty buffer b. */
const char *gateway_call_quote_id(const struct gateway_call *call, struct buf *b,
                                  const char *message);

/* Authorization of resumptions (authorize.c) */

/* Check that a subscriber that has attached to an existing call may use its target. If not, end it
 * and return false. If the target is not known yet, the check is left to
 * gateway_call_authorize_waiting(). */
bool gateway_call_authorize(struct subscriber *s);
/* Make the checks that were waiting for the call's BEGIN event, which has just been applied. */
void gateway_call_authorize_waiting(struct gateway_call *call);

/* Routing (route.c) */

/* Return whether the call is known to use an upstream with one instance in the whole cluster. */
bool gateway_call_is_cluster_wide(const struct gateway_call *call);
/* Execute or forward the call. A stateless provider runs on this node; a stateful one runs on the
 * node that owns the client's instance. The call must have a request and a catalog entry. */
void gateway_call_route(struct gateway_call *call);
/* Dispatch a call in state CALL_BEGINNING if its BEGIN event has won and nothing else is pending.
 * Continue routing a call that was waiting for its journal. */
void gateway_call_on_begin_progress(struct gateway_call *call);
/* Resolve the call's request again and set its catalog entry. Returns false after ending the call
 * with an error if this node cannot execute it. */
bool gateway_call_resolve(struct gateway_call *call);
/* Check a newly forwarded call against its principal's limits on this node. Returns false after
 * arranging for its rejection. */
bool gateway_call_admit(struct gateway_call *call);
/* Fail a retryable call that has used up its JOURNAL_ATTEMPTS_MAX attempts. */
void gateway_call_fail_exhausted(struct gateway_call *call);

/* The entry node's side of a forwarded call (forward.c) */

/* Send the call to call->owner and enter CALL_FORWARDED. */
void forward_request(struct gateway_call *call);
/* Open a relay from the owner that the journal names, unless that has been tried since the journal
 * last changed its owner or outcome. Returns whether a relay is open. */
bool forward_attach(struct gateway_call *call);
/* Close the call's relay, if it has one. */
void forward_detach(struct gateway_call *call);
/* Route a call in state CALL_FORWARDED again, because its target declined it or, if lost is true,
 * failed. */
void forward_retry(struct gateway_call *call, bool lost);
/* Ask a node process to cancel the session's call with this JSON-RPC ID. stream is the location of
 * its journal, or 0 if unknown. */
void forward_cancel(struct gateway *gw, uint64_t process, const struct session_id *session,
                    uint32_t stream, const json_t *id);

/* The owner's side of a forwarded call (relay.c) */

/* Handle FORWARD_REQUEST, FORWARD_ATTACH, FORWARD_DETACH or FORWARD_CANCEL. */
void relay_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f);
/* Send a message to all entry nodes that wait for the call. FORWARD_RESPONSE, FORWARD_GONE and
 * FORWARD_CANCELED also close their relays. event is used by FORWARD_RESPONSE only. */
void relay_send(struct gateway_call *call, enum forward_type type, uint64_t event,
                struct bytes_view payload);
/* Like relay_send(), for a message without a payload. */
static inline void relay_signal(struct gateway_call *call, enum forward_type type)
{
	relay_send(call, type, 0, (struct bytes_view){NULL, 0});
}
/* Close the relays to entry nodes that have not been serving for a while. Called on every tick. */
void relay_tick(struct gateway *gw);

/* Messages to other nodes (backlog.c) */

/* Send f to a node process, in order with earlier messages to it. The message is copied if the peer
 * link has no room. Returns false if it was dropped because too much is waiting; that never happens
 * to a message without a payload. */
bool backlog_send(struct gateway *gw, uint64_t process, const struct forwarded_message *f);
/* Like backlog_send(), but the message counts toward the share of a principal_group(). */
bool backlog_send_for(struct gateway *gw, uint64_t process, const struct forwarded_message *f,
                      uint8_t group);
/* Pass waiting messages to the peer link, as far as it has room. */
void backlog_flush(struct gateway *gw);
/* Discard all waiting messages. */
void backlog_clear(struct gateway *gw);

/* Results that are not replicated (result_cache.c) */

/* Keep a copy of the response of the call whose journal is at the given location. Older responses
 * of the principal_group() that has the most are evicted to make room. Does nothing if out of
 * memory. */
void result_cache_put(struct gateway *gw, const struct session_id *session, uint32_t stream,
                      uint8_t group, struct bytes_view response);
/* Point *ret at a cached response, valid until the cache changes. Returns false if there is
 * none. *ret_group receives the group that it was stored under. */
bool result_cache_get(struct gateway *gw, const struct session_id *session, uint32_t stream,
                      struct bytes_view *ret, uint8_t *ret_group);
/* Evict the responses that were stored before the monotonic time before_us. */
void result_cache_expire(struct gateway *gw, int64_t before_us);

/* Notifications (notify.c) */

/* Provider callback (struct call_ops) that relays progress to the client as
 * notifications/progress. */
void gateway_call_progress(struct call *c, json_t *params);

/* Relay a provider's log message to the client as notifications/message, unless level is unknown or
 * below the client's log level. Takes ownership of params. Implements call_ops.log. */
void gateway_call_log(struct call *c, json_t *params);
/* Send a batch of notifications to the call's subscribers and entry nodes. */
void gateway_call_send_notifications(struct gateway_call *call, struct bytes_view batch);
/* Emit the notifications that were withheld because the call started before its session was
 * validated, dropping log messages below the session's log level. */
void gateway_call_emit_withheld(struct gateway_call *call);

/* Reading the journal (journal_read.c, input.c) */

/* Return the first cached journal entry with the given type and input request number, or NULL if
 * there is none. The call owns the entry. */
const struct journal_entry *gateway_call_find_event(const struct gateway_call *call,
                                                    enum journal_event_type type,
                                                    uint32_t input_number);
/* Collect the client's input responses from the journal, and resume the provider if all have
 * arrived. Does nothing if the provider is not waiting for input. */
void gateway_call_collect_input(struct gateway_call *call);

/* Wait for the next events of the call's journal, and for the loss of the process that the call
 * depends on. Call it again whenever that process may have changed. */
void gateway_call_follow_journal(struct gateway_call *call);
/* Act on the state of the journal as read so far, then continue to follow it. */
void gateway_call_continue(struct gateway_call *call);
/* Append a CLAIM that replaces the owner prev_owner if the journal has had `claims` claims, and
 * enter CALL_CLAIMING. A failover counts toward JOURNAL_ATTEMPTS_MAX. */
void gateway_call_claim(struct gateway_call *call, uint64_t prev_owner, uint32_t claims,
                        bool failover);
/* Make the next read of the journal linearizable, and end the call if the journal no longer exists.
 * Use it when the journal is known to have been created, but this node has not seen it. */
void gateway_call_expect_journal(struct gateway_call *call);
/* Return whether the serialized JSON-RPC ID shows that a request with the call's stream is another
 * call. call->id must be set. Always false for a sessionless call, which has its own session. */
bool gateway_call_has_other_id(const struct gateway_call *call, struct bytes_view id);
/* Replay the call's cached journal entries to a subscriber that attached after they were read. */
void gateway_call_replay(struct gateway_call *call, struct subscriber *s);

/* Free this node's in-memory copies of the call's journal events. The replicated journal is not
 * affected. */
void gateway_call_clear_cache(struct gateway_call *call);
/* Return this node's call for a journal that is known to exist, creating the call if necessary.
 * principal is the caller's gateway_principal_digest(). Never returns NULL and does not take a
 * reference. */
struct gateway_call *gateway_call_open(struct gateway *gw, const struct mcp_session *s,
                                       uint32_t stream, uint64_t principal);

#endif
