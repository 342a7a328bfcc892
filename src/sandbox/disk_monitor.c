#include "sandbox/disk_monitor.h"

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
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "sandbox/sandbox.h"

enum {
	POLL_INTERVAL_MS = 50,
	RELEASE_POLLS = 40,     /* to wait for the kernel to free an offender's files */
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
};

struct monitor {
	char root[PATH_MAX]; /* canonical */
	uint64_t free[RESOURCES];
	uint64_t reserve[RESOURCES];    /* 0 if the file system does not limit the resource */
	uint64_t baseline[RESOURCES];   /* the most that was free since the last measurement */
	bool reserve_intact[RESOURCES]; /* it has been free since all instances were last stopped */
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
		if (monitor->free[i] > 2 * monitor->reserve[i])
			monitor->reserve_intact[i] = true;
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

/* A process can hold space that no measurement finds, such as a deleted file that it has mapped or
 * sent over a socket. Only its exit frees that. */
static void defend_reserve(struct monitor *monitor)
{
	for (int i = 0; i < RESOURCES; i++) {
		if (!monitor->reserve_intact[i] || monitor->free[i] >= monitor->reserve[i])
			continue;
		monitor->reserve_intact[i] = false;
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
		if (file->fts_pathlen > PATH_LENGTH_MAX) { /* it could hide any amount */
			home->used[BYTES] += monitor->baseline[BYTES] + monitor->reserve[BYTES];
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

	monitor->n_homes = 0;
	while (stream != NULL && (item = readdir(stream)) != NULL) {
		struct home home = {0};
		struct home *homes;
		char link[2 * NAME_MAX];

		(void)snprintf(home.id, sizeof home.id, "%s", item->d_name);
		(void)snprintf(link, sizeof link, "%s/" SANDBOX_OWNER_LINK, home.id);
		if (home.id[0] == '.' ||
		    readlinkat(dirfd(stream), link, home.owner, sizeof home.owner - 1) <= 0)
			continue;
		homes = reallocarray(monitor->homes, monitor->n_homes + 1, sizeof *homes);
		if (homes == NULL)
			break;
		monitor->homes = homes;
		homes[monitor->n_homes++] = home;
	}
	if (stream != NULL)
		(void)closedir(stream);
}

static struct home *find_home_of(const struct monitor *monitor, const char *path)
{
	const size_t len = strlen(monitor->root);

	if (strncmp(path, monitor->root, len) != 0 || path[len] != '/')
		return NULL;
	for (size_t i = 0; i < monitor->n_homes; i++) {
		const char *id = monitor->homes[i].id;

		if (strncmp(path + len + 1, id, strlen(id)) == 0 &&
		    path[len + 1 + strlen(id)] == '/')
			return &monitor->homes[i];
	}
	return NULL;
}

/* Any process can open any file with O_PATH. The link of such a descriptor has no permissions. */
static bool is_open_for_io(int descriptors, const char *number)
{
	struct stat st;

	return fstatat(descriptors, number, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
	       (st.st_mode & S_IRWXU) != 0;
}

/* Charge the deleted files that a process has open to the homes that they were in. */
static void measure_deleted_files(const struct monitor *monitor, const char *pid)
{
	char path[PATH_MAX];
	const struct dirent *item;
	DIR *stream;

	(void)snprintf(path, sizeof path, "/proc/%s/fd", pid);
	stream = opendir(path);
	while (stream != NULL && (item = readdir(stream)) != NULL) {
		const ssize_t len = readlinkat(dirfd(stream), item->d_name, path, sizeof path - 1);
		struct home *home;
		struct stat st;

		path[len > 0 ? len : 0] = '\0';
		home = find_home_of(monitor, path);
		if (home != NULL && is_open_for_io(dirfd(stream), item->d_name) &&
		    fstatat(dirfd(stream), item->d_name, &st, 0) == 0 && st.st_nlink == 0)
			charge(home, &st);
	}
	if (stream != NULL)
		(void)closedir(stream);
}

static void measure(struct monitor *monitor)
{
	DIR *processes = opendir("/proc");
	const struct dirent *item;

	monitor->measuring_since_s = now_s();
	memcpy(monitor->baseline, monitor->free, sizeof monitor->baseline);
	list_homes(monitor);
	for (size_t i = 0; i < monitor->n_homes; i++)
		measure_home(monitor, &monitor->homes[i]);
	while (processes != NULL && (item = readdir(processes)) != NULL) {
		if (item->d_name[0] >= '1' && item->d_name[0] <= '9')
			measure_deleted_files(monitor, item->d_name);
	}
	if (processes != NULL)
		(void)closedir(processes);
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

/* Returns true if an owner was over its quota. One that holds less than the reserve is not the
 * cause of a shortage. */
static bool enforce_quota(struct monitor *monitor, enum resource resource)
{
	const unsigned shift = resource == BYTES ? 20 : 0;
	const uint64_t left = monitor->free[resource];
	uint64_t previous = left;
	uint64_t total;
	const struct home *home = find_largest(monitor, resource, &total);

	if (home == NULL || monitor->reserve[resource] == 0 || total <= left ||
	    total < monitor->reserve[resource])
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
		read_free_space(&monitor);
		if (found_offender || needs_measurement(&monitor)) {
			measure(&monitor);
			read_free_space(&monitor);
			found_offender =
			    enforce_quota(&monitor, BYTES) || enforce_quota(&monitor, INODES);
		}
		/* What was written during a measurement has yet to be attributed. */
		if (!found_offender && (!needs_measurement(&monitor) ||
		                        now_s() - monitor.measuring_since_s >= MEASURE_GRACE_S))
			defend_reserve(&monitor);
		sleep_or_exit();
	}
}
