#include "replication/replica/scrub.h"

#include <assert.h>
#include <string.h>

enum {
	BUCKET_COST = 8,    /* upper bound on the cost of an empty bucket, in objects */
	OBJECT_BYTES = 4096 /* hashing this many bytes costs as much as one more object */
};

struct bucket_scan {
	struct scrub *scrub;
	uint64_t sum;     /* sum of the recomputed digests */
	unsigned objects; /* number of objects visited */
	size_t cost;      /* work done, measured in objects */
};

static bool is_already_reported(const struct scrub *s, const struct object_digests *o)
{
	for (size_t i = 0; i < s->n_found; i++) {
		if (memcmp(s->found[i].id.bytes, o->id.bytes, SESSION_ID_BYTES) == 0)
			return true;
	}
	return false;
}

static void check_object(void *arg, const struct object_digests *o)
{
	struct bucket_scan *v = arg;
	struct scrub *s = v->scrub;

	v->sum += o->recomputed;
	v->objects++;
	v->cost += 1 + o->bytes / OBJECT_BYTES;
	if (o->digest != o->recomputed && s->n_found < CONSISTENCY_CORRUPT_MAX &&
	    !is_already_reported(s, o))
		s->found[s->n_found++] = *o;
}

void scrub_begin(struct scrub *s)
{
	if (s->remaining == 0) {
		s->corrupt_buckets = 0;
		s->n_found = 0;
	}
	s->remaining = STORE_BUCKETS;
}

bool scrub_step(struct scrub *s, const struct store *store, unsigned budget)
{
	size_t cost = 0;

	assert(s->remaining > 0);
	while (s->remaining > 0 && (cost == 0 || cost < budget)) {
		struct bucket_scan v = {.scrub = s};

		store_bucket_visit(store, s->next_bucket, check_object, &v);
		s->corrupt_buckets += v.sum != store_bucket_digest(store, s->next_bucket);
		s->objects_checked += v.objects;
		s->next_bucket = (s->next_bucket + 1) % STORE_BUCKETS;
		s->remaining--;
		cost += v.cost + BUCKET_COST;
	}
	s->sweeps += s->remaining == 0;
	return s->remaining == 0;
}
