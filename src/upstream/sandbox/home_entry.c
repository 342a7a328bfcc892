#include "upstream/sandbox/home_entry.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "lib/base/text.h"
#include "upstream/sandbox/deletion.h"
#include "upstream/sandbox/package_home.h"

/* The node waits for the search for files, and the server shapes the tree. A home that exceeds
 * these limits is therefore taken to have files. */
enum {
	DEPTH_MAX = 16,
	VISITS_MAX = 2000,
	VISITS_FOR_LATEST_MAX = 10000, /* that search is not repeated once it has found a file */
};

/* The fields of a rank by size, from the most significant. Together they stay below any Unix time
 * in milliseconds since 2005. */
enum { SIZE_BITS = 24, USE_BITS = 4, RANDOM_BITS = 12 };

/* How the SANDBOX_OWNER_ID of an upstream begins. */
#define UPSTREAM_OWNER_PREFIX "00"

/* The directories in a home whose contents a server can download or compute again. */
static const char *const caches[] = {
    ".cache",
    ".npm",
    ".node-gyp",
    ".bun/install/cache",
    ".yarn/berry/cache",
    ".local/share/pnpm/store",
    ".local/share/uv/python",
    ".local/share/uv/tools",
    ".cargo/registry",
    ".gradle/caches",
    ".m2/repository",
    ".nuget/packages",
    "go/pkg/mod",
};

enum { CACHES = ARRAY_LEN(caches) };

/* ret is "" if the path is too long, which no system call accepts. */
static char *join(const char *directory, const char *name, char ret[PATH_MAX])
{
	if (snprintf(ret, PATH_MAX, "%s/%s", directory, name) >= PATH_MAX)
		ret[0] = '\0';
	return ret;
}

