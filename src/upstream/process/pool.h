/* Admission control for the processes of stdio upstreams: process limits, the memory budget, the
 * start queue and eviction. See "Process limits" in doc/guides/limits.md.
 *
 *   stopped --process_pool_request()--> queued --ops->launch()--> running
 *                                          \--ops->stop()--> stopped
 *
 * All functions run on the HTTP thread. The pool launches and stops processes only from its own
 * timer, its memory reports and process_pool_tick(), never from the other functions. */
#ifndef UPSTREAM_PROCESS_POOL_H
#define UPSTREAM_PROCESS_POOL_H

#include <stdint.h>
#include <sys/types.h>

#include "lib/base/status.h"
#include "upstream/core/capacity.h"

struct pool_account;
struct pool_process;
struct process_pool;
struct upstream;
struct upstream_limits;
struct upstream_set;
struct upstream_stats;

/* Intervals of the eviction policy and the start queue, in milliseconds. */
enum {
	POOL_IDLE_MIN_MS = 250,     /* an instance is not idle between back-to-back calls */
	POOL_ESTABLISHED_MS = 5000, /* calls this far apart make a session established */
	POOL_RECENT_MS = 120000,    /* an instance unused for this long is not spared */
	POOL_SLOW_START_MS = 3000,  /* a start that takes longer no longer delays others */
	POOL_STALL_MS = 5000,       /* a queue that a limit blocks for this long is rejected */
	POOL_WAIT_MS = 60000,       /* longest wait in the queue, unless "timeout" is longer */
};

/* What a process is doing, as far as that decides about its eviction. */
struct process_activity {
	bool ready;      /* it has completed its handshake */
	bool has_client; /* it is neither a spare nor shared */
	bool has_calls;
	bool has_state;       /* it has served a call */
	bool pinned;          /* it must not be evicted right now */
	int64_t last_used_ms; /* when a call last started or finished */
	int64_t
	    used_for_ms; /* time from the end of its client's first call to last_used_ms, or 0 */
};

/* Why the pool stops a process or gives up a request for one. */
enum pool_stop_cause {
	POOL_STOP_INTERRUPTED, /* the upstream is not at fault */
	POOL_STOP_LIMITED,     /* its principal has reached a limit */
	POOL_STOP_FAILED,      /* it counts as a crash */
};

/* Callbacks to whatever has requested a process. Each receives the arg of that request. */
struct pool_process_ops {
	/* NULL for an installer, as is launch. An installer is never queued or evicted and counts
	 * toward no process limit, but the memory budget and the quotas apply to it. */
	struct process_activity (*activity)(const void *arg);
	/* The request has left the queue. Spawn the process, or release it. */
	void (*launch)(void *arg);
	/* Stop the process and release it before returning. reason is for its clients. */
	void (*stop)(void *arg, enum pool_stop_cause cause, const char *reason);
};

/* Create the pool of an upstream set. limits is copied, and its zero fields are derived from the
 * host. */
struct process_pool *process_pool_new(struct upstream_set *set,
                                      const struct upstream_limits *limits);
/* Detach the pool from the set's event loop. All instances must have been stopped. */
void process_pool_close(struct process_pool *pool);
/* Free a pool that was never used, or whose loop has finished. Accepts NULL. */
void process_pool_free(struct process_pool *pool);
/* Start or reject queued instances. Call about ten times per second. */
void process_pool_tick(struct process_pool *pool);

/* Create the state for upstream.account, to be freed with free(). */
struct pool_account *pool_account_new(void);
/* Count a process that the kernel has killed for lack of memory in the upstream's statistics. */
void pool_account_count_memory_kill(struct pool_account *account);

/* Request a process, charged to a principal whose name is copied and may be NULL. Returns ST_OK if
 * the caller may spawn it now, ST_AGAIN if the request was queued, or ST_NOMEM. Except on failure,
 * *ret is set and ops must stay valid until process_pool_release(). */
CHECKED enum status process_pool_request(struct upstream *up, const char *principal_name,
                                         const struct pool_process_ops *ops, void *arg,
                                         struct pool_process **ret);
/* Record the PID of an admitted process. */
void process_pool_spawned(struct pool_process *process, pid_t pid);
/* Release a process or its place in the queue. The memory budget and its user's quotas apply until
 * it has exited. Accepts NULL. */
void process_pool_release(struct pool_process *process);
/* Charge a spare process to a principal. Returns false if the caller has to stop it instead: it is
 * queued, or the principal is at its limit. */
bool process_pool_transfer(struct pool_process *process, const char *principal_name);
/* Notify the pool that the process completed its handshake or a call, which may make room. */
void process_pool_notify(struct pool_process *process);

/* Kill the running processes for which matches() returns true, as soon as their descendants are
 * known. principal is empty for a spare or shared process. cause completes the message "killed
 * because", and is copied. */
void process_pool_condemn(struct process_pool *pool,
                          bool (*matches)(const void *arg, const struct upstream *up,
                                          const char *principal),
                          const void *arg, const char *cause);
/* Return how many processes and threads may exist before upstreams cannot create more. The rest of
 * the host's limit is reserved for the node. */
uint64_t process_pool_tasks_max(const struct process_pool *pool);

/* Return whether a new process of up would fit. Failed starts are not considered. */
enum upstream_capacity process_pool_capacity(const struct upstream *up);
/* Fill in the fields of stats that concern limits, memory and the queue. */
void process_pool_get_stats(const struct upstream *up, struct upstream_stats *stats);

#endif
