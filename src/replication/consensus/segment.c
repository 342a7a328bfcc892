/* Zero-fills libraft's open log segments before they are used.
 *
 * libraft preallocates segments with posix_fallocate() in a worker thread, two ahead of the current
 * one. A journaling file system marks those blocks as unwritten, so the first write to each changes
 * metadata. A synchronous write then also waits for a journal commit, as do all others on that file
 * system. This file overrides posix_fallocate() to write zeros, which does not change the segment's
 * contents. That writes every byte of the log twice, which pays only for small commands, so it is
 * skipped while large ones fill the log.
 *
 * This is only an optimization. The kernel still allocates the space, and its errors are returned.
 * A failure while filling leaves the segment as libraft would have created it; only a full disk and
 * file descriptor exhaustion are reported. See "open segments" in libraft's raft/uv.h. */
#include "replication/consensus/segment.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/text.h"

enum {
	FILL_BLOCK_BYTES = 128 * 1024, /* small enough not to delay log writes for long */
	DIRECT_IO_ALIGN = 4096,        /* buffer alignment for O_DIRECT */
	THROTTLE_MAX_NS = 2000000,     /* capped so that a slow disk still gets new segments */
	LARGE_COMMAND_BYTES = 4096,
	LARGE_TO_SMALL_MIN = 4, /* ratio of their bytes above which a segment is not filled */
};

static const char open_prefix[] = "open-";

/* Bytes of large commands since the last allocation, minus the weighted bytes of small ones. It is
 * global because posix_fallocate() has no context argument. */
static _Atomic int64_t large_surplus;

void segment_count_command(size_t len)
{
	const int64_t weight = len >= LARGE_COMMAND_BYTES ? 1 : -LARGE_TO_SMALL_MIN;

	atomic_fetch_add_explicit(&large_surplus, weight * (int64_t)len, memory_order_relaxed);
}

bool segment_is_open(int fd)
{
	char link[64];
	char path[PATH_MAX];
	const char *name;
	ssize_t n;

	(void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	n = readlink(link, path, sizeof path - 1);
	if (n < 0)
		return false;
	path[n] = '\0';
	name = strrchr(path, '/');
	return name != NULL && text_starts_with(name + 1, open_prefix);
}

bool segment_exists(const char *dir, const char *name)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/%.32s", dir, name);
	return access(path, F_OK) == 0;
}

static int64_t now_ns(void)
{
	struct timespec now;

	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

/* Yield the disk to log writes for twice as long as the last write took. Skipped on the main
 * thread, which allocates only at startup, before any log writes. */
static void throttle_fill(int64_t start_ns)
{
	struct timespec pause = {0};
	int64_t ns = 2 * (now_ns() - start_ns);

	if (gettid() == getpid())
		return;
	pause.tv_nsec = (long)(ns < THROTTLE_MAX_NS ? ns : THROTTLE_MAX_NS);
	(void)nanosleep(&pause, NULL);
}

/* Write zeros from offset to end. The final write is synchronous and commits the metadata changes
 * of the earlier ones. */
static int write_zeros(int fd, void *zeros, off_t offset, off_t end)
{
	while (offset < end) {
		const int64_t start_ns = now_ns();
		const size_t len =
		    end - offset < FILL_BLOCK_BYTES ? (size_t)(end - offset) : FILL_BLOCK_BYTES;
		const struct iovec block = {zeros, len};

		if (pwritev2(fd, &block, 1, offset,
		             offset + FILL_BLOCK_BYTES >= end ? RWF_DSYNC : 0) != (ssize_t)len)
			return errno == ENOSPC ? ENOSPC : 0;
		offset += FILL_BLOCK_BYTES;
		throttle_fill(start_ns);
	}
	return 0;
}

static int zero_fill(int fd, off_t offset, off_t end)
{
	const int flags = fcntl(fd, F_GETFL);
	void *zeros;
	int rv;

	if (flags < 0 || posix_memalign(&zeros, DIRECT_IO_ALIGN, FILL_BLOCK_BYTES) != 0)
		return 0;
	memset(zeros, 0, FILL_BLOCK_BYTES);
	/* Bypass the page cache if possible, since the zeros are never read. */
	(void)fcntl(fd, F_SETFL, flags | O_DIRECT);
	rv = write_zeros(fd, zeros, offset, end);
	(void)fcntl(fd, F_SETFL, flags);
	free(zeros);
	return rv;
}

/* Check that a file descriptor is available; libraft needs one next to sync the directory. If that
 * failed, it would leave the segment behind and every retry would collide with it. On an error
 * here, it deletes the segment and retries. */
static int check_fd_available(int fd)
{
	const int spare = fcntl(fd, F_DUPFD_CLOEXEC, 0);

	if (spare < 0)
		return errno;
	(void)close(spare);
	return 0;
}

int segment_allocate(int fd, off_t offset, off_t len)
{
	int rv;

	if (fallocate(fd, 0, offset, len) != 0)
		return errno;
	if (!segment_is_open(fd))
		return 0;
	rv = atomic_exchange(&large_surplus, 0) > 0 ? 0 : zero_fill(fd, offset, offset + len);
	return rv == 0 ? check_fd_available(fd) : rv;
}

int segment_allocate_large(int fd, off_t offset, off_t len)
{
	return segment_allocate(fd, offset, len);
}
