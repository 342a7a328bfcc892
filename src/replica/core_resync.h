/* Operator-initiated full resync: compare all members, resync those that diverge, wait for them to
 * rejoin, compare again and report the result. See doc/reference/sync.md. */
#ifndef REPLICA_CORE_RESYNC_H
#define REPLICA_CORE_RESYNC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"
#include "cluster/limits.h"

struct core;

enum {
	FULL_WAITERS_MAX = 8, /* callers that can wait for the same resync */
	FULL_PATIENCE_US =
	    45000000 /* a million sessions transfer in 15 s; `erlmcp eval` times out after 60 s */
};

/* Outcome of a full resync for one member. */
enum full_action {
	FULL_UNREACHABLE,
	FULL_NOT_COMPARED,
	FULL_DIFFERS,     /* the state diverges, but there is no agreement on the correct one */
	FULL_STARTS_OVER, /* instructed to resync, and has not rejoined yet */
	FULL_REPLACED,    /* rejoined with the majority's state */
	FULL_VERIFIED
};

/* One member's entry in a resync report. */
struct full_node {
	char name[NODE_NAME_MAX];
	enum full_action action;
	bool self;
	bool voter;      /* was a voter before the resync, and must rejoin as one */
	bool replaced;   /* was instructed to resync */
	uint64_t was;    /* Raft ID before the resync */
	uint64_t index;  /* log index of the last comparison; 0 if not compared */
	uint64_t digest; /* store digest at that index */
};

/* Result of a full resync, with one entry per member. */
struct full_report {
	bool late; /* a resyncing member did not rejoin in time */
	size_t n;
	struct full_node nodes[MEMBERS_MAX];
};

/* Completion callback for core_resync(). r is NULL unless st is ST_OK, and is valid only during the
 * call. */
typedef void (*core_full_cb)(void *arg, enum status st, const struct full_report *r);

/* Compare the state of all members and resync those that diverge, or join the resync already in
 * progress. cb is called exactly once, possibly before this returns. It receives ST_BUSY if too
 * many callers are waiting and ST_CLOSED on shutdown. */
void core_full(struct core *c, core_full_cb cb, void *arg);

/* Return the name of a resync outcome as a static string, e.g. "verified". */
const char *full_action_name(enum full_action action);

/* --- Internal to the replica core ------------------------------------------------------------ */

enum full_stage { FULL_IDLE, FULL_COMPARING, FULL_RETURNING };

/* A caller waiting for the full resync to finish. */
struct full_waiter {
	core_full_cb cb;
	void *arg;
};

/* State of the full resync in progress. All zero when idle. */
struct core_full {
	enum full_stage stage;
	int64_t until_us; /* when to give up and report the results so far */
	int64_t look_us;  /* RESYNC_REJOINING: when to check next for rejoined members */
	struct full_report report;
	struct full_waiter waiters[FULL_WAITERS_MAX];
	size_t n_waiters;
};

/* Advance a full resync: compare again once all members have rejoined, or finish on timeout. */
void core_full_step(struct core *c, int64_t now_us);

/* Return when core_resync_step() must next run, or INT64_MAX if nothing is scheduled. */
int64_t core_full_deadline_us(const struct core *c);

/* Abort the full resync, if one is running. Its callbacks receive ST_CLOSED. */
void core_full_close(struct core *c);

#endif
