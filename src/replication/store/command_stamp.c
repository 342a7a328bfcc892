/* A command starts with its version and type, followed by origin ID, origin sequence number, log
 * clock and wall clock. */
#include "replication/store/store.h"

enum { ORIGIN_OFFSET = 2, TIME_OFFSET = 18 };

static void put_u64_pair(uint8_t *dst, const uint64_t words[2])
{
	unsigned i;

	for (i = 0; i < 16; i++)
		dst[i] = (uint8_t)(words[i / 8] >> (56 - 8 * (i % 8)));
}

void command_stamp_origin(uint8_t *bytes, const struct command_origin *origin)
{
	const uint64_t words[] = {origin->id, origin->seq};

	put_u64_pair(bytes + ORIGIN_OFFSET, words);
}

unsigned command_type_of(const uint8_t *bytes)
{
	return bytes[1]; /* follows the version byte */
}

void command_stamp_time(uint8_t *bytes, int64_t now_ms, int64_t wall_ms)
{
	const uint64_t words[] = {(uint64_t)now_ms, (uint64_t)wall_ms};

	put_u64_pair(bytes + TIME_OFFSET, words);
}
