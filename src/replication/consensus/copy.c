#include "replication/consensus/copy.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/os/atomic_file.h"

enum {
	PATH_BYTES = 1400,     /* fits a directory and a file name */
	BLOCK_BYTES = 1 << 20, /* size of the copy buffer */
};

static enum status copy_bytes(int in, int out)
{
	uint8_t *block = malloc(BLOCK_BYTES);
	enum status st = block == NULL ? ST_NOMEM : ST_OK;
	ssize_t n = 1;

	while (st == ST_OK && n > 0) {
		n = read(in, block, BLOCK_BYTES);
		if (n < 0 && errno == EINTR)
			n = 1;
		else if (n < 0)
			st = ST_IO;
		else
			st = file_write_all(out, block, (size_t)n);
	}
	free(block);
	return st;
}

static enum status copy_file(const char *from, const char *to)
{
	enum status st = ST_IO;
	int in = open(from, O_RDONLY | O_CLOEXEC);
	int out;

	if (in < 0)
		return ST_IO;
	out = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (out >= 0) {
		st = copy_bytes(in, out);
		if (close(out) != 0 && st == ST_OK)
			st = file_errno_to_status(errno);
	}
	close(in);
	return st;
}

/* Join dir and name. Returns false if the path is too long to belong to a data directory. */
static bool join_path(const char *dir, const char *name, char ret[PATH_BYTES])
{
	int n = snprintf(ret, PATH_BYTES, "%s/%s", dir, name);

	return n > 0 && n < PATH_BYTES;
}

static bool is_dot(const char *name)
{
	return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

/* Copy the regular files in a directory. Set hard_link only if the files are immutable. */
static enum status copy_files(const char *from, const char *to, bool hard_link, char *error,
                              size_t error_size)
{
	const struct dirent *entry;
	char source[PATH_BYTES];
	char target[PATH_BYTES];
	enum status st = ST_OK;
	struct stat info;
	DIR *d = opendir(from);

	if (d == NULL || mkdir(to, 0700) != 0) {
		(void)snprintf(error, error_size, "%s: %s", d == NULL ? from : to, strerror(errno));
		if (d != NULL)
			closedir(d);
		return file_errno_to_status(errno);
	}
	while (st == ST_OK && (entry = readdir(d)) != NULL) {
		if (is_dot(entry->d_name))
			continue;
		if (!join_path(from, entry->d_name, source) ||
		    !join_path(to, entry->d_name, target))
			continue;
		if (stat(source, &info) == 0 && !S_ISREG(info.st_mode))
			continue;
		if (hard_link && link(source, target) == 0)
			continue;
		st = copy_file(source, target);
		if (st != ST_OK)
			(void)snprintf(error, error_size, "%s cannot be copied: %s", source,
			               strerror(errno));
	}
	closedir(d);
	return st;
}

enum status log_copy_create(const char *from, const char *to, char *error, size_t error_size)
{
	char source[PATH_BYTES];
	char target[PATH_BYTES];
	struct stat info;
	enum status st;

	st = copy_files(from, to, false, error, error_size);
	if (st == ST_OK && join_path(from, "state", source) && join_path(to, "state", target) &&
	    stat(source, &info) == 0)
		st = copy_files(source, target, true, error, error_size);
	return st;
}

/* Remove a directory that contains only files. */
static bool remove_flat_dir(const char *dir)
{
	const struct dirent *entry;
	char path[PATH_BYTES];
	DIR *d = opendir(dir);

	if (d == NULL)
		return errno == ENOENT;
	while ((entry = readdir(d)) != NULL) {
		/* If unlink() fails, rmdir() below fails too. */
		if (!is_dot(entry->d_name) && join_path(dir, entry->d_name, path))
			(void)unlink(path);
	}
	closedir(d);
	return rmdir(dir) == 0;
}

enum status log_copy_remove(const char *dir)
{
	char state[PATH_BYTES];

	if (!join_path(dir, "state", state) || !remove_flat_dir(state))
		return ST_IO;
	return remove_flat_dir(dir) ? ST_OK : ST_IO;
}
