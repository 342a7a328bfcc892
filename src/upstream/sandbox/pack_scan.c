#include "upstream/sandbox/pack_scan.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "lib/base/fnv.h"
#include "upstream/sandbox/package_home.h"

enum {
	MEMBER_BYTES = 1024, /* a header in the archive, and the padding of a file */
	/* The holes of a sparse file do not count toward the quota, but fill a pack. An archive may
	 * therefore exceed the space that its files take only by this factor, which allows for a
	 * file system that compresses, and then by this many bytes. */
	EXPANSION_MAX = 4,
	SLACK_BYTES = 64 << 20,
	PATH_BYTES_MAX = 64 << 20, /* of all paths, which the launcher keeps in memory */
};

struct walk {
	struct pack_scan *scan;
	uint64_t n_visited;
	uint64_t path_bytes;
	uint64_t allocated; /* bytes on the disk, plus the archive's overhead */
	uint64_t files;     /* the sums of hashes, which do not depend on the order */
	uint64_t directories;
	uint64_t directory_times;
	int depth;
	DIR *streams[PACK_DEPTH_MAX];
	size_t prefix_lengths[PACK_DEPTH_MAX];
	char path[PACK_PATH_MAX + NAME_MAX + 2]; /* of the current file, relative to the home */
};

static int refuse(struct walk *walk, const char *reason)
{
	(void)snprintf(walk->scan->reason, sizeof walk->scan->reason, "%s", reason);
	return EFBIG;
}

/* A server can set the modification time to anything, but not the time of the last change. */
static uint64_t hash_file(const char *path, const struct stat *st)
{
	const int64_t fields[] = {st->st_ctim.tv_nsec, st->st_ctim.tv_sec, st->st_mtim.tv_nsec,
	                          st->st_mtim.tv_sec, st->st_size};
	uint64_t hash = FNV64_BASIS;

	for (size_t i = 0; i < ARRAY_LEN(fields); i++)
		hash = fnv64_step(hash, (uint64_t)fields[i]);
	return fnv64(hash, path, strlen(path));
}

