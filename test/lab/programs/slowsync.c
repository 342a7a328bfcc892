/* Preload library that simulates a slow disk by delaying fsync() and fdatasync(). Raft's term and
 * vote are stored with these calls. Log appends use synchronous writes and are not delayed.
 *
 *     LD_PRELOAD=libslowsync.so SLOWSYNC_MS=30 erlmcp foreground */
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int delayed_sync(long number, int fd)
{
	const char *text = getenv("SLOWSYNC_MS");
	const long ms = text == NULL ? 0 : strtol(text, NULL, 10);
	const struct timespec delay = {ms / 1000, ms % 1000 * 1000000};

	(void)nanosleep(&delay, NULL);
	return (int)syscall(number, fd);
}

int fsync(int fd)
{
	return delayed_sync(SYS_fsync, fd);
}

int fdatasync(int fd)
{
	return delayed_sync(SYS_fdatasync, fd);
}
