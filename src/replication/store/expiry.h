/* Scanning for expired objects. Only the leader scans. It proposes the candidates in an expire
 * command, which makes the final decision when applied. The scan state is not replicated.
 *
 * Each sub-bucket keeps a lower bound on its next expiry. The scan cycles through the sub-buckets
 * and inspects only those that are due, so it costs almost nothing while nothing expires. It may
 * return an object repeatedly until the command is applied. */
#ifndef REPLICATION_STORE_EXPIRY_H
#define REPLICATION_STORE_EXPIRY_H

#include "replication/store/command.h"
#include "replication/store/objects.h"
#include "replication/store/store.h"

/* Position of an incremental scan for expired objects. Zero it to start at the beginning. It
 * remains valid across any change to the store. */
struct expiry_scan {
	unsigned sub_bucket; /* next sub-bucket to scan */
	uint32_t pos;        /* item to resume at, if the last scan filled its list */
};

/* Continue the scan and fill list with up to max objects that expire, wholly or in part, at or
 * before now_ms on the log clock. Stops after inspecting about `steps` objects and sub-buckets.
 * Returns the number found. s is not const because the cached expiry bounds are updated. */
size_t store_scan_expired(struct store *s, struct expiry_scan *scan, int64_t now_ms, size_t steps,
                          struct expiry *list, size_t max);

/* Return a lower bound on the time at which the next object expires, in milliseconds on the log
 * clock, or INT64_MAX if nothing expires. */
int64_t store_next_expiry(const struct store *s);

#endif
