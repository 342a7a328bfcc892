/* The memory, CPU and tasks that this process may use, taking control groups into account
 * (cgroups(7), versions 1 and 2). These functions read a few small files in /proc and /sys, and are
 * safe to call from any thread. */
#ifndef OS_HOST_LIMITS_H
#define OS_HOST_LIMITS_H

#include <stdbool.h>
#include <stdint.h>

enum { HOST_PATH_MAX = 1024 }; /* bytes; a control group with a longer path is ignored */

/* Resource limits that this process shares with its children. */
struct host_limits {
	/* The smallest of physical memory and the limits of this process's control group and its
	 * visible ancestors, in bytes. Never 0. */
	uint64_t memory;
	/* Processes and threads: the smallest of pids.max, RLIMIT_NPROC and the kernel's limits. */
	uint64_t tasks;
	unsigned cpus;    /* from the affinity mask and the CPU quota, rounded up; at least 1 */
	const char *root; /* as passed to host_limits_read() */
	/* Directory of the control group that imposes memory, or empty if none does. */
	char memory_cgroup[HOST_PATH_MAX];
	bool cgroup_v2; /* version of memory_cgroup */
};

/* Determine the limits. root is prepended to every path and must outlive *ret; it is "" except in
 * tests. Files that cannot be read impose no limit. */
void host_limits_read(const char *root, struct host_limits *ret);

/* Return the memory available to this node and its subprocesses, in bytes: the memory field of
 * struct host_limits. It is read on every call, so call it once at startup. */
uint64_t host_memory_limit(void);

/* Return how many more bytes can be allocated before the control group or the host runs out of
 * memory. Page cache that the kernel can reclaim counts as free, and swap space does not. */
uint64_t host_memory_free(const struct host_limits *limits);

/* Return the number of processes and threads on the host, or 0 if it is unknown. */
uint64_t host_task_count(void);

#endif
