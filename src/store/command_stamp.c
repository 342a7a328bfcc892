/* A command starts with its version and type, followed by origin ID, origin sequence number, log
 * clock and wall clock. */
#include "store/store.h"

enum { AT_ORIGIN = 2, AT_TIME = 18 };

static void put_words(uint8_t *at, const uint64_t words[2])
{
	unsigned i;

	for (i = 0; i < 16; i++)
		at[i] = (uint8_t)(words[i / 8] >> (56 - 8 * (i % 8)));
}

void command_stamp_origin(uint8_t *bytes, const struct origin *origin)
{
	const uint64_t words[] = {origin->id, origin->seq};

	put_words(bytes + AT_ORIGIN, words);
}

unsigned command_type_of(const uint8_t *bytes)
{
	return bytes[1]; /* follows the version byte */
}

void command_stamp_time(uint8_t *bytes, int64_t now_ms, int64_t wall_ms)
{
	const uint64_t words[] = {(uint64_t)now_ms, (uint64_t)wall_ms};

	put_words(bytes + AT_TIME, words);
}
