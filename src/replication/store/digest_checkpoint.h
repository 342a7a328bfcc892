/* Digest checkpoints, used to compare replicas.
 *
 * COMMAND_CHECKPOINT makes every replica record its digests at the same log index. Checkpoints are
 * not part of the replicated state and are discarded when the store is replaced. If two replicas
 * differ in a bucket, store_bucket_visit() identifies the objects. */
#ifndef REPLICATION_STORE_DIGEST_CHECKPOINT_H
#define REPLICATION_STORE_DIGEST_CHECKPOINT_H

#include "replication/store/snapshot.h"

/* The digests of a store at one log index, which replicas compare to detect divergence. */
struct digest_checkpoint {
	uint64_t index;        /* log index of the checkpoint command; 0 if unused */
	uint64_t digest;       /* store digest before the command, computed with its index */
	uint64_t state_index;  /* log index of the preceding command */
	uint64_t state_digest; /* store_digest() at state_index */
	uint64_t meta_digest;  /* digest of the state outside the buckets */
	uint64_t buckets[STORE_BUCKETS]; /* digest of each bucket */
};

/* Return the store digests recorded at a log index for comparing replicas. The store owns the
 * result. Returns NULL if this replica recorded none at that index, or they are no longer among the
 * last DIGEST_CHECKPOINTS_MAX. */
const struct digest_checkpoint *store_find_checkpoint(const struct store *s, uint64_t index);

/* The maintained and recomputed digests of one object, as reported by store_bucket_visit(). */
struct object_digests {
	struct session_id id;
	unsigned kind;       /* enum object_kind */
	uint64_t digest;     /* maintained incrementally on each change */
	uint64_t recomputed; /* computed from the content; differs if memory is corrupt */
	size_t bytes;        /* accounted size, used to estimate the cost of hashing */
};

/* Callback of store_bucket_visit() that receives the cached and recomputed digests of one store
 * object. object is valid only during the call. */
typedef void (*store_object_cb)(void *arg, const struct object_digests *object);
/* Recompute the digest of each object in a bucket and pass it to cb, in ID order. */
void store_bucket_visit(const struct store *s, unsigned bucket, store_object_cb cb, void *arg);

#endif
