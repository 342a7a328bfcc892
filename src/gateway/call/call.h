/* The state of one MCP call on this node. Private to src/gateway/call.
 *
 * A call has two independent states. enum call_state is what this node does with it; call.c has
 * the table of transitions. The usual paths are:
 *
 *   owner, read-only:   ROUTING -> RUNNING -> COMPLETING -> DONE
 *   owner, mutating:    ROUTING -> BEGINNING -> RUNNING -> COMPLETING -> DONE
 *   owner, brief:       ROUTING -> BEGINNING -> RUNNING -> COMPLETING -> SENT -> DONE (brief.h)
 *   entry node:         ROUTING -> FORWARDED -> FOLLOWING (once there is a journal) -> DONE
 *   resumed elsewhere:  FOLLOWING -> DONE
 *   failover:           FOLLOWING -> CLAIMING -> ROUTING -> ...
 *
 * enum call_replication is whether it has a journal. The owner creates the journal: before dispatch
 * if the call is mutating or a task, and otherwise once it is slow or needs its client's input. */
#ifndef GATEWAY_CALL_CALL_H
#define GATEWAY_CALL_CALL_H

#include <stddef.h>
#include <stdint.h>

#include "gateway/call/backlog.h"
#include "gateway/call/forwarded.h"
#include "gateway/call/journal.h"
#include "gateway/call/result_cache.h"
#include "gateway/call/subscriber.h"
#include "gateway/core/retained.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/placement/placement.h"
#include "lib/base/json.h"
#include "lib/os/timer_queue.h"
#include "mcp/catalog.h"
#include "telemetry/audit/call_record.h"

struct audit_entry;
struct http_pool;
struct placement;
struct policy_query;
struct uv_loop_s;

enum {
	/* The client of a read-only call that runs longer than this gets a way to resume it. */
	JOURNAL_DELAY_MS = 20,
	/* Further delay for a call with late_journal. It bounds the work that a restart repeats. */
	LATE_JOURNAL_DELAY_MS = 1000,
	/* Bytes of progress and log notifications that wait for a call's journal before its
	 * provider is asked to pause. The maximum leaves room for what that has already read. */
	NOTIFICATION_BUFFER_PAUSE = 1 << 20,
	NOTIFICATION_BUFFER_MAX = 16 << 20,
};

/* What this node is doing with a call. */
enum call_state {
	CALL_NEW,        /* just allocated */
	CALL_ROUTING,    /* looking up the owner of the provider instance */
	CALL_FORWARDED,  /* sent to the owner, which the journal does not name yet */
	CALL_BEGINNING,  /* waiting to learn whether its BEGIN event won and it may dispatch */
	CALL_CLAIMING,   /* waiting to learn whether its CLAIM event won */
	CALL_RUNNING,    /* see gateway_call_is_at_provider() */
	CALL_COMPLETING, /* has a response, which is not confirmed yet */
	CALL_SENT,       /* has sent a response that may not be in the journal yet (brief.h) */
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
	bool keyed_session;  /* sessionless, and its session's ID comes from an Idempotency-Key */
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
	uint64_t epoch;       /* of the placement under which the last request was sent */
	unsigned declined;    /* consecutive such requests that were answered with FORWARD_GONE */
	int64_t declined_us;  /* when the first of them was */
	bool orphaned;        /* the owner that the journal names does not have the call */
	unsigned lost_owners; /* owners that failed before the call had a journal */
};

/* How long a call has been waiting, in microseconds (deadline.c). */
struct call_waits {
	int64_t owner_us;    /* for a node to accept it, in total */
	int64_t commit_us;   /* for the commit of a journal event, since its last change of state */
	int64_t executor_us; /* for its owner, which has declined to relay it */
	int64_t fetch_us;    /* for the client of a task to fetch an input request */
	int64_t deferred_us; /* for input, before its last attempt */
	int64_t answer_us;   /* for the response to its provider's latest input request */
	int64_t running_us;  /* for its provider, while it has a journal */
	int64_t renewed_us;  /* running_us at its latest RENEW event */
	int64_t late_us;     /* for a late outcome */
};

/* What is needed to record a call (record.c). */
struct call_audit {
	bool recorded;            /* this object has reported the call's outcome */
	enum call_outcome denial; /* set before failing the call if this node denies it */
	bool is_ambiguous; /* the policy hook has denied it with a reason that quotes arguments */
	struct audit_entry *entry; /* its write-ahead record, or NULL */
	struct buf begin_record;   /* from the BEGIN event of another execution; may be empty */
};

