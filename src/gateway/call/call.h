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

enum exchange_state { EXCHANGE_HELD, EXCHANGE_RECORDING, EXCHANGE_RECORDED };

/* One in-flight MCP request that this node executes, forwards or relays to a client. Its journal,
 * if it has one, is the replicated event log used for resumption and failover. */
struct exchange {
	struct mcp *mcp;
	enum exchange_state state;
	struct mcp_session session;
	uint64_t owner;           /* gateway_principal_digest() of the caller */
	struct call call;         /* the provider's view of the call */
	struct queue subscribers; /* local clients waiting for the result */
	struct queue looks;       /* local clients waiting for the task status */
	bool may_be_task;         /* the client supports tasks */
	bool task;                /* runs as a task, even with no client waiting */
	bool lingers;             /* kept briefly after a status query to detect owner failure */
	struct queue link;        /* in gateway.local_calls or gateway.journaled_calls */
	struct later_call hold;   /* starts journaling or switches to SSE */
	json_t *request;          /* JSON-RPC request; owned; NULL if not available here */
	json_t *id;               /* borrowed from request, or owned if request is NULL */
	struct retained retained; /* the memory of `request` */
	unsigned busy;            /* see gateway_call_ref() */
	bool working;             /* the provider is executing the call */
	bool speculative;         /* dispatched before its session was validated */
	bool ended;               /* response is complete */
	struct buf response;      /* serialized JSON-RPC response */
	struct buf said;          /* buffered until they can be sent */
	double progress;          /* last progress value reported; negative if none */

	uint64_t begin;              /* number of the BEGIN event that this node wrote, or 0 */
	struct frontend_ask follow;  /* waits for journal events */
	struct frontend_place place; /* read position in the journal */
	struct queue adrift;         /* in gateway.read_retry_queue, or unlinked */
	struct record record;        /* state derived from the events read so far */
	struct queue told;           /* cached struct journal_entry, oldest first */
	struct placing placing;      /* finds the owner of the provider instance */
	uint64_t known;              /* result of placement_stored_owner() */
	uint64_t there;              /* process that will execute the call; 0 for this one */
	uint64_t lost;               /* previous owner that is known to have failed, or 0 */
	bool fresh;                  /* never dispatched, and this node has the full request */
	uint32_t wanted;             /* number of this node's latest claim */
	bool remote;                 /* the client is on another node; journal notifications */
	struct queue talks;          /* in gateway.flush_queue, or unlinked */
	int64_t begun_us, talked_us; /* times of dispatch and last notification flush */
	unsigned writes;             /* journal appends in flight */
	bool claiming;               /* a claim by this node is pending */
	bool marking;                /* dispatch waits for exchange_mark_dispatch() */
	bool over;                   /* no further processing is needed */

	call_answered_cb answered; /* set while the provider waits for input */
	json_t *asking;            /* outstanding, by name; owned */
	json_t *answers;           /* received so far, by name; owned */
	uint32_t asked;            /* journaled input requests already completed */
};

/* An event of a call's journal, cached for replay to clients that attach later. */
struct told {
	struct queue link;
	enum record_type type;
	uint64_t event;    /* event number in the journal stream */
	uint32_t question; /* for input requests and responses: request number, from 1 */
	size_t len;
	uint8_t text[];
};

/* Return the gateway call in which the provider call c is embedded. */
static inline struct exchange *exchange_of(struct call *c)
{
	return CONTAINER_OF(c, struct exchange, call);
}

/* Take a reference to a call. Enclose every use of a call in gateway_call_ref() and
 * gateway_call_unref(). */
static inline void exchange_enter(struct exchange *x)
{
	x->busy++;
}

/* Release a reference. Releasing the last one frees the call unless it is still executing, is being
 * routed, or has subscribers or pending journal operations. */
void exchange_exit(struct exchange *x);

/* Allocate a call in state CALL_LOCAL, with a copy of s and no references. Returns NULL if out of
 * memory. */
struct exchange *exchange_new(struct mcp *m, const struct mcp_session *s);

/* Register r to receive the call's notifications and result. Returns the new subscriber, or NULL if
 * out of memory. */
struct subscriber *exchange_subscribe(struct exchange *x, struct response *r);
/* Detach a subscriber from its call and free it. Returns its response, which remains open. */
struct response *exchange_unsubscribe(struct subscriber *s);
/* If the client cannot resume streams, switch its response to SSE after SSE_UPGRADE_MS, so that
 * keep-alive comments stop proxies from closing the connection. */
void exchange_be_patient(struct exchange *x);
/* Start the timer of a read-only call, which is journaled only if it runs longer than
 * JOURNAL_DELAY_MS. If the client cannot resume streams, arm the keep-alive timer instead. */
void exchange_hold(struct exchange *x);

/* Set the call's catalog entry, taking a reference to it and releasing the previous one. */
void exchange_keep_offer(struct exchange *x, const struct offer *offer);
/* Start executing the call on this node, with the provider of the given catalog entry. */
void exchange_work(struct exchange *x, const struct offer *offer);

/* Stop routing the call and, if its provider is executing it, cancel the execution. Sends no
 * response. */
