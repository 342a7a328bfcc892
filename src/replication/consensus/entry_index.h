/* The log index that a command entry records about itself.
 *
 * libraft's open segments do not record their first index. If the segment before one is lost,
 * libraft loads its entries under lower indexes with plausible terms, which defeats log matching.
 * The leader therefore writes each entry's index into the entry, and loading compares the two.
 *
 * The index is the last word of the entry, in little-endian order, and a flag in the second byte
 * announces it. An entry without it is not checked. fsm.c describes the rest of the entry. */
#ifndef REPLICATION_CONSENSUS_ENTRY_INDEX_H
#define REPLICATION_CONSENSUS_ENTRY_INDEX_H

#include <stddef.h>
#include <stdint.h>

enum { ENTRY_INDEX_BYTES = 8 };

/* Record index in a command entry of len bytes, whose last ENTRY_INDEX_BYTES are reserved for it.
 */
void entry_index_put(uint8_t *entry, size_t len, uint64_t index);

/* Return the index that an entry of len bytes records, or 0 if it records none. type is libraft's
 * entry type. */
uint64_t entry_index_get(unsigned type, const uint8_t *entry, size_t len);

#endif
