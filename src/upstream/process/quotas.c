#include "upstream/process/quotas.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

enum {
	BUDGET_PERCENT = 60,    /* default share of the host's memory limit */
	TASK_RESERVE_MAX = 256, /* processes and threads that are kept free for the node itself */
	/* Bounds a fork bomb. The kernel also counts other containers with the same user ID, so
	 * this follows the size of the whole host. */
	TASKS_PER_CPU = 4096,
	/* At the lowest priority, this many leave each thread of the node a fifth of a CPU. */
	RUNNABLE_PER_CPU = 256,
	DEMOTIONS_MAX = 10, /* a tree that escapes more of them has exceeded that quota */
	/* These two keep a pass of the monitor below about 100 ms per user. */
	DESCRIPTORS_MAX = 32768,
	EPOLL_WATCHES_MAX = 65536,
};

static const struct {
	const char *name;
	const char *unit;
	const char *source;
} descriptions[RESOURCE_COUNT] = {
    [RESOURCE_TASKS] = {"task", "processes and threads",
                        "TasksMax, pids.max, RLIMIT_NPROC or the number of CPUs"},
    [RESOURCE_RUNNABLE] = {"CPU", "threads that run at once", "the number of CPUs"},
    [RESOURCE_DESCRIPTORS] = {"file", "open descriptors", "fs.file-max, up to a fixed maximum"},
    [RESOURCE_SOCKETS] = {"socket", "sockets", "net.ipv4.ip_local_port_range"},
    [RESOURCE_EPOLL_WATCHES] = {"epoll", "watches",
                                "fs.epoll.max_user_watches, up to a fixed maximum"},
};

/* --- Limits ---------------------------------------------------------------------------------- */

struct upstream_limits limits_for_host(const struct upstream_limits *configured,
                                       const struct host_limits *host)
{
	struct upstream_limits limits = *configured;

	if (limits.memory == 0)
		limits.memory = host->memory / 100 * BUDGET_PERCENT;
	if (limits.starts == 0)
		limits.starts = host->cpus;
	if (limits.processes == 0)
		limits.processes = UINT32_MAX;
	if (limits.principal_processes == 0)
		limits.principal_processes = UINT32_MAX;
	return limits;
}

static const char *shared_resource_name(enum limit limit)
{
	if (limit == LIMIT_PRINCIPAL)
		return "the node's processes";
	if (limit == LIMIT_UPSTREAM_SHARE)
		return "the upstream's maxProcesses";
	return "the memory for upstreams";
}

void limit_describe(enum limit limit, const struct upstream_limits *limits, unsigned processes_max,
                    uint64_t memory_limit, char *ret, size_t cap)
{
	if (limit == LIMIT_UPSTREAM)
		(void)snprintf(ret, cap,
		               "the upstream's process limit is reached (maxProcesses: %u)",
		               processes_max);
	else if (limit >= LIMIT_PRINCIPAL && limits->principal_processes == UINT32_MAX)
		(void)snprintf(ret, cap,
		               "the user has half of %s (upstream_principal_processes_max)",
		               shared_resource_name(limit));
	else if (limit == LIMIT_PRINCIPAL)
		(void)snprintf(ret, cap,
		               "the caller's process limit is reached "
		               "(upstream_principal_processes_max: %u)",
		               limits->principal_processes);
	else if (limit == LIMIT_NODE)
		(void)snprintf(ret, cap,
		               "the node's process limit is reached (upstream_processes_max: %u)",
		               limits->processes);
	else if (limit == LIMIT_MEMORY && memory_limit < limits->memory)
		(void)snprintf(ret, cap,
		               "the node is low on memory (%" PRIu64 " MiB left for upstreams)",
		               memory_limit >> 20);
	else if (limit == LIMIT_MEMORY)
		(void)snprintf(
		    ret, cap,
		    "the node's memory budget is exhausted (upstream_memory_max: %" PRIu64 " MiB)",
		    limits->memory >> 20);
	else
		(void)snprintf(ret, cap, "too many processes are waiting to start");
}

/* --- Quotas ---------------------------------------------------------------------------------- */

uint64_t quotas_all_tasks(const struct host_limits *host)
{
	return MIN(host->tasks - MIN(host->tasks / 4, TASK_RESERVE_MAX),
	           (uint64_t)TASKS_PER_CPU * host->host_cpus);
}

struct process_resources quotas_for_host(const struct host_limits *host)
{
	return (struct process_resources){{
	    [RESOURCE_TASKS] = quotas_all_tasks(host) / 2,
	    [RESOURCE_RUNNABLE] = (uint64_t)RUNNABLE_PER_CPU * host->cpus,
	    [RESOURCE_DESCRIPTORS] = MIN(host->files / 4, DESCRIPTORS_MAX),
	    [RESOURCE_SOCKETS] = host->ports / 4,
	    [RESOURCE_EPOLL_WATCHES] = MIN(host->epoll_watches / 2, EPOLL_WATCHES_MAX),
	}};
}

