/* Preload library that offsets a node's wall clock by the number of seconds stored in a file. The
 * file may change at any time. Other clocks are not affected.
 *
 *     LD_PRELOAD=libwallclock.so WALLCLOCK=FILE erlmcp foreground */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long offset_s(void)
{
	const char *path = getenv("WALLCLOCK");
	char text[32] = "";
	int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return 0;
	if (read(fd, text, sizeof text - 1) < 0)
		text[0] = '\0';
	(void)close(fd);
	return strtol(text, NULL, 10);
}

int clock_gettime(clockid_t which, struct timespec *ret)
{
	const int rv = (int)syscall(SYS_clock_gettime, which, ret);

	if (rv == 0 && which == CLOCK_REALTIME)
		ret->tv_sec += offset_s();
	return rv;
}
