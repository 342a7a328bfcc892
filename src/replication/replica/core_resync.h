/* Operator-initiated full resync: compare all members, resync those that diverge, wait for them to
 * rejoin, compare again and report the result. See doc/operations/consistency.md. */
#ifndef REPLICATION_REPLICA_CORE_RESYNC_H
#define REPLICATION_REPLICA_CORE_RESYNC_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "replication/cluster/limits.h"

struct core;

enum {
	RESYNC_WAITERS_MAX = 8, /* callers that can wait for the same resync */
	RESYNC_TIMEOUT_US =
	    45000000 /* a million sessions transfer in 15 s; `erlmcp eval` times out after 60 s */
};

/* Outcome for one member of a full resync, which compares all replicas and replaces the state of
 * those that diverge. RESYNC_VERIFIED means that its state already matched. */
enum resync_outcome {
	RESYNC_UNREACHABLE,
	RESYNC_NOT_COMPARED,
	RESYNC_DIVERGED,    /* the state diverges, but there is no agreement on the correct one */
	RESYNC_IN_PROGRESS, /* instructed to resync, and has not rejoined yet */
	RESYNC_REPLACED,    /* rejoined with the majority's state */
	RESYNC_VERIFIED
};

/* One member's outcome in a full resync, which compares all replicas and replaces the state of
 * those that diverge. */
struct resync_node {
	char name[NODE_NAME_MAX];
	enum resync_outcome outcome;
	bool self;
	bool voter;           /* was a voter before the resync, and must rejoin as one */
	bool replaced;        /* was instructed to resync */
	uint64_t old_raft_id; /* Raft ID before the resync */
	uint64_t index;       /* log index of the last comparison; 0 if not compared */
	uint64_t digest;      /* store digest at that index */
};

/* Result of a full resync, with one entry per member. */
struct resync_report {
	bool timed_out; /* a resyncing member did not rejoin in time */
	size_t n;
	struct resync_node nodes[MEMBERS_MAX];
};

/* Completion callback for core_resync(). r is NULL unless st is ST_OK, and is valid only during the
 * call. */
typedef void (*core_resync_cb)(void *arg, enum status st, const struct resync_report *r);

/* Compare the state of all members and resync those that diverge, or join the resync already in
 * progress. cb is called exactly once, possibly before this returns. It receives ST_BUSY if too
 * many callers are waiting and ST_CLOSED on shutdown. */
void core_resync(struct core *c, core_resync_cb cb, void *arg);

/* Return the name of a resync outcome as a static string, e.g. "verified". */
const char *resync_outcome_name(enum resync_outcome outcome);

/* --- Internal to the replica core ------------------------------------------------------------ */

/* Stage of an operator-initiated resync: not running, comparing the members' digests, or waiting
 * for divergent members to rejoin with a fresh copy of the state. */
enum resync_stage { RESYNC_IDLE, RESYNC_COMPARING, RESYNC_REJOINING };

/* A caller waiting for the full resync to finish. */
struct resync_waiter {
	core_resync_cb cb;
	void *arg;
};

/* State of the full resync in progress. All zero when idle. */
struct core_resync {
	enum resync_stage stage;
	int64_t deadline_us;  /* when to give up and report the results so far */
	int64_t next_poll_us; /* RESYNC_REJOINING: when to check next for rejoined members */
	struct resync_report report;
	struct resync_waiter waiters[RESYNC_WAITERS_MAX];
	size_t n_waiters;
};

/* Advance a full resync: compare again once all members have rejoined, or finish on timeout. */
void core_resync_step(struct core *c, int64_t now_us);

/* Return when core_resync_step() must next run, or INT64_MAX if nothing is scheduled. */
int64_t core_resync_deadline_us(const struct core *c);

/* Abort the full resync, if one is running. Its callbacks receive ST_CLOSED. */
void core_resync_close(struct core *c);

#endif
