/* The parser of the launcher's policy, whose format is described in sandbox.h. Performs no I/O. */
#ifndef UPSTREAM_SANDBOX_POLICY_H
#define UPSTREAM_SANDBOX_POLICY_H

#include <stdint.h>
#include <sys/types.h>

#include "upstream/sandbox/sandbox.h"

/* The items of a policy that occur at most once. Strings are borrowed from the environment. An
 * absent item is NULL or 0. */
struct sandbox_policy {
	char *const *environment; /* borrowed; read by sandbox_policy_next() */
	unsigned abi;             /* Landlock ABI version, at least 1 */
	uint64_t memory_max;      /* bytes */
	uint64_t tasks_max;       /* processes and threads of the node's user */
	const char *owner_id;     /* same format as home_id */
	int cluster_fd;           /* see cluster_file.h */
	const char *directory;    /* working directory */
	const char *homes;        /* parent of the home directories; never NULL */
	const char *home_id;      /* one path component, other than . and .. */
	const char *origin;
	uint64_t removal_ms;
	const char *server_name;
	const char *user_name;
	const char *package;
	const char *package_executable;
	const char *cgroup;     /* directory of the owner's cgroup */
	uint64_t cgroup_memory; /* bytes */
	uint64_t cgroup_tasks;  /* processes and threads */
};

/* Parse a NULL-terminated environment into *ret, ignoring the variables that are not items. Returns
 * NULL, or a static description of why the policy is invalid. */
const char *sandbox_policy_parse(char *const *environment, struct sandbox_policy *ret);

/* Return the next value of an item, borrowed from the environment, or NULL after the last one.
 * *position must initially be 0. */
char *sandbox_policy_next(const struct sandbox_policy *policy, enum sandbox_item item,
                          size_t *position);

#endif
