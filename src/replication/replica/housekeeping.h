/* Background maintenance of the store.
 *
 * Once per second, every node proposes one touch command for the sessions it has read, and reports
 * its supported state version to the leader. The leader proposes:
 * - the state version of a new cluster, before any other command;
 * - the expiry of sessions and uploads;
 * - a log clock update when no other command carries one;
 * - an upgrade to the newest state version that all members support;
 * - the store limits from its own settings.
 *
 * Each command is validated again when it is applied, so duplicates and proposals from a deposed
 * leader are harmless. Performs no I/O: the caller supplies the time and submits the proposals. */
#ifndef REPLICATION_REPLICA_HOUSEKEEPING_H
#define REPLICATION_REPLICA_HOUSEKEEPING_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "replication/cluster/raft_view.h"
#include "replication/store/expiry.h"
#include "replication/store/limits.h"
#include "replication/store/store.h"

enum {
	HOUSEKEEPING_TOUCH_US =
	    1000000, /* touches are batched for this long, so that reads cause few log writes */
	HOUSEKEEPING_ANNOUNCE_US = 1000000, /* interval between presence announcements */
	HOUSEKEEPING_PRESENCE_TTL_US =
	    3500000, /* validity of an announcement; tolerates two lost messages */
	HOUSEKEEPING_SWEEP_US = 250000, /* interval between the leader's sweeps of the store */
	/* maximum interval between log clock updates when idle; bounds the time lost in a
	 * failover */
	HOUSEKEEPING_CLOCK_MAX_MS = 10000,
	HOUSEKEEPING_CLOCK_MIN_MS = 1000, /* minimum interval between log clock updates */
	/* expiry is delayed by this much, because a touch may be in flight */
	HOUSEKEEPING_GRACE_MS = 3000,
	HOUSEKEEPING_SETTLE_US = 2000000, /* a new cluster waits this long for versions */
	HOUSEKEEPING_SCAN_BUDGET =
	    8192, /* objects and sub-buckets scanned per sweep; takes under 1 ms */
	HOUSEKEEPING_SLOTS =
	    8192, /* size of the hash table of pending touches; twice TOUCH_BATCH_MAX */
};

/* A member's periodic announcement to the leader, from which the leader determines when the format
 * of the replicated state can be upgraded. */
struct presence {
	uint32_t version; /* newest state version the sender supports */
};

/* Store maintenance commands that a node proposes on its own: renew session TTLs, delete expired
 * objects, upgrade the state format, set the store limits and advance the replicated TTL clock. */
enum background_job {
	BACKGROUND_JOB_TOUCH,
	BACKGROUND_JOB_EXPIRE,
	BACKGROUND_JOB_UPGRADE,
	BACKGROUND_JOB_LIMITS,
	BACKGROUND_JOB_CLOCK,
	BACKGROUND_JOB_COUNT
};

/* The leader's record of the newest state format version that one member has announced support
 * for. */
struct housekeeping_process {
	uint64_t raft_id;
	struct presence presence;
	int64_t received_us; /* when the announcement arrived */
};

/* Scheduling state of a node's background jobs. */
struct housekeeping {
	struct session_id touched[TOUCH_BATCH_MAX]; /* IDs accessed since the last touch command */
	/* hash table: index into touched + 1, or 0 if free */
	uint16_t slots[HOUSEKEEPING_SLOTS];
	size_t n_touched;
	int64_t next_touch_us;     /* when the next touch command is due */
	int64_t next_announce_us;  /* when the next presence announcement is due */
	uint64_t announced_leader; /* recipient of the last announcement */
	uint64_t announced_term;   /* term of the last announcement */

	/* Leader state. */
	uint64_t term;         /* term to which the leader state belongs, or 0 */
	int64_t term_start_us; /* when this node began leading in that term */
	int64_t next_sweep_us; /* when the next sweep is due */
	/* announcements from the other members */
	struct housekeeping_process processes[MEMBERS_MAX];
	size_t n_processes;
	struct expiry_scan expiry_scan;          /* cursor of the scan for expired objects */
	struct expiry expired[EXPIRE_BATCH_MAX]; /* expirations waiting to be proposed */
	size_t n_expired;
	/* the job's command is pending; the caller clears this on completion */
	bool in_flight[BACKGROUND_JOB_COUNT];
	bool clock_update_due;      /* the log clock needs to be persisted */
	uint32_t target_version;    /* state version to be proposed */
	struct store_limits limits; /* limits to be proposed; a zero field means unchanged */
};

/* The current time, node state and settings, passed as input to the housekeeping functions. */
struct housekeeping_view {
	int64_t now_us;
	int64_t log_ms; /* current log clock, used to timestamp commands */
	const struct raft_view *raft;
	struct store *store;
	struct store_limits limits; /* configured limits; a zero field means unchanged */
};

/* Initialize the scheduler of store maintenance commands, with no pending jobs. */
void housekeeping_init(struct housekeeping *h);

/* Add a session to the next batch of TTL renewals (COMMAND_TOUCH). Returns false if the batch is
 * full and must be proposed first. */
bool housekeeping_touch(struct housekeeping *h, const struct session_id *id, int64_t now_us);

/* Record the newest state format version that member raft_id supports, as announced in p. Ignored
 * unless this node is the leader. */
void housekeeping_on_presence(struct housekeeping *h, const struct raft_view *raft,
                              uint64_t raft_id, const struct presence *p, int64_t now_us);

/* Return true if this node must announce its supported state format version to the leader now, and
 * schedule the next announcement. Always false on the leader. */
bool housekeeping_poll_announce(struct housekeeping *h, const struct housekeeping_view *v);

/* Store the next background job to propose in *ret. Returns false if none is due. */
bool housekeeping_next_job(struct housekeeping *h, const struct housekeeping_view *v,
                           enum background_job *ret);

/* Encode the command for a job returned by housekeeping_next_job() into b, and mark the job as in
 * flight. */
void housekeeping_encode_job(struct housekeeping *h, enum background_job job,
                             const struct command_header *head, struct buf *b);

/* Return the monotonic time at which housekeeping must next run, or INT64_MAX if nothing is
 * scheduled. */
int64_t housekeeping_deadline_us(const struct housekeeping *h, const struct raft_view *raft);

#endif
