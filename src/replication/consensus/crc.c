#include "replication/consensus/crc.h"

#include <endian.h>
#include <pthread.h>
#include <string.h>

enum { POLYNOMIAL = 0x04c11db7, SLICE_BYTES = 16 };

/* tables[n][byte] is the checksum of that byte followed by n zeros. The checksum is linear, so that
 * of a slice combines one independent lookup for each of its bytes. */
static uint32_t tables[SLICE_BYTES][256];

static uint32_t add_byte(uint32_t crc, uint8_t byte)
{
	return crc << 8 ^ tables[0][crc >> 24 ^ byte];
}

static void fill_tables(void)
{
	for (uint32_t byte = 0; byte < 256; byte++) {
		uint32_t crc = byte << 24;

		for (unsigned bit = 0; bit < 8; bit++)
			crc = crc << 1 ^ (crc >> 31) * POLYNOMIAL;
		tables[0][byte] = crc;
	}
	for (size_t zeros = 1; zeros < SLICE_BYTES; zeros++) {
		for (size_t byte = 0; byte < 256; byte++)
			tables[zeros][byte] = add_byte(tables[zeros - 1][byte], 0);
	}
}

/* Return the checksum of four bytes, which are followed by that many zeros. */
static inline uint32_t crc_of_word(uint32_t word, size_t zeros)
{
	return tables[zeros + 3][word >> 24] ^ tables[zeros + 2][word >> 16 & 0xff] ^
	       tables[zeros + 1][word >> 8 & 0xff] ^ tables[zeros][word & 0xff];
}

unsigned crc_continue(const void *bytes, size_t len, unsigned crc)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	const uint8_t *at = bytes;

	(void)pthread_once(&once, fill_tables);
	for (; len >= SLICE_BYTES; at += SLICE_BYTES, len -= SLICE_BYTES) {
		uint32_t words[SLICE_BYTES / sizeof(uint32_t)];

		memcpy(words, at, sizeof words);
		crc = crc_of_word(be32toh(words[3]), 0) ^ crc_of_word(be32toh(words[2]), 4) ^
		      crc_of_word(be32toh(words[1]), 8) ^ crc_of_word(be32toh(words[0]) ^ crc, 12);
	}
	for (; len > 0; at++, len--)
		crc = add_byte(crc, *at);
	return crc;
}

uint32_t crc_compute(const uint8_t *bytes, size_t len)
{
	return crc_continue(bytes, len, 0);
}
