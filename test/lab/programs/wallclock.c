/* Preload library that offsets a node's wall clock by the number of seconds stored in a file, or
 * stops it at the Unix time that follows an "@". The file may change at any time. Other clocks are
 * not affected.
 *
 *     LD_PRELOAD=libwallclock.so WALLCLOCK=FILE erlmcp foreground */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static int (*next_clock_gettime)(clockid_t which, struct timespec *ret);

/* Clang's sanitizer reads the clock inside free(), where dlsym() must not run. That also rules out
 * syscall(), which erlmcp replaces with a function that calls dlsym(). */
__attribute__((constructor)) static void find_clock(void)
{
	*(void **)&next_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
}

static void adjust(struct timespec *now)
{
	const char *path = getenv("WALLCLOCK");
	char text[32] = "";
	int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	if (read(fd, text, sizeof text - 1) < 0)
		text[0] = '\0';
	(void)close(fd);
	if (text[0] == '@')
		*now = (struct timespec){.tv_sec = strtol(text + 1, NULL, 10)};
	else
		now->tv_sec += strtol(text, NULL, 10);
}

int clock_gettime(clockid_t which, struct timespec *ret)
{
	int rv = 0;

	if (next_clock_gettime != NULL)
		rv = next_clock_gettime(which, ret);
	else /* libraries are still starting */
		*ret = (struct timespec){0};
	if (rv == 0 && which == CLOCK_REALTIME)
		adjust(ret);
	return rv;
}

/* OpenSSL checks certificates with this. */
time_t time(time_t *ret)
{
	struct timespec now = {0};

	(void)clock_gettime(CLOCK_REALTIME, &now);
	if (ret != NULL)
		*ret = now.tv_sec;
	return now.tv_sec;
}
