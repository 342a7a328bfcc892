/* Deterministic pseudorandom number generator (splitmix64): the same seed produces the same
 * sequence. It is not cryptographically secure. Cookie challenges and session IDs use randomness
 * from the operating system, which callers pass to the sans-I/O modules. */
#ifndef LIB_BASE_PRNG_H
#define LIB_BASE_PRNG_H

#include <assert.h>
#include <stdint.h>

/* State of a non-cryptographic splitmix64 generator. Seed it by assigning to state. */
struct prng {
	uint64_t state;
};

/* Advance the generator and return the next pseudorandom 64-bit value. */
static inline uint64_t prng_next(struct prng *p)
{
	uint64_t z = (p->state += 0x9E3779B97F4A7C15U);

	z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9U;
	z = (z ^ (z >> 27)) * 0x94D049BB133111EBU;
	return z ^ (z >> 31);
}

/* Return a pseudorandom integer between low and high, inclusive. */
static inline int64_t prng_range(struct prng *p, int64_t low, int64_t high)
{
	assert(low <= high);
	return low + (int64_t)(prng_next(p) % (uint64_t)(high - low + 1));
}

#endif
