#include "upstream/sandbox/attributes.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <seccomp.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>
#include <utime.h>

#include "lib/base/array.h"
#include "upstream/sandbox/sandbox.h"

enum change { MODE, OWNER, TIMES_S, TIMES_US, TIMES_NS };
enum { NONE = -1 };

/* The positions of a system call's arguments. */
struct signature {
	int call;
	enum change change;
	int descriptor; /* the file, or the directory where path starts */
	int path;
	int value;
	int flags;
	int fixed_flags;
};

static const struct signature signatures[] = {
    {SCMP_SYS(chmod), MODE, NONE, 0, 1, NONE, 0},
    {SCMP_SYS(fchmod), MODE, 0, NONE, 1, NONE, 0},
    {SCMP_SYS(fchmodat), MODE, 0, 1, 2, NONE, 0},
    {SCMP_SYS(chown), OWNER, NONE, 0, 1, NONE, 0},
    {SCMP_SYS(lchown), OWNER, NONE, 0, 1, NONE, AT_SYMLINK_NOFOLLOW},
    {SCMP_SYS(fchown), OWNER, 0, NONE, 1, NONE, 0},
    {SCMP_SYS(fchownat), OWNER, 0, 1, 2, 4, 0},
    {SCMP_SYS(utime), TIMES_S, NONE, 0, 1, NONE, 0},
    {SCMP_SYS(utimes), TIMES_US, NONE, 0, 1, NONE, 0},
    {SCMP_SYS(futimesat), TIMES_US, 0, 1, 2, NONE, 0},
    {SCMP_SYS(utimensat), TIMES_NS, 0, 1, 2, 3, 0},
};

static const struct signature *find_signature(int call)
{
	for (size_t i = 0; i < ARRAY_LEN(signatures); i++) {
		if (signatures[i].call == call)
			return &signatures[i];
	}
	return NULL;
}

bool attributes_handles(int call)
{
	return find_signature(call) != NULL;
}

const char *descriptor_path(int fd, char ret[DESCRIPTOR_PATH_MAX])
{
	(void)snprintf(ret, DESCRIPTOR_PATH_MAX, "/proc/self/fd/%d", fd);
	return ret;
}

static bool is_covered(const char *path, char *const *list)
{
	for (; list != NULL && *list != NULL; list++) {
		const size_t len = strlen(*list);

		if (strncmp(path, *list, len) == 0 && (path[len] == '\0' || path[len] == '/'))
			return true;
	}
	return false;
}

/* Landlock keeps the sandbox from linking or moving other files into a writable directory, so the
 * name of an open file tells whose it is. */
bool attributes_check_writable(int fd, const struct file_access *files, const char *action)
{
	char link[DESCRIPTOR_PATH_MAX];
	char path[PATH_MAX] = "";
	struct stat st;

	if (fstat(fd, &st) != 0 || S_ISCHR(st.st_mode) || S_ISBLK(st.st_mode) ||
	    readlink(descriptor_path(fd, link), path, sizeof path - 1) < 0)
		return false;
	if (S_ISREG(st.st_mode) && st.st_nlink == 0 && strncmp(path, "/memfd:", 7) == 0)
		return true;
	/* No grant applies to something without a path. .NET sets a socket's mode before bind(). */
	if (path[0] != '/')
		return S_ISSOCK(st.st_mode);
	if (is_covered(path, files->writable))
		return true;
	if (strstr(path, "/" SANDBOX_PACKAGES "/") != NULL) {
		report_denial("%s %.80s; " SANDBOX_PACKAGE_ADVICE, action, basename(path));
		return false;
	}
	report_denial("%s %.160s; %s", action, path,
	              is_covered(path, files->secret)
	                  ? SANDBOX_PROTECTED_ADVICE
	                  : "to allow it, add the path to sandbox.write, which all users share");
	return false;
}

static int open_target(const struct caller *caller, const struct signature *signature)
{
	const int dir = signature->descriptor == NONE
	                    ? AT_FDCWD
	                    : caller_int(caller, (unsigned)signature->descriptor);
	const int flags = signature->flags == NONE ? signature->fixed_flags
	                                           : caller_int(caller, (unsigned)signature->flags);
	char path[PATH_MAX];
	int error;

	if ((flags & ~(AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH)) != 0)
		return -EINVAL;
	if (signature->path == NONE ||
	    (signature->change >= TIMES_US && caller->args[signature->path] == 0))
		return dir < 0 ? -EBADF : caller_open(caller, dir, "", 0);
	error = caller_read_string(caller, caller->args[signature->path], path, sizeof path);
	if (error != 0)
		return error;
	if (path[0] == '\0' && (flags & AT_EMPTY_PATH) == 0)
		return -ENOENT;
	return caller_open(caller, dir, path, (flags & AT_SYMLINK_NOFOLLOW) != 0 ? O_NOFOLLOW : 0);
}

/* Returns 0, or -1 with errno set. */
static int set_times(const struct caller *caller, enum change change, uint64_t address,
                     const char *path)
{
	union {
		struct utimbuf s;
		struct timeval us[2];
		struct timespec ns[2];
	} times;

	if (address == 0)
		return utimensat(AT_FDCWD, path, NULL, 0);
	if (!caller_read(caller, address, &times,
	                 change == TIMES_S ? sizeof times.s : sizeof times.ns)) {
		errno = EFAULT;
		return -1;
	}
	if (change == TIMES_S)
		return utime(path, &times.s);
	return change == TIMES_US ? utimes(path, times.us) : utimensat(AT_FDCWD, path, times.ns, 0);
}

/* See deny_unreadable_programs() in filter.c. */
static mode_t keep_program_readable(int fd, mode_t mode)
{
	struct stat st;

	return (mode & S_IXUSR) == 0 || (fstat(fd, &st) == 0 && S_ISDIR(st.st_mode))
	           ? mode
	           : mode | S_IRUSR;
}

static int apply_change(const struct caller *caller, const struct signature *signature, int fd)
{
	const uint64_t *values = &caller->args[signature->value];
	char path[DESCRIPTOR_PATH_MAX];
	int result;

	(void)descriptor_path(fd, path);
	if (signature->change == MODE)
		result = chmod(path, keep_program_readable(fd, (mode_t)values[0]));
	else if (signature->change == OWNER)
		result = fchownat(fd, "", (uid_t)values[0], (gid_t)values[1], AT_EMPTY_PATH);
	else
		result = set_times(caller, signature->change, values[0], path);
	return result == 0 ? 0 : -errno;
}

long attributes_change(const struct caller *caller, const struct file_access *files)
{
	const struct signature *signature = find_signature(caller->call);
	const int fd = open_target(caller, signature);
	int result = -EPERM;

	if (fd < 0)
		return fd;
	if (attributes_check_writable(fd, files, "changing the attributes of"))
		result = apply_change(caller, signature, fd);
	(void)close(fd);
	return result;
}
