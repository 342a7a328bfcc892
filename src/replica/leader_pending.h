/* The leader's table of pending proposals and read index requests, both local and forwarded.
 *
 * A write is answered once it commits. A read is answered after a confirmation round, started after
 * the read arrived, in which a majority confirms that this node still leads in this term (Raft
 * thesis, 6.4). If ERLMCP_QUORUM_SIZE exceeds a majority, a committed write also waits for a round,
 * which requires that larger quorum. */
#ifndef REPLICA_LEADER_PENDING_H
#define REPLICA_LEADER_PENDING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/queue.h"
#include "base/status.h"
#include "cluster/limits.h"

/* limit on pending proposals plus replies; four nodes' worth of requests */
enum { SERVE_MAX = 262144 };

/* The sender of a request to the leader, to which the reply is addressed. */
struct asker {
	bool local;
	char peer[NODE_NAME_MAX]; /* node name, if not local */
	uint64_t request;         /* the sender's ID for the request or read batch */
};

/* A command submitted to Raft and awaiting its result. The struct's address is the tag passed to
 * consensus_propose(). */
struct proposal {
	struct queue link;
	struct asker from;
	bool appends_event; /* the command appends to a stream */
};

/* A reply that is withheld until a quorum confirms this node's leadership. */
struct ask {
	struct queue link;
	struct asker from;
	bool write;      /* a committed write waiting for the larger quorum, rather than a read */
	uint64_t round;  /* confirmation round; 0 until assigned */
	uint64_t term;   /* term in which the reply was queued */
	uint64_t index;  /* the read index, or the write's index */
	uint8_t *result; /* owned copy of the write's result */
	size_t len;
};

/* The requests that the leader has accepted but not yet answered. n counts both lists. */
struct serve {
	size_t n;
	struct queue proposals; /* list of struct proposal */
	struct queue asks;      /* list of struct pending_reply, oldest first */
};

/* Initialize an empty table of pending requests. */
void serve_init(struct serve *s);

/* Free all pending proposals and replies without notifying the requesters. */
void serve_close(struct serve *s);

/* Start tracking a proposal for a requester. The table owns the entry. Returns NULL if out of
 * memory or LEADER_PENDING_MAX is reached. */
struct proposal *serve_propose(struct serve *s, const struct asker *from);

/* Remove a proposal from the table and free it. */
void serve_forget(struct serve *s, struct proposal *p);

/* Queue a reply until leadership is confirmed. result is NULL for a read; for a write it is copied.
 * Returns NULL if out of memory or LEADER_PENDING_MAX is reached. */
struct ask *serve_ask(struct serve *s, const struct asker *from, uint64_t term, uint64_t index,
                      const uint8_t *result, size_t len);

/* Remove a pending reply from the table and free it. */
void serve_drop(struct serve *s, struct ask *a);

/* Return true if any pending reply has not been assigned to a leadership confirmation round. */
bool serve_wants_round(const struct serve *s);

/* Assign all unassigned replies to the given confirmation round, which must be nonzero. */
void serve_join_round(struct serve *s, uint64_t round);

/* Return the oldest pending reply if it belongs to this term and to this confirmation round or an
 * earlier one, otherwise NULL. It stays in the table. */
struct ask *serve_confirmed(const struct serve *s, uint64_t term, uint64_t round);

/* Return the oldest pending reply if it was queued in a different term and so can no longer be
 * confirmed, otherwise NULL. It stays in the table. */
struct ask *serve_stale(const struct serve *s, uint64_t term);

#endif
