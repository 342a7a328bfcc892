/* Rate limiter for log messages about rejected connections, so that unauthenticated peers cannot
 * flood the log. Performs no I/O; the caller supplies the time.
 *
 * Within one window, duplicates are dropped, and a per-address and an overall limit apply. Messages
 * suppressed by these limits are counted, and the count is reported with the next logged
 * message. */
#ifndef NET_LOG_THROTTLE_H
#define NET_LOG_THROTTLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	REFUSALS_MS = 10 * 1000, /* length of the sliding window */
	REFUSALS_KEPT = 16,
	REFUSALS_PER_ADDRESS = 4,
};

/* State for rate-limiting log messages about rejected connections: a ring of recently logged
 * messages. Zero-initialize before use. */
struct refusals {
	struct refusal {
		uint64_t hash;    /* hash of peer name, address and reason */
		uint64_t address;
		int64_t until_ms; /* when the entry leaves the window */
	} kept[REFUSALS_KEPT];
	size_t next;
	uint64_t left_out; /* messages suppressed since the last logged one */
};

/* Return true if the rejection of peer `name` at `address` should be logged, or false if it is a
 * recent duplicate or exceeds the rate limit. On true, *ret_suppressed is the number of messages
 * dropped by the rate limit since the last logged one. */
bool refusals_tell(struct refusals *r, int64_t now_ms, const char *name, const char *address,
                   const char *why, uint64_t *ret_left_out);

#endif
