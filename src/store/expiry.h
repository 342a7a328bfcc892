/* Finding what is to expire. Only the leader asks; what it finds it proposes, and the command
 * decides. Nothing here is part of the state.
 *
 * Every sub-bucket knows a time before which nothing on it expires. A scan goes round over the
 * sub-buckets and looks into those whose time has come, so that it costs next to nothing while
 * nothing is due; its answers may repeat until the command was applied. */
#ifndef STORE_EXPIRY_H
#define STORE_EXPIRY_H

#include "store/command.h"
#include "store/objects.h"
#include "store/store.h"

/* Where a scan is; zeroed: at the start. Stays usable whatever happens to the store. */
struct expiry_scan {
	unsigned sub_bucket; /* next one to look at */
	uint32_t place;      /* where on it, when the last answer was full */
};

/* Append to list what expires at now_ms or before: at most max, after looking at about `steps`
 * objects and sub-buckets. Returns how many. Improves the sub-buckets' times, hence not const. */
size_t store_expired(struct store *s, struct expiry_scan *scan, int64_t now_ms, size_t steps,
                     struct expiry *list, size_t max);

/* Nothing expires before; INT64_MAX: nothing does. May be too early, never too late. */
int64_t store_next_expiry(const struct store *s);

#endif