/* The descriptor keeps a link that has just replaced the file from being followed. */
static void restore_permissions(int parent_fd, const char *name, struct stat *st)
{
	const mode_t needed = S_ISDIR(st->st_mode) ? S_IRUSR | S_IXUSR : S_IRUSR;
	struct stat opened;
	char link[32];
	int fd;

	if ((st->st_mode & needed) == needed)
		return;
	fd = openat(parent_fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return;
	(void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	if (fstat(fd, &opened) == 0 && opened.st_mode == st->st_mode &&
	    chmod(link, (st->st_mode & ACCESSPERMS) | needed) == 0)
		(void)fstat(fd, st);
	(void)close(fd);
}

static void add_member(struct walk *walk)
{
	const size_t overhead = MEMBER_BYTES + strlen(walk->path);

	walk->scan->bytes += overhead;
	walk->allocated += overhead;
	if (walk->scan->on_member != NULL)
		walk->scan->on_member(walk->scan->arg, walk->path);
}

static int enter_directory(struct walk *walk, int parent_fd, const char *name, struct stat *st)
{
	int fd;

	if (walk->depth == PACK_DEPTH_MAX)
		return refuse(walk, "its directories are nested more than 128 deep");
	restore_permissions(parent_fd, name, st);
	fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0) /* it may have been deleted or replaced */
		return errno == ENOENT || errno == ENOTDIR || errno == ELOOP ? 0 : errno;
	walk->streams[walk->depth] = fdopendir(fd);
	if (walk->streams[walk->depth] == NULL) {
		(void)close(fd);
		return ENOMEM;
	}
	walk->prefix_lengths[walk->depth++] = strlen(walk->path);
	add_member(walk);
	walk->directories += fnv64(FNV64_BASIS, walk->path, strlen(walk->path));
	walk->directory_times += hash_file(walk->path, st);
	return walk->scan->is_of_draft && fsync(fd) != 0 ? errno : 0;
}

static int sync_file(int parent_fd, const char *name)
{
	const int fd = openat(parent_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	int error;

	if (fd < 0)
		return errno;
	error = fsync(fd) == 0 ? 0 : errno;
	(void)close(fd);
	return error;
}

/* An archive has the contents of a file with several names only once. */
static int add_file(struct walk *walk, int parent_fd, const char *name, struct stat *st)
{
	struct pack_scan *scan = walk->scan;
	const uint64_t n_names = MAX(st->st_nlink, 1);

	restore_permissions(parent_fd, name, st);
	add_member(walk);
	scan->n_files++;
	scan->bytes += MIN((uint64_t)st->st_size / n_names, PACK_BYTES_MAX);
	walk->allocated += (uint64_t)st->st_blocks * S_BLKSIZE / n_names;
	walk->files += hash_file(walk->path, st);
	if (st->st_ctim.tv_sec > scan->changed.tv_sec ||
	    (st->st_ctim.tv_sec == scan->changed.tv_sec &&
	     st->st_ctim.tv_nsec > scan->changed.tv_nsec))
		scan->changed = st->st_ctim;
	if (!S_ISREG(st->st_mode))
		return 0;
	/* To tar, such a file is no different from one that has just been deleted. */
	if (st->st_uid != geteuid() && faccessat(parent_fd, name, R_OK, 0) != 0 && errno != ENOENT)
		return errno;
	return scan->is_of_draft ? sync_file(parent_fd, name) : 0;
}

static int visit(struct walk *walk, int parent_fd, const char *name)
{
	struct stat st;

	walk->path_bytes += strlen(walk->path);
	if (++walk->n_visited > PACK_FILES_MAX)
		return refuse(walk, "it has more than 500,000 files");
	if (strlen(walk->path) > PACK_PATH_MAX)
		return refuse(walk, "it has a path of more than 4,000 bytes");
	if (walk->path_bytes > PATH_BYTES_MAX)
		return refuse(walk, "its paths together have more than 64 MiB");
	if (home_path_is_cache(walk->path))
		return 0;
	/* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): dirfd() cannot fail on Linux */
	if (fstatat(parent_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
		return errno == ENOENT ? 0 : errno;
	if (S_ISDIR(st.st_mode))
		return enter_directory(walk, parent_fd, name, &st);
	if (!S_ISREG(st.st_mode) && !S_ISLNK(st.st_mode))
		return 0;
	if (package_home_is_from_package(parent_fd, name, &st))
		return 0;
	return add_file(walk, parent_fd, name, &st);
}

/* Visit the next file of the current directory, or leave that. Returns 0 or an errno value. */
static int step(struct walk *walk)
{
	const size_t len = walk->prefix_lengths[walk->depth - 1];
	DIR *stream = walk->streams[walk->depth - 1];
	const struct dirent *item;

	errno = 0;
	item = readdir(stream);
	if (item == NULL) {
		const int error = errno;

		(void)closedir(walk->streams[--walk->depth]);
		return error;
	}
	if (strcmp(item->d_name, ".") == 0 || strcmp(item->d_name, "..") == 0)
		return 0;
	(void)snprintf(walk->path + len, sizeof walk->path - len, "%s%s", len == 0 ? "" : "/",
	               item->d_name);
	return visit(walk, dirfd(stream), item->d_name);
}

static int summarize(struct walk *walk)
{
	struct pack_scan *scan = walk->scan;

	scan->files_print = MAX(walk->files, 1);
	scan->fingerprint = MAX(walk->files + walk->directories, 1);
	scan->activity_print = MAX(walk->files + walk->directories + walk->directory_times, 1);
	scan->bytes_max = MIN(walk->allocated * EXPANSION_MAX + SLACK_BYTES, PACK_BYTES_MAX);
	if (scan->is_of_draft)
		return 0;
	if (scan->bytes > PACK_BYTES_MAX)
		return refuse(walk, "its files have more than 4 GiB");
	if (scan->bytes > scan->bytes_max)
		return refuse(walk, "its sparse files are far larger than the space they take");
	return 0;
}

int pack_scan_home(const char *entry, struct pack_scan *scan)
{
	const int entry_fd = open(entry, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	struct walk walk = {.scan = scan};
	struct stat st;
	int error;

	if (entry_fd < 0 || fstatat(entry_fd, "home", &st, AT_SYMLINK_NOFOLLOW) != 0)
		error = errno;
	else
		error = enter_directory(&walk, entry_fd, "home", &st);
	if (entry_fd >= 0)
		(void)close(entry_fd);
	while (walk.depth > 0 && error == 0)
		error = step(&walk);
	while (walk.depth > 0)
		(void)closedir(walk.streams[--walk.depth]);
	if (error == 0)
		return summarize(&walk);
	if (scan->reason[0] == '\0')
		(void)snprintf(scan->reason, sizeof scan->reason, "cannot read ~/%.200s: %s",
		               walk.path, strerror(error));
	return error;
}

/* --- The entry ------------------------------------------------------------------------------- */

/* A missing name is "". */
static int read_name(const char *entry, const char *fact, char *ret, size_t size)
{
	char value[HOME_FACT_SIZE];
	const int error = home_fact_read(entry, fact, value);

	pack_copy_text(value, ret, size);
	return error == ENOENT ? 0 : error;
}

/* Without the fact, the time at which the owner was recorded is that of the entry's creation. */
static int read_removal(const char *entry, struct pack_info *info)
{
	char value[HOME_FACT_SIZE];
	const int error = home_fact_read(entry, HOME_FACT_REMOVAL, value);
	char path[PATH_MAX];
	struct stat owner;

	info->has_removal = error == 0;
	info->removal_ms = strtoll(value, NULL, 10);
	if (error != ENOENT)
		return error;
	(void)snprintf(path, sizeof path, "%s/" HOME_FACT_OWNER, entry);
	if (lstat(path, &owner) != 0)
		return errno;
	info->removal_ms = (int64_t)owner.st_mtim.tv_sec * 1000 + owner.st_mtim.tv_nsec / 1000000;
	return 0;
}

int pack_scan_facts(const char *entry, struct pack_info *info)
{
	int error = read_name(entry, HOME_FACT_OWNER, info->owner, sizeof info->owner);

	if (error == 0 && info->owner[0] == '\0')
		error = ENOENT;
	if (error == 0)
		error = read_name(entry, HOME_FACT_SERVER, info->server, sizeof info->server);
	if (error == 0)
		error = read_name(entry, HOME_FACT_USER, info->user, sizeof info->user);
	if (error == 0)
		error = home_entry_rank(entry, &info->rank);
	return error == 0 ? read_removal(entry, info) : error;
}

/* Keeping the lock would make a start wait, or `home clear` fail. */
bool pack_scan_is_in_use(const char *entry)
{
	const int fd = open(entry, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	const bool is_locked = fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0;

	if (is_locked) /* a child that is being started may have a copy of the descriptor */
		(void)flock(fd, LOCK_UN);
	if (fd >= 0)
		(void)close(fd);
	return !is_locked;
}

bool pack_scan_was_unpacked(const char *entry, const struct pack_scan *scan, bool *ret)
{
	char value[HOME_FACT_SIZE];
	const int error = home_fact_read(entry, HOME_FACT_UNPACKED, value);

	*ret = error == 0 && strtoull(value, NULL, 10) == scan->files_print;
	return error == 0;
}
