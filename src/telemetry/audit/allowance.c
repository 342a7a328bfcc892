#include "telemetry/audit/allowance.h"

#include <stddef.h>

#include "lib/base/principal.h"

enum { PROBES = 16 };

uint64_t allowance_key(const char *user, uint32_t kind)
{
	return (uint64_t)(user == NULL ? 0 : principal_name_hash(user)) << 32 | kind;
}

static struct allowance_bucket *find_bucket(struct allowance *allowance, uint64_t key)
{
	const uint64_t first = (key >> 32) + (key & UINT32_MAX) * PROBES;
	struct allowance_bucket *fullest = &allowance->buckets[first % ALLOWANCE_BUCKETS];

	for (size_t i = 0; i < PROBES; i++) {
		struct allowance_bucket *bucket =
		    &allowance->buckets[(first + i) % ALLOWANCE_BUCKETS];

		if (bucket->key == key)
			return bucket;
		if (bucket->full_us < fullest->full_us)
			fullest = bucket;
	}
	*fullest = (struct allowance_bucket){.key = key};
	return fullest;
}

/* Return when the bucket would be full again after giving amount. */
static int64_t full_after(const struct allowance *allowance, const struct allowance_bucket *bucket,
                          uint64_t amount, int64_t now_us)
{
	return (bucket->full_us > now_us ? bucket->full_us : now_us) +
	       (int64_t)((double)amount / (double)allowance->capacity *
	                 (double)allowance->refill_us);
}

bool allowance_take(struct allowance *allowance, uint64_t key, uint64_t amount, int64_t now_us)
{
	struct allowance_bucket *bucket = find_bucket(allowance, key);

	if (amount > allowance->capacity ||
	    full_after(allowance, bucket, amount, now_us) - now_us > allowance->refill_us)
		return false;
	bucket->full_us = full_after(allowance, bucket, amount, now_us);
	return true;
}

void allowance_charge(struct allowance *allowance, uint64_t key, uint64_t amount, int64_t now_us)
{
	struct allowance_bucket *bucket = find_bucket(allowance, key);

	bucket->full_us = full_after(allowance, bucket, amount, now_us);
}

void allowance_refund(struct allowance *allowance, uint64_t key, uint64_t amount)
{
	find_bucket(allowance, key)->full_us -=
	    full_after(allowance, &(struct allowance_bucket){0}, amount, 0);
}

bool allowance_is_overdrawn(struct allowance *allowance, uint64_t key, int64_t now_us)
{
	return find_bucket(allowance, key)->full_us - now_us > allowance->refill_us;
}
