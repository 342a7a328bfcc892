#include "replication/store/digest_checkpoint.h"

#include <assert.h>
#include <stdlib.h>

#include "replication/store/internal.h"

/* Return the store digest as of the previous command. The current command must not have changed
 * anything yet. */
static uint64_t digest_before(struct store *s)
{
	const uint64_t index = s->index;
	uint64_t digest;

	s->index = s->prev_index;
	digest = store_digest(s);
	s->index = index;
	return digest;
}

enum status store_record_checkpoint(struct store *s)
{
	struct digest_checkpoint *checkpoint;
	unsigned i;

	if (s->checkpoints == NULL) {
		s->checkpoints = calloc(DIGEST_CHECKPOINTS_MAX, sizeof *s->checkpoints);
		if (s->checkpoints == NULL)
			return ST_NOMEM;
		s->next_checkpoint = 0;
	}
	checkpoint = &s->checkpoints[s->next_checkpoint];
	s->next_checkpoint = (s->next_checkpoint + 1) % DIGEST_CHECKPOINTS_MAX;
	checkpoint->index = s->index;
	checkpoint->digest = store_digest(s);
	checkpoint->state_index = s->prev_index;
	checkpoint->state_digest = digest_before(s);
	checkpoint->meta_digest = store_meta_digest(s);
	for (i = 0; i < STORE_BUCKETS; i++)
		checkpoint->buckets[i] = s->buckets[i].digest;
	return ST_OK;
}

/* Search newest first, because checkpoints in the same log entry share an index. */
const struct digest_checkpoint *store_find_checkpoint(const struct store *s, uint64_t index)
{
	size_t i;

	for (i = 1; s->checkpoints != NULL && i <= DIGEST_CHECKPOINTS_MAX; i++) {
		const struct digest_checkpoint *checkpoint =
		    &s->checkpoints[(s->next_checkpoint + DIGEST_CHECKPOINTS_MAX - i) %
		                    DIGEST_CHECKPOINTS_MAX];

		if (checkpoint->index == index && index != 0)
			return checkpoint;
	}
	return NULL;
}

static void sub_bucket_visit(const struct sub_bucket *sub_bucket, store_object_cb cb, void *arg)
{
	uint32_t i;

	for (i = 0; i < sub_bucket->n; i++) {
		const struct object *o = sub_bucket->items[i].object;
		const struct object_digests digests = {.id = o->id,
		                                       .kind = o->kind,
		                                       .digest = object_digest(o),
		                                       .recomputed = object_recompute_digest(o),
		                                       .bytes = object_ops_of(o->kind)->bytes(o)};

		cb(arg, &digests);
	}
}

void store_bucket_visit(const struct store *s, unsigned bucket, store_object_cb cb, void *arg)
{
	unsigned i;

	assert(bucket < STORE_BUCKETS);
	for (i = 0; i < SUB_BUCKETS; i++)
		sub_bucket_visit(&s->buckets[bucket].sub_buckets[i], cb, arg);
}