/* One in-flight MCP request that this node executes, forwards or relays to a client. Its journal,
 * if it has one, is the replicated event log used for resumption and failover. */
struct gateway_call {
	struct gateway *gateway;
	struct queue link;        /* in call_table.all */
	struct queue stream_link; /* in call_table.by_stream, or unlinked */
	struct queue retry_link;  /* in call_table.retries, or unlinked */
	unsigned refs;            /* see gateway_call_ref() */
	enum call_state state;    /* change it with gateway_call_enter() */
	enum call_replication replication;

	/* The request */
	struct mcp_session session;
	struct client_traits client;
	uint64_t principal;        /* gateway_principal_digest() of the caller */
	uint8_t group;             /* principal_group() of the caller */
	json_t *request;           /* JSON-RPC request; owned; NULL if not available here */
	json_t *id;                /* borrowed from request, or owned if request is NULL */
	struct retained retained;  /* the memory of `request` */
	uint64_t arguments_digest; /* for struct access_target; 0 until it is needed */
	int64_t received_us;
	bool retryable;          /* has no side effects, so it may be executed again */
	bool may_be_task;        /* the client supports tasks */
	bool is_task;            /* runs as a task, even with no client waiting */
	json_t *status_message;  /* of the task, from its provider; owned; may be NULL */
	unsigned status_updates; /* that this object has journaled */
	int64_t progress_us;     /* when progress was last sent to the session's stream */
	/* Read-only, and its client needs no journal yet: it can restart the call, or has no event
	 * ID to resume from. */
	bool late_journal;
	bool is_slow;        /* with late_journal: its client may have a restart ID */
	bool second_attempt; /* its owner failed while is_slow was set */

	/* Listeners */
	struct queue subscribers;       /* local clients waiting for the result */
	struct queue relays;            /* entry nodes waiting for it (relay.c) */
	struct queue status_waiters;    /* local clients waiting for the task status */
	struct timer_queue_entry timer; /* expires after JOURNAL_DELAY_MS */

	/* Routing */
	struct placement_lookup lookup; /* finds the owner of the provider instance */
	struct placement_owner owner;   /* result of a linearizable read; zero if not known */
	struct placement *admission;    /* from placement_admit(), while BEGINNING or RUNNING */
	unsigned admission_round;       /* placement_round() after that */
	struct failed_owner failed_owner;
	unsigned reroutes; /* see call_ops.reroute */
	struct call_forward forward;

	/* Execution */
	struct call invocation;    /* the provider's view of the call */
	uint64_t execution;        /* identifies this object's latest BEGIN or CLAIM event */
	int64_t dispatched_us;     /* start of its sampled client span, or 0 if none is open */
	uint32_t claim_number;     /* journal.claims that the latest CLAIM event expects */
	int64_t claim_rejected_us; /* since when the store has had no room for a CLAIM, or 0 */
	bool undispatched;         /* no provider on any node has started the call */
	struct buf response;       /* serialized JSON-RPC response, if COMPLETING or SENT */
	bool unsealed;             /* this node started it while the cluster had no key */
	bool provider_response;    /* the provider, not the gateway, produced the response */
	struct buf notifications;  /* held until they can be sent (notify.h) */
	double progress;           /* last progress value reported; negative if none */
	call_input_cb on_input;    /* set while the provider waits for input */
	json_t *input_requests;    /* outstanding, by name; owned */
	json_t *input_responses;   /* received so far, by name; owned */
	json_t *input_error;       /* first error among the client's responses, or NULL; owned */
	uint32_t inputs_completed; /* journaled input requests already completed */

	/* Set while a RUNNING call waits for a permit to start or to deliver its result; owned. */
	struct policy_query *policy_query;

	/* Pending while a RUNNING call has its response, but must not send it yet. */
	struct home_hold home_hold;

	/* The provider still holds a pointer to the call, whatever its state (late_outcome.h). */
	bool awaits_late_outcome;

	struct call_audit audit;
	struct call_waits waits;

	/* The journal */
	struct call_begin begin;
	struct replica_request follow; /* waits for journal events or the loss of an owner */
	bool is_unwatched;             /* `follow` is put off while the call is brief (brief.h) */
	struct stream_cursor cursor;   /* location of the journal, and read position in it */
	struct journal journal;        /* state derived from the events read so far */
	struct queue entries;          /* cached struct journal_entry, oldest first */
	uint64_t outcome_event;        /* number of the latest END or COMPLETED event read */
	uint64_t appended_outcome;     /* number of the one that this object has written, or 0 */
	bool journal_deleted;          /* it was evicted before the call was done here */
	bool result_discarded;         /* the store has cut its response for lack of room */
	bool undecryptable;            /* this node could not unseal its response or input */
	unsigned pending_writes;       /* journal appends in flight */
};

