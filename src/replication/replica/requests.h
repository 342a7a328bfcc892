/* Tracks the reads and writes that originate on this node while they wait for the cluster.
 *
 * A write stays pending until it is known to be committed or its deadline passes. If the leader
 * changes or does not reply, the write is resent with the same origin sequence number, so it takes
 * effect at most once. Reads are batched, and one read index serves a whole batch.
 *
 *   write: queued --sent to the leader--> sent --reply--> done
 *             ^--- new leader, timeout, rejected ---'
 *   read: waiting --batch opened--> requested --index--> applied --> done
 *             ^--- new leader, rejected ---'
 *
 * A timeout repeats a request under the same ID, so a late reply to any attempt completes it.
 *
 * Performs no I/O: the caller supplies the time and sends the messages. */
#ifndef REPLICATION_REPLICA_REQUESTS_H
#define REPLICATION_REPLICA_REQUESTS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/queue.h"
#include "lib/base/status.h"
#include "replication/replica/core.h"

enum {
	REQUESTS_MAX = 65536,   /* pending requests per node; at 1 KiB each, less than 100 MiB */
	REQUEST_BUCKETS = 1024, /* size of the hash table of pending requests */
	/* An unanswered request is resent after this time, which allows for the leader's disk, plus
	 * REQUEST_RETRY_ROUND_TRIPS. A reply takes up to three of those. */
	REQUEST_RETRY_US = 150000,
	REQUEST_RETRY_ROUND_TRIPS = 4,
};

/* Progress of a local request to the replicated store: waiting to be sent, awaiting the leader's
 * reply, or finished with its callback still to run. */
enum request_state { REQUEST_QUEUED, REQUEST_SENT, REQUEST_DONE };

/* A read or write of the replicated store that this node has accepted and whose callback has not
 * run yet. Owned by struct requests. */
struct request {
	struct queue link;   /* in exactly one list of struct requests, or in a read batch */
	struct queue bucket; /* in requests.by_id */
	uint64_t id;         /* sequence number, local to this node */
	enum request_state state;
	bool is_read;        /* true for a read, false for a write */
	bool ever_sent;      /* write may have reached a leader */
	bool resent;         /* write was resent; an earlier attempt may still commit */
	int64_t deadline_us; /* time at which the request times out */
	int64_t sent_us;     /* time of the last attempt */
	uint64_t leader_id;  /* leader that the last attempt was sent to */
	uint64_t term;       /* Raft term of the last attempt */
	core_done_cb cb;
	void *arg;
	enum status st; /* outcome, once done */
	uint8_t *bytes; /* encoded command, replaced by its result once done; owned */
	size_t len;
};

/* A group of linearizable reads that share one read index request to the leader (Raft thesis,
 * 6.4). */
struct read_batch {
	struct queue link;
	struct queue reads; /* list of struct request */
	uint64_t id;        /* echoed in the leader's reply */
	uint64_t leader_id;
	uint64_t term;
	uint64_t index; /* read index that must be applied first; valid once confirmed */
	bool confirmed; /* the leader has confirmed the read index */
	int64_t sent_us;
};

/* All pending reads and writes that originate on this node, queued by state and indexed by ID. */
struct requests {
	uint64_t next_id;
	size_t n;             /* total number of requests in all lists */
	uint64_t rejected;    /* requests rejected because REQUESTS_MAX was reached */
	struct queue queued;  /* writes to send, oldest first */
	struct queue sent;    /* writes awaiting a reply */
	struct queue waiting; /* reads not yet assigned to a batch */
	struct queue batches; /* list of struct read_batch */
	struct queue done;    /* finished requests whose callback has not run yet */
	struct queue by_id[REQUEST_BUCKETS];
	int64_t rtt_us;      /* longest round-trip time to a member; the caller keeps it current */
	int64_t answered_us; /* when the leader last answered a forwarded write */
	int64_t answered_sent_us; /* when that write was sent */
	/* when the first read timed out since the last one succeeded, or 0 if none has */
	int64_t reads_failing_since_us;
};

/* Initialize an empty table of pending requests. */
void requests_init(struct requests *r);
/* Free all pending requests and read batches without invoking their callbacks. */
void requests_close(struct requests *r);

/* Queue a read, or a write with a copy of the encoded command in bytes. cb is invoked by
 * requests_run_callbacks() once the request finishes or times out at deadline_us. Returns the
 * request, which r owns, or NULL if out of memory or REQUESTS_MAX requests are pending. */
struct request *requests_add(struct requests *r, bool is_read, const uint8_t *bytes, size_t len,
                             int64_t deadline_us, core_done_cb cb, void *arg);

/* Return the unfinished write with the given ID, or NULL if there is none. */
struct request *requests_find(struct requests *r, uint64_t id);

/* Finish request q with status st and a copy of result. If the copy cannot be allocated, the status
 * becomes ST_UNKNOWN. The callback runs later, in requests_run_callbacks(). */
void requests_finish(struct requests *r, struct request *q, enum status st, const uint8_t *result,
                     size_t len);

/* Record that the queued write q was sent to the current Raft leader at now_us. */
void requests_mark_sent(struct requests *r, struct request *q, const struct raft_view *raft,
                        int64_t now_us);

/* Record that the leader answered the write with this ID at now_us. Writes that were sent after it
 * are queued behind it on the link, so their retry interval starts again (as in RFC 6298, 5.3). */
void requests_mark_answered(struct requests *r, uint64_t id, int64_t now_us);

/* Move the sent write q back to the send queue so that it is retried. */
void requests_requeue(struct requests *r, struct request *q);

/* Move all waiting reads into a new batch, for which the caller requests a read index from the
 * current leader. Returns NULL if no reads are waiting or if out of memory. */
struct read_batch *requests_open_batch(struct requests *r, const struct raft_view *raft,
                                       int64_t now_us);

/* Return the newest read batch if its reply from the current leader is overdue, and otherwise NULL.
 * The caller requests its read index again. Older batches need no request of their own; see
 * requests_confirm_batch(). */
struct read_batch *requests_repeat_batch(struct requests *r, const struct raft_view *raft,
                                         int64_t now_us);

/* Give the leader's read index to batch and to all older unconfirmed batches. Their reads also
 * arrived before it was requested, so the index is valid for them (Raft thesis, 6.4). */
void requests_confirm_batch(struct requests *r, const struct read_batch *batch, uint64_t index);

/* Return the read batch with the given ID, or NULL if there is none. */
struct read_batch *requests_find_batch(struct requests *r, uint64_t id);
/* Free read batch b and return its reads to the waiting list, in arrival order. */
void requests_requeue_batch(struct requests *r, struct read_batch *b);

/* Finish, with ST_OK, the reads of every confirmed batch whose read index is at most
 * applied_index. */
void requests_finish_reads(struct requests *r, uint64_t applied_index);

/* Requeue requests whose leader has changed and writes whose reply is overdue, and fail
 * requests past their deadline: with ST_UNKNOWN for a write that was sent, otherwise ST_NO_LEADER.
 * Scans all pending requests, so call it only after a leader change or periodically. */
void requests_retry_or_expire(struct requests *r, const struct raft_view *raft, int64_t now_us);

/* Fail all pending requests with st, because the node is fenced or shutting down. Writes that were
 * already sent fail with ST_UNKNOWN instead, since they may still commit. */
void requests_fail_all(struct requests *r, enum status st);

/* Invoke the callback of each finished request and free the request. Callbacks may add new
 * requests. */
void requests_run_callbacks(struct requests *r);

#endif
