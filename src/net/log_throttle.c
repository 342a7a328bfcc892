#include "net/log_throttle.h"

/* Add text and a terminator byte to a running FNV-1a hash. */
static uint64_t hash_text(uint64_t hash, const char *text)
{
	for (; *text != '\0'; text++)
		hash = (hash ^ (unsigned char)*text) * 0x100000001b3U;
	return (hash ^ 0xff) * 0x100000001b3U;
}

bool refusals_tell(struct refusals *r, int64_t now_ms, const char *name, const char *address,
                   const char *why, uint64_t *ret_left_out)
{
	const uint64_t from = hash_text(0xcbf29ce484222325U, address);
	const uint64_t hash = hash_text(hash_text(from, name), why);
	struct refusal *next = &r->kept[r->next % REFUSALS_KEPT];
	size_t of_address = 0;

	for (size_t i = 0; i < REFUSALS_KEPT; i++) {
		if (now_ms >= r->kept[i].until_ms)
			continue;
		if (r->kept[i].hash == hash)
			return false;
		of_address += r->kept[i].address == from;
	}
	if (now_ms < next->until_ms || of_address >= REFUSALS_PER_ADDRESS) {
		r->left_out++;
		return false;
	}
	*next = (struct refusal){hash, from, now_ms + REFUSALS_MS};
	r->next++;
	*ret_left_out = r->left_out;
	r->left_out = 0;
	return true;
}
