/* Appends events to session streams. An append is retried with the same request ID until its
 * outcome is known, so the event is written only once. */
#ifndef GATEWAY_CORE_APPEND_H
#define GATEWAY_CORE_APPEND_H

#include <stdint.h>

#include "gateway/core/retained.h"
#include "gateway/core/session.h"
#include "gateway/frontend/frontend.h"

struct gateway;
struct store_reply;

/* An idempotent append of one event to a session's replicated stream. It must be at the start of a
 * heap allocation, because append_free() frees it. Fill in the public fields, then call
 * append_begin(). */
struct append {
	struct state_write call; /* private */
	struct queue retry_link; /* private: in gateway.append_retry_queue */
	uint64_t request_id[2];  /* deduplicates retries; leave it zero for a random one */
	struct gateway *gateway;
	struct stream_cursor target; /* session and stream to append to */
	uint64_t keep;               /* number of newest events to retain; 0 retains all */
	struct lifetime lifetime;    /* optional */
	bool is_conditional;         /* on target.after; see GUARD_LAST_EVENT */
	bool is_quiet;               /* see struct command_header */
	struct retained retained;    /* optional charge for event, released with it */
	struct buf event;            /* owned */
	/* If not empty, create target.session for this principal instead; see call/journal_write.c.
	 */
	char marker_principal[MCP_PRINCIPAL_MAX];
	unsigned attempts; /* attempts made so far */
	/* Called with the result of each attempt. Must call append_free() or append_retry(). */
	void (*done)(struct append *a, enum status st, const struct store_reply *reply);
};

/* Start writing a->event to a session's replicated event stream, under a request ID that
 * deduplicates retries. a->done receives the result and must free or retry a. */
void append_begin(struct append *a);

/* Resubmit a failed write to a replicated event stream on the next gateway tick. It keeps its
 * request ID, so the event is written at most once. */
void append_retry(struct append *a);

/* The append_backlog() at which work that would add to it is rejected or dropped. */
enum { APPEND_BACKLOG_MAX = 256 };

/* Return the number of this node's events that wait to be appended to a stream. */
size_t append_backlog(const struct gateway *gw, const struct session_id *session, uint32_t stream);

/* Free a stream append request, its event and the struct that embeds it. No attempt may be in
 * flight. */
void append_free(struct append *a);

/* Resubmit the writes to replicated event streams that append_retry() has queued. Called on every
 * gateway tick. */
void append_tick(struct gateway *gw);

/* Free the appends that await a retry, without invoking their callbacks. Called at shutdown. */
void append_close_all(struct gateway *gw);

#endif
