/* System clocks and random numbers for a running node. */
#include <stdlib.h>
#include <sys/random.h>
#include <time.h>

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

uint64_t node_random(void *arg)
{
	uint64_t v;

	(void)arg;
	/* Reads of up to 256 bytes are never cut short once the pool is ready (getrandom(2)). */
	if (getrandom(&v, sizeof v, 0) != (ssize_t)sizeof v)
		abort();
	return v;
}
