#include "upstream/sandbox/cgroup.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/text.h"
#include "upstream/sandbox/policy.h"

enum { CREATE_ATTEMPTS = 3 };

static int refusal_fd = -1;
static uint64_t task_quota;

/* --- Control files --------------------------------------------------------------------------- */

static int open_control_file(const char *dir, const char *name, int flags)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/%s", dir, name);
	return open(path, flags | O_CLOEXEC);
}

bool cgroup_write(const char *dir, const char *name, const char *text)
{
	const int fd = open_control_file(dir, name, O_WRONLY);
	const bool written = fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text);

	if (fd >= 0)
		(void)close(fd);
	return written;
}

bool cgroup_write_number(const char *dir, const char *name, uint64_t value)
{
	char text[32];

	(void)snprintf(text, sizeof text, "%" PRIu64, value);
	return cgroup_write(dir, name, text);
}

uint64_t cgroup_read_number(const char *dir, const char *name, const char *key)
{
	const int fd = open_control_file(dir, name, O_RDONLY);
	char text[4096] = "";
	char *rest = text;

	if (fd < 0)
		return 0;
	(void)!read(fd, text, sizeof text - 1);
	(void)close(fd);
	while (rest != NULL) {
		const char *line = strsep(&rest, "\n");

		if (text_starts_with(line, key))
			return strtoull(line + strlen(key), NULL, 10);
	}
	return 0;
}

/* --- Joining --------------------------------------------------------------------------------- */

/* The node may remove the owner's cgroup at any time until it has a child. */
static bool create_cgroups(const char *owner, const char *own)
{
	const mode_t mode = S_IRWXU | S_IRGRP | S_IXGRP;

	(void)rmdir(own); /* of an earlier launcher with this process ID */
	for (unsigned i = 0; i < CREATE_ATTEMPTS; i++) {
		if ((mkdir(owner, mode) == 0 || errno == EEXIST) && mkdir(own, mode) == 0)
			return true;
	}
	return false;
}

/* The one task beyond the quota makes the node stop a fork bomb, which would otherwise keep its
 * share for good. The memory limit is repeated because runtimes size their heaps by that of their
 * own cgroup. */
static bool set_cgroup_limits(const struct sandbox_policy *policy, const char *own)
{
	return cgroup_write_number(policy->cgroup, "memory.max", policy->cgroup_memory) &&
	       cgroup_write_number(policy->cgroup, "pids.max", policy->cgroup_tasks + 1) &&
	       cgroup_write(policy->cgroup, "cgroup.subtree_control", "+memory") &&
	       cgroup_write_number(own, "memory.max", policy->cgroup_memory) &&
	       cgroup_write(own, "memory.oom.group", "1");
}

bool cgroup_join(const struct sandbox_policy *policy)
{
	char own[PATH_MAX];
	char events[64];

	if (policy->cgroup == NULL)
		return true;
	(void)snprintf(own, sizeof own, "%s/%ld", policy->cgroup, (long)getpid());
	if (!create_cgroups(policy->cgroup, own) || !set_cgroup_limits(policy, own) ||
	    !cgroup_write(own, "cgroup.procs", "0"))
		return false;
	task_quota = policy->cgroup_tasks;
	refusal_fd = open_control_file(policy->cgroup, "pids.events", O_RDONLY);
	if (refusal_fd >= 0) /* poll() reports the changes since the last read */
		(void)!read(refusal_fd, events, sizeof events);
	return true;
}

int cgroup_refusal_fd(void)
{
	return refusal_fd;
}

void cgroup_report_refusal(void)
{
	(void)dprintf(STDERR_FILENO,
	              SANDBOX_DENIAL
	              "a new process or thread: each user can have %" PRIu64
	              ", and all together twice as many; to allow more, raise TasksMax\n",
	              task_quota);
}
