#include "upstream/process/cgroup_tree.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "lib/base/text.h"
#include "lib/os/host_limits.h"
#include "lib/os/thread.h"
#include "upstream/process/quotas.h"
#include "upstream/sandbox/cgroup.h"

enum {
	NODE_CPU_WEIGHT = 1000, /* all sandboxes together have the default of 100 */
	SWEEP_INTERVAL_S = 3,   /* well above SUBPROCESS_LINGER_MS; see sweep_launcher() */
	SUBDIRECTORY_MAX = HOST_PATH_MAX + 16,
};

#define CONTROLLERS "+memory +pids +cpu"

static struct cgroup_shares shares;
static char problem[192] = "this process is not a node";

/* Store the path of the next child of the cgroup parent, which stream lists and may be NULL.
 * Returns false after the last one. */
static bool next_child(DIR *stream, const char *parent, char ret[PATH_MAX])
{
	const struct dirent *entry;

	while (stream != NULL && (entry = readdir(stream)) != NULL) {
		if (entry->d_type == DT_DIR && entry->d_name[0] != '.' &&
		    snprintf(ret, PATH_MAX, "%s/%s", parent, entry->d_name) < PATH_MAX)
			return true;
	}
	return false;
}

/* --- Removing unused cgroups ----------------------------------------------------------------- */

static void visit_children(const char *parent, void (*visit)(const char *dir))
{
	DIR *stream = opendir(parent);
	char child[PATH_MAX];

	while (next_child(stream, parent, child))
		visit(child);
	if (stream != NULL)
		(void)closedir(stream);
}

/* The first sweep after a launcher's exit freezes its cgroup and kills whatever is left. Only the
 * next one removes it, so that cgroup_tree_describe_kill() has time to read it. */
static void sweep_launcher(const char *dir)
{
	if (kill((pid_t)strtol(basename(dir), NULL, 10), 0) == 0)
		return;
	if (cgroup_read_number(dir, "cgroup.freeze", "") == 1 && rmdir(dir) == 0)
		return;
	(void)cgroup_write(dir, "cgroup.freeze", "1");
	(void)cgroup_write(dir, "cgroup.kill", "1");
}

/* Files in a tmpfs outlive a user's processes, and a new cgroup would not be charged for them. */
static void sweep_owner(const char *dir)
{
	visit_children(dir, sweep_launcher);
	if (cgroup_read_number(dir, "cgroup.stat", "nr_descendants ") == 0 &&
	    (!text_starts_with(basename(dir), CGROUP_USER_PREFIX) ||
	     cgroup_read_number(dir, "memory.stat", "shmem ") == 0))
		(void)rmdir(dir);
}

static void *run_sweeper(void *upstreams)
{
	while (sleep(SWEEP_INTERVAL_S) == 0 || errno == EINTR)
		visit_children(upstreams, sweep_owner);
	return NULL;
}

/* --- Setup ----------------------------------------------------------------------------------- */

static bool find_own_cgroup(char ret[HOST_PATH_MAX])
{
	FILE *file = fopen("/proc/self/cgroup", "re");
	char line[HOST_PATH_MAX];
	struct statfs mount;
	bool found = false;

	if (file == NULL)
		return false;
	while (!found && fgets(line, sizeof line, file) != NULL) {
		line[strcspn(line, "\n")] = '\0';
		found = text_starts_with(line, "0::/") &&
		        snprintf(ret, HOST_PATH_MAX, CGROUP_MOUNT "%s", line + strlen("0::")) <
		            HOST_PATH_MAX;
	}
	(void)fclose(file);
	return found && statfs(CGROUP_MOUNT, &mount) == 0 && mount.f_type == CGROUP2_SUPER_MAGIC;
}

/* Write access is not enough: root has it everywhere, and a user has it in all the cgroups of their
 * own service manager. systemd marks a delegated cgroup since version 251. Without that mark, it is
 * the one at which the owner changes (cgroups(7)). */
static bool is_delegated(const char *dir)
{
	char parent[SUBDIRECTORY_MAX];
	struct stat above;
	struct stat own;
	char mark;

	if (access(dir, W_OK) != 0)
		return false;
	if (getxattr(dir, "user.delegate", &mark, 1) == 1 && mark == '1')
		return true;
	(void)snprintf(parent, sizeof parent, "%s/..", dir);
	return geteuid() != 0 && stat(dir, &own) == 0 && stat(parent, &above) == 0 &&
	       own.st_uid == geteuid() && above.st_uid != geteuid();
}

static bool has_controllers(const char *dir)
{
	static const char *const files[] = {"memory.max", "pids.max", "cpu.weight"};
	char path[PATH_MAX];

	for (size_t i = 0; i < ARRAY_LEN(files); i++) {
		(void)snprintf(path, sizeof path, "%s/%s", dir, files[i]);
		if (access(path, F_OK) != 0)
			return false;
	}
	return true;
}

