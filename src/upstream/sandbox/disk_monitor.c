#include "upstream/sandbox/disk_monitor.h"

#include <dirent.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "upstream/sandbox/held_files.h"
#include "upstream/sandbox/sandbox.h"

enum {
	POLL_INTERVAL_MS = 50,
	RELEASE_POLLS = 40,     /* to wait for the kernel to free an offender's files */
	EXIT_POLLS = 200,       /* to wait for the node to kill a suspect */
	SETTLE_POLLS = 10,      /* to wait for space after that */
	VAIN_STOPS_MAX = 2,     /* before missing space is written off */
	MEASURE_GRACE_S = 2,    /* how long a measurement may take while the reserve is in use */
	MEASURE_BATCH = 1024,   /* files between two checks of the reserve */
	DROP_DIVISOR = 8,       /* measure when this fraction of the free space has been used */
	RESERVE_DIVISOR = 16,   /* fraction of the file system that is the reserve */
	PATH_LENGTH_MAX = 8192, /* fts(3) gives up on a tree with much longer paths */
	FLATTEN_ROUNDS_MAX = 4096,
	OWNER_SIZE = 64,
};

enum resource { BYTES, INODES, RESOURCES };

/* Upper bounds of the reserve, for a large file system. */
static const uint64_t reserve_max[RESOURCES] = {256 << 20, 32768};

struct home {
	char id[NAME_MAX + 1];
	char owner[OWNER_SIZE];
	uint64_t used[RESOURCES];
	bool is_too_deep; /* it could hide any amount */
	struct held_files held;
	pid_t suspect; /* a process that may hide files, or 0 */
};

struct monitor {
	char root[PATH_MAX]; /* canonical */
	uint64_t free[RESOURCES];
	uint64_t reserve[RESOURCES];   /* 0 if the file system does not limit the resource */
	uint64_t baseline[RESOURCES];  /* the most that was free since the last measurement */
	uint64_t recovered[RESOURCES]; /* likewise since all instances were last stopped */
	uint64_t capacity[RESOURCES];  /* the most that was either free or found in homes */
	uint64_t left[RESOURCES];      /* free at the last measurement */
	uint64_t missing[RESOURCES];   /* the part of capacity that was then neither */
	unsigned vain_stops;           /* consecutive stops of suspects that freed too little */
	time_t measuring_since_s;
	struct home *homes;
	size_t n_homes;
};

static time_t now_s(void)
{
	struct timespec now;

	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec;
}

static void sleep_or_exit(void)
{
	if (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, POLL_INTERVAL_MS) > 0)
		_exit(0);
}

/* --- Free space ------------------------------------------------------------------------------ */

static void read_free_space(struct monitor *monitor)
{
	struct statfs fs;

	if (statfs(monitor->root, &fs) != 0)
		return;
	monitor->free[BYTES] = (uint64_t)fs.f_bavail * (uint64_t)fs.f_bsize;
	monitor->free[INODES] = fs.f_ffree;
	monitor->reserve[BYTES] = (uint64_t)fs.f_blocks * (uint64_t)fs.f_bsize / RESERVE_DIVISOR;
	monitor->reserve[INODES] = fs.f_files / RESERVE_DIVISOR;
	for (int i = 0; i < RESOURCES; i++) {
		if (monitor->reserve[i] > reserve_max[i])
			monitor->reserve[i] = reserve_max[i];
		if (monitor->free[i] > monitor->baseline[i])
			monitor->baseline[i] = monitor->free[i];
		monitor->recovered[i] = MAX(monitor->recovered[i], monitor->free[i]);
		monitor->capacity[i] = MAX(monitor->capacity[i], monitor->free[i]);
	}
}

static bool needs_measurement(const struct monitor *monitor)
{
	for (int i = 0; i < RESOURCES; i++) {
		const uint64_t drop = monitor->baseline[i] - monitor->free[i];

		if (drop > monitor->baseline[i] / DROP_DIVISOR &&
		    drop > monitor->reserve[i] / DROP_DIVISOR)
			return true;
	}
	return false;
}

/* If stopping all instances did not free twice the reserve, half of what it left is defended. On a
 * disk that is full anyway, stopping them again would not help. */
static bool is_reserve_in_use(const struct monitor *monitor, enum resource resource)
{
	const uint64_t recovered = monitor->recovered[resource];

	return recovered > monitor->reserve[resource] / DROP_DIVISOR &&
	       monitor->free[resource] < MIN(monitor->reserve[resource], recovered / 2);
}

