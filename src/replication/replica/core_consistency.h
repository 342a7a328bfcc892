/* Consistency checks and replication progress queries on a running replica, started by operators or
 * by the node itself. See consistency_wire.h and
 * doc/operations/consistency.md. */
#ifndef REPLICATION_REPLICA_CORE_CONSISTENCY_H
#define REPLICATION_REPLICA_CORE_CONSISTENCY_H

#include "replication/replica/apply_history.h"
#include "replication/replica/consistency.h"
#include "replication/replica/core.h"
#include "replication/replica/scrub.h"

struct consensus_snapshot_stats;

enum {
	CONSISTENCY_WAITERS_MAX = 8, /* callers waiting for the same check or query */
	CONSISTENCY_REQUESTS_MAX = 4 /* members that may run a check concurrently */
};

/* Completion callback for a consistency check. The result r is NULL unless st is ST_OK, and is
 * valid only during the callback. */
typedef void (*core_consistency_cb)(void *arg, enum status st, const struct consistency_check *r);

/* Start a consistency check, or join the one in progress. The check replicates a digest checkpoint,
 * has every reachable member scrub its store, and compares their digests. A member that differs
 * from an agreeing majority is resynced, at most one per check.
 *
 * cb may be NULL. Otherwise it is called exactly once, possibly before this returns. */
void core_check_consistency(struct core *c, core_consistency_cb cb, void *arg);

/* Convert a digest checkpoint's index and digest to the store index and digest that status output
 * shows. They differ because a checkpoint hashes the preceding state together with its own log
 * index. Both values are returned unchanged if this node lacks the checkpoint, as is a digest that
 * differs from the local one. */
void core_checkpoint_to_state(const struct core *c, uint64_t index, uint64_t digest,
                              uint64_t *ret_index, uint64_t *ret_digest);

/* Consistency check and memory scrub statistics, for status output and metrics. */
struct consistency_stats {
	uint64_t checks;         /* checks completed */
	uint64_t failed;         /* checks that could not be performed */
	uint64_t mismatches;     /* checks that found a difference */
	uint64_t resyncs;        /* members instructed to resync */
	uint64_t index;          /* store index of the last check, or 0 if none */
	uint64_t digest;         /* reference digest of the last check */
	bool equal;              /* the last check found no difference */
	uint64_t verified_index; /* index of the last check this node passed, or 0 if none */
	uint64_t verified_digest;
	uint64_t scrub_passes;     /* full scrubs of this node's store */
	uint64_t objects_scrubbed; /* object digests recomputed */
	bool corrupt;              /* this node detected memory corruption and is fenced */
};

/* Fill *ret with this node's consistency check and memory scrub statistics. */
void core_consistency_stats(const struct core *c, struct consistency_stats *ret);

/* Fill *ret with this node's progress in applying the log and fetching a snapshot. */
void core_local_progress(const struct core *c, struct replica_progress *ret);
/* Fill *ret with information about the latest snapshot taken by this node. Its sequence number is 0
 * if there is none. */
void core_snapshot_info(const struct core *c, struct consensus_snapshot_stats *ret);

/* Return how often this node has found its own snapshot damaged since the process started. */
uint64_t core_damaged_snapshots(const struct core *c);

/* One member's entry in a replication progress report. */
struct sync_node {
	char name[NODE_NAME_MAX];
	bool self;
	bool leader;
	bool queried;      /* the member was reachable */
	bool replied;      /* progress holds the member's reply */
	bool not_storing;  /* its disk is not accepting log entries */
	bool log_conflict; /* it has committed entries that the leader lacks */
	struct replica_progress progress;
	uint64_t lag_bytes; /* log bytes not yet applied */
	int64_t lag_us;     /* age of the oldest entry not yet applied */
	double rate;        /* recent apply rate in log bytes per second */
	double local_rate;  /* apply rate of the node that builds the report */
};

/* Replication progress of all members, collected by core_query_progress(). */
struct sync_report {
	uint64_t number;        /* round number of the query */
	uint64_t commit;        /* highest index this node knows to be committed */
	int64_t unconfirmed_us; /* time without quorum confirmation; 0 while confirmed */
	size_t n;
	struct sync_node nodes[MEMBERS_MAX];
};

/* Callback that receives all members' replication progress. r is valid only during the callback,
 * and is NULL if the query could not be started. */
typedef void (*core_sync_cb)(void *arg, const struct sync_report *r);

/* One member's replication status, summarized for operators. */
struct sync_summary {
	/* leader, in_sync, catching_up, fetching, not_storing, conflict, unknown, silent or
	 * unreachable */
	const char *state;
	const char *result; /* last snapshot transfer: none, complete or running */
	bool known;   /* progress is known: the reply came from a node that is not partitioned */
	uint64_t lag; /* committed entries not yet applied */
	uint64_t lag_bytes; /* bytes missing from the snapshot being fetched, or from the log */
	double lag_s;       /* age of the oldest entry not yet applied */
	double percent;     /* share of the snapshot or log that the member has */
	double rate;        /* bytes fetched or applied per second */
	double eta_s;       /* estimated time to catch up; negative if unknown */
};

/* Calculate the replication state, lag, rate and time to catch up of one member of the progress
 * report r. */
void sync_summarize(const struct sync_report *r, const struct sync_node *node,
                    struct sync_summary *ret);

/* Query all reachable members for their replication progress and pass the report to cb. The report
 * has no progress for members that do not reply within a short timeout. If the replica is closing,
 * too many callers are waiting or the query cannot be started, cb is called with NULL before this
 * returns. */
