/* The cgroups in which the kernel enforces the memory, task and CPU shares of sandboxed processes,
 * if a cgroup v2 subtree has been delegated to the node. See
 * doc/internals/decisions/0033-cgroups.md.
 *
 *   DELEGATED/node                 the node, and its children that have no sandbox
 *   DELEGATED/upstreams/OWNER      the shares of a user, shared upstream or installer
 *   DELEGATED/upstreams/OWNER/PID  one launcher and its descendants, which are killed together
 *
 * Each launcher creates and joins its own (upstream/sandbox/cgroup.h), and a thread of the node
 * removes them. The state belongs to the whole process. It does not change after
 * cgroup_tree_setup(), so any thread can call the other functions. */
#ifndef UPSTREAM_PROCESS_CGROUP_TREE_H
#define UPSTREAM_PROCESS_CGROUP_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* How OWNER begins for a user. */
#define CGROUP_USER_PREFIX "user-"

/* What each OWNER gets. */
struct cgroup_shares {
	const char *parent; /* the directory DELEGATED/upstreams */
	uint64_t memory;    /* bytes */
	uint64_t tasks;     /* processes and threads */
};

/* Create the tree and move this process into it. A cgroup that is not delegated is left untouched.
 * memory_budget is upstream_memory_max in bytes, or 0 for its default. Call once, before starting
 * any child. Returns false if limits can only be sampled; cgroup_tree_problem() then says why. */
bool cgroup_tree_setup(uint64_t memory_budget);

/* Return the static shares, or NULL if there is no tree. */
const struct cgroup_shares *cgroup_tree_shares(void);
/* Return static words that complete "limits are sampled because", or "" if there is a tree. */
const char *cgroup_tree_problem(void);

/* If the kernel killed the processes of a launcher for lack of memory, write a message that begins
 * with "killed" to ret and return true. Call from the launcher's on_exit() callback. */
bool cgroup_tree_describe_kill(pid_t launcher, char *ret, size_t cap);

#endif
