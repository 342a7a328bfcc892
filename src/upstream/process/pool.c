#include "upstream/process/pool.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/alloc.h"
#include "lib/base/principal.h"
#include "lib/os/process_monitor.h"
#include "lib/os/timer_queue.h"
#include "telemetry/metrics/upstream_stats.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/process/eviction.h"
#include "upstream/process/pool_state.h"
#include "upstream/process/quotas.h"

enum {
	FREE_RESERVE_MAX = 128 << 20, /* bytes that are kept free for the node itself */
	EXIT_GROWTH_MAX = 16 << 20,   /* bytes; see enforce_on_exiting() */
	SHORTAGE_GRACE_MS = 1000,     /* see may_kill() */
	OUTLIER_FACTOR = 4,           /* see find_largest() */
	WAKEUP_DELAY_MS = 1, /* with 0, the timer could run again before the loop polls for I/O */
	FULL_AFTER_REJECTION_MS = 1000,
	FULL_AFTER_BLOCKED_START_MS = 15000, /* keeps an instance from returning at once */
	EVICTION_LOG_INTERVAL_MS = 10000,
};

/* What the running processes use, as far as it matters to one request. */
struct usage {
	unsigned node;
	unsigned upstream;
	unsigned principal;
	unsigned principal_upstream; /* of both the same principal and the same upstream */
	uint64_t principal_memory;
	unsigned trials; /* only for the request of a trial */
	unsigned starting;
	bool upstream_starting;
	uint64_t memory; /* includes what new processes are expected to allocate */
};

static void on_report(void *arg, const struct process_report *report);

static struct pool_process *process_at(struct queue *link)
{
	return CONTAINER_OF(link, struct pool_process, link);
}

static struct pool_process *process_of(struct quota_holder *holder)
{
	return holder == NULL ? NULL : CONTAINER_OF(holder, struct pool_process, holder);
}

static void attach_quotas(struct pool_process *process)
{
	struct principal *principal = process->principal;
	const bool is_user = principal_is_user(principal->name, strlen(principal->name));

	quota_holder_attach(&process->holder, &process->upstream->set->processes->holders,
	                    process->pid, is_user ? &principal->quota : NULL);
}

/* --- Accounting ------------------------------------------------------------------------------ */

static struct principal *principal_ref(struct process_pool *pool, const char *principal_name)
{
	const char *name = principal_name == NULL ? "" : principal_name;
	struct principal *principal;

	QUEUE_EACH (struct principal, existing, &pool->principals, link) {
		if (strcmp(existing->name, name) == 0) {
			existing->references++;
			return existing;
		}
	}
	principal = xcalloc(1, sizeof *principal + strlen(name) + 1);
	principal->references = 1;
	principal->has_share =
	    pool->limits.principal_processes == UINT32_MAX && principal_is_user(name, strlen(name));
	memcpy(principal->name, name, strlen(name) + 1);
	queue_push(&pool->principals, &principal->link);
	return principal;
}

static void principal_unref(struct principal *principal)
{
	if (principal == NULL || --principal->references > 0)
		return;
	queue_remove(&principal->link);
	free(principal);
}

static void free_process(struct pool_process *process)
{
	queue_remove(&process->link);
	queue_remove(&process->holder.link);
	principal_unref(process->principal);
	free(process);
}

/* A start that waits for the network, sleeps or spins must not hold up the queue. */
static bool occupies_start_slot(const struct pool_process *process, int64_t now_ms)
{
	return process->busy && now_ms - process->since_ms < POOL_SLOW_START_MS &&
	       !activity_of(process).ready;
}

static struct usage measure_usage(const struct process_pool *pool, const struct lane *request)
{
	const int64_t now_ms = upstream_set_now_ms(pool->set);
	const bool has_limit = request->principal != NULL && request->principal->name[0] != '\0';
	struct usage usage = {0};

	QUEUE_EACH (const struct pool_process, process, &pool->running, link) {
		const bool same_upstream = process->upstream == request->upstream;
		const bool starting = occupies_start_slot(process, now_ms);

		if (is_on_trial(process->upstream) && !is_on_trial(request->upstream))
			continue;
		usage.trials += is_on_trial(process->upstream);
		usage.memory += charged_memory(process);
		if (process->is_installer)
			continue;
		usage.node++;
		usage.upstream += same_upstream;
		if (has_limit && process->principal == request->principal) {
			usage.principal++;
			usage.principal_upstream += same_upstream;
			usage.principal_memory += charged_memory(process);
		}
		usage.starting += starting;
		usage.upstream_starting = usage.upstream_starting || (starting && same_upstream);
	}
	return usage;
}

