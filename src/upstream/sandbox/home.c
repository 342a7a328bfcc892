/* Private home and temporary directories. HOMES/ID contains "home" and "tmp". Each process that
 * uses an entry holds a shared lock on it, and its modification time is the time of last use. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "upstream/sandbox/deletion.h"
#include "upstream/sandbox/internal.h"

enum {
	/* Programs such as Chromium create sockets in TMPDIR, whose paths are limited to 107 bytes.
	 */
	TMPDIR_LENGTH_MAX = 56,
	LOCK_ATTEMPTS = 3,
	LOCK_FD_MIN = 100, /* out of the way of shell scripts */
};

/* Identifies the entries that the sweep may delete. */
#define MARKER ".erlmcp-home"
/* Identifies those that expire as soon as they are unused. */
#define TEMPORARY_MARKER ".temporary"

/* The times of an entry that the next sweep is to delete. */
static const struct timespec long_ago[2];

static void make_directory(const char *path)
{
	if (mkdir(path, S_IRWXU) != 0 && errno != EEXIST)
		launcher_fail("cannot create the private directory %s: %s; check upstream_home_dir",
		              path, strerror(errno));
}

static char *alias_path(const char *id)
{
	return launcher_format("/tmp/erlmcp-%s", id);
}

static bool is_own_link(const char *link, const char *target)
{
	char text[PATH_MAX];
	struct stat st;

	return lstat(link, &st) == 0 && st.st_uid == geteuid() &&
	       readlink(link, text, sizeof text) == (ssize_t)strlen(target) &&
	       memcmp(text, target, strlen(target)) == 0;
}

static char *shorten(char *tmp, const char *id)
{
	char *link = alias_path(id);

	if (strlen(tmp) <= TMPDIR_LENGTH_MAX)
		return tmp;
	return symlink(tmp, link) == 0 || is_own_link(link, tmp) ? link : tmp;
}

