#include "upstream/process/eviction.h"

#include <assert.h>

/* Why a process may be evicted. Within one principal, earlier classes go first. */
enum victim_class {
	VICTIM_SPARE,       /* serves no client */
	VICTIM_NEW,         /* its session is not established */
	VICTIM_ESTABLISHED, /* its session is established, but no longer spared */
	VICTIM_STUCK,       /* slow to start; its calls have not run */
	VICTIM_FAIR_SHARE,  /* would be spared, but its principal has more than the requester */
	VICTIM_NONE,
};

static bool counts_toward(const struct pool_process *process, const struct lane *request,
                          enum limit limit)
{
	if ((limit == LIMIT_UPSTREAM || limit == LIMIT_UPSTREAM_SHARE) &&
	    process->upstream != request->upstream)
		return false;
	return limit < LIMIT_PRINCIPAL || process->principal == request->principal;
}

static uint64_t weight_of(const struct pool_process *process, enum limit limit)
{
	return is_memory_limit(limit) ? charged_memory(process) : 1;
}

static void weigh_principals(const struct process_pool *pool, const struct lane *request,
                             enum limit limit)
{
	QUEUE_EACH (struct principal, principal, &pool->principals, link) {
		principal->processes = 0;
		principal->weight = 0;
	}
	QUEUE_EACH (const struct pool_process, process, &pool->running, link) {
		if (!counts_toward(process, request, limit))
			continue;
		process->principal->processes++;
		process->principal->weight += weight_of(process, limit);
		process->principal->senior_room =
		    (limit == LIMIT_MEMORY ? pool->memory_limit : process->principal->weight) / 2;
	}
}

/* Classify a client's idle instance. Sessions that predate a flood cannot be told apart from its
 * first members, so each principal's oldest processes (senior) are spared along with the
 * established ones, up to half of the capacity. Newcomers compete for the rest. */
static enum victim_class classify_idle(const struct pool_process *process,
                                       const struct lane *request, bool recent, bool senior)
{
	const struct principal *requester = request->principal;
	const bool established = is_established(process);
	const bool is_other_principal = requester != NULL && requester != process->principal;
	const bool is_spared = senior || (established && !request->established);
	const enum victim_class ordinary_class = established ? VICTIM_ESTABLISHED : VICTIM_NEW;
	const uint64_t owner_weight = process->principal->weight;
	const uint64_t average_weight = owner_weight / process->principal->processes;

	if (!recent)
		return ordinary_class;
	if (is_other_principal && owner_weight <= requester->weight)
		return VICTIM_NONE;
	if (!is_spared)
		return ordinary_class;
	/* A spared process gives way only to another named principal. The margin of one process
	 * keeps the two from evicting each other in turn. */
	if (!is_other_principal || requester->name[0] == '\0')
		return VICTIM_NONE;
	return owner_weight > requester->weight + average_weight ? VICTIM_FAIR_SHARE : VICTIM_NONE;
}

/* Call for the processes in start order, after weigh_principals(). */
static enum victim_class classify(const struct pool_process *process, const struct lane *request,
                                  enum limit limit, int64_t now_ms)
{
	const struct process_activity activity = activity_of(process);
	const bool recent = now_ms - activity.last_used_ms < POOL_RECENT_MS;
	const bool senior = recent && weight_of(process, limit) <= process->principal->senior_room;

	if (senior)
		process->principal->senior_room -= weight_of(process, limit);
	if (upstream_config_is_shared(process->upstream->config) || activity.pinned)
		return VICTIM_NONE;
	if (is_on_trial(process->upstream) ||
	    (is_on_trial(request->upstream) && activity.has_client))
		return VICTIM_NONE;
	if (!activity.ready) {
		const bool is_slow = now_ms - process->since_ms >= POOL_SLOW_START_MS;
		const bool blocks_other_upstream =
		    request->upstream != NULL && request->upstream != process->upstream;

		return activity.has_client && is_slow && blocks_other_upstream ? VICTIM_STUCK
		                                                               : VICTIM_NONE;
	}
	if (activity.has_calls)
		return VICTIM_NONE;
	if (!activity.has_client) /* it would be restarted at once if its lists were still needed */
		return process->upstream->lists_fetched ? VICTIM_SPARE : VICTIM_NONE;
	/* Without a request, the alternative is to kill a process rather than to wait. */
	if (request->upstream != NULL && now_ms - activity.last_used_ms < POOL_IDLE_MIN_MS)
		return VICTIM_NONE;
	assert(process->principal != NULL);
	return classify_idle(process, request, recent, senior);
}

static bool is_better_victim(const struct pool_process *candidate,
                             enum victim_class candidate_class, const struct pool_process *best,
                             enum victim_class best_class)
{
	if (candidate_class != VICTIM_SPARE && best_class != VICTIM_SPARE &&
	    candidate->principal->weight != best->principal->weight)
		return candidate->principal->weight > best->principal->weight;
	if (candidate_class != best_class)
		return candidate_class < best_class;
	return activity_of(candidate).last_used_ms < activity_of(best).last_used_ms;
}

struct pool_process *eviction_find_victim(const struct process_pool *pool,
                                          const struct lane *request, enum limit limit)
{
	const int64_t now_ms = upstream_set_now_ms(pool->set);
	enum victim_class best_class = VICTIM_NONE;
	struct pool_process *best = NULL;

	weigh_principals(pool, request, limit);
	QUEUE_EACH (struct pool_process, process, &pool->running, link) {
		const enum victim_class class = counts_toward(process, request, limit)
		                                    ? classify(process, request, limit, now_ms)
		                                    : VICTIM_NONE;

		if (class != VICTIM_NONE &&
		    (best == NULL || is_better_victim(process, class, best, best_class))) {
			best = process;
			best_class = class;
		}
	}
	return best;
}
