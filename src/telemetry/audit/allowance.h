/* Token buckets that limit the audit records of each user. No I/O or locking. */
#ifndef TELEMETRY_AUDIT_ALLOWANCE_H
#define TELEMETRY_AUDIT_ALLOWANCE_H

#include <stdint.h>

enum { ALLOWANCE_BUCKETS = 8192 };

/* A fixed table of buckets. To initialize, zero it and set capacity and refill_us. When the table
 * is crowded, the fullest buckets are forgotten, which refills them early. */
struct allowance {
	uint64_t capacity; /* of each bucket, in the caller's unit; at least 1 */
	int64_t refill_us; /* the time in which an empty bucket becomes full */
	struct allowance_bucket {
		uint64_t key;
		int64_t full_us; /* when it is full again */
	} buckets[ALLOWANCE_BUCKETS];
};

/* Return the key of a bucket. user may be NULL, and kind distinguishes the buckets of one user. */
uint64_t allowance_key(const char *user, uint32_t kind);

/* Take amount from the bucket with this key at the monotonic time now_us. Returns false, and takes
 * nothing, if the bucket holds less. */
bool allowance_take(struct allowance *allowance, uint64_t key, uint64_t amount, int64_t now_us);
/* Likewise, but overdraw the bucket if it holds less. */
void allowance_charge(struct allowance *allowance, uint64_t key, uint64_t amount, int64_t now_us);
/* Put back an amount that was taken from the bucket with this key. */
void allowance_refund(struct allowance *allowance, uint64_t key, uint64_t amount);
/* Return whether the bucket has been overdrawn, and has not made up for it by now_us. */
bool allowance_is_overdrawn(struct allowance *allowance, uint64_t key, int64_t now_us);

#endif