static int64_t to_ms(struct timespec time)
{
	return (int64_t)time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

/* --- Facts ----------------------------------------------------------------------------------- */

void home_owner_encode(const uint8_t digest[HOME_OWNER_SIZE / 2], bool is_principal,
                       char ret[HOME_OWNER_SIZE])
{
	hex_encode(digest, HOME_OWNER_SIZE / 2, ret);
	ret[0] = '0';
	ret[1] = is_principal ? '1' : '0';
}

bool home_owner_is_user(const char *owner)
{
	return !text_starts_with(owner, UPSTREAM_OWNER_PREFIX);
}

int home_fact_read(const char *entry, const char *name, char ret[HOME_FACT_SIZE])
{
	char path[PATH_MAX];
	const ssize_t len = readlink(join(entry, name, path), ret, HOME_FACT_SIZE - 1);

	ret[len < 0 ? 0 : len] = '\0';
	return len < 0 ? errno : 0;
}

int home_fact_create(const char *entry, const char *name, const char *value)
{
	char path[PATH_MAX];

	return symlink(value, join(entry, name, path)) == 0 || errno == EEXIST ? 0 : errno;
}

int home_fact_replace(const char *entry, const char *name, const char *value)
{
	char stored[HOME_FACT_SIZE];
	char path[PATH_MAX];
	const int error = home_fact_read(entry, name, stored);

	if (error == 0 && value != NULL && strcmp(stored, value) == 0)
		return 0;
	if (error != ENOENT && unlink(join(entry, name, path)) != 0 && errno != ENOENT)
		return errno;
	return value == NULL ? 0 : home_fact_create(entry, name, value);
}

int home_origin_record(const char *root, const char *origin)
{
	char draft[PATH_MAX];
	char name[PATH_MAX];
	int error = 0;
	int fd;

	if (origin == NULL || access(join(root, HOME_ORIGIN_FILE, name), F_OK) == 0)
		return 0;
	fd = mkostemp(join(root, HOME_ORIGIN_FILE "-XXXXXX", draft), O_CLOEXEC);
	if (fd < 0)
		return errno;
	if (dprintf(fd, "%s\n", origin) < 0 || fsync(fd) != 0 || rename(draft, name) != 0) {
		error = errno;
		(void)unlink(draft);
	}
	(void)close(fd);
	return error;
}

struct home_claim home_claim_decode(const char *value, int64_t removal_ms)
{
	struct home_claim claim = {0};
	char *end;
	const int64_t claimed_after_ms = strtoll(value, &end, 10);
	const int64_t rank = strtoll(end, &end, 10);

	if (claimed_after_ms < removal_ms || end[0] != ' ')
		return claim;
	claim.rank = rank;
	(void)snprintf(claim.node, sizeof claim.node, "%s", end + 1);
	return claim;
}

bool home_entry_has_user(const char *entry)
{
	char owner[HOME_FACT_SIZE];

	return home_fact_read(entry, HOME_FACT_OWNER, owner) != ENOENT && home_owner_is_user(owner);
}

/* Without the fact, the time at which the owner was recorded is that of the entry's creation. */
bool home_entry_read_removal(const char *entry, int64_t *ret)
{
	char value[HOME_FACT_SIZE];
	char path[PATH_MAX];
	struct stat owner;
	const int error = home_fact_read(entry, HOME_FACT_REMOVAL, value);

	*ret = INT64_MAX;
	if (error == 0)
		*ret = strtoll(value, NULL, 10);
	else if (error == ENOENT && lstat(join(entry, HOME_FACT_OWNER, path), &owner) == 0)
		*ret = to_ms(owner.st_mtim);
	return error == 0;
}

bool home_entry_predates(const char *entry, int64_t removal_ms)
{
	int64_t created_after_ms = 0;

	if (removal_ms != 0)
		(void)home_entry_read_removal(entry, &created_after_ms);
	return created_after_ms < removal_ms;
}

int64_t home_entry_recent_removal(const char *entry)
{
	char value[HOME_FACT_SIZE];
	int64_t removal_ms;

	(void)home_fact_read(entry, HOME_FACT_REMOVAL, value);
	removal_ms = strtoll(value, NULL, 10);
	return removal_ms > (int64_t)time(NULL) * 1000 - HOME_REMOVAL_KNOWN_MS ? removal_ms : 0;
}

bool home_entry_is_temporary(const char *entry)
{
	char path[PATH_MAX];

	return access(join(entry, HOME_TEMPORARY_MARKER, path), F_OK) == 0;
}

bool home_entry_is_over_quota(const char *entry)
{
	struct stat st;

	return lstat(entry, &st) == 0 && (st.st_mode & S_ISVTX) != 0;
}

void home_entry_set_over_quota(const char *entry, bool is_over_quota)
{
	(void)chmod(entry, is_over_quota ? S_IRWXU | S_ISVTX : S_IRWXU);
}

/* --- Finding a user's files ------------------------------------------------------------------ */

/* See find_files(). */
struct found_files {
	int64_t time_ms;
	int64_t bytes;
};

/* Unlike fts(3), this reads no more of a large directory than it visits, and cannot be led out of
 * the home by a server that replaces a directory with a link. */
struct walk {
	bool wants_latest;
	struct found_files found;
	int depth;
	DIR *streams[DEPTH_MAX];
	size_t prefix_lengths[DEPTH_MAX];
	char path[DEPTH_MAX * (NAME_MAX + 1) + 1]; /* of the current file, relative to the home */
};

bool home_path_is_cache(const char *path)
{
	for (size_t i = 0; i < CACHES; i++) {
		if (strcmp(path, caches[i]) == 0)
			return true;
	}
	return false;
}

/* The server can set the modification time to anything, but not the time of the last change. */
static void note_file(struct walk *walk, const struct stat *st)
{
	struct timespec time = st->st_ctim;

	if (walk->wants_latest && st->st_mtime <= st->st_ctime)
		time = st->st_mtim;
	walk->found.time_ms = MAX(walk->found.time_ms, time.tv_sec > 0 ? to_ms(time) : 1);
	walk->found.bytes += MIN(st->st_size, INT64_MAX - walk->found.bytes);
}

/* Returns false if the directory exists but cannot be searched. */
static bool enter_directory(struct walk *walk, int parent_fd, const char *name)
{
	int fd;

	if (walk->depth == DEPTH_MAX)
		return false;
	fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT;
	walk->streams[walk->depth] = fdopendir(fd);
	if (walk->streams[walk->depth] == NULL) {
		(void)close(fd);
		return false;
	}
	walk->prefix_lengths[walk->depth++] = strlen(walk->path);
	return true;
}

/* Return whether the file is the user's, or may be or hold one. */
static bool visit(struct walk *walk, int parent_fd, const char *name, struct stat *st)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): dirfd() cannot fail on Linux */
	if (fstatat(parent_fd, name, st, AT_SYMLINK_NOFOLLOW) != 0)
		return errno != ENOENT;
	if (S_ISDIR(st->st_mode))
		return !enter_directory(walk, parent_fd, name);
	return (S_ISREG(st->st_mode) || S_ISLNK(st->st_mode)) &&
	       !package_home_is_from_package(parent_fd, name, st);
}