void core_query_progress(struct core *c, core_sync_cb cb, void *arg);

/* --- Internal to the replica core ------------------------------------------------------------ */

/* Stages of a consistency check on its initiator: replicating a digest checkpoint, collecting the
 * members' reports and inspecting divergent buckets. */
enum consistency_stage {
	CONSISTENCY_IDLE,
	CONSISTENCY_CHECKPOINTING,
	CONSISTENCY_COLLECTING,
	CONSISTENCY_INSPECTING
};

/* A member's request for this node's digests, pending until the scrub has finished and the
 * checkpoint at index is applied. */
struct consistency_request {
	bool used;
	char peer[NODE_NAME_MAX]; /* requester; empty for this node */
	uint64_t round;
	uint64_t index;
	int64_t deadline_us; /* the request is dropped at this time */
};

/* A caller waiting for the current consistency check to finish. */
struct consistency_waiter {
	core_consistency_cb cb;
	void *arg;
};

/* A caller waiting for the current replication progress query to finish. */
struct sync_waiter {
	core_sync_cb cb;
	void *arg;
};

/* A replica's state for consistency checks, memory scrubs and replication progress reporting. */
struct core_consistency {
	enum consistency_stage stage;
	struct consistency_check *check; /* check in progress, or NULL; owned */
	size_t bucket_cursor;            /* position in check->buckets being inspected */
	int64_t deadline_us;             /* timeout of the current stage */
	struct consistency_waiter waiters[CONSISTENCY_WAITERS_MAX];
	size_t n_waiters;
	struct consistency_request requests[CONSISTENCY_REQUESTS_MAX];
	struct scrub fast_scrub; /* run on demand for consistency checks */
	int64_t fast_scrub_us;   /* time of the next fast_scrub step */
	struct scrub slow_scrub; /* runs continuously in the background */
	int64_t slow_scrub_us;   /* time of the next slow_scrub step */
	int64_t next_check_us;   /* time of the next periodic check */
	int64_t heal_check_us;   /* time of the check after a partition heals, or INT64_MAX */
	int64_t next_request_us; /* while corrupt, when to next request a check from a peer */
	int64_t backoff_us;      /* delay between those requests */
	size_t next_peer;        /* round-robin counter that selects their recipient */
	uint64_t last_round;     /* round number of the last request sent */
	bool resetting;          /* ops.reset was called */
	size_t n_divergent;      /* divergent or corrupt members in the last check */
	struct consistency_stats stats;
	struct apply_history history;
	int64_t next_sample_us;   /* time at which members are next sampled */
	struct sync_report *poll; /* running progress query, or NULL; owned */
	int64_t poll_deadline_us;
	struct sync_waiter pollers[CONSISTENCY_WAITERS_MAX];
	size_t n_pollers;
	bool fetching;              /* a snapshot transfer was running at the last event */
	uint64_t fetch_index;       /* index of the snapshot being fetched */
	uint64_t snapshots_fetched; /* successful snapshot transfers */
	int64_t progress_us;        /* time of the next transfer progress event */
	uint64_t snapshots;         /* local snapshots already reported as events */
	uint64_t damaged_snapshots; /* the same for damaged ones */
};

/* Advance memory scrubs, reply to pending digest requests, and start or advance a consistency
 * check. Called on every iteration of core_run(). */
void core_consistency_step(struct core *c, int64_t now_us);

/* Return the time at which the next consistency check, scrub, resync or progress reporting step is
 * due. */
int64_t core_consistency_deadline_us(const struct core *c);
/* Schedule a consistency check after a member becomes reachable again, with a delay that lets it
 * catch up. */
void core_consistency_on_peer_up(struct core *c);

/* Decode and dispatch a consistency check or progress message from peer. Malformed and unsupported
 * messages are ignored. */
void core_consistency_receive(struct core *c, const char *peer, const uint8_t *bytes, size_t len);
/* At shutdown, complete the callbacks waiting for a consistency check (with ST_CLOSED), a resync or
 * a progress query. */
void core_consistency_close(struct core *c);

/* Free any unfinished consistency check and progress query, without invoking callbacks. */
void core_consistency_free(struct core *c);

/* Update replication progress tracking, emit snapshot events and advance the running progress
 * query. Called on every iteration of core_run(). */
void core_sync_step(struct core *c, int64_t now_us);

/* Return the time at which core_sync_step() must next run to track replication progress. */
int64_t core_sync_deadline_us(const struct core *c);

/* Record the reply from peer to the running replication progress query. */
void core_handle_progress(struct core *c, const char *peer, const struct consistency_message *m);

/* Send this node's replication progress to peer, echoing the round number of its request. */
void core_send_progress(struct core *c, const char *peer, uint64_t round);

/* At shutdown, finish the running replication progress query, if any. */
void core_sync_close(struct core *c);

/* Record that the scrub s found memory corruption, and fence this node so that it rejects client
 * requests. */
void core_handle_corruption(struct core *c, const struct scrub *s);

/* Handle the result of a consistency check. If this node is corrupt or its digests differ from
 * those of a majority of the voters, it resyncs. */
void core_handle_check_result(struct core *c, const struct consistency_message *m);
/* Send the result of a consistency check to the members that passed it, and to at most one
 * divergent member, which then resyncs. Does nothing unless a majority of the voters agree. */
void core_send_check_result(struct core *c, struct consistency_check *check);

/* Send the encoded consistency message in b to peer, unless encoding failed. Always closes b. */
void core_consistency_send(struct core *c, const char *peer, struct buf *b);

#endif
