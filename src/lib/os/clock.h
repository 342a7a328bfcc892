/* The clocks of the operating system. Protocol modules receive the time as an argument instead. */
#ifndef LIB_OS_CLOCK_H
#define LIB_OS_CLOCK_H

#include <stdint.h>
#include <stdlib.h>
#include <time.h>

/* Read a clock, such as CLOCK_MONOTONIC, in microseconds. Aborts if the kernel lacks it. */
static inline int64_t clock_us(clockid_t clock)
{
	struct timespec now;

	if (clock_gettime(clock, &now) != 0)
		abort();
	return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* Read a clock in milliseconds. */
static inline int64_t clock_ms(clockid_t clock)
{
	return clock_us(clock) / 1000;
}

/* Block the thread for ms milliseconds, or until it handles a signal. */
static inline void sleep_ms(long ms)
{
	(void)nanosleep(&(struct timespec){ms / 1000, ms % 1000 * 1000000}, NULL);
}

#endif
