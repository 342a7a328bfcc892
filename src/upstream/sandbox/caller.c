#include "upstream/sandbox/caller.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/seccomp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "upstream/sandbox/sandbox.h"

enum { PAGE_BYTES_MIN = 4096, DENIAL_WINDOW_S = 10, DENIALS_MAX = 10 /* per window */ };

bool caller_receive(int listener, struct caller *ret)
{
	struct seccomp_notif notification = {0};

	if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &notification) != 0)
		return false;
	*ret = (struct caller){.listener = listener,
	                       .id = notification.id,
	                       .thread = (pid_t)notification.pid,
	                       .call = notification.data.nr};
	memcpy(ret->args, notification.data.args, sizeof ret->args);
	return true;
}

void caller_respond(const struct caller *caller, long result)
{
	struct seccomp_notif_resp response = {.id = caller->id};

	if (result == CALL_PENDING)
		return;
	if (result == CALL_CONTINUE)
		response.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
	else if (result < 0)
		response.error = (int32_t)result;
	else
		response.val = result;
	(void)ioctl(caller->listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

int caller_int(const struct caller *caller, unsigned index)
{
	return (int)(uint32_t)caller->args[index];
}

/* While the thread waits, its ID cannot have been reused. */
static bool is_waiting(const struct caller *caller)
{
	uint64_t id = caller->id;

	return ioctl(caller->listener, SECCOMP_IOCTL_NOTIF_ID_VALID, &id) == 0;
}

static struct iovec remote_bytes(uint64_t address, size_t len)
{
	/* NOLINTNEXTLINE(performance-no-int-to-ptr): an address in another process */
	return (struct iovec){(void *)(uintptr_t)address, len};
}

/* The default seccomp profile of containerd 1.6 denies process_vm_readv() and process_vm_writev().
 * This is the slower equivalent, with the same permission checks. */
static ssize_t copy_through_proc(const struct caller *caller, uint64_t address, void *bytes,
                                 size_t len, int mode)
{
	char path[64];
	ssize_t copied = -1;
	int fd;

	(void)snprintf(path, sizeof path, "/proc/%d/mem", caller->thread);
	fd = open(path, mode | O_CLOEXEC);
	if (fd < 0)
		return -1;
	if (is_waiting(caller))
		copied = mode == O_RDONLY ? pread(fd, bytes, len, (off_t)address)
		                          : pwrite(fd, bytes, len, (off_t)address);
	(void)close(fd);
	return copied;
}

static bool is_filtered(ssize_t result)
{
	return result < 0 && (errno == EPERM || errno == ENOSYS);
}

bool caller_read(const struct caller *caller, uint64_t address, void *ret, size_t len)
{
	const struct iovec local = {ret, len};
	const struct iovec remote = remote_bytes(address, len);
	ssize_t copied = process_vm_readv(caller->thread, &local, 1, &remote, 1, 0);

	if (is_filtered(copied))
		copied = copy_through_proc(caller, address, ret, len, O_RDONLY);
	return copied == (ssize_t)len && is_waiting(caller);
}

/* The page after the end of the string may not be mapped. */
int caller_read_string(const struct caller *caller, uint64_t address, char *ret, size_t size)
{
	for (size_t done = 0; done < size;) {
		const size_t in_page = PAGE_BYTES_MIN - (address + done) % PAGE_BYTES_MIN;
		const size_t len = in_page < size - done ? in_page : size - done;

		if (!caller_read(caller, address + done, ret + done, len))
			return -EFAULT;
		if (memchr(ret + done, '\0', len) != NULL)
			return 0;
		done += len;
	}
	return -ENAMETOOLONG;
}

bool caller_write(const struct caller *caller, uint64_t address, void *bytes, size_t len)
{
	const struct iovec local = {bytes, len};
	const struct iovec remote = remote_bytes(address, len);
	ssize_t copied;

	if (!is_waiting(caller))
		return false;
	copied = process_vm_writev(caller->thread, &local, 1, &remote, 1, 0);
	if (is_filtered(copied))
		copied = copy_through_proc(caller, address, bytes, len, O_WRONLY);
	return copied == (ssize_t)len;
}

static int open_directory(const struct caller *caller, int dir)
{
	char path[64];
	int fd;

	if (dir == AT_FDCWD)
		(void)snprintf(path, sizeof path, "/proc/%d/cwd", caller->thread);
	else
		(void)snprintf(path, sizeof path, "/proc/%d/fd/%d", caller->thread, dir);
	fd = open(path, O_PATH | O_CLOEXEC);
	if (fd >= 0)
		return fd;
	return errno == ENOENT ? -EBADF : -errno;
}

int caller_open(const struct caller *caller, int dir, const char *path, int flags)
{
	static const char self[] = "/proc/self/";
	char own[PATH_MAX + 32];
	int base = AT_FDCWD;
	int fd;

	/* The C library implements some calls with /proc/self/fd. */
	if (strncmp(path, self, sizeof self - 1) == 0) {
		(void)snprintf(own, sizeof own, "/proc/%d/%s", caller->thread,
		               path + sizeof self - 1);
		path = own;
	}
	if (path[0] != '/') {
		base = open_directory(caller, dir);
		if (base < 0 || path[0] == '\0')
			return base;
	}
	fd = openat(base, path, O_PATH | O_CLOEXEC | flags);
	fd = fd < 0 ? -errno : fd;
	if (base >= 0)
		(void)close(base);
	return fd;
}

int caller_add_descriptor(const struct caller *caller, int fd, int number, bool close_on_exec)
{
	struct seccomp_notif_addfd request = {
	    .id = caller->id,
	    .flags = number < 0 ? 0 : (uint32_t)SECCOMP_ADDFD_FLAG_SETFD,
	    .srcfd = (uint32_t)fd,
	    .newfd = number < 0 ? 0 : (uint32_t)number,
	    .newfd_flags = close_on_exec ? O_CLOEXEC : 0};
	const int added = ioctl(caller->listener, SECCOMP_IOCTL_NOTIF_ADDFD, &request);

	return added < 0 ? -errno : added;
}

long process_status(pid_t pid, const char *field)
{
	char text[1024];
	char name[64];
	const char *at;
	ssize_t len;
	int fd;

	(void)snprintf(name, sizeof name, "/proc/%d/status", pid);
	fd = open(name, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -1;
	len = read(fd, text, sizeof text - 1);
	(void)close(fd);
	text[len < 0 ? 0 : len] = '\0';
	(void)snprintf(name, sizeof name, "\n%s:", field);
	at = strstr(text, name);
	return at == NULL ? -1 : strtol(at + strlen(name), NULL, 0);
}

/* Unlike stat(), readlink() cannot wait for the file system of some other file. */
int64_t process_socket_inode(pid_t pid, int fd)
{
	static const char prefix[] = "socket:[";
	char target[64] = "";
	char path[64];

	(void)snprintf(path, sizeof path, "/proc/%d/fd/%d", pid, fd);
	if (readlink(path, target, sizeof target - 1) < 0)
		return -1;
	if (strncmp(target, prefix, sizeof prefix - 1) != 0)
		return 0;
	return strtoll(target + sizeof prefix - 1, NULL, 10);
}

void report_denial(const char *fmt, ...)
{
	static char previous[512];
	static time_t window_start_s;
	static unsigned count;
	char text[sizeof previous];
	struct timespec now;
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	if (now.tv_sec - window_start_s >= DENIAL_WINDOW_S) {
		window_start_s = now.tv_sec;
		count = 0;
	}
	if (count == DENIALS_MAX || (count > 0 && strcmp(text, previous) == 0))
		return;
	count++;
	memcpy(previous, text, sizeof previous);
	(void)dprintf(STDERR_FILENO, SANDBOX_DENIAL "%s\n", text);
}
