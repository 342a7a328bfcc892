#include "upstream/sandbox/home_entry.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/text.h"
#include "upstream/sandbox/deletion.h"
#include "upstream/sandbox/package_home.h"

enum { VISITS_MAX = 10000 }; /* files and directories in one search */

/* Added to a rank, it exceeds any Unix time in milliseconds. */
#define FALLBACK_RANK ((int64_t)1 << 50)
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

enum { CACHES = sizeof caches / sizeof caches[0] };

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

	return home_fact_read(entry, HOME_FACT_OWNER, owner) != ENOENT &&
	       !text_starts_with(owner, UPSTREAM_OWNER_PREFIX);
}

/* Without the fact, the time at which the owner was recorded is that of the entry's creation. */
bool home_entry_predates(const char *entry, int64_t removal_ms)
{
	char value[HOME_FACT_SIZE];
	char path[PATH_MAX];
	struct stat owner;
	int error;

	if (removal_ms == 0)
		return false;
	error = home_fact_read(entry, HOME_FACT_REMOVAL, value);
	if (error == 0)
		return strtoll(value, NULL, 10) < removal_ms;
	return error == ENOENT && lstat(join(entry, HOME_FACT_OWNER, path), &owner) == 0 &&
	       to_ms(owner.st_mtim) < removal_ms;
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

static bool is_cache(const FTSENT *file, size_t home_len)
{
	for (size_t i = 0; i < CACHES && file->fts_level > 0; i++) {
		if (strcmp(file->fts_path + home_len + 1, caches[i]) == 0)
			return true;
	}
	return false;
}

/* A directory that cannot be searched may hold anything. */
static bool is_users_file(const FTSENT *file)
{
	if (file->fts_info == FTS_D || file->fts_info == FTS_DP || file->fts_info == FTS_DEFAULT)
		return false;
	if (file->fts_info == FTS_DNR || file->fts_info == FTS_NS || file->fts_info == FTS_ERR)
		return file->fts_errno != ENOENT;
	return !package_home_is_from_package(file);
}

/* The home stands in for a file that cannot be examined. The result is positive. */
static int64_t find_time_ms(const char *path, const char *home, bool wants_written)
{
	struct stat st = {0};
	int64_t time_ms;

	if (lstat(path, &st) != 0)
		(void)lstat(home, &st);
	time_ms = to_ms(wants_written ? st.st_mtim : st.st_ctim);
	return MAX(1, time_ms);
}

/* Store in *ret_ms when any one of the user's files was changed, or with wants_latest when the
 * last one was written. It is 0 if there are none. Returns 0 or an errno value. */
static int find_files(const char *entry, bool wants_latest, int64_t *ret_ms)
{
	char home[PATH_MAX];
	char *roots[] = {join(entry, "home", home), NULL};
	FTS *walk = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
	int error = 0;

	*ret_ms = 0;
	if (walk == NULL)
		return errno;
	for (int visits = 1; visits <= VISITS_MAX && (wants_latest || *ret_ms == 0); visits++) {
		FTSENT *file = fts_read(walk);
		int64_t time_ms;

		if (file == NULL) {
			error = errno;
			break;
		}
		if (is_cache(file, strlen(home))) {
			(void)fts_set(walk, file, FTS_SKIP);
			continue;
		}
		if (!is_users_file(file) && visits < VISITS_MAX)
			continue;
		time_ms = find_time_ms(file->fts_path, home, wants_latest);
		*ret_ms = MAX(*ret_ms, time_ms);
	}
	(void)fts_close(walk);
	return error;
}

static int store_rank(const char *entry, bool is_fallback)
{
	char value[HOME_FACT_SIZE];
	const bool is_unplaced = home_fact_read(entry, HOME_FACT_REMOVAL, value) == ENOENT;
	int64_t rank;
	const int error = find_files(entry, is_unplaced, &rank);

	if (error != 0 || rank == 0)
		return error;
	if (is_unplaced)
		rank = -rank;
	else if (is_fallback)
		rank += FALLBACK_RANK;
	(void)snprintf(value, sizeof value, "%" PRId64, rank);
	return home_fact_create(entry, HOME_FACT_RANK, value);
}

int home_entry_rank(const char *entry, bool is_fallback, int64_t *ret)
{
	char value[HOME_FACT_SIZE];
	int error = home_fact_read(entry, HOME_FACT_RANK, value);

	if (error == ENOENT) {
		error = store_rank(entry, is_fallback);
		(void)home_fact_read(entry, HOME_FACT_RANK, value);
	}
	*ret = strtoll(value, NULL, 10);
	return error;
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
int home_entry_discard(const char *entry, char ret[PATH_MAX])
{
	const int parent_len = (int)(basename(entry) - entry);
	uint64_t number;

	if (getrandom(&number, sizeof number, 0) != (ssize_t)sizeof number)
		return errno;
	(void)snprintf(ret, PATH_MAX, "%.*s" HOME_DISCARDED_PREFIX "%" PRIx64, parent_len, entry,
	               number);
	return rename(entry, ret) == 0 ? 0 : errno;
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
