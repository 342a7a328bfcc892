#include "replication/consensus/entry_index.h"

#include <assert.h>
#include <endian.h>
#include <string.h>

#include <raft.h>

enum { FLAGS_OFFSET = 1, FLAG_HAS_INDEX = 1 };

void entry_index_put(uint8_t *entry, size_t len, uint64_t index)
{
	const uint64_t word = htole64(index);

	assert(len > FLAGS_OFFSET + ENTRY_INDEX_BYTES);
	entry[FLAGS_OFFSET] |= FLAG_HAS_INDEX;
	memcpy(entry + len - ENTRY_INDEX_BYTES, &word, sizeof word);
}

uint64_t entry_index_get(unsigned type, const uint8_t *entry, size_t len)
{
	uint64_t word;

	if (type != RAFT_COMMAND || len <= FLAGS_OFFSET + ENTRY_INDEX_BYTES ||
	    (entry[FLAGS_OFFSET] & FLAG_HAS_INDEX) == 0)
		return 0;
	memcpy(&word, entry + len - ENTRY_INDEX_BYTES, sizeof word);
	return le64toh(word);
}