/* The sweep may delete the entry while this waits for the lock. */
static void lock_entry(const char *entry, struct private_dirs *dirs)
{
	for (int attempt = 0; attempt < LOCK_ATTEMPTS; attempt++) {
		struct stat st;
		int fd;

		make_directory(entry);
		fd = open(entry, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
		if (fd < 0)
			continue;
		dirs->only_user = flock(fd, LOCK_EX | LOCK_NB) == 0;
		if ((dirs->only_user || flock(fd, LOCK_SH) == 0) && fstat(fd, &st) == 0 &&
		    st.st_nlink > 0) {
			(void)futimens(fd, NULL);
			dirs->lock_fd = fd;
			(void)fcntl(fd, F_DUPFD, LOCK_FD_MIN); /* for the command */
			return;
		}
		(void)close(fd);
	}
	launcher_fail("cannot lock the private directory %s: %s", entry, strerror(errno));
}

struct private_dirs home_open(const char *homes, const char *id)
{
	struct private_dirs dirs = {0};
	const char *root;
	const char *entry;

	make_directory(homes);
	root = realpath(homes, NULL);
	if (root == NULL)
		launcher_fail("cannot resolve %s: %s", homes, strerror(errno));
	entry = launcher_format("%s/%s", root, id);
	lock_entry(entry, &dirs);
	dirs.home = launcher_format("%s/home", entry);
	dirs.tmp = launcher_format("%s/tmp", entry);
	make_directory(launcher_format("%s/" MARKER, entry));
	make_directory(dirs.home);
	make_directory(dirs.tmp);
	dirs.tmp_alias = shorten(dirs.tmp, id);
	return dirs;
}

void home_set_owner(const struct private_dirs *dirs, const char *owner_id)
{
	if (owner_id != NULL && symlinkat(owner_id, dirs->lock_fd, SANDBOX_OWNER_LINK) != 0 &&
	    errno != EEXIST)
		launcher_fail("cannot record the owner of %s: %s; check upstream_home_dir",
		              dirs->home, strerror(errno));
}

void home_mark_temporary(const struct private_dirs *dirs)
{
	(void)mkdirat(dirs->lock_fd, TEMPORARY_MARKER, S_IRWXU);
}

struct string_list home_read_write_paths(const char *homes)
{
	const char *name = launcher_format("%s/" SANDBOX_WRITE_PATHS_FILE, homes);
	FILE *file = fopen(name, "re");
	struct string_list paths = {0};
	char line[PATH_MAX + 1];

	if (file == NULL && errno == ENOENT)
		return paths;
	while (file != NULL && fgets(line, sizeof line, file) != NULL) {
		if (line[0] == '/')
			string_list_add(&paths,
			                launcher_format("%.*s", (int)strcspn(line, "\n"), line));
	}
	if (file == NULL || ferror(file) != 0)
		launcher_fail("cannot read %s: %s", name, strerror(errno));
	(void)fclose(file);
	return paths;
}

/* The first newline ends a line that a full disk has cut off. */
void home_record_write_path(const char *homes, const char *path)
{
	const struct string_list known = home_read_write_paths(homes);
	const char *name = launcher_format("%s/" SANDBOX_WRITE_PATHS_FILE, homes);
	const char *line = launcher_format("\n%s\n", path);
	int fd;

	for (size_t i = 0; i < known.n; i++) {
		if (strcmp(known.items[i], path) == 0)
			return;
	}
	fd = open(name, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
	if (fd < 0 || write(fd, line, strlen(line)) != (ssize_t)strlen(line) || fsync(fd) != 0)
		launcher_fail("cannot write %s: %s; check upstream_home_dir", name,
		              strerror(errno));
	(void)close(fd);
}

/* The limit is above the quota, so that the disk monitor reports a file that reaches it. */
void home_limit_file_size(const struct private_dirs *dirs)
{
	enum { LIMIT_MIN = 16 << 20 };
	struct statvfs fs;
	rlim_t limit;

	if (fstatvfs(dirs->lock_fd, &fs) != 0 || fs.f_blocks == 0)
		return;
	limit = (rlim_t)fs.f_bavail * fs.f_frsize / 4 * 3;
	limit = limit < LIMIT_MIN ? LIMIT_MIN : limit;
	(void)setrlimit(RLIMIT_FSIZE, &(struct rlimit){limit, limit});
}

void home_prepare(const struct private_dirs *dirs)
{
	if (!dirs->only_user)
		return;
	(void)deletion_empty_directory(dirs->tmp);
	(void)flock(dirs->lock_fd, LOCK_SH);
}

void sandbox_discard(const char *homes, const char *path)
{
	char *entry = launcher_format("%s/discarded-XXXXXX", homes);
	struct stat st;

	if (lstat(path, &st) != 0 || !S_ISDIR(st.st_mode) || mkdtemp(entry) == NULL)
		return;
	(void)mkdir(launcher_format("%s/" MARKER, entry), S_IRWXU);
	(void)rename(path, launcher_format("%s/home", entry));
	(void)utimensat(AT_FDCWD, entry, long_ago, 0);
}

/* Return a descriptor that locks the entry if it has expired, or else -1. */
static int lock_if_expired(const char *entry)
{
	const time_t retention_s = (time_t)SANDBOX_HOME_RETENTION_DAYS * 24 * 3600;
	const int fd = open(entry, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	struct stat st;

	if (fd < 0)
		return -1;
	if (faccessat(fd, MARKER, F_OK, 0) == 0) {
		if (flock(fd, LOCK_EX | LOCK_NB) != 0)
			(void)futimens(fd, NULL);
		else if (faccessat(fd, TEMPORARY_MARKER, F_OK, 0) == 0 ||
		         (fstat(fd, &st) == 0 && time(NULL) - st.st_mtime > retention_s))
			return fd;
	}
	(void)close(fd);
	return -1;
}

/* Return 0 or an errno value. The marker goes last, so that an interrupted sweep is resumed. */
static int delete_entry(const char *entry)
{
	const int home_error = deletion_empty_directory(launcher_format("%s/home", entry));
	const int tmp_error = deletion_empty_directory(launcher_format("%s/tmp", entry));

	if (home_error != 0)
		return home_error;
	if (tmp_error != 0)
		return tmp_error;
	(void)deletion_empty_directory(entry);
	return rmdir(entry) == 0 || errno == ENOENT ? 0 : errno;
}

static void delete_if_expired(const char *entry)
{
	const int lock_fd = lock_if_expired(entry);
	int error;

	if (lock_fd < 0)
		return;
	error = delete_entry(entry);
	if (error != 0) {
		(void)mkdirat(lock_fd, MARKER, S_IRWXU);
		(void)futimens(lock_fd, long_ago);
		(void)fprintf(
		    stderr,
		    "sandbox: cannot delete the unused home %s: %s; retrying within an hour\n",
		    entry, strerror(error));
	}
	(void)close(lock_fd);
}

/* The aliases go first, because r does not cover them. One entry is locked at a time, so a sweep
 * can handle any number. */
void home_sweep(struct ruleset *r, const char *homes)
{
	const char *root = realpath(homes, NULL);
	DIR *stream = root == NULL ? NULL : opendir(root);
	struct string_list expired = {0};
	const struct dirent *item;

	if (stream == NULL)
		return;
	while ((item = readdir(stream)) != NULL) {
		char *entry = launcher_format("%s/%s", root, item->d_name);
		const int lock_fd = item->d_name[0] == '.' ? -1 : lock_if_expired(entry);

		if (lock_fd < 0)
			continue;
		string_list_add(&expired, entry);
		if (is_own_link(alias_path(item->d_name), launcher_format("%s/tmp", entry)))
			(void)unlink(alias_path(item->d_name));
		(void)close(lock_fd);
	}
	(void)closedir(stream);
	ruleset_grant_private(r, root, true);
	ruleset_enforce(r);
	for (size_t i = 0; i < expired.n; i++)
		delete_if_expired(expired.items[i]);
}
