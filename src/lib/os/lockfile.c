#include "lib/os/lockfile.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { PATH_LEN_MAX = 4096, POLL_MS = 10 };

static int open_lock(const char *dir, int flags)
{
	char path[PATH_LEN_MAX];
	const int len = snprintf(path, sizeof path, "%s/lock", dir);

	if (len < 0 || (size_t)len >= sizeof path) {
		errno = ENAMETOOLONG;
		return -1;
	}
	return open(path, flags | O_NOFOLLOW | O_CLOEXEC, 0640);
}

static enum status make_dirs(const char *dir)
{
	char path[PATH_LEN_MAX];
	const size_t len = strlen(dir);

	if (len == 0 || len >= sizeof path) {
		errno = ENAMETOOLONG;
		return ST_IO;
	}
	memcpy(path, dir, len + 1);
	for (size_t i = 1; i <= len; i++) {
		if (path[i] != '/' && path[i] != '\0')
			continue;
		path[i] = '\0';
		if (mkdir(path, i == len ? 0700 : 0750) != 0 && errno != EEXIST)
			return ST_IO;
		path[i] = dir[i];
	}
	return ST_OK;
}

/* Read the holder's PID and label from the lock file into ret, or "an unknown process" on
 * failure. */
static void read_holder(int fd, char *ret, size_t cap)
{
	const ssize_t n = pread(fd, ret, cap - 1, 0);

	if (n <= 0) {
		(void)snprintf(ret, cap, "an unknown process");
		return;
	}
	ret[n] = '\0';
	ret[strcspn(ret, "\n")] = '\0';
}

/* Write the PID and label, and sync them. Some file systems flush a truncated and rewritten file
 * when any process closes it, so without the sync a read-only tool could block on a stalled
 * disk. */
static enum status write_holder(int fd, const char *label)
{
	char line[320];
	const int len = snprintf(line, sizeof line, "%ld %.255s\n", (long)getpid(), label);

	if (ftruncate(fd, 0) != 0 || pwrite(fd, line, (size_t)len, 0) != len || fdatasync(fd) != 0)
		return ST_IO;
	return ST_OK;
}

/* Describe an exclusive lock on the whole file, for use as an open file description (OFD) lock. */
static struct flock whole_file_lock(void)
{
	return (struct flock){.l_type = F_WRLCK, .l_whence = SEEK_SET};
}

/* Take both an OFD lock, which other processes can query, and an flock(), which flock(1) can wait
 * for. */
static bool try_lock(int fd)
{
	struct flock whole = whole_file_lock();

	return fcntl(fd, F_OFD_SETLK, &whole) == 0 && flock(fd, LOCK_EX | LOCK_NB) == 0;
}

enum status lockfile_acquire(const char *dir, const char *label, int *ret_fd, char *errmsg,
                             size_t errmsg_cap)
{
	char holder[320];
	int fd;

	if (make_dirs(dir) != ST_OK) {
		(void)snprintf(errmsg, errmsg_cap,
		               "cannot create the data directory %s: %s; create it, or set "
		               "ERLMCP_DATA_DIR to another path",
		               dir, strerror(errno));
		return ST_IO;
	}
	fd = open_lock(dir, O_RDWR | O_CREAT);
	if (fd < 0) {
		(void)snprintf(errmsg, errmsg_cap,
		               "the data directory %s cannot be written: %s; give this user "
		               "access, or set ERLMCP_DATA_DIR to another path",
		               dir, strerror(errno));
		return ST_IO;
	}
	if (!try_lock(fd)) {
		read_holder(fd, holder, sizeof holder);
		close(fd);
		(void)snprintf(
		    errmsg, errmsg_cap,
		    "data directory in use: %s is held by process %s; every node needs its "
		    "own (ERLMCP_DATA_DIR)",
		    dir, holder);
		return ST_BUSY;
	}
	if (write_holder(fd, label) != ST_OK) {
		(void)snprintf(errmsg, errmsg_cap, "the data directory %s cannot be written: %s",
		               dir, strerror(errno));
		close(fd);
		return ST_IO;
	}
	*ret_fd = fd;
	return ST_OK;
}

/* Return ST_OK and the open lock file if the lock is held, or ST_NOT_FOUND if it is not. This takes
 * no lock itself, so it cannot make a concurrent node startup fail. */
static enum status probe_lock(const char *dir, int *ret_fd)
{
	const int fd = open_lock(dir, O_RDONLY);
	struct flock whole = whole_file_lock();

	if (fd < 0)
		return ST_NOT_FOUND;
	if (fcntl(fd, F_OFD_GETLK, &whole) != 0 || whole.l_type == F_UNLCK) {
		close(fd);
		return ST_NOT_FOUND;
	}
	*ret_fd = fd;
	return ST_OK;
}

enum status lockfile_holder(const char *dir, pid_t *ret)
{
	char holder[320];
	enum status st;
	int fd;
	long pid;

	st = probe_lock(dir, &fd);
	if (st != ST_OK)
		return st;
	read_holder(fd, holder, sizeof holder);
	close(fd);
	pid = strtol(holder, NULL, 10);
	*ret = pid > 0 ? (pid_t)pid : 0;
	return ST_OK;
}

enum status lockfile_wait(const char *dir, int timeout_ms)
{
	const struct timespec pause = {.tv_nsec = POLL_MS * 1000000L};
	int fd;

	for (int waited = 0; probe_lock(dir, &fd) == ST_OK; waited += POLL_MS) {
		close(fd);
		if (waited >= timeout_ms)
			return ST_TIMEOUT;
		(void)nanosleep(&pause, NULL);
	}
	return ST_OK;
}
