/* The record of one request: an event stream of its session, which any node reads and goes on with.
 *
 *   begin (claim | said | question | answer | later | cancel)* end taken?
 *
 * BEGIN says who works on it, and what a node needs to do it again, if it may be done twice. When
 * that process is lost, or another one is the place for it (mcp/forwarded.h), others CLAIM it; the
 * log decides between them, as a claim names whom it replaces. The first END stands, the first
 * ANSWER to a question does, and nothing counts behind a CANCEL or an END: so each node that reads
 * the record comes to the same end.
 *
 * Pure. Bytes: doc/protocol/request-records.md. */
#ifndef MCP_JOURNAL_H
#define MCP_JOURNAL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/cursor.h"
#include "base/status.h"

/* The first byte of an event; part of the format. */
enum record_type {
	RECORD_BEGIN = 'b',
	RECORD_CLAIM = 'c',
	RECORD_SAID = 's', /* progress and messages, for a client who is at another node */
	RECORD_QUESTION = 'q',
	RECORD_ANSWER = 'a',
	RECORD_LATER = 'l', /* from here on it is a task: its client does not wait for it */
	RECORD_CANCEL = 'x',
	RECORD_END = 'e',
	RECORD_TAKEN = 't', /* its client has the end: who sends it again means another one */
};

/* So many bytes of a BEGIN say which request it is: an id of RPC_ID_MAX bytes, each as \\u00XX. */
enum { RECORD_HEAD_BYTES = 1 + 8 + 1 + 8 + 8 + 2 + 6 * 256 + 2 };

/* A call is started at most this many times, so that one that crashes or hangs its node cannot do
 * so without end. */
enum { RECORD_ATTEMPTS_MAX = 3 };

struct record_event {
	enum record_type type;
	int64_t wall_ms;      /* when it was written, since the epoch: for people */
	bool task;            /* BEGIN: its client does not wait for it, but asks after it */
	bool again;           /* BEGIN: it may be done twice: text is the request */
	bool failover;        /* CLAIM: the previous owner was lost; false for a forwarded call */
	uint64_t owner;       /* BEGIN, CLAIM: the process that works on it now */
	uint64_t before;      /* CLAIM: the one that did */
	uint64_t digest;      /* BEGIN: of id and parameters, to know a repeated request by */
	uint32_t number;      /* ANSWER: of which question, from 1. CLAIM: how many counted before
	                       * it, so that who takes it back from nobody excludes who is late */
	struct bytes_view id; /* BEGIN: of the request, as JSON */
	/* BEGIN: the request, if it may be done again. QUESTION: the whole JSON-RPC request;
	 * ANSWER, END: the whole response. SAID: as mcp_exchange.h has it. */
	struct bytes_view text;
};
#define RECORD_ANY_CLAIM UINT32_MAX /* a CLAIM without number, as releases up to 0.2 wrote it */

void record_put(struct buf *b, const struct record_event *e);
/* Borrows the bytes. ST_MALFORMED. */
CHECKED enum status record_read(struct bytes_view bytes, struct record_event *ret);

/* What a record has come to, event by event. */
struct record {
	bool begun;
	bool again;
	bool task;
	int64_t begun_ms;   /* when it began, by a wall clock */
	int64_t changed_ms; /* its last event */
	uint64_t owner;     /* who works on it */
	uint32_t claims;    /* that counted */
	uint32_t failovers; /* claims that replaced a lost owner: the failed attempts */
	uint32_t questions; /* asked so far */
	bool ended;         /* by END or CANCEL */
};

/* Take the next event in. False: it counts for nothing, as others came first. */
bool record_take(struct record *r, const struct record_event *e);

#endif
