/* The memory, CPU and tasks that this process may use, taking control groups into account
 * (cgroups(7), versions 1 and 2). These functions read a few small files in /proc and /sys, and are
 * safe to call from any thread. */
#ifndef LIB_OS_HOST_LIMITS_H
#define LIB_OS_HOST_LIMITS_H

#include <stdint.h>

enum { HOST_PATH_MAX = 1024 }; /* bytes; a control group with a longer path is ignored */

/* Resource limits that this process shares with its children. */
struct host_limits {
	/* The smallest of physical memory and the limits of this process's control group and its
	 * visible ancestors, in bytes. Never 0. */
	uint64_t memory;
	/* Processes and threads: the smallest of pids.max, RLIMIT_NPROC and the kernel's limits. */
	uint64_t tasks;
	uint64_t files;         /* fs.file-max */
	uint64_t ports;         /* the size of net.ipv4.ip_local_port_range */
	uint64_t epoll_watches; /* fs.epoll.max_user_watches */
	unsigned host_cpus;     /* all that are online; at least 1 */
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

/* What all processes on the host use at one moment. A number that is unknown is 0. */
struct host_load {
	uint64_t tasks;    /* processes and threads */
	uint64_t runnable; /* those of them that run or wait for a CPU */
	uint64_t files;    /* open files */
};

/* Return the current load. root is as for host_limits_read(). */
struct host_load host_load_read(const char *root);

/* Return for how many microseconds the host's processors have been idle in total since it started,
 * or 0 if that is unknown. root is as for host_limits_read(). */
int64_t host_idle_us(const char *root);

/* Return the static name of a host-wide sysctl whose limit is reached or almost reached, or NULL.
 * root is as for host_limits_read(). */
const char *host_exhausted_limit(const char *root);

#endif
