/* The state of the process pool, which pool.c maintains and eviction.c examines. */
#ifndef UPSTREAM_PROCESS_POOL_STATE_H
#define UPSTREAM_PROCESS_POOL_STATE_H

#include <assert.h>
#include <sys/param.h>

#include "lib/os/timer_queue.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/process/pool.h"
#include "upstream/process/quotas.h"

enum {
	ESTIMATE_DEFAULT = 32 << 20, /* bytes per process until one has been measured */
	CAUSE_MAX = 256,             /* bytes */
};

/* A principal that has any processes. Installers, spare and shared instances belong to the
 * principal with the empty name, which has no limit. */
struct principal {
	struct queue link;
	unsigned references;
	bool
	    has_share; /* it is a user, and no limit is configured: it gets half of each capacity */
	/* Scratch space of eviction_find_victim(), for the processes that count toward the limit.
	 */
	unsigned processes;
	uint64_t weight;      /* their memory for LIMIT_MEMORY, otherwise their number */
	uint64_t senior_room; /* weight that may still be spared for its age */
	struct quota_user quota;
	char name[];
};

/* A first-in, first-out queue of equivalent requests. Lanes are served in turn, so that a flood
 * delays other upstreams, other principals and established sessions by only one start. */
struct lane {
	struct queue link;
	struct queue waiting; /* struct pool_process */
	const struct upstream *upstream;
	const struct principal *principal;
	bool established;
	int64_t unblocked_ms; /* when it was last seen not to be blocked by a limit */
};

/* A process that is queued, running or exiting. */
struct pool_process {
	struct queue link;
	struct upstream *upstream; /* may have been freed once it is exiting */
	const struct pool_process_ops *ops;
	void *arg; /* of ops; NULL once exiting */
	struct principal *principal;
	bool queued;
	bool is_installer;
	bool busy;            /* it was using the CPU at the last report, or is too new to know */
	bool settled;         /* it was measured after its first call, or is a ready spare */
	pid_t pid;            /* 0 until spawned */
	int64_t since_ms;     /* when it was queued or admitted */
	int64_t unblocked_ms; /* when a report last showed that it was not blocked, or 0 */
	uint64_t memory;      /* bytes of its process tree at the last report */
	uint64_t memory_at_release;
	struct quota_holder holder;    /* linked from its spawn until it has exited */
	char condemned_for[CAUSE_MAX]; /* see process_pool_condemn(); otherwise empty */
	uint64_t visible_from;         /* first report that began after it was queued or spawned */
	uint64_t settles_from;         /* first report after its first call finished, or 0 */
};

/* The pool's state for one upstream. */
struct pool_account {
	uint64_t estimate;     /* expected memory of one process in bytes, or 0 if unknown */
	uint64_t evictions;    /* idle processes stopped to make room */
	uint64_t memory_kills; /* processes killed because the memory budget was exceeded */
	uint64_t rejections;   /* starts abandoned while queued */
	int64_t full_until_ms; /* after a rejection, report no room until this time */
};

/* The processes of an upstream set and of its trials. */
struct process_pool {
	struct upstream_set *set;
	struct upstream_limits limits;
	struct host_limits host;
	struct process_resources quotas; /* of each user */
	struct process_monitor *monitor; /* NULL until the first request, as is timers */
	struct timer_queue *timers;
	struct timer_queue_entry wakeup;
	uint64_t sequence;    /* of the latest report */
	struct queue running; /* oldest first */
	struct queue exiting;
	struct queue lanes; /* next to be served first; may be empty until then */
	struct queue principals;
	struct queue holders; /* struct quota_holder */
	/* The memory budget, lowered if the node or other programs leave less than that. */
	uint64_t memory_limit;
	bool has_condemned;       /* a process is waiting for a report to be killed */
	int64_t within_limit_ms;  /* when a report last showed no shortage */
	int64_t log_eviction_ms;  /* when the next eviction may be logged */
	int64_t blocked_until_ms; /* until then, other nodes are preferred for new processes */
};

/* Return what a queued or running process is doing. */
static inline struct process_activity activity_of(const struct pool_process *process)
{
	if (process->is_installer)
		return (struct process_activity){.ready = true, .pinned = true};
	return process->ops->activity(process->arg);
}

/* The test of a proposed change (upstream/trial.h) must not cost any client its process. It may
 * exceed the node's limit by one process, uses the memory that is left for growth, and is the first
 * to be killed. Other requests disregard what it uses. up may be NULL. */
static inline bool is_on_trial(const struct upstream *up)
{
	return up != NULL && upstream_set_is_trial(up->set);
}

/* Return the bytes that a new process is expected to need. The cap keeps one runaway process from
 * making later starts evict everything else. */
static inline uint64_t expected_memory(const struct upstream *up)
{
	assert(up != NULL);
	return MIN(up->account->estimate == 0 ? ESTIMATE_DEFAULT : up->account->estimate,
	           up->set->processes->limits.memory / 4);
}

/* Return the bytes that a running process counts for, including its expected growth. */
static inline uint64_t charged_memory(const struct pool_process *process)
{
	const uint64_t expected = expected_memory(process->upstream);

	return process->settled || process->memory > expected ? process->memory : expected;
}

/* Return whether a process is shared, or its client has used it for POOL_ESTABLISHED_MS. */
static inline bool is_established(const struct pool_process *process)
{
	return upstream_config_is_shared(process->upstream->config) ||
	       activity_of(process).used_for_ms >= POOL_ESTABLISHED_MS;
}

/* Return whether a limit is on bytes rather than on processes. */
static inline bool is_memory_limit(enum limit limit)
{
	return limit == LIMIT_MEMORY || limit == LIMIT_MEMORY_SHARE;
}

#endif
