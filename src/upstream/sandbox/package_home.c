#include "upstream/sandbox/package_home.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "upstream/sandbox/internal.h"

enum {
	DIRECTORY_LEVELS = 3,       /* as in .local/share/NAME; deeper directories are links */
	DIRECTORY_ENTRIES_MAX = 64, /* a larger directory is a link, to spare the user's quota */
	COPY_BYTES_MAX = 64 * 1024,
	COPY_MTIME_S = 86400, /* identifies a copy that has not been written since */
};

static FTS *open_tree(const char *path)
{
	char *roots[] = {launcher_format("%s", path), NULL};

	return fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
}

/* ret is "" if path is not a link. */
static void read_link(int directory_fd, const char *path, char ret[PATH_MAX])
{
	const ssize_t len = readlinkat(directory_fd, path, ret, PATH_MAX - 1);

	ret[len < 0 ? 0 : len] = '\0';
}

bool package_home_is_from_package(int directory_fd, const char *path, const struct stat *st)
{
	char target[PATH_MAX];

	if (S_ISREG(st->st_mode))
		return st->st_mtime == COPY_MTIME_S;
	read_link(directory_fd, path, target);
	return strstr(target, "/" SANDBOX_PACKAGES "/") != NULL;
}

/* The fts_number of a directory is set once something in it has been removed. */
static bool should_remove(const FTSENT *entry)
{
	if (entry->fts_info == FTS_DP)
		return entry->fts_number != 0;
	return entry->fts_info != FTS_NS &&
	       package_home_is_from_package(AT_FDCWD, entry->fts_path, entry->fts_statp);
}

/* Installers take an existing directory for a finished download, so emptied ones go too. */
static void remove_package_files(const char *home)
{
	FTS *tree = open_tree(home);
	FTSENT *entry;

	while (tree != NULL && (entry = fts_read(tree)) != NULL) {
		if (entry->fts_level == 0)
			continue;
		if (entry->fts_info == FTS_D && entry->fts_level > DIRECTORY_LEVELS)
			(void)fts_set(tree, entry, FTS_SKIP);
		else if (should_remove(entry))
			entry->fts_parent->fts_number |= remove(entry->fts_path) == 0;
	}
	if (tree != NULL)
		(void)fts_close(tree);
}

static bool create_copy(const char *path, const char *data, size_t len)
{
	static const struct timespec times[2] = {{.tv_sec = COPY_MTIME_S},
	                                         {.tv_sec = COPY_MTIME_S}};
	const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
	bool ok;

	if (fd < 0)
		return false;
	ok = write(fd, data, len) == (ssize_t)len && futimens(fd, times) == 0;
	if (!ok)
		(void)unlink(path);
	(void)close(fd);
	return ok;
}

static void copy_file(const char *from, const char *to)
{
	static char data[COPY_BYTES_MAX];
	const int in = open(from, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	const ssize_t len = in < 0 ? -1 : read(in, data, sizeof data);

	if (len >= 0)
		(void)create_copy(to, data, (size_t)len);
	if (in >= 0)
		(void)close(in);
}

static bool is_small_directory(FTS *tree)
{
	unsigned n = 0;

	for (const FTSENT *child = fts_children(tree, 0); child != NULL; child = child->fts_link)
		n++;
	return n <= DIRECTORY_ENTRIES_MAX;
}

/* Programs are links, so that they find their libraries beside their real location. */
static void add_package_files(const char *home, const char *source)
{
	FTS *tree = open_tree(source);
	FTSENT *entry;

	while (tree != NULL && (entry = fts_read(tree)) != NULL) {
		const struct stat *st = entry->fts_statp;
		const char *to = launcher_format("%s%s", home, entry->fts_path + strlen(source));

		if (entry->fts_level == 0 || entry->fts_info == FTS_DP)
			continue;
		if (entry->fts_info == FTS_D && entry->fts_level <= DIRECTORY_LEVELS &&
		    is_small_directory(tree)) {
			(void)mkdir(to, S_IRWXU);
		} else if (entry->fts_info == FTS_F && st->st_size <= COPY_BYTES_MAX &&
		           (st->st_mode & S_IXUSR) == 0) {
			copy_file(entry->fts_path, to);
		} else {
			(void)!symlink(entry->fts_path, to);
			(void)fts_set(tree, entry, FTS_SKIP);
		}
	}
	if (tree != NULL)
		(void)fts_close(tree);
}

static bool has_files(const char *path)
{
	FTS *tree = open_tree(path);
	const bool found = tree != NULL && fts_read(tree) != NULL && fts_children(tree, 0) != NULL;

	if (tree != NULL)
		(void)fts_close(tree);
	return found;
}

void package_home_update(const char *home, const char *package)
{
	const char *link = launcher_format("%s/" PACKAGE_HOME_LINK, home);
	const char *source =
	    package == NULL ? "" : launcher_format("%s/" SANDBOX_PACKAGE_HOME, package);
	char shown[PATH_MAX];
	int lock;

	if (package != NULL && !has_files(source))
		source = "";
	read_link(AT_FDCWD, link, shown);
	if (strcmp(shown, source) == 0)
		return;
	/* Several sessions of one user can start at once. */
	lock = open(home, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (lock < 0)
		return;
	(void)flock(lock, LOCK_EX);
	read_link(AT_FDCWD, link, shown);
	if (strcmp(shown, source) != 0) {
		remove_package_files(home);
		if (source[0] != '\0') {
			add_package_files(home, source);
			(void)!symlink(source, link);
		}
	}
	(void)close(lock);
}

/* Another process of the user may be reading the file, so it is replaced at once. */
bool package_home_put_file(const char *home, const char *item)
{
	const char *text = strchr(item, '=') + 1;
	char *path = launcher_format("%s/%.*s", home, (int)(text - item - 1), item);
	const char *temporary = launcher_format("%s.%ld", path, (long)getpid());
	struct stat st;
	const bool exists = lstat(path, &st) == 0;

	if (exists && !package_home_is_from_package(AT_FDCWD, path, &st))
		return true;
	if (text[0] == '\0')
		return !exists || unlink(path) == 0 || errno == ENOENT;
	for (char *slash = path + strlen(home); (slash = strchr(slash + 1, '/')) != NULL;) {
		*slash = '\0';
		(void)mkdir(path, S_IRWXU);
		*slash = '/';
	}
	(void)unlink(temporary);
	return create_copy(temporary, text, strlen(text)) && rename(temporary, path) == 0;
}
