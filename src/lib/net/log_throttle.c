#include "lib/net/log_throttle.h"

#include <string.h>

#include "lib/base/fnv.h"

/* Add text and a terminator byte to a running FNV-1a hash. */
static uint64_t hash_text(uint64_t hash, const char *text)
{
	return fnv64_step(fnv64(hash, text, strlen(text)), 0xff);
}

bool log_throttle_allow(struct log_throttle *throttle, int64_t now_ms, const char *name,
                        const char *address, const char *reason, uint64_t *ret_suppressed)
{
	const uint64_t address_hash = hash_text(FNV64_BASIS, address);
	const uint64_t hash = hash_text(hash_text(address_hash, name), reason);
	struct log_throttle_entry *next = &throttle->entries[throttle->next % LOG_THROTTLE_MAX];
	size_t address_count = 0;

	for (size_t i = 0; i < LOG_THROTTLE_MAX; i++) {
		if (now_ms >= throttle->entries[i].expires_ms)
			continue;
		if (throttle->entries[i].hash == hash)
			return false;
		address_count += throttle->entries[i].address_hash == address_hash;
	}
	if (now_ms < next->expires_ms || address_count >= LOG_THROTTLE_MAX_PER_ADDRESS) {
		throttle->suppressed++;
		return false;
	}
	*next = (struct log_throttle_entry){hash, address_hash, now_ms + LOG_THROTTLE_WINDOW_MS};
	throttle->next++;
	*ret_suppressed = throttle->suppressed;
	throttle->suppressed = 0;
	return true;
}