void quota_holder_update(struct quota_holder *holder, const struct process_tree *tree,
                         bool is_sandboxed)
{
	for (size_t i = 0; i < RESOURCE_COUNT; i++)
		holder->usage[i] = tree->resources.of[i];
	if (holder->demotions > DEMOTIONS_MAX)
		holder->usage[RESOURCE_RUNNABLE] = UINT32_MAX;
	if (!is_sandboxed) /* it may run setuid programs */
		holder->usage[RESOURCE_UNREADABLE] = 0;
	holder->usage[MEASURE_MEMORY] = tree->memory;
	holder->usage[MEASURE_MEMORY_AND_BUFFERS] = tree->memory + tree->buffers;
}

void quota_holder_clear(struct quota_holder *holder)
{
	memset(holder->usage, 0, sizeof holder->usage);
}

static struct quota_holder *holder_at(struct queue *link)
{
	return CONTAINER_OF(link, struct quota_holder, link);
}

static void add_up_users(const struct queue *holders, unsigned measure)
{
	QUEUE_EACH (struct quota_holder, holder, holders, link) {
		if (holder->user != NULL)
			holder->user->total = 0;
	}
	QUEUE_EACH (struct quota_holder, item, holders, link) {
		if (item->user != NULL)
			item->user->total += item->usage[measure];
	}
}

/* Call after add_up_users(). */
static uint64_t charged_to_user(const struct quota_holder *holder, unsigned measure)
{
	return holder->user != NULL ? holder->user->total : holder->usage[measure];
}

bool quota_holder_is_in_excess(const struct quota_holder *holder, const struct queue *holders,
                               const struct process_resources *quotas)
{
	for (unsigned resource = 0; resource < RESOURCE_COUNT; resource++) {
		add_up_users(holders, resource);
		if (charged_to_user(holder, resource) > quotas->of[resource])
			return true;
	}
	return false;
}

struct quota_holder *quotas_find_group(const struct queue *holders, pid_t group)
{
	for (struct queue *pos = holders->prev; group != 0 && pos != holders; pos = pos->prev) {
		if (holder_at(pos)->group == group)
			return holder_at(pos);
	}
	return NULL;
}

struct quota_holder *quotas_find_hog(const struct queue *holders, unsigned measure, uint64_t max)
{
	struct quota_holder *largest = NULL;
	uint64_t most = max;

	add_up_users(holders, measure);
	QUEUE_EACH (struct quota_holder, holder, holders, link) {
		const uint64_t charged = charged_to_user(holder, measure);

		if (charged > most || (charged == most && largest != NULL &&
		                       holder->usage[measure] > largest->usage[measure])) {
			largest = holder;
			most = charged;
		}
	}
	return largest;
}

struct quota_holder *quotas_find_excess(const struct queue *holders,
                                        const struct process_resources *quotas,
                                        enum process_resource *ret_resource)
{
	for (*ret_resource = 0; *ret_resource < RESOURCE_COUNT; ++*ret_resource) {
		struct quota_holder *hog =
		    quotas_find_hog(holders, *ret_resource, quotas->of[*ret_resource]);

		if (hog != NULL)
			return hog;
	}
	return NULL;
}

void quotas_describe_excess(const struct process_resources *quotas, enum process_resource resource,
                            char *ret, size_t cap)
{
	if (resource == RESOURCE_UNREADABLE)
		(void)snprintf(ret, cap,
		               "it runs a program without read permission, whose resources the "
		               "node cannot measure; make the program's file readable");
	else
		(void)snprintf(ret, cap,
		               "its user exceeded the %s quota of %" PRIu64
		               " %s, which follows from %s",
		               descriptions[resource].name, quotas->of[resource],
		               descriptions[resource].unit, descriptions[resource].source);
}

static void demote_holder(struct quota_holder *holder)
{
	if (holder->user != NULL)
		holder->user->demoted = true;
	holder->demoted = true;
	if (holder->group != 0)
		holder->demotions += process_group_demote(holder->group);
}

void quota_holder_attach(struct quota_holder *holder, struct queue *holders, pid_t group,
                         struct quota_user *user)
{
	queue_remove(&holder->link);
	queue_push(holders, &holder->link);
	holder->user = user;
	holder->group = group;
	if (user != NULL && user->demoted)
		demote_holder(holder);
}

void quotas_keep_demoted(const struct queue *holders, pid_t group)
{
	for (struct queue *pos = holders->next; pos != holders; pos = pos->next) {
		if (group != 0 && holder_at(pos)->group == group)
			demote_holder(holder_at(pos));
	}
	for (struct queue *pos = holders->next; pos != holders; pos = pos->next) {
		if (holder_at(pos)->demoted ||
		    (holder_at(pos)->user != NULL && holder_at(pos)->user->demoted))
			demote_holder(holder_at(pos));
	}
}

static void demote_above(const struct queue *holders, enum process_resource resource, uint64_t max)
{
	add_up_users(holders, resource);
	for (struct queue *pos = holders->next; pos != holders; pos = pos->next) {
		if (charged_to_user(holder_at(pos), resource) > max)
			demote_holder(holder_at(pos));
	}
}

void quotas_demote_crowds(const struct queue *holders, const struct process_resources *quotas)
{
	const struct process_resources crowd = process_crowd_size(quotas);

	demote_above(holders, RESOURCE_RUNNABLE, crowd.of[RESOURCE_RUNNABLE]);
	demote_above(holders, RESOURCE_TASKS, crowd.of[RESOURCE_TASKS]);
}