void exchange_stop_work(struct exchange *x);
/* End the call with a JSON-RPC error. A provider that is still running it is canceled. */
void exchange_fail(struct exchange *x, int code, const char *message);
/* End the call with a tool result that has isError set and contains text. After a JSON-RPC error,
 * clients would keep requesting further events. */
void exchange_excuse(struct exchange *x, const char *text);
/* Pass the collected input responses to the waiting provider, with JSON null for each input request
 * that has no response. */
void exchange_answer(struct exchange *x);
/* Send the JSON-RPC response in text to all subscribers and detach them. event is the response's
 * journal event number, used in the SSE event ID, or 0 if it was not journaled. */
void exchange_tell_end(struct exchange *x, uint64_t event, struct bytes_view text);
/* The error sent to waiting clients when a call is aborted without a result. */
struct refusal {
	unsigned code;
	int error;     /* enum rpc_code */
	const char *why;
};
extern const struct refusal exchange_cancelled;
extern const struct refusal exchange_gone;

/* Detach all subscribers without a result. SSE responses are closed; the others receive error. */
void exchange_tell_none(struct exchange *x, const struct refusal *refusal);
/* Respond to all subscribers that the call continues as a task, and detach them. */
void exchange_tell_task(struct exchange *x);


/* Append a timestamped copy of e to the call's journal, asynchronously. Aborts the process if out
 * of memory. */
void exchange_append(struct exchange *x, const struct record_event *e);
/* Start replicating the call by creating its journal. Does nothing unless the call is in state
 * CALL_LOCAL. */
void exchange_record(struct exchange *x);
/* Create the call's dispatch marker, then dispatch the call unless the marker already existed.
 * Markers are stored outside the session, so they still deduplicate a call whose record was
 * evicted. */
void exchange_mark_dispatch(struct exchange *x);
/* Append the call's final response to its journal. */
void exchange_record_end(struct exchange *x);
/* Record in the call's journal that it has become a task. */
void exchange_record_later(struct exchange *x);
/* Append the call's outstanding input requests to its journal, skipping those that an attempt
 * before failover already wrote. Fails the call if they differ from that attempt's. */
void exchange_record_questions(struct exchange *x);


/* Route the call to the provider of entry. A stateless provider runs on this node; a stateful one
 * runs on the node that owns the client's instance. */
void exchange_give(struct exchange *x, const struct offer *offer);
/* Route or forward the call, once its journal shows that this node was the first to start it. */
void exchange_begun(struct exchange *x);
/* Cancel the call's pending placement lookup and forwarding, because another process has claimed
 * the call or it no longer needs to run. */
void exchange_stay(struct exchange *x);
/* Return whether an unfinished call is being forwarded to another node, or has a journal and is
 * waiting for a placement lookup. */
bool exchange_is_on_way(const struct exchange *x);


/* Provider callback (struct call_ops) that relays progress to the client as
 * notifications/progress. */
void exchange_progress(struct call *c, double done, double total, const char *message);

/* Provider callback (struct call_ops) that relays a log message to the client as
 * notifications/message. */
void exchange_log(struct call *c, const char *level, json_t *data);
/* Send a batch of buffered notifications to the call's subscribers. If another node produced the
 * batch, event is the number of the journal event that carried it. */
void exchange_tell_said(struct exchange *x, struct bytes_view said, uint64_t event);
/* Emit the notifications that were withheld while the call was speculative, dropping log messages
 * below the session's log level. */
void exchange_say_kept(struct exchange *x);
/* Append the call's buffered notifications to its journal, for a client connected to another
 * node. */
void exchange_record_said(struct exchange *x);
/* Journal the buffered notifications of each forwarded call whose flush interval has elapsed.
 * Called on every gateway tick. */
void exchange_talk(struct mcp *m);


/* Return the first cached journal entry with the given type and input request number, or NULL if
 * there is none. The call owns the entry. */
const struct told *exchange_told(const struct exchange *x, enum record_type type,
                                 uint32_t question);
/* Collect the client's input responses from the journal, and resume the provider if all have
 * arrived. Does nothing if the provider is not waiting for input. */
void exchange_take_answers(struct exchange *x);


/* Read the call's journal from its current cursor, processing new events as they arrive. */
void exchange_follow(struct exchange *x);
/* Schedule a failed read of the call's journal to be retried on the next tick. */
void exchange_drift(struct exchange *x);
/* Replay the call's cached journal entries to a subscriber that attached after they were read. */
void exchange_tell_known(struct exchange *x, struct subscriber *s);

/* Free the call's cached journal entries. */
void exchange_forget_told(struct exchange *x);
/* Return this node's call for the given session and journal stream, creating it if necessary.
 * principal is the caller's gateway_principal_digest(). Never returns NULL and does not take a
 * reference. */
struct exchange *exchange_open(struct mcp *m, const struct mcp_session *s, uint32_t stream,
                               uint64_t owner);
/* Return a JSON object of the call's input requests that have no response yet, keyed by name. The
 * caller must release it. */
json_t *exchange_pending(const struct exchange *x);

/* Return the JSON-RPC response in the call's journal as a new reference, or NULL if none has been
 * read. */
json_t *exchange_end(const struct exchange *x);

/* Respond to a task request based on the current state of the call's journal, and free r. */
void tasks_told(struct response *r, const struct exchange *x);

#endif