/* An upstream may always have one start in progress, up to twice the usual total. */
static bool has_start_slot(const struct process_pool *pool, const struct usage *usage)
{
	if (usage->trials > 0 && usage->node >= pool->limits.processes)
		return false;
	return usage->starting < pool->limits.starts * (usage->upstream_starting ? 1 : 2);
}

/* Return half of a limit on processes, and at least 1. */
static unsigned share_of(unsigned processes)
{
	return processes < 2 ? 1 : processes / 2;
}

static enum limit find_share_limit(const struct process_pool *pool, const struct lane *request,
                                   const struct usage *usage)
{
	if (request->principal == NULL || !request->principal->has_share || usage->principal == 0)
		return LIMIT_NONE;
	if (usage->principal_upstream >= share_of(request->upstream->config->processes_max))
		return LIMIT_UPSTREAM_SHARE;
	if (usage->principal >= share_of(pool->limits.processes))
		return LIMIT_PRINCIPAL;
	return usage->principal_memory + expected_memory(request->upstream) > pool->memory_limit / 2
	           ? LIMIT_MEMORY_SHARE
	           : LIMIT_NONE;
}

/* A user's share comes first, so that a user who has reached it evicts nobody else's process. */
static enum limit find_limit(const struct process_pool *pool, const struct lane *request,
                             const struct usage *usage)
{
	const enum limit share = find_share_limit(pool, request, usage);
	const struct upstream *up = request->upstream;

	if (is_on_trial(up))
		return usage->node > 0 && usage->memory + expected_memory(up) > pool->memory_limit
		           ? LIMIT_MEMORY
		           : LIMIT_NONE;
	if (share != LIMIT_NONE)
		return share;
	if (usage->upstream >= up->config->processes_max)
		return LIMIT_UPSTREAM;
	if (usage->principal >= pool->limits.principal_processes)
		return LIMIT_PRINCIPAL;
	if (usage->node >= pool->limits.processes)
		return LIMIT_NODE;
	/* The last eighth is left for running processes to grow into. */
	if (usage->node > 0 && usage->memory + expected_memory(up) > pool->memory_limit / 8 * 7)
		return LIMIT_MEMORY;
	return LIMIT_NONE;
}

/* Return whether a start has to wait for stopped processes to release their memory. */
static bool awaits_exits(const struct process_pool *pool, const struct upstream *up,
                         const struct usage *usage)
{
	uint64_t memory = usage->memory + expected_memory(up);

	QUEUE_EACH (struct pool_process, process, &pool->exiting, link)
		memory += process->memory;
	return !queue_empty(&pool->exiting) && memory > pool->memory_limit;
}

static void describe_limit(const struct upstream *up, enum limit limit, char *ret, size_t cap)
{
	const struct process_pool *pool = up->set->processes;

	limit_describe(limit, &pool->limits, up->config->processes_max, pool->memory_limit, ret,
	               cap);
}

/* --- Eviction -------------------------------------------------------------------------------- */

static void evict(struct process_pool *pool, struct pool_process *process, const char *limit_text)
{
	const int64_t now_ms = upstream_set_now_ms(pool->set);
	char reason[UPSTREAM_REASON_MAX];

	process->upstream->account->evictions++;
	if (now_ms >= pool->log_eviction_ms) {
		pool->log_eviction_ms = now_ms + EVICTION_LOG_INTERVAL_MS;
		upstream_log(process->upstream->config, UPSTREAM_LOG_NOTICE,
		             "evicting idle processes because %s", limit_text);
	}
	(void)snprintf(reason, sizeof reason,
	               "the process was slow to start and was stopped because %s; retry later",
	               limit_text);
	process->ops->stop(process->arg, POOL_STOP_INTERRUPTED, reason);
}

/* --- Start queue ----------------------------------------------------------------------------- */

static void admit(struct process_pool *pool, struct pool_process *process)
{
	queue_remove(&process->link);
	queue_push(&pool->running, &process->link);
	process->queued = false;
	process->busy = true;
	process->since_ms = upstream_set_now_ms(pool->set);
}

/* Reject the requests that have waited too long. Waiting for a start slot, or behind requests that
 * are being served, is progress; a limit that nothing gets past is not. */
