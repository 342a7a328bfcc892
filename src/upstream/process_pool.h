/* Admission control for the processes of stdio upstreams: process limits, the memory budget, the
 * start queue and eviction. See "Process limits" in doc/guides/upstream-servers.md.
 *
 *   stopped --process_pool_request()--> queued --instance_launch()--> running
 *                                          \--instance_interrupt()--> stopped
 *
 * All functions run on the HTTP thread. The pool calls back into instances only from its own timer,
 * its memory reports and process_pool_tick(), never from the other functions. */
#ifndef UPSTREAM_PROCESS_POOL_H
#define UPSTREAM_PROCESS_POOL_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "upstream/upstream.h"

struct instance;
struct process_pool;
struct upstream;

/* Intervals of the eviction policy and the start queue, in milliseconds. */
enum {
	POOL_IDLE_MIN_MS = 250,     /* an instance is not idle between back-to-back calls */
	POOL_ESTABLISHED_MS = 5000, /* calls this far apart make a session established */
	POOL_RECENT_MS = 120000,    /* an instance unused for this long is not spared */
	POOL_SLOW_START_MS = 3000,  /* a start that takes longer no longer delays others */
	POOL_STALL_MS = 5000,       /* a queue that a limit blocks for this long is rejected */
	POOL_WAIT_MS = 60000,       /* longest wait in the queue, unless "timeout" is longer */
};

/* The pool's state for one upstream. */
struct pool_account {
	uint64_t estimate;     /* expected memory of one process in bytes, or 0 if unknown */
	uint64_t evictions;    /* idle processes stopped to make room */
	uint64_t memory_kills; /* processes killed because the memory budget was exceeded */
	uint64_t rejections;   /* starts abandoned while queued */
	int64_t full_until_ms; /* after a rejection, report no room until this time */
};

/* Create the pool of an upstream set. limits is copied, and its zero fields are derived from the
 * host. Returns NULL if out of memory. */
struct process_pool *process_pool_new(struct upstream_set *set,
                                      const struct upstream_limits *limits);
/* Detach the pool from the set's event loop. All instances must have been stopped. */
void process_pool_close(struct process_pool *pool);
/* Free a pool that was never used, or whose loop has finished. Accepts NULL. */
void process_pool_free(struct process_pool *pool);
/* Start or reject queued instances. Call about ten times per second. */
void process_pool_tick(struct process_pool *pool);

/* Request a process for a stopped instance. Returns ST_OK if the caller may spawn it now, ST_AGAIN
 * if the instance was queued, or ST_NOMEM. Except on failure, inst->process is set until
 * process_pool_release(). */
CHECKED enum status process_pool_request(struct instance *inst);
/* Record the PID of the process that was spawned for an admitted instance. */
void process_pool_spawned(struct instance *inst, pid_t pid);
/* Release the instance's process or its place in the queue, if it has either. The memory of a
 * process counts against the budget until it has exited. */
void process_pool_release(struct instance *inst);
/* Charge a spare's process to inst->principal, which was just set. Returns false if the caller has
 * to stop the instance instead: it is queued, the principal is at its limit, or memory ran out. */
bool process_pool_transfer(struct instance *inst);
/* Notify the pool that the instance completed its handshake or a call, which may make room. */
void process_pool_notify(const struct instance *inst);

/* Return whether a new process of up would fit. Failed starts are not considered. */
enum upstream_capacity process_pool_capacity(const struct upstream *up);
/* Fill in the fields of stats that concern limits, memory and the queue. */
void process_pool_get_stats(const struct upstream *up, struct upstream_stats *stats);

#endif
