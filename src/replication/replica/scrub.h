/* Memory scrubbing. Each object's digest is recomputed from its content and compared with the
 * incrementally maintained one; a mismatch means memory corruption. A sweep covers all buckets in
 * small steps so that it does not delay other work. Performs no I/O and reads no clock. */
#ifndef REPLICATION_REPLICA_SCRUB_H
#define REPLICATION_REPLICA_SCRUB_H

#include "replication/replica/consistency_wire.h"

/* Progress and findings of the scrubber, which recomputes the store's digests to detect memory
 * corruption. Zero-initialize before use. */
struct scrub {
	unsigned next_bucket;     /* next bucket to check */
	unsigned remaining;       /* buckets remaining in this sweep; 0 if idle */
	uint64_t sweeps;          /* number of completed sweeps */
	uint64_t objects_checked; /* total number of objects checked */
	unsigned corrupt_buckets; /* buckets with a digest mismatch in this sweep */
	size_t n_found;
	struct object_digests found[CONSISTENCY_CORRUPT_MAX]; /* first corrupt objects found */
};

/* Start a sweep that recomputes the digests of all store buckets to detect memory corruption;
 * scrub_step() does the work. If one is in progress, keep its findings and extend it to a full
 * cycle from the current bucket. */
void scrub_begin(struct scrub *s);

/* Advance the scrub sweep in progress by at least one bucket, stopping after about `budget`
 * objects. Large objects count as several. Returns true when the sweep is complete. */
bool scrub_step(struct scrub *s, const struct store *store, unsigned budget);

#endif
