/* The leader's table of pending proposals and read index requests, both local and forwarded.
 *
 * A write is answered once it commits. A read is answered after a confirmation round, started after
 * the read arrived, in which a majority confirms that this node still leads in this term (Raft
 * thesis, 6.4). If ERLMCP_QUORUM_SIZE exceeds a majority, a committed write also waits for a round,
 * which requires that larger quorum. */
#ifndef REPLICATION_REPLICA_LEADER_PENDING_H
#define REPLICATION_REPLICA_LEADER_PENDING_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/queue.h"
#include "replication/cluster/limits.h"

/* limit on pending proposals plus replies; four nodes' worth of requests */
enum { LEADER_PENDING_MAX = 262144 };

/* The sender of a request to the leader, to which the reply is addressed. */
struct requester {
	bool local;
	char peer[NODE_NAME_MAX]; /* node name, if not local */
	uint64_t request_id;      /* the sender's ID for the request or read batch */
};

/* A command submitted to Raft and awaiting its result. The struct's address is the tag passed to
 * consensus_propose(). */
struct proposal {
	struct queue link;
	struct requester from;
	bool is_read_back; /* the command appends to a stream, and is not quiet */
};

/* A reply that is withheld until a quorum confirms this node's leadership. */
struct pending_reply {
	struct queue link;
	struct requester from;
	bool write;      /* a committed write waiting for the larger quorum, rather than a read */
	uint64_t round;  /* confirmation round; 0 until assigned */
	uint64_t term;   /* term in which the reply was queued */
	uint64_t index;  /* the read index, or the write's index */
	uint8_t *result; /* owned copy of the write's result */
	size_t len;
};

/* The requests that the leader has accepted but not yet answered. n counts both lists. */
struct leader_pending {
	size_t n;
	struct queue proposals; /* list of struct proposal */
	struct queue replies;   /* list of struct pending_reply, oldest first */
};

/* Initialize an empty table of pending requests. */
void leader_pending_init(struct leader_pending *pending);

/* Free all pending proposals and replies without notifying the requesters. */
void leader_pending_close(struct leader_pending *pending);

/* Start tracking a proposal for a requester. The table owns the entry. Returns NULL if out of
 * memory or LEADER_PENDING_MAX is reached. */
struct proposal *leader_pending_add_proposal(struct leader_pending *pending,
                                             const struct requester *from);

/* Remove a proposal from the table and free it. */
void leader_pending_remove_proposal(struct leader_pending *pending, struct proposal *p);

/* Queue a reply until leadership is confirmed. result is NULL for a read; for a write it is copied.
 * Returns NULL if out of memory or LEADER_PENDING_MAX is reached. */
struct pending_reply *leader_pending_add_reply(struct leader_pending *pending,
                                               const struct requester *from, uint64_t term,
                                               uint64_t index, const uint8_t *result, size_t len);

/* Remove a pending reply from the table and free it. */
void leader_pending_remove_reply(struct leader_pending *pending, struct pending_reply *reply);

/* Return true if any pending reply has not been assigned to a leadership confirmation round. */
bool leader_pending_needs_round(const struct leader_pending *pending);

/* Assign all unassigned replies to the given confirmation round, which must be nonzero. */
void leader_pending_assign_round(struct leader_pending *pending, uint64_t round);

/* Return the oldest pending reply if it belongs to this term and to this confirmation round or an
 * earlier one, otherwise NULL. It stays in the table. */
struct pending_reply *leader_pending_peek_confirmed(const struct leader_pending *pending,
                                                    uint64_t term, uint64_t round);

/* Return the oldest pending reply if it was queued in a different term and so can no longer be
 * confirmed, otherwise NULL. It stays in the table. */
struct pending_reply *leader_pending_peek_stale(const struct leader_pending *pending,
                                                uint64_t term);

#endif
