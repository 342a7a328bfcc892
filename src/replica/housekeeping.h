/* What the node does to the state without being asked: uses of sessions are written down in
 * batches, and the leader proposes what the passage of time requires.
 *
 *   every node   gathers the sessions that were read, and proposes one touch a second
 *   every node   tells the leader once a second which state version it supports
 *   the leader   proposes the state version of a new cluster, before anything else
 *                proposes what is to expire
 *                writes the log's time down when nothing else does
 *                proposes the newest state version that every member knows
 *                proposes the state's limits as its own settings say
 *
 * All of these are proposals: the command decides when it is applied, so a leader that is none any
 * more, or one that proposes twice, does no harm.
 *
 * Pure bookkeeping: time and the state come as arguments, proposing is the caller's. */
#ifndef REPLICA_HOUSEKEEPING_H
#define REPLICA_HOUSEKEEPING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "cluster/raft_view.h"
#include "store/expiry.h"
#include "store/limits.h"
#include "store/store.h"

enum {
	HOUSEKEEPING_TOUCH_US =
	    1000000, /* uses are gathered so long: reading writes the log seldom */
	HOUSEKEEPING_PRESENT_US = 1000000, /* the leader hears of each process so often */
	HOUSEKEEPING_FRESH_US =
	    3500000,                    /* ... and knows it for so long: two messages may be lost */
	HOUSEKEEPING_SWEEP_US = 250000, /* the leader looks after the state so often */
	HOUSEKEEPING_TIME_MS = 10000, /* the log's time is written down so often while nothing else
	                          is written: no more of it is lost with the leader */
	HOUSEKEEPING_TIME_MIN_MS = 1000, /* ... and not more often than that */
	HOUSEKEEPING_GRACE_MS = 3000, /* expiry waits so long: a use may be in a batch under way */
	HOUSEKEEPING_SETTLE_US = 2000000, /* a new cluster waits this long for versions */
	HOUSEKEEPING_STEPS =
	    8192, /* objects and sub-buckets looked at in one sweep: below a millisecond */
	HOUSEKEEPING_SLOTS =
	    8192, /* hash of the gathered uses: twice as many as one touch can tell */
};

/* What a node says about itself. */
struct presence {
	uint32_t version; /* newest state version that it knows */
};

enum background_job {
	BACKGROUND_JOB_TOUCH,
	BACKGROUND_JOB_EXPIRE,
	BACKGROUND_JOB_UPGRADE,
	BACKGROUND_JOB_LIMITS,
	BACKGROUND_JOB_TIME,
	BACKGROUND_JOBS
};

/* What the leader knows of a member's process. */
struct housekeeping_process {
	uint64_t raft_id; /* the member */
	struct presence presence;
	int64_t heard_us; /* when it last told */
};

struct housekeeping {
	struct session_id used[TOUCH_MAX];  /* since the last touch */
	uint16_t slots[HOUSEKEEPING_SLOTS]; /* hash of them: place in used + 1; 0: free */
	size_t n_used;                      /* of them in use */
	int64_t touch_us;                   /* when they are proposed */
	int64_t present_us;                 /* when the leader is told of this process next */
	uint64_t told_leader;               /* whom it was told last, */
	uint64_t told_term;                 /* and in which term */

	/* The leader's. */
	uint64_t term;    /* in which all this was gathered; 0: none */
	int64_t term_us;  /* when it began here */
	int64_t sweep_us; /* when the next sweep is due */
	struct housekeeping_process processes[MEMBERS_MAX]; /* the other members' */
	size_t n_processes;                                 /* of them in use */
	struct expiry_scan expiry_scan;  /* where the search for what expires is */
	struct expiry due[EXPIRE_MAX];   /* to be proposed, */
	size_t n_due;                    /* so many */
	bool under_way[BACKGROUND_JOBS]; /* proposed and not decided yet; the caller
	                           clears it */
	bool late;                       /* the log's time is to be written down */
	uint32_t upgrade;                /* state version to be proposed */
	struct store_limits limits;      /* to be proposed; 0: as they are */
};

/* The node as housekeeping sees it, at one moment. */
struct housekeeping_view {
	int64_t now_us;
	int64_t log_ms; /* the log's time now, which stamps commands */
	const struct raft_view *raft;
	struct store *store;
	struct store_limits limits; /* as they are to be; 0: as they are */
};

void housekeeping_init(struct housekeeping *h);

/* A session was used without a command. False: too many, propose a touch first. */
bool housekeeping_use(struct housekeeping *h, const struct session_id *id, int64_t now_us);

/* A member told of itself, this node being the leader that the term in raft is about. */
void housekeeping_heard(struct housekeeping *h, const struct raft_view *raft, uint64_t raft_id,
                        const struct presence *p, int64_t now_us);

/* True when the leader, another member, is to be told of this process now. */
bool housekeeping_tells(struct housekeeping *h, const struct housekeeping_view *v);

/* The next thing to propose; false: nothing now. */
bool housekeeping_next(struct housekeeping *h, const struct housekeeping_view *v,
                       enum background_job *ret);

/* Write the command of a background job that housekeeping_next() named, and count it as proposed.
 */
void housekeeping_command(struct housekeeping *h, enum background_job background_job,
                          const struct command_head *head, struct buf *b);

/* When there may be something to do; INT64_MAX: never. */
int64_t housekeeping_deadline_us(const struct housekeeping *h, const struct raft_view *raft);

#endif
