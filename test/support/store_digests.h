/* Digests of a store that only tests need. */
#ifndef TEST_STORE_DIGESTS_H
#define TEST_STORE_DIGESTS_H

#include "replication/store/digest_checkpoint.h"
#include "replication/store/store.h"

/* Return the store's latest checkpoint, or NULL if it has none. */
static inline const struct digest_checkpoint *store_last_checkpoint(const struct store *s)
{
	uint64_t index = store_index(s);

	while (index > 0 && store_find_checkpoint(s, index) == NULL)
		index--;
	return store_find_checkpoint(s, index);
}

static inline void add_recomputed_digest(void *sum, const struct object_digests *object)
{
	*(uint64_t *)sum += object->recomputed;
}

/* Recompute a bucket's digest from its content, to compare it with store_bucket_digest(). */
static inline uint64_t store_bucket_recompute_digest(const struct store *s, unsigned bucket)
{
	uint64_t sum = 0;

	store_bucket_visit(s, bucket, add_recomputed_digest, &sum);
	return sum;
}

#endif
