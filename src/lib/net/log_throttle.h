/* Rate limiter for log messages about rejected connections, so that unauthenticated peers cannot
 * flood the log. Performs no I/O; the caller supplies the time.
 *
 * Within one window, duplicates are dropped, and a per-address and an overall limit apply. Messages
 * suppressed by these limits are counted, and the count is reported with the next logged
 * message. */
#ifndef LIB_NET_LOG_THROTTLE_H
#define LIB_NET_LOG_THROTTLE_H

#include <stddef.h>
#include <stdint.h>

/* How many rejected connections are logged per window, in total and per address. */
enum {
	LOG_THROTTLE_WINDOW_MS = 10 * 1000, /* length of the sliding window */
	LOG_THROTTLE_MAX = 16,
	LOG_THROTTLE_MAX_PER_ADDRESS = 4,
};

/* State for rate-limiting log messages about rejected connections: a ring of recently logged
 * messages. Zero-initialize before use. */
struct log_throttle {
	struct log_throttle_entry {
		uint64_t hash; /* hash of peer name, address and reason */
		uint64_t address_hash;
		int64_t expires_ms; /* when the entry leaves the window */
	} entries[LOG_THROTTLE_MAX];
	size_t next;
	uint64_t suppressed; /* messages suppressed since the last logged one */
};

/* Return true if the rejection of peer `name` at `address` should be logged, or false if it is a
 * recent duplicate or exceeds the rate limit. On true, *ret_suppressed is the number of messages
 * dropped by the rate limit since the last logged one. */
bool log_throttle_allow(struct log_throttle *throttle, int64_t now_ms, const char *name,
                        const char *address, const char *reason, uint64_t *ret_suppressed);

#endif
