/* Exponential backoff, in any unit of time. Callers add their own jitter. */
#ifndef LIB_BASE_BACKOFF_H
#define LIB_BASE_BACKOFF_H

#include <stdint.h>

/* Return initial after that many doublings, but at most max. Neither may be negative. */
static inline int64_t backoff_delay(int64_t initial, unsigned doublings, int64_t max)
{
	return doublings > 62 || initial > max >> doublings ? max : initial << doublings;
}

/* Return the delay that follows previous, which is 0 before the first one. */
static inline int64_t backoff_next(int64_t previous, int64_t initial, int64_t max)
{
	return previous == 0 ? initial : backoff_delay(previous, 1, max);
}

#endif