static void expire_requests(struct process_pool *pool, struct lane *lane, enum limit limit)
{
	const int64_t now_ms = upstream_set_now_ms(pool->set);
	const int64_t timeout_ms = lane->upstream->config->timeout_ms;
	int64_t wait_ms = timeout_ms > POOL_WAIT_MS ? timeout_ms : POOL_WAIT_MS;
	char reason[UPSTREAM_REASON_MAX];
	char limit_text[128];
	struct queue *front;

	if (limit == LIMIT_NONE)
		lane->unblocked_ms = now_ms;
	else if (now_ms - lane->unblocked_ms >= POOL_STALL_MS)
		wait_ms = POOL_STALL_MS;
	while ((front = queue_front(&lane->waiting)) != NULL &&
	       now_ms - process_at(front)->since_ms >= wait_ms) {
		const struct pool_process *process = process_at(front);
		const bool has_calls = activity_of(process).has_calls;

		describe_limit(process->upstream, limit, limit_text, sizeof limit_text);
		if (is_on_trial(process->upstream) && limit != LIMIT_NONE) {
			(void)snprintf(reason, sizeof reason,
			               "there is no room to test it: %s; try again later, or skip "
			               "the test with --force",
			               limit_text);
			process->ops->stop(process->arg, POOL_STOP_FAILED, reason);
			continue;
		}
		(void)snprintf(reason, sizeof reason, "cannot start a process: %s%s%s", limit_text,
		               limit == LIMIT_NONE ? "" : " and all processes are in use",
		               limit >= LIMIT_PRINCIPAL ? "" : "; retry later");
		process->upstream->account->rejections += has_calls;
		if (limit < LIMIT_PRINCIPAL && has_calls)
			process->upstream->account->full_until_ms =
			    now_ms + FULL_AFTER_REJECTION_MS;
		process->ops->stop(
		    process->arg,
		    limit >= LIMIT_PRINCIPAL ? POOL_STOP_LIMITED : POOL_STOP_INTERRUPTED, reason);
	}
}

/* Reject the requests that have waited for the upstream's package as long as a call may take. */
static void await_package(struct process_pool *pool, struct lane *lane)
{
	struct queue *front;

	lane->unblocked_ms = upstream_set_now_ms(pool->set);
	while ((front = queue_front(&lane->waiting)) != NULL &&
	       lane->unblocked_ms - process_at(front)->since_ms >=
	           lane->upstream->config->timeout_ms)
		process_at(front)->ops->stop(process_at(front)->arg, POOL_STOP_INTERRUPTED,
		                             "the server is still being installed; retry later");
}

enum lane_outcome { LANE_STARTED, LANE_BLOCKED, LANE_AWAITS_EXITS };

/* Try to start the first request of a lane that is not empty, evicting if necessary. */
static enum lane_outcome serve_lane(struct process_pool *pool, struct lane *lane)
{
	struct usage usage = measure_usage(pool, lane);
	enum limit limit = find_limit(pool, lane, &usage);
	const bool limit_is_uncertain =
	    (usage.trials > 0 && limit != LIMIT_NONE) ||
	    (is_memory_limit(limit) &&
	     pool->sequence < process_at(lane->waiting.next)->visible_from);
	struct pool_process *process;
	char limit_text[128];

	if (lane->upstream->installing) {
		await_package(pool, lane);
		return LANE_BLOCKED;
	}
	/* Estimates and old measurements are no reason to evict. */
	if (!has_start_slot(pool, &usage) || limit_is_uncertain) {
		expire_requests(pool, lane, LIMIT_NONE);
		return LANE_BLOCKED;
	}
	while (limit != LIMIT_NONE && (process = eviction_find_victim(pool, lane, limit)) != NULL) {
		describe_limit(lane->upstream, limit, limit_text, sizeof limit_text);
		evict(pool, process, limit_text);
		if (queue_empty(&lane->waiting))
			return LANE_BLOCKED; /* the victim's client canceled these requests */
		usage = measure_usage(pool, lane);
		limit = find_limit(pool, lane, &usage);
	}
	if (limit != LIMIT_NONE || awaits_exits(pool, lane->upstream, &usage)) {
		expire_requests(pool, lane, limit == LIMIT_NONE ? LIMIT_MEMORY : limit);
		return limit == LIMIT_NONE ? LANE_AWAITS_EXITS : LANE_BLOCKED;
	}
	process = process_at(lane->waiting.next);
	admit(pool, process);
	lane->unblocked_ms = process->since_ms;
	process->ops->launch(process->arg);
	return LANE_STARTED;
}

/* Give each lane one turn. Returns true if a process was started. */
static bool serve_lanes(struct process_pool *pool)
{
	QUEUE_EACH (struct lane, lane, &pool->lanes, link) {
		enum lane_outcome outcome;

		if (queue_empty(&lane->waiting)) {
			queue_remove(&lane->link);
			free(lane);
			continue;
		}
		outcome = serve_lane(pool, lane);
		if (outcome == LANE_AWAITS_EXITS)
			return false; /* later lanes must not take the memory that it freed */
		if (outcome == LANE_STARTED) {
			queue_remove(&lane->link);
			queue_push(&pool->lanes, &lane->link);
			return true;
		}
	}
	return false;
}

