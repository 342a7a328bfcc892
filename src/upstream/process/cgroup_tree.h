/* The cgroups in which the kernel enforces the memory, task and CPU shares of sandboxed processes,
 * if a cgroup v2 subtree has been delegated to the node.
 *
 *   DELEGATED/node                 the node, and its children that have no sandbox
 *   DELEGATED/upstreams/OWNER      the shares of a user, shared upstream or installer
 *   DELEGATED/upstreams/OWNER/PID  one launcher and its descendants, which are killed together
 *
 * Each launcher creates and joins its own (upstream/sandbox/cgroup.h), and a thread of the node
 * removes them. The state belongs to the whole process. It does not change after
 * cgroup_tree_setup(), so any thread can call the other functions.
 *
 * Sampling /proc cannot enforce a limit: it misses memory that no process has mapped, reacts after
 * a burst, and cannot divide CPU time. It still drives admission and eviction, and covers
 * descriptors, sockets and epoll watches, which have no controller. A user ID for each user would
 * need CAP_SETUID, and namespaces a weaker unit; neither limits memory or works in a restricted
 * pod.
 *
 * The node uses its cgroup if that is delegated, has the memory, pids and cpu controllers, and
 * holds no other process. Write access alone is not delegation. The node has ten times the CPU
 * weight of the upstreams, whose limits leave it memory and tasks, and allow no swap. Owners have
 * equal weights.
 *
 * An owner's memory quota is a fixed half of upstream_memory_max. If it could borrow more, the
 * limit of all upstreams would be reached first, and there the kernel kills the process with the
 * most resident memory, not the one that hides it. Shares overlap, so several hostile users can
 * still get another user's instance stopped.
 *
 * Changing cgroups takes a host-wide kernel lock, so no event loop does it. A launcher joins its
 * cgroup before it runs untrusted code, and exits if it cannot. Landlock never grants write access
 * to the hierarchy, and seccomp denies clone3, which could start a process in another cgroup. */
#ifndef UPSTREAM_PROCESS_CGROUP_TREE_H
#define UPSTREAM_PROCESS_CGROUP_TREE_H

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