/* With other processes in it, the cgroup was delegated to whatever started the node. */
static bool has_one_process(const char *dir)
{
	char path[SUBDIRECTORY_MAX];
	char line[32];
	unsigned n = 0;
	FILE *file;

	(void)snprintf(path, sizeof path, "%s/cgroup.procs", dir);
	file = fopen(path, "re");
	if (file == NULL)
		return false;
	while (fgets(line, sizeof line, file) != NULL)
		n++;
	(void)fclose(file);
	return n == 1;
}

/* Returns NULL, or why the node cannot use its cgroup. */
static const char *find_delegated_cgroup(char ret[HOST_PATH_MAX])
{
	if (!find_own_cgroup(ret))
		return CGROUP_MOUNT " is not a cgroup v2 hierarchy";
	if (!is_delegated(ret))
		return "the node's cgroup is not delegated to it, or is read-only";
	if (!has_controllers(ret))
		return "the node's cgroup lacks the memory, pids or cpu controller";
	return has_one_process(ret) ? NULL : "the node shares its cgroup with other processes";
}

static bool create_cgroup(const char *dir)
{
	return mkdir(dir, S_IRWXU | S_IRGRP | S_IXGRP) == 0 || errno == EEXIST;
}

/* The limit of all sandboxes lies halfway between the budget and the node's own limit. The pool can
 * then evict idle instances before the kernel has to kill one. Sets errno on failure. */
static bool create_tree(const char *delegated, const char *upstreams,
                        const struct host_limits *host, uint64_t budget)
{
	const uint64_t reserve = (host->memory - budget) / 2;
	char node[SUBDIRECTORY_MAX];

	(void)snprintf(node, sizeof node, "%s/node", delegated);
	/* A cgroup that has controllers for its children cannot hold processes. */
	return create_cgroup(node) && create_cgroup(upstreams) &&
	       cgroup_write(node, "cgroup.procs", "0") &&
	       cgroup_write(delegated, "cgroup.subtree_control", CONTROLLERS) &&
	       cgroup_write(upstreams, "cgroup.subtree_control", CONTROLLERS) &&
	       cgroup_write_number(node, "cpu.weight", NODE_CPU_WEIGHT) &&
	       cgroup_write_number(node, "memory.low", reserve) &&
	       cgroup_write_number(upstreams, "memory.max", host->memory - reserve) &&
	       cgroup_write_number(upstreams, "pids.max", quotas_all_tasks(host)) &&
	       (cgroup_write(upstreams, "memory.swap.max", "0") || errno == ENOENT);
}

bool cgroup_tree_setup(uint64_t memory_budget)
{
	static char upstreams[SUBDIRECTORY_MAX];
	char delegated[HOST_PATH_MAX];
	const char *obstacle = find_delegated_cgroup(delegated);
	struct host_limits host;
	pthread_t sweeper = 0;
	uint64_t budget;
	int error;

	if (obstacle != NULL) {
		(void)snprintf(problem, sizeof problem, "%s", obstacle);
		return false;
	}
	(void)snprintf(upstreams, sizeof upstreams, "%s/upstreams", delegated);
	host_limits_read("", &host);
	budget = limits_for_host(&(struct upstream_limits){.memory = memory_budget}, &host).memory;
	budget = MIN(budget, host.memory);
	if (create_tree(delegated, upstreams, &host, budget))
		error = thread_start(&sweeper, run_sweeper, upstreams);
	else
		error = errno != 0 ? errno : EIO;
	if (error != 0) {
		(void)snprintf(problem, sizeof problem, "the node cannot set up its cgroups: %s",
		               strerror(error));
		return false;
	}
	(void)pthread_detach(sweeper);
	shares = (struct cgroup_shares){.parent = upstreams,
	                                .memory = budget / 2,
	                                .tasks = quotas_for_host(&host).of[RESOURCE_TASKS]};
	problem[0] = '\0';
	return true;
}

/* --- Queries --------------------------------------------------------------------------------- */

const struct cgroup_shares *cgroup_tree_shares(void)
{
	return shares.parent == NULL ? NULL : &shares;
}

const char *cgroup_tree_problem(void)
{
	return problem;
}

bool cgroup_tree_describe_kill(pid_t launcher, char *ret, size_t cap)
{
	DIR *stream = shares.parent == NULL ? NULL : opendir(shares.parent);
	char owner[PATH_MAX];
	char events[64];
	bool killed = false;

	if (stream == NULL)
		return false;
	(void)snprintf(events, sizeof events, "%ld/memory.events", (long)launcher);
	while (!killed && next_child(stream, shares.parent, owner))
		killed = cgroup_read_number(owner, events, "oom_kill ") > 0;
	(void)closedir(stream);
	if (killed && cgroup_read_number(owner, "memory.events", "oom ") > 0)
		(void)snprintf(
		    ret, cap,
		    "killed by the kernel because %s exceeded the memory quota of %" PRIu64
		    " MiB, which is half of upstream_memory_max",
		    text_starts_with(basename(owner), CGROUP_USER_PREFIX) ? "its user" : "it",
		    shares.memory >> 20);
	else if (killed)
		(void)snprintf(
		    ret, cap,
		    "killed by the kernel because the node ran out of memory for upstreams");
	return killed;
}