static void update_monitor_rate(const struct process_pool *pool)
{
	enum process_monitor_rate rate = PROCESS_MONITOR_FAST;

	if (queue_empty(&pool->lanes) && !pool->has_condemned)
		rate = queue_empty(&pool->running) && queue_empty(&pool->exiting)
		           ? PROCESS_MONITOR_OFF
		           : PROCESS_MONITOR_NORMAL;
	if (pool->monitor != NULL)
		process_monitor_set_rate(pool->monitor, rate);
}

static void on_wakeup(struct timer_queue_entry *entry)
{
	process_pool_tick(CONTAINER_OF(entry, struct process_pool, wakeup));
}

static void wake(struct process_pool *pool)
{
	if (!queue_empty(&pool->lanes) && queue_empty(&pool->wakeup.link))
		timer_queue_add(pool->timers, &pool->wakeup);
}

/* Act on what the monitor has seen of a fork bomb, without waiting for its report. */
static void stop_runaway(struct process_pool *pool)
{
	char reason[UPSTREAM_REASON_MAX] = "killed because ";
	enum process_resource resource;
	const pid_t group = process_monitor_take_runaway(pool->monitor, &resource);
	const struct pool_process *process = process_of(quotas_find_group(&pool->holders, group));

	quotas_keep_demoted(&pool->holders, process_monitor_take_demoted(pool->monitor));
	if (process == NULL)
		return;
	(void)kill(-group, SIGKILL);
	quotas_describe_excess(&pool->quotas, resource, reason + strlen(reason), CAUSE_MAX);
	if (process->arg != NULL)
		process->ops->stop(process->arg, POOL_STOP_FAILED, reason);
}

/* Spawning takes about a millisecond, so the loop serves connections between two starts. */
void process_pool_tick(struct process_pool *pool)
{
	if (pool->monitor != NULL)
		stop_runaway(pool);
	if (serve_lanes(pool))
		wake(pool);
	update_monitor_rate(pool);
}

static struct lane *get_or_create_lane(struct process_pool *pool, const struct lane *request)
{
	struct lane *lane;

	QUEUE_EACH (struct lane, existing, &pool->lanes, link) {
		if (existing->upstream == request->upstream && !queue_empty(&existing->waiting) &&
		    existing->principal == request->principal &&
		    existing->established == request->established)
			return existing;
	}
	lane = xmalloc(sizeof *lane);
	*lane = *request;
	queue_init(&lane->waiting);
	queue_push(&pool->lanes, &lane->link);
	return lane;
}

static bool can_start_now(const struct process_pool *pool, const struct lane *request)
{
	struct usage usage;

	if (!queue_empty(&pool->lanes) || request->upstream->installing)
		return false;
	usage = measure_usage(pool, request);
	return has_start_slot(pool, &usage) && find_limit(pool, request, &usage) == LIMIT_NONE &&
	       !awaits_exits(pool, request->upstream, &usage);
}

static bool attach_to_loop(struct process_pool *pool)
{
	struct uv_loop_s *loop = pool->set->loop;

	if (pool->timers == NULL)
		pool->timers = timer_queue_open(loop, WAKEUP_DELAY_MS);
	return pool->monitor != NULL ||
	       process_monitor_open(loop, &pool->host, &pool->quotas, on_report, pool,
	                            &pool->monitor) == ST_OK;
}

enum status process_pool_request(struct upstream *up, const char *principal_name,
                                 const struct pool_process_ops *ops, void *arg,
                                 struct pool_process **ret)
{
	struct process_pool *pool = up->set->processes;
	struct principal *principal = principal_ref(pool, principal_name);
	struct pool_process *process = xcalloc(1, sizeof *process);
	struct lane request = {
	    .upstream = up, .principal = principal, .unblocked_ms = upstream_set_now_ms(pool->set)};
	struct lane *lane;

	if (!attach_to_loop(pool)) {
		free(process);
		principal_unref(principal);
		return ST_NOMEM;
	}
	*process = (struct pool_process){.upstream = up,
	                                 .ops = ops,
	                                 .arg = arg,
	                                 .principal = principal,
	                                 .is_installer = ops->activity == NULL,
	                                 .since_ms = request.unblocked_ms};
	queue_init(&process->link);
	queue_init(&process->holder.link);
	request.established = is_established(process);
	if (process->is_installer || can_start_now(pool, &request)) {
		admit(pool, process);
		*ret = process;
		return ST_OK;
	}
	lane = get_or_create_lane(pool, &request);
	process->queued = true;
	process->visible_from = process_monitor_next_sequence(pool->monitor);
	queue_push(&lane->waiting, &process->link);
	wake(pool);
	*ret = process;
	return ST_AGAIN;
}

