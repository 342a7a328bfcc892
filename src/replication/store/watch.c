#include "replication/store/watch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct watch_table {
	struct queue buckets[WATCH_BUCKETS];
	struct queue pending;
	size_t count;
};

/* IDs are random, so any of their bits can serve as a hash. */
static struct queue *bucket_of(struct watch_table *w, const struct session_id *id)
{
	const size_t hash = (size_t)id->bytes[14] << 8 | id->bytes[15];

	return &w->buckets[hash % WATCH_BUCKETS];
}

enum status watch_table_new(struct watch_table **ret)
{
	struct watch_table *w = malloc(sizeof *w);

	if (w == NULL)
		return ST_NOMEM;
	for (size_t i = 0; i < WATCH_BUCKETS; i++)
		queue_init(&w->buckets[i]);
	queue_init(&w->pending);
	w->count = 0;
	*ret = w;
	return ST_OK;
}

void watch_table_free(struct watch_table *w)
{
	assert(w == NULL || w->count == 0);
	free(w);
}

void watch_table_add(struct watch_table *w, struct watch *watch)
{
	assert(!watch->active && watch->on_change != NULL);
	queue_push(bucket_of(w, &watch->id), &watch->bucket_link);
	queue_init(&watch->pending_link);
	watch->active = true;
	w->count++;
}

void watch_table_remove(struct watch_table *w, struct watch *watch)
{
	if (!watch->active)
		return;
	queue_remove(&watch->bucket_link);
	queue_remove(&watch->pending_link);
	watch->active = false;
	w->count--;
}

static void mark_pending(struct watch_table *w, struct watch *watch)
{
	if (queue_empty(&watch->pending_link))
		queue_push(&w->pending, &watch->pending_link);
}

void watch_table_trigger(struct watch_table *w, struct watch *watch)
{
	assert(watch->active);
	mark_pending(w, watch);
}

static void mark_bucket_pending(struct watch_table *w, struct queue *bucket,
                                const struct session_id *id)
{
	QUEUE_EACH (struct watch, watch, bucket, bucket_link) {
		if (id == NULL || memcmp(&watch->id, id, sizeof *id) == 0)
			mark_pending(w, watch);
	}
}

void watch_table_mark_changed(struct watch_table *w, const struct session_id *id)
{
	if (w == NULL || w->count == 0)
		return;
	if (id != NULL) {
		mark_bucket_pending(w, bucket_of(w, id), id);
		return;
	}
	for (size_t i = 0; i < WATCH_BUCKETS; i++)
		mark_bucket_pending(w, &w->buckets[i], NULL);
}

void watch_table_dispatch(struct watch_table *w, unsigned max)
{
	struct watch *watch;

	while (max-- > 0 &&
	       (watch = QUEUE_FIRST(struct watch, &w->pending, pending_link)) != NULL) {
		queue_remove(&watch->pending_link);
		watch->on_change(watch);
	}
}

bool watch_table_has_pending(const struct watch_table *w)
{
	return !queue_empty(&w->pending);
}
