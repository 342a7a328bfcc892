#include "lib/os/host_limits.h"

#include <errno.h>
#include <netinet/in.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/text.h"

enum { LINE_BYTES = 4096 };

#define UNLIMITED UINT64_MAX

/* The control group of this process in one hierarchy. */
struct cgroup {
	char dir[HOST_PATH_MAX];
	size_t mount_len; /* length of the mount point at the start of dir */
	bool v2;
};

static uint64_t smaller(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static FILE *open_in(const char *dir, const char *name)
{
	char path[2 * HOST_PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/%s", dir, name);
	return fopen(path, "re");
}

/* Return the number that follows key at the start of a line of dir/name, or fallback. */
static uint64_t read_number(const char *dir, const char *name, const char *key, uint64_t fallback)
{
	FILE *file = open_in(dir, name);
	uint64_t value = fallback;
	char line[LINE_BYTES];

	while (file != NULL && fgets(line, sizeof line, file) != NULL) {
		const char *digits;

		if (!text_starts_with(line, key))
			continue;
		digits = line + strlen(key) + strspn(line + strlen(key), " \t");
		if (*digits >= '0' && *digits <= '9') /* "max" and -1 mean no limit */
			value = strtoull(digits, NULL, 10);
		break;
	}
	if (file != NULL)
		(void)fclose(file);
	return value;
}

/* Return the index-th number, counting from 0, in the first line of dir/name that starts with key,
 * or fallback. */
static uint64_t read_field(const char *dir, const char *name, const char *key, unsigned index,
                           uint64_t fallback)
{
	FILE *file = open_in(dir, name);
	uint64_t value = fallback;
	char line[LINE_BYTES];

	while (file != NULL && fgets(line, sizeof line, file) != NULL) {
		char *at = line + strlen(key);

		if (!text_starts_with(line, key))
			continue;
		for (unsigned i = 0; i <= index; i++) {
			at += strcspn(at, "0123456789");
			value = *at == '\0' ? fallback : strtoull(at, &at, 10);
		}
		break;
	}
	if (file != NULL)
		(void)fclose(file);
	return value;
}

static bool list_contains(const char *list, const char *item)
{
	while (*list != '\0') {
		const size_t len = strcspn(list, ",");

		if (len == strlen(item) && strncmp(list, item, len) == 0)
			return true;
		list += len + (list[len] == ',');
	}
	return false;
}

/* Find this process's path in the hierarchy that has the controller. Lines have the form
 * ID:CONTROLLERS:PATH. A controller that no version 1 hierarchy has belongs to version 2. */
static bool find_cgroup_path(const char *root, const char *controller, char ret[LINE_BYTES],
                             bool *ret_v2)
{
	FILE *file = open_in(root, "proc/self/cgroup");
	char line[LINE_BYTES];
	bool found = false;

	while (file != NULL && fgets(line, sizeof line, file) != NULL) {
		char *rest = line;
		const char *controllers = strsep(&rest, ":") != NULL ? strsep(&rest, ":") : NULL;

		if (controllers == NULL || rest == NULL ||
		    !(list_contains(controllers, controller) || (*controllers == '\0' && !found)))
			continue;
		(void)snprintf(ret, LINE_BYTES, "%.*s", (int)strcspn(rest, "\n"), rest);
		*ret_v2 = *controllers == '\0';
		found = true;
	}
	if (file != NULL)
		(void)fclose(file);
	return found;
}

/* If this line of mountinfo (proc_pid_mountinfo(5)) mounts the hierarchy, locate path in it. A
 * container's mount shows only the subtree named by the fourth field. */
static bool match_mount(const char *root, const char *line, const char *controller,
                        const char *path, struct cgroup *group)
{
	const char *tail = strstr(line, " - ");
	char subtree[HOST_PATH_MAX];
	char mount[HOST_PATH_MAX];
	char options[256];
	char type[16];
	size_t skip;

	if (tail == NULL || sscanf(line, "%*s %*s %*s %1023s %1023s", subtree, mount) != 2 ||
	    sscanf(tail, " - %15s %*s %255s", type, options) != 2 ||
	    strcmp(type, group->v2 ? "cgroup2" : "cgroup") != 0 ||
	    !(group->v2 || list_contains(options, controller)))
		return false;
	skip = strcmp(subtree, "/") == 0 ? 0 : strlen(subtree);
	if (strncmp(path, subtree, skip) != 0 || strcmp(path, "/") == 0)
		skip = strlen(path);
	group->mount_len = strlen(root) + strlen(mount);
	return snprintf(group->dir, sizeof group->dir, "%s%s%s", root, mount, path + skip) <
	       (int)sizeof group->dir;
}

static bool find_cgroup(const char *root, const char *controller, struct cgroup *ret)
{
	char path[LINE_BYTES];
	char line[LINE_BYTES];
	bool found = false;
	FILE *file;

	if (!find_cgroup_path(root, controller, path, &ret->v2))
		return false;
	file = open_in(root, "proc/self/mountinfo");
	while (!found && file != NULL && fgets(line, sizeof line, file) != NULL)
		found = match_mount(root, line, controller, path, ret);
	if (file != NULL)
		(void)fclose(file);
	return found;
}

static bool move_to_parent(struct cgroup *group)
{
	char *slash = strrchr(group->dir + group->mount_len, '/');

	if (slash != NULL)
		*slash = '\0';
	return slash != NULL;
}

static uint64_t cgroup_memory_limit(const struct cgroup *group)
{
	/* Above memory.high the kernel throttles the group, which would get the node fenced. */
	if (group->v2)
		return smaller(read_number(group->dir, "memory.max", "", UNLIMITED),
		               read_number(group->dir, "memory.high", "", UNLIMITED));
	return read_number(group->dir, "memory.limit_in_bytes", "", UNLIMITED);
}

static void read_memory_limit(struct host_limits *limits)
{
	struct cgroup group;

	limits->memory = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
	for (bool more = find_cgroup(limits->root, "memory", &group); more;
	     more = move_to_parent(&group)) {
		uint64_t limit = cgroup_memory_limit(&group);

		/* Version 1 also reports the limits of ancestors that the mount hides. */
		if (!group.v2 && group.dir[group.mount_len] == '\0')
			limit =
			    smaller(limit, read_number(group.dir, "memory.stat",
			                               "hierarchical_memory_limit ", UNLIMITED));
		if (limit == 0 || limit > limits->memory)
			continue;
		limits->memory = limit;
		limits->cgroup_v2 = group.v2;
		memcpy(limits->memory_cgroup, group.dir, sizeof limits->memory_cgroup);
	}
}

static uint64_t cgroup_cpu_limit(const struct cgroup *group)
{
	const uint64_t quota =
	    read_number(group->dir, group->v2 ? "cpu.max" : "cpu.cfs_quota_us", "", 0);
	char key[32];
	uint64_t period;

	(void)snprintf(key, sizeof key, "%llu", (unsigned long long)quota);
	period = group->v2 ? read_number(group->dir, "cpu.max", key, 0) /* "QUOTA PERIOD" */
	                   : read_number(group->dir, "cpu.cfs_period_us", "", 0);
	return quota == 0 || period == 0 ? UNLIMITED : (quota - 1) / period + 1;
}

static void read_cpu_limit(struct host_limits *limits)
{
	const long online = sysconf(_SC_NPROCESSORS_ONLN);
	struct cgroup group;
	cpu_set_t mask;

	limits->cpus = limits->host_cpus = online > 0 ? (unsigned)online : 1;
	if (sched_getaffinity(0, sizeof mask, &mask) == 0)
		limits->cpus = (unsigned)CPU_COUNT(&mask);
	for (bool more = find_cgroup(limits->root, "cpu", &group); more;
	     more = move_to_parent(&group))
		limits->cpus = (unsigned)smaller(limits->cpus, cgroup_cpu_limit(&group));
}

static uint64_t kernel_task_limit(const char *root)
{
	return smaller(read_number(root, "proc/sys/kernel/pid_max", "", UINT32_MAX),
	               read_number(root, "proc/sys/kernel/threads-max", "", UNLIMITED));
}

static void read_task_limit(struct host_limits *limits)
{
	struct cgroup group;
	struct rlimit limit;

	limits->tasks = kernel_task_limit(limits->root);
	if (getrlimit(RLIMIT_NPROC, &limit) == 0)
		limits->tasks = smaller(limits->tasks, limit.rlim_cur);
	for (bool more = find_cgroup(limits->root, "pids", &group); more;
	     more = move_to_parent(&group))
		limits->tasks =
		    smaller(limits->tasks, read_number(group.dir, "pids.max", "", UNLIMITED));
}

/* /proc/loadavg starts with three averages of two numbers each. */
int64_t host_idle_us(const char *root)
{
	FILE *file = open_in(root, "proc/uptime");
	char line[LINE_BYTES];
	const char *idle = NULL;

	if (file == NULL)
		return 0;
	if (fgets(line, sizeof line, file) != NULL)
		idle = strchr(line, ' ');
	(void)fclose(file);
	return idle == NULL ? 0 : (int64_t)(strtod(idle, NULL) * 1e6);
}

struct host_load host_load_read(const char *root)
{
	return (struct host_load){.tasks = read_field(root, "proc/loadavg", "", 7, 0),
	                          .runnable = read_field(root, "proc/loadavg", "", 6, 0),
	                          .files = read_number(root, "proc/sys/fs/file-nr", "", 0)};
}

static bool is_almost_reached(uint64_t used, uint64_t limit)
{
	return used >= limit - limit / 32;
}

/* Returns the error of binding a new socket to any free port, or 0. */
static int try_udp_port(void)
{
	const struct sockaddr_in any = {.sin_family = AF_INET};
	const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	const int error =
	    fd < 0 || bind(fd, (const struct sockaddr *)&any, sizeof any) != 0 ? errno : 0;

	if (fd >= 0)
		(void)close(fd);
	return error;
}

const char *host_exhausted_limit(const char *root)
{
	const struct host_load load = host_load_read(root);
	const int error = try_udp_port();

	if (error == ENFILE ||
	    is_almost_reached(load.files, read_number(root, "proc/sys/fs/file-max", "", UNLIMITED)))
		return "fs.file-max";
	if (error == EADDRINUSE)
		return "net.ipv4.ip_local_port_range";
	if (is_almost_reached(load.tasks, kernel_task_limit(root)))
		return "kernel.pid_max or kernel.threads-max";
	if (is_almost_reached(read_number(root, "proc/sys/fs/aio-nr", "", 0),
	                      read_number(root, "proc/sys/fs/aio-max-nr", "", UNLIMITED)))
		return "fs.aio-max-nr";
	if (is_almost_reached(read_field(root, "proc/net/sockstat", "TCP:", 4, 0),
	                      read_field(root, "proc/sys/net/ipv4/tcp_mem", "", 2, UNLIMITED)))
		return "net.ipv4.tcp_mem";
	if (is_almost_reached(read_field(root, "proc/net/sockstat", "UDP:", 1, 0),
	                      read_field(root, "proc/sys/net/ipv4/udp_mem", "", 2, UNLIMITED)))
		return "net.ipv4.udp_mem";
	return NULL;
}

void host_limits_read(const char *root, struct host_limits *ret)
{
	static const char port_range[] = "proc/sys/net/ipv4/ip_local_port_range";

	*ret =
	    (struct host_limits){.root = root,
	                         .files = read_number(root, "proc/sys/fs/file-max", "", UNLIMITED),
	                         .ports = read_field(root, port_range, "", 1, UINT16_MAX) + 1 -
	                                  read_field(root, port_range, "", 0, 1),
	                         .epoll_watches = read_number(
	                             root, "proc/sys/fs/epoll/max_user_watches", "", UNLIMITED)};
	read_memory_limit(ret);
	read_cpu_limit(ret);
	read_task_limit(ret);
}

uint64_t host_memory_limit(void)
{
	struct host_limits limits = {.root = ""};

	read_memory_limit(&limits);
	return limits.memory;
}

static uint64_t cgroup_memory_used(const struct host_limits *limits)
{
	const char *dir = limits->memory_cgroup;
	const bool v2 = limits->cgroup_v2;
	const uint64_t used =
	    read_number(dir, v2 ? "memory.current" : "memory.usage_in_bytes", "", 0);
	const uint64_t reclaimable =
	    read_number(dir, "memory.stat", v2 ? "inactive_file " : "total_inactive_file ", 0) +
	    read_number(dir, "memory.stat", v2 ? "active_file " : "total_active_file ", 0) +
	    (v2 ? read_number(dir, "memory.stat", "slab_reclaimable ", 0) : 0);

	return used - smaller(used, reclaimable);
}

uint64_t host_memory_free(const struct host_limits *limits)
{
	const uint64_t host_kib =
	    read_number(limits->root, "proc/meminfo", "MemAvailable:", UNLIMITED >> 10);
	const uint64_t used = limits->memory_cgroup[0] == '\0' ? 0 : cgroup_memory_used(limits);

	return smaller(host_kib << 10, limits->memory - smaller(limits->memory, used));
}