void process_pool_spawned(struct pool_process *process, pid_t pid)
{
	struct process_pool *pool = process->upstream->set->processes;

	process->pid = pid;
	attach_quotas(process);
	process->visible_from = process_monitor_next_sequence(pool->monitor);
	update_monitor_rate(pool);
}

void process_pool_release(struct pool_process *process)
{
	struct process_pool *pool;

	if (process == NULL)
		return;
	pool = process->upstream->set->processes;
	quota_holder_clear(&process->holder);
	process->memory_at_release = process->memory;
	process->arg = NULL;
	queue_remove(&process->link);
	if (process->pid != 0)
		queue_push(&pool->exiting, &process->link);
	else
		free_process(process);
	wake(pool);
}

bool process_pool_transfer(struct pool_process *process, const char *principal_name)
{
	struct process_pool *pool = process->upstream->set->processes;
	struct principal *principal;
	struct lane request;
	struct usage usage;

	if (process->queued)
		return false;
	principal = principal_ref(pool, principal_name);
	request = (struct lane){.upstream = process->upstream, .principal = principal};
	usage = measure_usage(pool, &request);
	if (usage.principal >= pool->limits.principal_processes ||
	    find_share_limit(pool, &request, &usage) != LIMIT_NONE) {
		principal_unref(principal);
		return false;
	}
	principal_unref(process->principal);
	process->principal = principal;
	attach_quotas(process);
	process->settled = false;
	return true;
}

void process_pool_notify(struct pool_process *process)
{
	struct process_pool *pool = process->upstream->set->processes;
	const struct process_activity activity = activity_of(process);

	if (!activity.ready)
		return;
	if (process->settles_from == 0 && activity.has_state)
		process->settles_from = process_monitor_next_sequence(pool->monitor);
	wake(pool);
}

/* --- Memory enforcement ---------------------------------------------------------------------- */

/* Return the memory of the running processes of up, or of all upstreams if up is NULL. */
static uint64_t running_memory(const struct process_pool *pool, const struct upstream *up)
{
	uint64_t memory = 0;

	QUEUE_EACH (struct pool_process, process, &pool->running, link) {
		if (up == NULL || process->upstream == up)
			memory += process->memory;
	}
	return memory;
}

/* Forget the processes that have exited, and return the memory of those that have not. /proc stops
 * showing a process's memory before the kernel has freed it, so the figure never decreases. */
static uint64_t update_exiting(struct process_pool *pool, const struct process_report *report)
{
	uint64_t memory = 0;

	QUEUE_EACH (struct pool_process, process, &pool->exiting, link) {
		const struct process_tree tree = process_report_find(report, process->pid);
		bool exists = report->sequence < process->visible_from;

		for (size_t i = 0; i < tree.n; i++)
			exists = exists || tree.samples[i].pid == process->pid;
		if (exists) {
			process->memory =
			    tree.memory > process->memory ? tree.memory : process->memory;
			memory += process->memory;
			quota_holder_update(&process->holder, &tree, false);
		} else {
			free_process(process);
		}
	}
	return memory;
}

static void update_running(struct process_pool *pool, const struct process_report *report)
{
	for (struct queue *pos = pool->running.next; pos != &pool->running; pos = pos->next) {
		struct pool_process *process = process_at(pos);
		const struct process_tree tree = process_report_find(report, process->pid);
		const struct process_activity activity = activity_of(process);

		if (report->sequence < process->visible_from)
			continue;
		process->memory = tree.memory;
		quota_holder_update(&process->holder, &tree,
		                    process->upstream->config->sandbox != NULL);
		process->busy = tree.busy;
		if (!tree.blocked || process->unblocked_ms == 0)
			process->unblocked_ms = upstream_set_now_ms(pool->set);
		process->settled =
		    (process->settles_from != 0 && report->sequence >= process->settles_from) ||
		    (activity.ready && !activity.has_client);
	}
}

/* Expect a new process to be as large as the average one that has served a call. Ready processes
 * that have not can only raise the estimate, as many servers allocate on their first call. */
static void update_estimate(const struct process_pool *pool, struct upstream *up)
{
	uint64_t sum[2] = {0};
	unsigned n[2] = {0};

	QUEUE_EACH (const struct pool_process, process, &pool->running, link) {
		const bool served = process->settled && process->settles_from != 0;

		if (process->upstream != up || !activity_of(process).ready ||
		    process->is_installer || process->memory == 0)
			continue;
		if (!served && process->busy && process->memory < expected_memory(up))
			continue;
		sum[served] += process->memory;
		n[served]++;
	}
	if (n[true] > 0)
		up->account->estimate = sum[true] / n[true];
	if (n[false] > 0 && sum[false] / n[false] > up->account->estimate)
		up->account->estimate = sum[false] / n[false];
}