/* Visit the next file of the current directory, or leave that. Returns 0 or an errno value. */
static int step(struct walk *walk, const struct stat *home)
{
	const size_t len = walk->prefix_lengths[walk->depth - 1];
	DIR *stream = walk->streams[walk->depth - 1];
	const struct dirent *item;
	struct stat st = *home;

	do {
		errno = 0;
		item = readdir(stream);
	} while (item != NULL &&
	         (strcmp(item->d_name, ".") == 0 || strcmp(item->d_name, "..") == 0));
	if (item == NULL) {
		const int error = errno;

		(void)closedir(walk->streams[--walk->depth]);
		return error;
	}
	(void)snprintf(walk->path + len, sizeof walk->path - len, "%s%s", len == 0 ? "" : "/",
	               item->d_name);
	if (!home_path_is_cache(walk->path) && visit(walk, dirfd(stream), item->d_name, &st))
		note_file(walk, &st);
	return 0;
}

/* Store in *ret when any one of the user's files was changed, or with wants_latest when the last
 * one was written and their total size. The time is 0 if there are none. Returns 0 or an errno
 * value. */
static int find_files(const char *entry, bool wants_latest, struct found_files *ret)
{
	int visits_left = wants_latest ? VISITS_FOR_LATEST_MAX : VISITS_MAX;
	struct walk walk = {.wants_latest = wants_latest};
	char path[PATH_MAX];
	struct stat home;
	int error = 0;

	*ret = (struct found_files){0};
	if (lstat(join(entry, "home", path), &home) != 0)
		return errno == ENOENT ? 0 : errno;
	if (!enter_directory(&walk, AT_FDCWD, path))
		note_file(&walk, &home);
	while (walk.depth > 0 && error == 0 && (wants_latest || walk.found.time_ms == 0)) {
		if (visits_left-- == 0) {
			note_file(&walk, &home);
			break;
		}
		error = step(&walk, &home);
	}
	while (walk.depth > 0)
		(void)closedir(walk.streams[--walk.depth]);
	*ret = walk.found;
	return error;
}

/* Return the rank of the original, as this node was last told, or 0. */
static int64_t read_claimed_rank(const char *entry)
{
	char value[HOME_FACT_SIZE];
	char claims[PATH_MAX];

	(void)home_fact_read(join(entry, "../" HOME_CLAIMS_DIRECTORY, claims), basename(entry),
	                     value);
	return home_claim_decode(value, 0).rank;
}

static int store_rank(const char *entry)
{
	char value[HOME_FACT_SIZE];
	const bool is_unplaced = home_fact_read(entry, HOME_FACT_REMOVAL, value) == ENOENT;
	struct found_files found;
	const int error = find_files(entry, is_unplaced, &found);
	int64_t rank = found.time_ms;
	int64_t claimed_rank;

	if (error != 0 || rank == 0)
		return error;
	claimed_rank = read_claimed_rank(entry);
	if (is_unplaced)
		rank = -rank;
	else if (rank <= claimed_rank)
		rank = claimed_rank + 1;
	(void)snprintf(value, sizeof value, "%" PRId64, rank);
	return home_fact_create(entry, HOME_FACT_RANK, value);
}

int home_entry_rank(const char *entry, int64_t *ret)
{
	char value[HOME_FACT_SIZE];
	int error = home_fact_read(entry, HOME_FACT_SIZE_RANK, value);

	if (error == ENOENT)
		error = home_fact_read(entry, HOME_FACT_RANK, value);
	if (error == ENOENT) {
		error = store_rank(entry);
		(void)home_fact_read(entry, HOME_FACT_RANK, value);
	}
	*ret = strtoll(value, NULL, 10);
	return error;
}

/* Sizes are exact up to 8 MiB, and have steps of 16 KiB up to 128 GiB. A database often has the
 * same size with and without rows, so the home that was written for longer comes next. The random
 * bits keep equal homes from being taken for one on a shared disk. */
static int64_t compute_size_rank(int64_t bytes, int64_t used_s, uint16_t random)
{
	const int64_t half = 1 << (SIZE_BITS - 1);
	const int64_t size = MIN(bytes, half) + MIN(bytes / 16384, half - 1);
	int64_t use = 0; /* the logarithm of used_s */

	while (use < (1 << USE_BITS) - 1 && used_s >= 1 << use)
		use++;
	return -1 - (((size << USE_BITS) + use) << RANDOM_BITS) - random % (1 << RANDOM_BITS);
}

