#include "upstream/sandbox/held_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"

enum { PROC_PATH_SIZE = 64 + 2 * NAME_MAX, FDINFO_SIZE = 256, MAPS_FIELDS_BEFORE_INODE = 4 };

static int compare_inodes(const void *left, const void *right)
{
	const ino_t first = *(const ino_t *)left;
	const ino_t second = *(const ino_t *)right;

	return (first > second) - (first < second);
}

static bool is_counted(const struct held_files *files, ino_t inode)
{
	return tfind(&inode, &files->inodes, compare_inodes) != NULL;
}

/* Return the part of path below root, or NULL. */
static const char *below(const char *root, const char *path)
{
	const size_t len = strlen(root);

	return strncmp(path, root, len) == 0 && path[len] == '/' ? path + len + 1 : NULL;
}

/* Returns false, and sets errno, if the link cannot be read. */
static bool read_target(DIR *descriptors, const char *number, char ret[PATH_MAX])
{
	const ssize_t len = readlinkat(dirfd(descriptors), number, ret, PATH_MAX - 1);

	ret[len > 0 ? len : 0] = '\0';
	return len > 0;
}

static DIR *open_listing(pid_t pid, const char *name)
{
	char path[PROC_PATH_SIZE];

	(void)snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
	return opendir(path);
}

/* The leader of a sandbox's process group is its supervisor, which holds the lock on the entry. It
 * can be made to open other entries only with O_PATH, and such a link has no permissions. */
bool held_files_find_home(const char *root, pid_t pid, char ret_id[NAME_MAX + 1])
{
	DIR *descriptors = open_listing(getpgid(pid), "fd");
	const struct dirent *item;
	bool found = false;

	while (!found && descriptors != NULL && (item = readdir(descriptors)) != NULL) {
		char target[PATH_MAX];
		const char *id =
		    read_target(descriptors, item->d_name, target) ? below(root, target) : NULL;
		struct stat link;

		found =
		    id != NULL && strchr(id, '/') == NULL &&
		    fstatat(dirfd(descriptors), item->d_name, &link, AT_SYMLINK_NOFOLLOW) == 0 &&
		    (link.st_mode & S_IRWXU) != 0 &&
		    snprintf(ret_id, NAME_MAX + 1, "%s", id) <= NAME_MAX;
	}
	if (descriptors != NULL)
		(void)closedir(descriptors);
	return found;
}

/* A path that is too long to read may be below root. */
static bool is_new_deleted_file(const struct held_files *files, const char *root, DIR *descriptors,
                                const char *number, struct stat *ret)
{
	char target[PATH_MAX];
	const bool has_target = read_target(descriptors, number, target);

	if (!has_target && errno != ENAMETOOLONG)
		return false;
	if (has_target && below(root, target) == NULL)
		return false;
	return fstatat(dirfd(descriptors), number, ret, 0) == 0 && ret->st_nlink == 0 &&
	       !is_counted(files, ret->st_ino);
}

void held_files_add(struct held_files *files, const char *root, pid_t pid)
{
	DIR *descriptors = open_listing(pid, "fd");
	const struct dirent *item;

	while (descriptors != NULL && (item = readdir(descriptors)) != NULL) {
		struct stat st;
		ino_t *inode;

		if (!is_new_deleted_file(files, root, descriptors, item->d_name, &st))
			continue;
		files->bytes += (uint64_t)st.st_blocks * S_BLKSIZE;
		files->count++;
		inode = xmalloc(sizeof *inode);
		*inode = st.st_ino;
		if (tsearch(inode, &files->inodes, compare_inodes) == NULL)
			free(inode);
	}
	if (descriptors != NULL)
		(void)closedir(descriptors);
}

/* Return whether a descriptor is a Unix socket in which other descriptors wait. */
static bool has_queued_descriptors(DIR *descriptors, const char *number)
{
	static const char field[] = "\nscm_fds: ";
	char path[PROC_PATH_SIZE];
	char text[FDINFO_SIZE] = "";
	const char *found;
	int fd;

	(void)snprintf(path, sizeof path, "../fdinfo/%s", number);
	fd = openat(dirfd(descriptors), path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	(void)!read(fd, text, sizeof text - 1);
	(void)close(fd);
	found = strstr(text, field);
	return found != NULL && found[sizeof field - 1] != '0';
}

static bool descriptors_may_hide(const struct held_files *files, const char *root, pid_t pid,
                                 const char *thread)
{
	char name[NAME_MAX + sizeof "task//fd"];
	const struct dirent *item;
	bool found = false;
	DIR *descriptors;
	struct stat st;

	(void)snprintf(name, sizeof name, "task/%s/fd", thread);
	descriptors = open_listing(pid, name);
	while (!found && descriptors != NULL && (item = readdir(descriptors)) != NULL) {
		found = is_new_deleted_file(files, root, descriptors, item->d_name, &st) ||
		        has_queued_descriptors(descriptors, item->d_name);
	}
	if (descriptors != NULL)
		(void)closedir(descriptors);
	return found;
}

static bool is_new_deleted_mapping(const struct held_files *files, const char *root,
                                   const char *line)
{
	const char *path = strchr(line, '/');
	const char *field = line;

	if (path == NULL || below(root, path) == NULL || strstr(path, " (deleted)\n") == NULL)
		return false;
	for (int i = 0; i < MAPS_FIELDS_BEFORE_INODE && field != NULL; i++)
		field = strchr(field + 1, ' ');
	return field != NULL && !is_counted(files, (ino_t)strtoull(field, NULL, 10));
}

/* *ret_listed is set if the thread has mappings, which one that has exited does not. */
static bool mappings_may_hide(const struct held_files *files, const char *root, pid_t pid,
                              const char *thread, bool *ret_listed)
{
	char path[PROC_PATH_SIZE];
	bool found = false;
	char *line = NULL;
	size_t cap = 0;
	FILE *maps;

	(void)snprintf(path, sizeof path, "/proc/%d/task/%s/maps", (int)pid, thread);
	maps = fopen(path, "re");
	if (maps == NULL)
		return false;
	while (!found && getline(&line, &cap, maps) > 0) {
		*ret_listed = true;
		found = is_new_deleted_mapping(files, root, line);
	}
	free(line);
	(void)fclose(maps);
	return found;
}

bool held_files_may_hide(const struct held_files *files, const char *root, pid_t pid)
{
	DIR *threads = open_listing(pid, "task");
	const struct dirent *item;
	bool listed = false;
	bool found = false;

	while (!found && threads != NULL && (item = readdir(threads)) != NULL) {
		found = item->d_name[0] != '.' &&
		        ((!listed && mappings_may_hide(files, root, pid, item->d_name, &listed)) ||
		         descriptors_may_hide(files, root, pid, item->d_name));
	}
	if (threads != NULL)
		(void)closedir(threads);
	return found;
}

void held_files_close(struct held_files *files)
{
	tdestroy(files->inodes, free);
	*files = (struct held_files){0};
}
