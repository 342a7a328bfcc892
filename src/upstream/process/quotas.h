/* What the processes of upstreams may use: the limits that delay a start, and each user's quotas of
 * the kernel resources that they share with the node ("Quotas" in doc/guides/sandbox.md). pool.h
 * enforces both.
 *
 * An instance that has no single user has quotas of its own, and so does each installation of a
 * package. The node keeps a reserve of tasks, ephemeral ports, queued signals and descriptors
 * in transit for itself, shares no pipe with a server, and can continue without epoll watches.
 *
 * Quotas that no cgroup enforces are sampled every second, and within 50 ms when usage grows
 * quickly. A process that keeps changing its ID can hide its descriptors for longer. Before
 * Linux 6.3, the node's DNS lookups can fail meanwhile. Without cgroups, the quotas leave the
 * node about a fifth of a CPU, and only resident pages and open memfd or /dev/shm files count
 * as memory. When the host runs short, users with many sockets or pipes are suspected too. A
 * busy server can delay the node's writes by a few seconds through the locks of directories and
 * of the file system's journal. */
#ifndef UPSTREAM_PROCESS_QUOTAS_H
#define UPSTREAM_PROCESS_QUOTAS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/queue.h"
#include "lib/os/process_monitor.h"
#include "upstream/core/options.h"

/* The limit that prevents a start. */
enum limit {
	LIMIT_NONE,
	LIMIT_UPSTREAM,
	LIMIT_NODE,
	LIMIT_MEMORY,
	/* The rest are limits of the requester's principal. */
	LIMIT_PRINCIPAL,
	LIMIT_UPSTREAM_SHARE,
	LIMIT_MEMORY_SHARE,
};

/* What can be added up for a user: an enum process_resource, or one of these, in bytes. */
enum { MEASURE_MEMORY = RESOURCE_COUNT, MEASURE_MEMORY_AND_BUFFERS, MEASURE_COUNT };

/* Identifies a user. It starts zeroed. */
struct quota_user {
	/* All of the user's trees have the lowest priority. Otherwise one could starve another that
	 * holds a kernel lock, and so keep the node waiting. */
	bool demoted;
	uint64_t total; /* scratch space */
};

/* A measured process tree, in a list of them. Its owner initializes link, and removes it from the
 * list before the user goes away. */
struct quota_holder {
	struct queue link;
	/* NULL for the principals that stand for many clients. Each of their trees has its own
	 * quotas. */
	struct quota_user *user;
	pid_t group;
	bool demoted;
	unsigned demotions; /* that were needed to keep it so */
	uint64_t usage[MEASURE_COUNT];
};

/* Return the configured limits, with those that are zero derived from the host. */
struct upstream_limits limits_for_host(const struct upstream_limits *configured,
                                       const struct host_limits *host);
/* Write the words that complete "because" for a limit that is reached. processes_max is the
 * upstream's, and memory_limit the bytes that the host currently leaves for all upstreams. */
void limit_describe(enum limit limit, const struct upstream_limits *limits, unsigned processes_max,
                    uint64_t memory_limit, char *ret, size_t cap);

/* Return each user's quotas on a host with these limits. */
struct process_resources quotas_for_host(const struct host_limits *host);
/* Return how many processes and threads may exist before upstreams cannot create more. The rest of
 * the host's limit is reserved for the node. */
uint64_t quotas_all_tasks(const struct host_limits *host);

/* Add the tree in process group `group` to holders, or move it to another user. */
void quota_holder_attach(struct quota_holder *holder, struct queue *holders, pid_t group,
                         struct quota_user *user);
/* Record a measurement. */
void quota_holder_update(struct quota_holder *holder, const struct process_tree *tree,
                         bool is_sandboxed);
/* Discard the measurement, so that the tree is not chosen to be killed before the next one. */
void quota_holder_clear(struct quota_holder *holder);
/* Return whether the user of one of the holders exceeds any quota. */
bool quota_holder_is_in_excess(const struct quota_holder *holder, const struct queue *holders,
                               const struct process_resources *quotas);
/* Return the newest tree in a process group, or NULL if there is none or group is 0. */
struct quota_holder *quotas_find_group(const struct queue *holders, pid_t group);
/* Return the largest tree of the user who has most of a measure, or NULL unless that exceeds max.
 */
struct quota_holder *quotas_find_hog(const struct queue *holders, unsigned measure, uint64_t max);
/* Return a tree to kill because its user exceeds the quota of *ret_resource, or NULL. */
struct quota_holder *quotas_find_excess(const struct queue *holders,
                                        const struct process_resources *quotas,
                                        enum process_resource *ret_resource);
/* Write the words that complete "killed because" for a result of that function or of
 * process_monitor_take_runaway(). */
void quotas_describe_excess(const struct process_resources *quotas, enum process_resource resource,
                            char *ret, size_t cap);
/* Demote the tree in a process group unless that is 0, and every thread of a demoted user or tree
 * that has a higher priority. Call about ten times per second. */
void quotas_keep_demoted(const struct queue *holders, pid_t group);
/* Demote the trees of each user whose threads make a crowd together. */
void quotas_demote_crowds(const struct queue *holders, const struct process_resources *quotas);

#endif
