/* System clocks and random numbers for a running node. */
#include <stdlib.h>
#include <sys/random.h>
#include <time.h>

#include "lib/base/array.h"
#include "lib/os/clock.h"
#include "node/node_internal.h"

int64_t node_now_us(void *arg)
{
	(void)arg;
	/* Unlike CLOCK_MONOTONIC, this clock advances during suspend, so leases have expired on
	 * resume. */
	return clock_us(CLOCK_BOOTTIME);
}

int64_t node_cpu_us(void)
{
	return clock_us(CLOCK_THREAD_CPUTIME_ID);
}

int64_t node_wall_ms(void *arg)
{
	(void)arg;
	return clock_ms(CLOCK_REALTIME);
}

/* The replica needs a number for each message, so one system call fetches many. A forked child
 * would repeat its parent's, and must not call this if the parent has. */
uint64_t node_random(void *arg)
{
	/* Reads of up to 256 bytes are never cut short once the pool is ready (getrandom(2)). */
	static thread_local uint64_t values[256 / sizeof(uint64_t)];
	static thread_local size_t unused;
	uint64_t value;

	(void)arg;
	if (unused == 0) {
		if (getrandom(values, sizeof values, 0) != (ssize_t)sizeof values)
			abort();
		unused = ARRAY_LEN(values);
	}
	value = values[--unused];
	values[unused] = 0; /* it may become a secret */
	return value;
}