/* The time at which the owner was recorded is that of the entry's creation. */
int home_entry_rank_by_size(const char *entry, bool is_forced)
{
	char value[HOME_FACT_SIZE];
	struct found_files found;
	char path[PATH_MAX];
	struct stat owner;
	uint16_t random;
	int64_t used_s = 0;
	int error;

	if ((!is_forced && home_fact_read(entry, HOME_FACT_REMOVAL, value) != ENOENT) ||
	    home_fact_read(entry, HOME_FACT_SIZE_RANK, value) != ENOENT)
		return 0;
	if (home_fact_read(entry, HOME_FACT_RANK, value) == 0 &&
	    strtoll(value, NULL, 10) == read_claimed_rank(entry))
		return 0;
	error = find_files(entry, true, &found);
	if (error != 0 || found.time_ms == 0)
		return error;
	if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random)
		return errno;
	if (lstat(join(entry, HOME_FACT_OWNER, path), &owner) == 0)
		used_s = found.time_ms / 1000 - owner.st_mtime;
	(void)snprintf(value, sizeof value, "%" PRId64,
	               compute_size_rank(found.bytes, used_s, random));
	return home_fact_create(entry, HOME_FACT_SIZE_RANK, value);
}

int home_entry_set_rank(const char *entry, int64_t rank)
{
	char value[HOME_FACT_SIZE];

	(void)snprintf(value, sizeof value, "%" PRId64, rank);
	return home_fact_replace(entry, HOME_FACT_RANK, value);
}

int64_t home_entry_measure(const char *entry)
{
	struct found_files found;

	(void)find_files(entry, true, &found);
	return found.bytes;
}

/* --- Deleting -------------------------------------------------------------------------------- */

/* Follows no link on the way, because the server could point one at another user's files. */
static void empty_cache(int home_fd, const char *cache)
{
	int fd = fcntl(home_fd, F_DUPFD_CLOEXEC, 0);
	char path[PATH_MAX];
	const char *slash;

	for (; fd >= 0 && (slash = strchr(cache, '/')) != NULL; cache = slash + 1) {
		const int parent_fd = fd;

		(void)snprintf(path, sizeof path, "%.*s", (int)(slash - cache), cache);
		fd = openat(parent_fd, path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
		(void)close(parent_fd);
	}
	if (fd < 0)
		return;
	(void)snprintf(path, sizeof path, "/proc/self/fd/%d/%s", fd, cache);
	(void)deletion_empty_directory(path);
	(void)close(fd);
}

void home_entry_clear_caches(const char *entry)
{
	char path[PATH_MAX];
	int home_fd;

	(void)deletion_empty_directory(join(entry, "tmp", path));
	home_fd = open(join(entry, "home", path), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (home_fd < 0)
		return;
	(void)unlinkat(home_fd, PACKAGE_HOME_LINK, 0); /* the package's files return at a start */
	for (size_t i = 0; i < CACHES; i++)
		empty_cache(home_fd, caches[i]);
	(void)close(home_fd);
}

/* This needs no new inode, so it works on a full disk. */
static int rename_entry(const char *entry, const char *prefix, char ret[PATH_MAX])
{
	const int parent_len = (int)(basename(entry) - entry);
	uint64_t number;

	if (getrandom(&number, sizeof number, 0) != (ssize_t)sizeof number)
		return errno;
	(void)snprintf(ret, PATH_MAX, "%.*s%s%012" PRIx64, parent_len, entry, prefix, number >> 16);
	return rename(entry, ret) == 0 ? 0 : errno;
}

int home_entry_discard(const char *entry, char ret[PATH_MAX])
{
	return rename_entry(entry, HOME_DISCARDED_PREFIX, ret);
}

int home_entry_withhold(const char *entry)
{
	char path[PATH_MAX];

	return rename_entry(entry, HOME_WITHHELD_PREFIX, path);
}

int home_entry_set_aside(const char *entry, char ret[PATH_MAX])
{
	return rename_entry(entry, HOME_SET_ASIDE_PREFIX, ret);
}

int home_entry_delete(const char *entry)
{
	char path[PATH_MAX];
	const int home_error = deletion_empty_directory(join(entry, "home", path));
	const int tmp_error = deletion_empty_directory(join(entry, "tmp", path));

	if (home_error != 0)
		return home_error;
	if (tmp_error != 0)
		return tmp_error;
	(void)deletion_empty_directory(entry);
	return rmdir(entry) == 0 || errno == ENOENT ? 0 : errno;
}