/* The last resort against space that cannot be traced to any process. */
static void defend_reserve(struct monitor *monitor)
{
	for (int i = 0; i < RESOURCES; i++) {
		if (!is_reserve_in_use(monitor, (enum resource)i))
			continue;
		monitor->recovered[i] = monitor->free[i];
		(void)dprintf(STDOUT_FILENO,
		              DISK_MONITOR_EVERYONE
		              " the disk of upstream_home_dir is almost out of %s\n",
		              i == BYTES ? "space" : "inodes");
	}
}

/* --- Walking a home -------------------------------------------------------------------------- */

/* The walk changes the working directory, so replacing a directory with a symbolic link cannot lead
 * it out of the home. */
static FTS *open_walk(const struct monitor *monitor, const struct home *home, char ret[PATH_MAX])
{
	char *paths[] = {ret, NULL};

	if (snprintf(ret, PATH_MAX, "%s/%s", monitor->root, home->id) >= PATH_MAX)
		return NULL;
	return fts_open(paths, FTS_PHYSICAL | FTS_XDEV, NULL);
}

/* Give a directory's owner the permissions that the walk needs. */
static void unlock_directory(const FTSENT *file, mode_t needed)
{
	const int fd = (file->fts_statp->st_mode & needed) == needed
	                   ? -1
	                   : open(file->fts_accpath, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	char link[32];

	if (fd < 0)
		return;
	(void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	(void)chmod(link, (file->fts_statp->st_mode & ACCESSPERMS) | needed);
	(void)close(fd);
}

static void charge(struct home *home, const struct stat *st)
{
	const uint64_t links = S_ISDIR(st->st_mode) || st->st_nlink == 0 ? 1 : st->st_nlink;

	home->used[BYTES] += (uint64_t)st->st_blocks * S_BLKSIZE / links;
	home->used[INODES]++;
}

static void measure_home(struct monitor *monitor, struct home *home)
{
	char path[PATH_MAX];
	FTS *walk = open_walk(monitor, home, path);
	FTSENT *file;

	while (walk != NULL && (file = fts_read(walk)) != NULL) {
		if (file->fts_info == FTS_DP || file->fts_info == FTS_NS ||
		    file->fts_info == FTS_ERR)
			continue;
		if (file->fts_pathlen > PATH_LENGTH_MAX) {
			home->is_too_deep = true;
			break;
		}
		if (file->fts_info == FTS_D)
			unlock_directory(file, S_IRUSR | S_IXUSR);
		charge(home, file->fts_statp);
		if (home->used[INODES] % MEASURE_BATCH == 0 &&
		    now_s() - monitor->measuring_since_s >= MEASURE_GRACE_S) {
			read_free_space(monitor);
			defend_reserve(monitor);
		}
	}
	if (walk != NULL)
		(void)fts_close(walk);
}

/* Delete the contents of the home's directories. A tree that is too deep is moved up instead, and
 * true is returned. */
static bool empty_home(const struct monitor *monitor, const struct home *home)
{
	char path[PATH_MAX];
	char shallow[2 * PATH_MAX];
	FTS *walk = open_walk(monitor, home, path);
	bool moved = false;
	FTSENT *file;

	while (walk != NULL && (file = fts_read(walk)) != NULL) {
		if (file->fts_info == FTS_D)
			unlock_directory(file, S_IRWXU);
		if (file->fts_info == FTS_D && file->fts_pathlen > PATH_LENGTH_MAX) {
			(void)snprintf(shallow, sizeof shallow, "%s/tmp/deep.%ju", path,
			               (uintmax_t)file->fts_statp->st_ino);
			moved = rename(file->fts_accpath, shallow) == 0 || moved;
			(void)fts_set(walk, file, FTS_SKIP);
		} else if (file->fts_info != FTS_D && file->fts_level > 1) {
			(void)remove(file->fts_accpath);
		}
	}
	if (walk != NULL)
		(void)fts_close(walk);
	return moved;
}

/* --- Measurement ----------------------------------------------------------------------------- */

static void list_homes(struct monitor *monitor)
{
	DIR *stream = opendir(monitor->root);
	const struct dirent *item;

	for (size_t i = 0; i < monitor->n_homes; i++)
		held_files_close(&monitor->homes[i].held);
	monitor->n_homes = 0;
	while (stream != NULL && (item = readdir(stream)) != NULL) {
		struct home home = {0};
		char link[2 * NAME_MAX];

		(void)snprintf(home.id, sizeof home.id, "%s", item->d_name);
		(void)snprintf(link, sizeof link, "%s/" SANDBOX_OWNER_LINK, home.id);
		if (home.id[0] == '.' ||
		    readlinkat(dirfd(stream), link, home.owner, sizeof home.owner - 1) <= 0)
			continue;
		monitor->homes = xreallocarray(monitor->homes, monitor->n_homes + 1, sizeof home);
		monitor->homes[monitor->n_homes++] = home;
	}
	if (stream != NULL)
		(void)closedir(stream);
}

/* Return the home of the next sandboxed process in a listing of /proc, or NULL at its end. */
static struct home *next_process(const struct monitor *monitor, DIR *processes, pid_t *ret_pid)
{
	const struct dirent *item;
	char id[NAME_MAX + 1];

	while (processes != NULL && (item = readdir(processes)) != NULL) {
		*ret_pid = (pid_t)strtol(item->d_name, NULL, 10);
		if (*ret_pid <= 0 || !held_files_find_home(monitor->root, *ret_pid, id))
			continue;
		for (size_t i = 0; i < monitor->n_homes; i++) {
			if (strcmp(monitor->homes[i].id, id) == 0)
				return &monitor->homes[i];
		}
	}
	return NULL;
}

/* The free space changes during a measurement. Each result takes the value from before or after it
 * that accuses nobody falsely. */
static void balance_measurement(struct monitor *monitor, enum resource resource,
                                uint64_t free_before)
{
	uint64_t measured = 0;
	uint64_t accounted;

	for (size_t i = 0; i < monitor->n_homes; i++)
		measured += monitor->homes[i].used[resource];
	monitor->left[resource] = MAX(free_before, monitor->free[resource]);
	accounted = measured + monitor->left[resource];
	monitor->missing[resource] = MAX(monitor->capacity[resource], accounted) - accounted;
	monitor->capacity[resource] =
	    MAX(monitor->capacity[resource], measured + MIN(free_before, monitor->free[resource]));
}

static void measure(struct monitor *monitor)
{
	uint64_t free_before[RESOURCES];
	struct home *home;
	DIR *processes;
	pid_t pid;

	monitor->measuring_since_s = now_s();
	memcpy(free_before, monitor->free, sizeof free_before);
	memcpy(monitor->baseline, monitor->free, sizeof monitor->baseline);
	list_homes(monitor);
	for (size_t i = 0; i < monitor->n_homes; i++)
		measure_home(monitor, &monitor->homes[i]);
	processes = opendir("/proc");
	while ((home = next_process(monitor, processes, &pid)) != NULL)
		held_files_add(&home->held, monitor->root, pid);
	if (processes != NULL)
		(void)closedir(processes);
	for (size_t i = 0; i < monitor->n_homes; i++) {
		monitor->homes[i].used[BYTES] += monitor->homes[i].held.bytes;
		monitor->homes[i].used[INODES] += monitor->homes[i].held.count;
	}
	read_free_space(monitor);
	for (int i = 0; i < RESOURCES; i++)
		balance_measurement(monitor, (enum resource)i, free_before[i]);
	for (size_t i = 0; i < monitor->n_homes; i++) {
		if (monitor->homes[i].is_too_deep)
			monitor->homes[i].used[BYTES] +=
			    monitor->baseline[BYTES] + monitor->reserve[BYTES];
	}
}

/* --- Enforcement ----------------------------------------------------------------------------- */

/* Return the largest home of the owner that uses the most, and that owner's total. */
static const struct home *find_largest(const struct monitor *monitor, enum resource resource,
                                       uint64_t *ret_total)
{
	const struct home *largest = NULL;

	*ret_total = 0;
	for (size_t i = 0; i < monitor->n_homes; i++) {
		const struct home *home = &monitor->homes[i];
		uint64_t total = 0;

		for (size_t j = 0; j < monitor->n_homes; j++) {
			if (strcmp(monitor->homes[j].owner, home->owner) == 0)
				total += monitor->homes[j].used[resource];
		}
		if (largest == NULL || total > *ret_total ||
		    (total == *ret_total && home->used[resource] > largest->used[resource])) {
			largest = home;
			*ret_total = total;
		}
	}
	return largest;
}

/* An owner that holds less than the reserve is not the cause of a shortage. */
static bool is_over_quota(const struct monitor *monitor, enum resource resource, uint64_t total)
{
	return monitor->reserve[resource] != 0 && total > monitor->left[resource] &&
	       total >= monitor->reserve[resource];
}

/* Report the owners of the processes that may hide files. Returns true if there are any. */
static bool report_suspects(struct monitor *monitor)
{
	const time_t deadline_s = now_s() + MEASURE_GRACE_S;
	DIR *processes = opendir("/proc");
	bool found = false;
	struct home *home;
	pid_t pid;

	while (now_s() <= deadline_s && (home = next_process(monitor, processes, &pid)) != NULL) {
		if (home->suspect != 0 || !held_files_may_hide(&home->held, monitor->root, pid))
			continue;
		home->suspect = pid;
		found = true;
		(void)dprintf(STDOUT_FILENO,
		              "%s the disk of upstream_home_dir is filling up, and its user holds "
		              "deleted files that the disk quota cannot measure\n",
		              home->owner);
	}
	if (processes != NULL)
		(void)closedir(processes);
	return found;
}

static bool is_suspect_running(const struct monitor *monitor)
{
	char id[NAME_MAX + 1];

	for (size_t i = 0; i < monitor->n_homes; i++) {
		if (monitor->homes[i].suspect != 0 &&
		    held_files_find_home(monitor->root, monitor->homes[i].suspect, id))
			return true;
	}
	return false;
}

/* Returns false if less than expected is free after the suspects have exited. */
static bool wait_for_space(struct monitor *monitor, enum resource resource, uint64_t expected)
{
	for (int polls = 0, settled = 0; polls < EXIT_POLLS && settled < SETTLE_POLLS; polls++) {
		sleep_or_exit();
		read_free_space(monitor);
		if (monitor->free[resource] >= expected)
			return true;
		settled += !is_suspect_running(monitor);
	}
	return false;
}

/* If more is missing than any owner holds, stop those who may be hiding it before another owner or
 * everyone is blamed. Returns true if there were any. */
static bool stop_suspects(struct monitor *monitor, enum resource resource)
{
	const uint64_t missing = monitor->missing[resource];
	const uint64_t expected = monitor->free[resource] + missing / 2;
	uint64_t total;

	(void)find_largest(monitor, resource, &total);
	if (missing <= total ||
	    (!is_over_quota(monitor, resource, total) && !is_reserve_in_use(monitor, resource)) ||
	    !report_suspects(monitor))
		return false;
	if (wait_for_space(monitor, resource, expected)) {
		monitor->vain_stops = 0;
	} else if (++monitor->vain_stops == VAIN_STOPS_MAX) { /* something else has the space */
		monitor->vain_stops = 0;
		monitor->capacity[resource] = 0;
	}
	return true;
}

/* Returns true if an owner was over its quota. */
static bool enforce_quota(struct monitor *monitor, enum resource resource)
{
	const unsigned shift = resource == BYTES ? 20 : 0;
	const uint64_t left = monitor->left[resource];
	uint64_t previous = left;
	uint64_t total;
	const struct home *home = find_largest(monitor, resource, &total);

	if (home == NULL || !is_over_quota(monitor, resource, total))
		return false;
	(void)dprintf(STDOUT_FILENO,
	              "%s its user exceeded the disk quota, which is half of the available %s in "
	              "upstream_home_dir (%" PRIu64 " used, %" PRIu64
	              " free); the user's largest home directory was emptied\n",
	              home->owner, resource == BYTES ? "MiB" : "inodes", total >> shift,
	              left >> shift);
	/* Until the node has killed them, the owner's processes can create more files. */
	for (int polls = 0; polls < RELEASE_POLLS; polls++) {
		uint64_t emptied;

		for (int i = 0; i < FLATTEN_ROUNDS_MAX && empty_home(monitor, home); i++)
			continue;
		read_free_space(monitor);
		emptied = monitor->free[resource];
		if (polls > 0 && emptied <= previous && emptied >= left + home->used[resource] / 2)
			break;
		previous = emptied;
		sleep_or_exit();
	}
	return true;
}

void disk_monitor_main(const char *homes)
{
	static struct monitor monitor;
	bool found_offender = false;

	while (realpath(homes, monitor.root) == NULL)
		sleep_or_exit();
	for (;;) {
		bool is_short;

		read_free_space(&monitor);
		is_short =
		    is_reserve_in_use(&monitor, BYTES) || is_reserve_in_use(&monitor, INODES);
		if (found_offender || is_short || needs_measurement(&monitor)) {
			measure(&monitor);
			found_offender =
			    stop_suspects(&monitor, BYTES) || stop_suspects(&monitor, INODES) ||
			    enforce_quota(&monitor, BYTES) || enforce_quota(&monitor, INODES);
		}
		/* A shortage that began during the measurement has yet to be attributed. */
		if (!found_offender && is_short)
			defend_reserve(&monitor);
		sleep_or_exit();
	}
}