/* Return the process to kill when eviction is not enough: the largest busy newcomer, unless an idle
 * or established process is so large that it must be the cause. */
static struct pool_process *find_largest(const struct process_pool *pool)
{
	struct pool_process *newcomer = NULL;
	struct pool_process *largest = NULL;

	QUEUE_EACH (struct pool_process, process, &pool->running, link) {
		const bool is_busy_newcomer = process->memory > 0 && !is_established(process) &&
		                              activity_of(process).has_calls;

		if (largest == NULL || process->memory >= largest->memory)
			largest = process;
		if (is_busy_newcomer && (newcomer == NULL || process->memory >= newcomer->memory))
			newcomer = process;
	}
	if (newcomer == NULL || (largest->memory > OUTLIER_FACTOR * newcomer->memory &&
	                         largest->memory > pool->memory_limit / OUTLIER_FACTOR))
		return largest;
	return newcomer;
}

static uint64_t free_reserve(const struct process_pool *pool)
{
	return MIN(pool->host.memory / 8, FREE_RESERVE_MAX);
}

/* Within the budget, the shortage may be someone else's brief peak, which does not justify killing
 * a small process. */
static bool may_kill(const struct process_pool *pool, const struct pool_process *process,
                     uint64_t used)
{
	return used > pool->limits.memory || process->memory >= free_reserve(pool) ||
	       upstream_set_now_ms(pool->set) - pool->within_limit_ms >= SHORTAGE_GRACE_MS;
}

/* circumstances follows the word "killed" in the message. */
static void kill_process(struct pool_process *process, const struct process_report *report,
                         const char *circumstances, const char *limit_text)
{
	const struct process_tree tree = process_report_find(report, process->pid);
	const struct process_activity activity = activity_of(process);
	char reason[UPSTREAM_REASON_MAX];

	process_tree_kill(&tree);
	(void)snprintf(reason, sizeof reason, "killed%s because %s", circumstances, limit_text);
	/* The start did not fail by itself, so it needs neither a backoff delay nor a probe. */
	process->ops->stop(process->arg,
	                   !activity.ready && activity.has_client ? POOL_STOP_INTERRUPTED
	                                                          : POOL_STOP_FAILED,
	                   reason);
}

static void kill_for_memory(struct pool_process *process, const struct process_report *report,
                            const char *limit_text)
{
	char usage[64];

	process->upstream->account->memory_kills++;
	(void)snprintf(usage, sizeof usage, " while using %" PRIu64 " MiB,", process->memory >> 20);
	kill_process(process, report, usage, limit_text);
}

/* Stop a process of a user or installer that has more than half of the budget, so that nobody else
 * has to make room. If the host is short of memory within the budget, the cause may be in buffers
 * that cannot be measured. Returns false if there is no such user, or if a spare can be evicted
 * first. */
static bool stop_memory_hog(struct process_pool *pool, const struct process_report *report,
                            uint64_t used, const struct pool_process *next_victim)
{
	const unsigned what =
	    used > pool->limits.memory ? MEASURE_MEMORY : MEASURE_MEMORY_AND_BUFFERS;
	struct pool_process *hog =
	    process_of(quotas_find_hog(&pool->holders, what, pool->limits.memory / 2));
	struct pool_process *idle;
	char limit_text[128];

	if (hog == NULL || (hog->holder.user == NULL && !hog->is_installer))
		return false;
	if (next_victim != NULL && !activity_of(next_victim).has_client)
		return false;
	describe_limit(hog->upstream, LIMIT_MEMORY, limit_text, sizeof limit_text);
	idle = hog->memory > pool->memory_limit
	           ? NULL
	           : eviction_find_victim(pool, &(struct lane){.principal = hog->principal},
	                                  LIMIT_MEMORY_SHARE);
	if (idle != NULL)
		evict(pool, idle, limit_text);
	else
		kill_for_memory(hog, report, limit_text);
	return true;
}

/* Returns false if no trial has a process that uses memory. */
static bool kill_trial_process(struct process_pool *pool, const struct process_report *report)
{
	char limit_text[128];

	QUEUE_EACH (struct pool_process, process, &pool->running, link) {
		if (!is_on_trial(process->upstream) || process->memory == 0)
			continue;
		describe_limit(process->upstream, LIMIT_MEMORY, limit_text, sizeof limit_text);
		kill_for_memory(process, report, limit_text);
		return true;
	}
	return false;
}