/* The calls on this node, and what they share. */
struct call_table {
	struct queue all;                        /* struct gateway_call */
	struct queue by_stream[GATEWAY_BUCKETS]; /* hashed by journal stream ID */
	struct queue retries;                    /* calls that continue on the next tick */
	struct timer_queue *timers;              /* calls waiting for JOURNAL_DELAY_MS */
	struct timer_queue *late_timers;         /* calls waiting for LATE_JOURNAL_DELAY_MS */
	struct queue evictions;                  /* in flight (eviction.c) */
	struct queue inquiries;                  /* struct delivery_inquiry */
	struct backlog backlog;
	struct result_cache result_cache;
	uint64_t last_relay_id;
	int64_t last_tick_us;
	int64_t drain_log_us; /* how far into a drain its calls are logged next */
	int64_t no_room_us;   /* when the store last had no room, while that is an alarm; else 0 */

	/* For policy_hook.c */
	struct uv_loop_s *loop;
	struct http_pool *policy_pool; /* NULL until first needed */
	int64_t policy_failed_us;      /* the last failure, while that is an alarm; else 0 */
};

/* Return the gateway call in which the provider call c is embedded. */
static inline struct gateway_call *gateway_call_of(struct call *c)
{
	return CONTAINER_OF(c, struct gateway_call, invocation);
}

/* Return the source of a call's notifications and response, for INPUT_SCOPE(): its upstream, or its
 * user's instance of it. For the node's own providers, it is the caller. */
struct input_source gateway_call_output_source(const struct gateway_call *call);

/* Return whose input a call is working on, for INPUT_SCOPE(): the caller's until it has a response,
 * and then that of gateway_call_output_source(). */
struct input_source gateway_call_source(const struct gateway_call *call);

/* Return why this node's quarantine applies to a call, as a static message, or NULL. Its entry node
 * may never have crashed. The request of such a call must not be resolved or executed here. */
const char *gateway_call_refusal(const struct gateway_call *call);

/* Take a reference to a call. Enclose every use of a call in gateway_call_ref() and
 * gateway_call_unref(). */
static inline void gateway_call_ref(struct gateway_call *call)
{
	call->refs++;
}

/* Release a reference. Releasing the last one cancels a call that has neither a journal nor anyone
 * waiting, and frees a call that this node has no more work for. */
void gateway_call_unref(struct gateway_call *call);

/* Allocate a call in states CALL_NEW and CALL_LOCAL, with a copy of s and no references. */
struct gateway_call *gateway_call_new(struct gateway *gw, const struct mcp_session *s);
/* Change the call's state and release what only the old state needed. In particular, leaving
 * CALL_RUNNING cancels the provider, unless awaits_late_outcome is set. Aborts the process if the
 * transition is not allowed. */
void gateway_call_enter(struct gateway_call *call, enum call_state next);

/* Return whether the call is in CALL_RUNNING and its provider holds it. It may instead be waiting
 * for policy_query or home_hold. */
bool gateway_call_is_at_provider(const struct gateway_call *call);
/* Like gateway_call_enter(), for a call that its provider has finished or given back. */
void gateway_call_set_state(struct gateway_call *call, enum call_state next);
/* Forget the input requests that the provider is waiting for. */
void gateway_call_clear_input(struct gateway_call *call);

/* Return whether this node executes the call, or is about to. */
bool gateway_call_is_executor(const struct gateway_call *call);
/* Return whether a local client or an entry node is waiting for the call's result. */
bool gateway_call_has_listeners(const struct gateway_call *call);
/* Return whether the call's request had an Idempotency-Key, so that a proxy may send it again. */
bool gateway_call_is_keyed(const struct gateway_call *call);
/* Return what this node can prove about a call that it fails now. Unless the call owns its journal,
 * that depends on whether a proxy may have sent it before. */
enum call_effect gateway_call_effect(const struct gateway_call *call);
/* Return whether the call must have a journal before it is dispatched. */
static inline bool gateway_call_needs_journal(const struct gateway_call *call)
{
	return !call->retryable || call->is_task;
}
/* Set the call's JSON-RPC request, adding a reference to it and charging its memory. */
void gateway_call_set_request(struct gateway_call *call, json_t *request);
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

/* Set the call's catalog entry, taking a reference to it and releasing the previous one. */
void gateway_call_set_entry(struct gateway_call *call, const struct catalog_entry *entry);

#endif
