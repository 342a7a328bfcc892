/* The FNV-1a hash, which does not resist chosen collisions. Its values are stored and transmitted,
 * so they must not change. Each function continues a hash, which starts as the offset basis. */
#ifndef LIB_BASE_FNV_H
#define LIB_BASE_FNV_H

#include <stddef.h>
#include <stdint.h>

#define FNV32_BASIS UINT32_C(0x811c9dc5)
#define FNV64_BASIS UINT64_C(0xcbf29ce484222325)

/* Add text, without its terminator, to a 32-bit hash. */
static inline uint32_t fnv32_text(uint32_t hash, const char *text)
{
	for (; *text != '\0'; text++)
		hash = (uint32_t)((hash ^ (uint8_t)*text) * UINT64_C(0x1000193));
	return hash;
}

/* Add a byte, or a whole word in a single step, to a 64-bit hash. */
static inline uint64_t fnv64_step(uint64_t hash, uint64_t value)
{
	return (hash ^ value) * UINT64_C(0x100000001b3);
}

/* Add len bytes to a 64-bit hash. */
static inline uint64_t fnv64(uint64_t hash, const void *bytes, size_t len)
{
	for (size_t i = 0; i < len; i++)
		hash = fnv64_step(hash, ((const uint8_t *)bytes)[i]);
	return hash;
}

#endif