/* Stop processes until the rest fit. Each iteration removes one that has been measured. */
static void enforce_memory_limit(struct process_pool *pool, const struct process_report *report)
{
	static const struct lane anyone;
	char limit_text[128];
	uint64_t used;

	while ((used = running_memory(pool, NULL)) > pool->memory_limit) {
		struct pool_process *largest = find_largest(pool);
		struct pool_process *idle = largest->memory > pool->memory_limit
		                                ? NULL
		                                : eviction_find_victim(pool, &anyone, LIMIT_MEMORY);

		if (kill_trial_process(pool, report) || stop_memory_hog(pool, report, used, idle))
			continue;
		describe_limit(largest->upstream, LIMIT_MEMORY, limit_text, sizeof limit_text);
		if (idle != NULL)
			evict(pool, idle, limit_text);
		else if (largest->memory > 0 && may_kill(pool, largest, used))
			kill_for_memory(largest, report, limit_text);
		else
			return;
	}
	pool->within_limit_ms = upstream_set_now_ms(pool->set);
}

/* A hung file system blocks a starting process without an error, for example when the sandbox
 * creates its home directory. The start fails if its calls can run on another node instead. Without
 * one it continues, because the disk may only be slow. Returns true if a start has failed. */
static bool abandon_blocked_start(struct process_pool *pool, const struct process_report *report)
{
	const struct upstream_set_ops *ops = &pool->set->ops;
	const int64_t now_ms = upstream_set_now_ms(pool->set);

	for (struct queue *pos = pool->running.next; pos != &pool->running; pos = pos->next) {
		const struct pool_process *process = process_at(pos);
		const struct process_tree tree = process_report_find(report, process->pid);
		const struct process_activity activity = activity_of(process);

		if (activity.ready || process->unblocked_ms == 0 ||
		    now_ms - process->unblocked_ms < POOL_SLOW_START_MS)
			continue;
		pool->blocked_until_ms = now_ms + FULL_AFTER_BLOCKED_START_MS;
		if (!activity.has_calls || ops->has_better_node == NULL ||
		    !ops->has_better_node(ops->arg, &process->upstream->provider))
			continue;
		process_tree_kill(&tree);
		process->ops->stop(process->arg, POOL_STOP_FAILED,
		                   "the process is blocked by a file system that does not respond; "
		                   "check upstream_home_dir and the upstream's own directories");
		return true;
	}
	return false;
}

/* --- Other quotas ---------------------------------------------------------------------------- */

uint64_t process_pool_tasks_max(const struct process_pool *pool)
{
	return quotas_all_tasks(&pool->host);
}

static struct pool_process *find_condemned(const struct process_pool *pool)
{
	QUEUE_EACH (struct pool_process, process, &pool->running, link) {
		if (process->condemned_for[0] != '\0')
			return process;
	}
	return NULL;
}

/* A stopping process loses its grace period if its user exceeds a quota, or if it grows during a
 * shortage. Its usage is then cleared, because it is no reason to kill a running process. */
static void enforce_on_exiting(struct process_pool *pool, const struct process_report *report,
                               bool is_memory_short)
{
	QUEUE_EACH (struct pool_process, process, &pool->exiting, link) {
		const struct process_tree tree = process_report_find(report, process->pid);

		if ((is_memory_short &&
		     tree.memory > process->memory_at_release + EXIT_GROWTH_MAX) ||
		    quota_holder_is_in_excess(&process->holder, &pool->holders, &pool->quotas))
			process_tree_kill(&tree);
	}
	QUEUE_EACH (struct pool_process, process, &pool->exiting, link)
		quota_holder_clear(&process->holder);
}

static void enforce_quotas(struct process_pool *pool, const struct process_report *report)
{
	enum process_resource resource;
	struct quota_holder *holder;
	struct pool_process *process;
	char cause[CAUSE_MAX];

	while ((holder = quotas_find_excess(&pool->holders, &pool->quotas, &resource)) != NULL) {
		quotas_describe_excess(&pool->quotas, resource, cause, sizeof cause);
		kill_process(process_of(holder), report, "", cause);
	}
	while ((process = find_condemned(pool)) != NULL)
		kill_process(process, report, "", process->condemned_for);
	pool->has_condemned = false;
}

void process_pool_condemn(struct process_pool *pool,
                          bool (*matches)(const void *arg, const struct upstream *up,
                                          const char *principal),
                          const void *arg, const char *cause)
{
	QUEUE_EACH (struct pool_process, process, &pool->running, link) {
		if (!matches(arg, process->upstream, process->principal->name))
			continue;
		(void)snprintf(process->condemned_for, sizeof process->condemned_for, "%s", cause);
		pool->has_condemned = true;
	}
	update_monitor_rate(pool);
}

