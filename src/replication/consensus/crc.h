/* The checksum of libraft's files: CRC-32 with the polynomial 0x04c11db7, most significant bit
 * first, and no inversion.
 *
 * ISA-L computes it faster, but Debian has only its shared library. Before an upgrade, the new
 * program validates the configuration on the old host or in the old pod, so it must not need a
 * library that the previous release lacks. */
#ifndef REPLICATION_CONSENSUS_CRC_H
#define REPLICATION_CONSENSUS_CRC_H

#include <stddef.h>
#include <stdint.h>

/* Return the checksum of len bytes. Any thread may call it. */
uint32_t crc_compute(const uint8_t *bytes, size_t len);

/* Return the checksum of len bytes that follow others with the checksum crc. The linker substitutes
 * this for libraft's function, which handles one byte at a time. */
unsigned crc_continue(const void *bytes, size_t len, unsigned crc) __asm__("__wrap_byteCrc32");

#endif
