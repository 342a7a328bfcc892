/* The journal of a call: a replicated event stream in its session, from which any node can resume
 * the call. Events follow this grammar:
 *
 *   begin (claim | input_request | input_response | task | renew | completed)* (end | cancel)?
 *   delivered?
 *
 * The owner of a call writes BEGIN, which contains the request if the call is retryable. Another
 * node takes the call over, or accepts a handoff (gateway/call/forwarded.h), by appending a CLAIM.
 * A claim names the owner it replaces, so log order decides between competing claims.
 *
 * SENT is an END event that also records the delivery (gateway/call/brief.h).
 *
 * The outcome is either END, which contains the response, or COMPLETED, which names the node that
 * has it in memory. The first outcome wins, even if a former owner wrote it, as does the first
 * response to each input request. Events after CANCEL or an outcome are ignored, except that a
 * retryable call can be claimed again after COMPLETED if the response is lost. Every node that
 * replays the journal therefore reaches the same state.
 *
 * Events set the journal's lifetime in the store (journal_lifetime()), so no node has to remember
 * to delete it.
 *
 * Performs no I/O. See also doc/internals/protocol/call-journal.md.
 *
 * Numbers are big-endian. An event starts with a u8 type and the writer's u64 Unix time in ms:
 *
 *   b begin           u8 flags, u64 owner, u64 execution, u64 digest, u16 length, JSON ID, then the
 *                     request if it is retryable, otherwise its audit record without arguments
 *   c claim           u64 owner, u64 execution, u64 previous owner, u32 prior valid claims,
 *                     u8 1 if it replaces a failed owner
 *   q input_request   u32 number from 1, JSON-RPC request; if sessionless, requests keyed by name
 *   a input_response  u32 number, JSON-RPC response; if sessionless, responses keyed by name
 *   e end             JSON-RPC response, or nothing once the store has cut it for lack of room
 *   f sent            as for end; decoded as an END event with is_delivered
 *   d completed       u64 owner, then u8 1 if the store had no room for the response
 *   l task            the task's status message as a JSON string, or nothing
 *   x cancel, r renew and t delivered have no payload.
 *
 * With secrets_key_file, requests, responses and status messages are sealed (journal_payload.h).
 * A node without a key stores a retryable BEGIN without its request. */
#ifndef GATEWAY_CALL_JOURNAL_H
#define GATEWAY_CALL_JOURNAL_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/status.h"
#include "replication/store/store.h"

/* Type of an event in a call's journal. The value is stored as the event's first byte and must not
 * change. */
enum journal_event_type {
	JOURNAL_BEGIN = 'b',
	JOURNAL_CLAIM = 'c',
	JOURNAL_INPUT_REQUEST = 'q',
	JOURNAL_INPUT_RESPONSE = 'a',
	JOURNAL_TASK = 'l',  /* the call became a task; the client no longer waits for it */
	JOURNAL_RENEW = 'r', /* only extends the lifetime */
	JOURNAL_CANCEL = 'x',
	JOURNAL_END = 'e',
	JOURNAL_COMPLETED = 'd', /* the response is not in the journal; fetch it from the owner */
	/* The client has the response, or has left this attempt for another; a repeat is a new
	   call. */
	JOURNAL_DELIVERED = 't',
};

/* Maximum length of the prefix of a BEGIN event that identifies its request: the fixed fields plus
 * an ID of RPC_ID_MAX bytes, each escaped as \\u00XX. */
enum { JOURNAL_HEADER_BYTES = 1 + 8 + 1 + 8 + 8 + 8 + 2 + 6 * 256 + 2 };

/* A call is started at most this many times, so that one that crashes or hangs its node cannot do
 * so without end. */
enum { JOURNAL_ATTEMPTS_MAX = 3 };

/* One decoded event of a call's journal. Field comments name the event types that use the field. */
struct journal_event {
	enum journal_event_type type;
	int64_t wall_ms;     /* Unix time of the event; informational only */
	bool task;           /* BEGIN: the call is a task that the client polls */
	bool retryable;      /* BEGIN: the call may safely be executed again */
	bool cluster_wide;   /* BEGIN: it uses an upstream instance that must never run twice */
	bool sealed;         /* BEGIN; not stored in others: input responses must be sealed */
	bool failover;       /* CLAIM: the previous owner failed; false for a handoff */
	bool no_room;        /* COMPLETED: the store has rejected the response */
	bool is_delivered;   /* END: it is stored as SENT, because a client has the response */
	uint64_t outcome;    /* DELIVERED, not stored: number of the outcome event, or 0 if none */
	uint64_t owner;      /* BEGIN, CLAIM, COMPLETED: node process that executes the call */
	uint64_t execution;  /* BEGIN, CLAIM: random ID by which the writer recognizes its event */
	uint64_t prev_owner; /* CLAIM: the owner being replaced */
	/* BEGIN: hash of the ID and params, to detect duplicates. If retryable, 1 if an attempt
	 * failed before the call had a journal, otherwise 0. */
	uint64_t digest;
	/* INPUT_REQUEST, INPUT_RESPONSE: input request number, starting at 1. CLAIM: count of
	 * claims accepted so far, used to reject stale claims. */
	uint32_t number;
	struct bytes_view id; /* BEGIN: JSON-encoded request ID */
	/* BEGIN: the request if retryable, otherwise its record (telemetry/audit/call_record.h).
	 * INPUT_REQUEST: a JSON-RPC request. INPUT_RESPONSE, END: a JSON-RPC response. */
	struct bytes_view payload;
};

/* Append the binary encoding of a journal event to b. Errors are recorded in the status of b. */
void journal_event_encode(struct buf *b, const struct journal_event *e);
/* Decode a journal event into *ret, whose id and payload point into bytes. Returns ST_MALFORMED if
 * the encoding is invalid. */
CHECKED enum status journal_event_decode(struct bytes_view bytes, struct journal_event *ret);

/* Return the lifetime with which to append an event. It depends on e->task and e->retryable,
 * whatever the type. For BEGIN, CLAIM, TASK and RENEW, duration_ms is how long the call may go on
 * without another of them. */
struct lifetime journal_lifetime(const struct journal_event *e, int64_t duration_ms);

/* State of a call, built by applying its journal events in order with journal_apply(). Starts out
 * zeroed. */
struct journal {
	bool started;
	bool retryable;
	bool task;
	bool cluster_wide;
	bool sealed;
	int64_t started_ms;      /* Unix time of the BEGIN event */
	int64_t updated_ms;      /* Unix time of the last accepted event */
	uint64_t owner;          /* node process that executes the call */
	uint64_t execution;      /* from the event that named the owner */
	uint32_t claims;         /* number of changes of owner or execution */
	uint32_t failovers;      /* claims that replaced a failed owner, i.e. failed attempts */
	uint32_t input_requests; /* number issued so far */
	bool completed;          /* the owner holds the response; see JOURNAL_COMPLETED */
	bool no_room;            /* with completed: because the store rejected it */
	bool ended;              /* the state is final: no further event is accepted */
};

/* Apply the next event to a call's journal state. Returns false, leaving the state unchanged, if
 * the event is stale or out of order, such as a losing claim or any event after the call ended. */
bool journal_apply(struct journal *journal, const struct journal_event *e);

#endif
