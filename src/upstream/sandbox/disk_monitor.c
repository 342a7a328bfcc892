#include "upstream/sandbox/disk_monitor.h"

#include <dirent.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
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
#include "upstream/sandbox/home_entry.h"
#include "upstream/sandbox/pack_file.h"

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
	SMALL_DIVISOR = 16,     /* a home below this fraction of the reserve is never stopped */
	LOG_ROOM_DIVISOR = 5,   /* fraction of the file system that is kept for the Raft log */
	REVIEW_INTERVAL_S = 30, /* between measurements while a home is over its quota */
};

enum resource { BYTES, INODES, RESOURCES };

/* Upper bounds of the reserve, for a large file system. */
static const uint64_t reserve_max[RESOURCES] = {256 << 20, 32768};

/* Upper bound of the room for the log, of 1 GiB, and for snapshots. */
#define LOG_ROOM_MAX ((uint64_t)2 << 30)

struct home {
	char id[NAME_MAX + 1];
	char owner[HOME_OWNER_SIZE];
	uint64_t used[RESOURCES];
	bool is_too_deep; /* it could hide any amount */
	bool is_stopped;  /* see home_entry_is_over_quota() */
	struct held_files held;
	pid_t suspect; /* a process that may hide files, or 0 */
};

struct monitor {
	char root[PATH_MAX]; /* canonical */
	bool shares_disk;    /* with the data directory */
	uint64_t free[RESOURCES];
	uint64_t log_room[RESOURCES];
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
	struct home packs; /* measured only so that their space does not count as missing */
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

static uint64_t compute_reserve(enum resource resource, uint64_t total)
{
	return MIN(total / RESERVE_DIVISOR, reserve_max[resource]);
}

static uint64_t compute_log_room(uint64_t total_bytes)
{
	return MIN(total_bytes / LOG_ROOM_DIVISOR, LOG_ROOM_MAX);
}

uint64_t disk_monitor_find_room(const char *path)
{
	uint64_t free_bytes;
	uint64_t total;
	struct statfs fs;

	if (statfs(path, &fs) != 0 || fs.f_ffree < 2 * compute_reserve(INODES, fs.f_files))
		return 0;
	if (fs.f_blocks == 0) /* the file system has no limit */
		return INT64_MAX;
	total = (uint64_t)fs.f_blocks * (uint64_t)fs.f_bsize;
	free_bytes = (uint64_t)fs.f_bavail * (uint64_t)fs.f_bsize;
	return free_bytes -
	       MIN(free_bytes, compute_reserve(BYTES, total) + compute_log_room(total));
}

static void read_free_space(struct monitor *monitor)
{
	struct statfs fs;

	if (statfs(monitor->root, &fs) != 0)
		return;
	monitor->free[BYTES] = (uint64_t)fs.f_bavail * (uint64_t)fs.f_bsize;
	monitor->free[INODES] = fs.f_ffree;
	monitor->reserve[BYTES] =
	    compute_reserve(BYTES, (uint64_t)fs.f_blocks * (uint64_t)fs.f_bsize);
	if (monitor->shares_disk)
		monitor->log_room[BYTES] =
		    compute_log_room((uint64_t)fs.f_blocks * (uint64_t)fs.f_bsize);
	monitor->reserve[INODES] = compute_reserve(INODES, fs.f_files);
	for (int i = 0; i < RESOURCES; i++) {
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

/* ret is "" if the path is too long. */
static char *entry_path(const struct monitor *monitor, const struct home *home, char ret[PATH_MAX])
{
	if (snprintf(ret, PATH_MAX, "%s/%s", monitor->root, home->id) >= PATH_MAX)
		ret[0] = '\0';
	return ret;
}

/* The walk changes the working directory, so replacing a directory with a symbolic link cannot lead
 * it out of the home. */
static FTS *open_walk(const struct monitor *monitor, const struct home *home, char ret[PATH_MAX])
{
	char *paths[] = {entry_path(monitor, home, ret), NULL};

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
		char entry[PATH_MAX];

		(void)snprintf(home.id, sizeof home.id, "%s", item->d_name);
		(void)snprintf(link, sizeof link, "%s/" HOME_FACT_OWNER, home.id);
		if (home.id[0] == '.' ||
		    readlinkat(dirfd(stream), link, home.owner, sizeof home.owner - 1) <= 0)
			continue;
		home.is_stopped = home_entry_is_over_quota(entry_path(monitor, &home, entry));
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
	uint64_t measured = monitor->packs.used[resource];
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
	monitor->packs = (struct home){.id = PACK_DIRECTORY};
	measure_home(monitor, &monitor->packs);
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

static uint64_t total_of_owner(const struct monitor *monitor, const char *owner,
                               enum resource resource)
{
	uint64_t total = 0;

	for (size_t i = 0; i < monitor->n_homes; i++) {
		if (strcmp(monitor->homes[i].owner, owner) == 0)
			total += monitor->homes[i].used[resource];
	}
	return total;
}

static bool can_be_stopped(const struct monitor *monitor, const struct home *home,
                           enum resource resource)
{
	return !home->is_stopped &&
	       home->used[resource] >= monitor->reserve[resource] / SMALL_DIVISOR;
}

/* Of the owners with a home that can be stopped, return one that uses the most, and its total. The
 * result is borrowed until the next measurement, and NULL if there is no such owner. */
static const char *find_largest(const struct monitor *monitor, enum resource resource,
                                uint64_t *ret_total)
{
	const char *largest = NULL;

	*ret_total = 0;
	for (size_t i = 0; i < monitor->n_homes; i++) {
		const struct home *home = &monitor->homes[i];
		uint64_t total;

		if (!can_be_stopped(monitor, home, resource))
			continue;
		total = total_of_owner(monitor, home->owner, resource);
		if (total > *ret_total) {
			largest = home->owner;
			*ret_total = total;
		}
	}
	return largest;
}

static uint64_t available(const struct monitor *monitor, enum resource resource)
{
	return monitor->left[resource] - MIN(monitor->left[resource], monitor->log_room[resource]);
}

/* An owner that holds less than the reserve is not the cause of a shortage, until many such owners
 * have together taken half of the log's room. */
static bool is_over_quota(const struct monitor *monitor, enum resource resource, uint64_t total)
{
	const uint64_t reserve = monitor->reserve[resource];

	if (reserve == 0 || total <= available(monitor, resource))
		return false;
	if (monitor->left[resource] < monitor->log_room[resource] / 2)
		return total >= reserve / SMALL_DIVISOR;
	return total >= reserve;
}

static bool is_owner_over_quota(const struct monitor *monitor, const char *owner,
                                enum resource resource)
{
	return is_over_quota(monitor, resource, total_of_owner(monitor, owner, resource));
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

static void set_stopped(const struct monitor *monitor, struct home *home, bool is_stopped)
{
	char entry[PATH_MAX];

	home->is_stopped = is_stopped;
	home_entry_set_over_quota(entry_path(monitor, home, entry), is_stopped);
}

static bool is_in_use(const struct monitor *monitor, const char *owner)
{
	DIR *processes = opendir("/proc");
	const struct home *home;
	pid_t pid;

	do
		home = next_process(monitor, processes, &pid);
	while (home != NULL && strcmp(home->owner, owner) != 0);
	if (processes != NULL)
		(void)closedir(processes);
	return home != NULL;
}

/* Wait until the node has killed the owner's processes, which until then can create more files. */
static void clear_caches(const struct monitor *monitor, const char *owner)
{
	char entry[PATH_MAX];

	for (int polls = 0; polls < RELEASE_POLLS && is_in_use(monitor, owner); polls++)
		sleep_or_exit();
	for (size_t i = 0; i < monitor->n_homes; i++) {
		if (strcmp(monitor->homes[i].owner, owner) == 0)
			home_entry_clear_caches(entry_path(monitor, &monitor->homes[i], entry));
	}
}

/* Returns true if an owner was over its quota. Its homes are stopped first, so that no new process
 * adds to them. The next measurement shows whether they can start again. */
static bool enforce_quota(struct monitor *monitor, enum resource resource)
{
	const unsigned shift = resource == BYTES ? 20 : 0;
	uint64_t total;
	const char *owner = find_largest(monitor, resource, &total);

	if (owner == NULL || !is_over_quota(monitor, resource, total))
		return false;
	for (size_t i = 0; i < monitor->n_homes; i++) {
		struct home *home = &monitor->homes[i];

		if (strcmp(home->owner, owner) == 0 && can_be_stopped(monitor, home, resource))
			set_stopped(monitor, home, true);
	}
	(void)dprintf(STDOUT_FILENO,
	              "%s its user exceeded the disk quota, which is half of the available %s in "
	              "upstream_home_dir (%" PRIu64 " used, %" PRIu64
	              " free); caches are deleted, and other files kept\n",
	              owner, resource == BYTES ? "MiB" : "inodes", total >> shift,
	              available(monitor, resource) >> shift);
	clear_caches(monitor, owner);
	return true;
}

/* Let the homes start again whose owners are within their quotas. Returns whether others remain. */
static bool review_stopped_homes(const struct monitor *monitor)
{
	bool any_remains = false;

	for (size_t i = 0; i < monitor->n_homes; i++) {
		struct home *home = &monitor->homes[i];

		if (!home->is_stopped)
			continue;
		if (is_owner_over_quota(monitor, home->owner, BYTES) ||
		    is_owner_over_quota(monitor, home->owner, INODES))
			any_remains = true;
		else
			set_stopped(monitor, home, false);
	}
	return any_remains;
}

static bool has_stopped_homes(struct monitor *monitor)
{
	list_homes(monitor);
	for (size_t i = 0; i < monitor->n_homes; i++) {
		if (monitor->homes[i].is_stopped)
			return true;
	}
	return false;
}

static bool is_same_disk(const char *a, const char *b)
{
	struct stat first;
	struct stat second;

	return stat(a, &first) == 0 && stat(b, &second) == 0 && first.st_dev == second.st_dev;
}

void disk_monitor_main(const char *homes, const char *data_dir)
{
	static struct monitor monitor;
	bool found_offender = false;
	bool any_is_stopped;

	while (realpath(homes, monitor.root) == NULL)
		sleep_or_exit();
	monitor.shares_disk = is_same_disk(monitor.root, data_dir);
	monitor.measuring_since_s = now_s() - REVIEW_INTERVAL_S;
	any_is_stopped = has_stopped_homes(&monitor);
	for (;;) {
		const bool needs_review =
		    any_is_stopped && now_s() - monitor.measuring_since_s >= REVIEW_INTERVAL_S;
		bool is_short;

		read_free_space(&monitor);
		is_short =
		    is_reserve_in_use(&monitor, BYTES) || is_reserve_in_use(&monitor, INODES);
		if (found_offender || is_short || needs_review || needs_measurement(&monitor)) {
			measure(&monitor);
			any_is_stopped = review_stopped_homes(&monitor);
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