/* --- Reports --------------------------------------------------------------------------------- */

static void on_report(void *arg, const struct process_report *report)
{
	struct process_pool *pool = arg;
	const struct queue *upstreams = &pool->set->upstreams;
	const uint64_t exiting = update_exiting(pool, report);
	uint64_t obtainable = report->free_memory + exiting;

	pool->sequence = report->sequence;
	update_running(pool, report);
	QUEUE_EACH (struct upstream, upstream, upstreams, link)
		update_estimate(pool, upstream);
	obtainable += running_memory(pool, NULL);
	obtainable -= MIN(obtainable, free_reserve(pool));
	pool->memory_limit = MIN(pool->limits.memory, obtainable);
	quotas_demote_crowds(&pool->holders, &pool->quotas);
	enforce_on_exiting(pool, report, running_memory(pool, NULL) + exiting > pool->memory_limit);
	enforce_quotas(pool, report);
	enforce_memory_limit(pool, report);
	while (abandon_blocked_start(pool, report))
		continue;
	process_pool_tick(pool);
}

/* --- Status ---------------------------------------------------------------------------------- */

/* Return the number of queued requests for up, and add all queued requests to *u. */
static unsigned add_queued(const struct process_pool *pool, const struct upstream *up,
                           struct usage *usage)
{
	unsigned n = 0;

	QUEUE_EACH (const struct lane, lane, &pool->lanes, link) {
		for (struct queue *at = lane->waiting.next; at != &lane->waiting; at = at->next) {
			n += lane->upstream == up;
			usage->node++;
			usage->memory += expected_memory(lane->upstream);
		}
	}
	usage->upstream += n;
	return n;
}

enum upstream_capacity process_pool_capacity(const struct upstream *up)
{
	const struct process_pool *pool = up->set->processes;
	const struct lane request = {.upstream = up};
	struct usage usage = measure_usage(pool, &request);
	const unsigned queued = add_queued(pool, up, &usage);
	const enum limit limit = find_limit(pool, &request, &usage);
	const int64_t now_ms = upstream_set_now_ms(pool->set);

	if (now_ms < up->account->full_until_ms || now_ms < pool->blocked_until_ms)
		return UPSTREAM_NO_ROOM;
	if (limit == LIMIT_NONE)
		return UPSTREAM_HAS_ROOM;
	return queued == 0 && eviction_find_victim(pool, &request, limit) != NULL
	           ? UPSTREAM_WOULD_EVICT
	           : UPSTREAM_NO_ROOM;
}

void process_pool_get_stats(const struct upstream *up, struct upstream_stats *stats)
{
	const struct process_pool *pool = up->set->processes;

	stats->stdio = up->config->url == NULL;
	stats->queued = add_queued(pool, up, &(struct usage){0});
	stats->memory = running_memory(pool, up);
	stats->processes_max =
	    upstream_config_is_shared(up->config) ? 1 : up->config->processes_max;
	stats->evictions = up->account->evictions;
	stats->memory_kills = up->account->memory_kills;
	stats->rejections = up->account->rejections;
	stats->node_processes_max = pool->limits.processes;
	stats->node_memory_max = pool->limits.memory;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

struct pool_account *pool_account_new(void)
{
	return xcalloc(1, sizeof(struct pool_account));
}

void pool_account_count_memory_kill(struct pool_account *account)
{
	account->memory_kills++;
}

struct process_pool *process_pool_new(struct upstream_set *set,
                                      const struct upstream_limits *limits)
{
	struct process_pool *pool = xcalloc(1, sizeof *pool);

	pool->set = set;
	host_limits_read("", &pool->host);
	pool->limits = limits_for_host(limits, &pool->host);
	pool->quotas = quotas_for_host(&pool->host);
	pool->memory_limit = pool->limits.memory;
	pool->wakeup.on_expire = on_wakeup;
	queue_init(&pool->wakeup.link);
	queue_init(&pool->running);
	queue_init(&pool->exiting);
	queue_init(&pool->lanes);
	queue_init(&pool->principals);
	queue_init(&pool->holders);
	return pool;
}

void process_pool_close(struct process_pool *pool)
{
	process_monitor_close(pool->monitor);
	pool->monitor = NULL;
	timer_queue_close(pool->timers);
	pool->timers = NULL;
}

void process_pool_free(struct process_pool *pool)
{
	if (pool == NULL)
		return;
	QUEUE_EACH (struct pool_process, process, &pool->exiting, link)
		free_process(process);
	QUEUE_EACH (struct lane, lane, &pool->lanes, link)
		free(lane);
	free(pool);
}
