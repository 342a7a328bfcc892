/* Sixteen bytes that are examined at once. GCC and Clang compile the operators of this type to SSE2
 * on amd64 and to NEON on arm64. A comparison yields 0xff in each byte for which it holds. */
#ifndef LIB_BASE_BYTE_VECTOR_H
#define LIB_BASE_BYTE_VECTOR_H

#include <endian.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum { BYTE_VECTOR_LEN = 16 };

/* The bytes are signed, so those outside ASCII are less than any other. */
typedef signed char byte_vector __attribute__((vector_size(BYTE_VECTOR_LEN)));

/* Return the BYTE_VECTOR_LEN bytes at an address, which need not be aligned. */
static inline byte_vector byte_vector_load(const uint8_t *at)
{
	byte_vector bytes;

	memcpy(&bytes, at, sizeof bytes);
	return bytes;
}

/* Return the index of the first byte that is not zero, or BYTE_VECTOR_LEN if there is none. */
static inline size_t byte_vector_first(byte_vector flags)
{
	uint64_t halves[2];

	memcpy(halves, &flags, sizeof halves);
	if ((halves[0] | halves[1]) == 0)
		return BYTE_VECTOR_LEN;
	if (halves[0] != 0)
		return (size_t)__builtin_ctzll(le64toh(halves[0])) / 8;
	return sizeof halves[0] + (size_t)__builtin_ctzll(le64toh(halves[1])) / 8;
}

#endif
