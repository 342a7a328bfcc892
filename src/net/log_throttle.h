/* Which refusals are told, so that strangers cannot fill a log: pure, time is data.
 *
 * The same one is told once in a while, an address gets a few of all, and all together get
 * REFUSALS_KEPT. What was left out for that is counted, and told with the next one. */
#ifndef NET_LOG_THROTTLE_H
#define NET_LOG_THROTTLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	REFUSALS_MS = 10 * 1000, /* the while */
	REFUSALS_KEPT = 16,
	REFUSALS_PER_ADDRESS = 4,
};

/* Zeroed when it begins. */
struct refusals {
	struct refusal {
		uint64_t hash;    /* of name, address and reason */
		uint64_t address; /* its hash */
		int64_t until_ms; /* counts until then */
	} kept[REFUSALS_KEPT];
	size_t next;
	uint64_t left_out; /* since the last one that was told */
};

/* Is this one to be told? *ret_left_out: with so many others that were not. */
bool refusals_tell(struct refusals *r, int64_t now_ms, const char *name, const char *address,
                   const char *why, uint64_t *ret_left_out);

#endif
