#include "store/watch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct watches {
	struct queue buckets[WATCH_BUCKETS];
	struct queue changed;
	size_t n;
};

/* IDs are random, so any of their bits can serve as a hash. */
static struct queue *bucket_of(struct watches *w, const struct session_id *id)
{
	const size_t hash = (size_t)id->bytes[14] << 8 | id->bytes[15];

	return &w->buckets[hash % WATCH_BUCKETS];
}

enum status watches_new(struct watches **ret)
{
	struct watches *w = malloc(sizeof *w);

	if (w == NULL)
		return ST_NOMEM;
	for (size_t i = 0; i < WATCH_BUCKETS; i++)
		queue_init(&w->buckets[i]);
	queue_init(&w->changed);
	w->n = 0;
	*ret = w;
	return ST_OK;
}

void watches_free(struct watches *w)
{
	assert(w == NULL || w->n == 0);
	free(w);
}

void watches_add(struct watches *w, struct watch *watch)
{
	assert(!watch->active && watch->tell != NULL);
	queue_push(bucket_of(w, &watch->id), &watch->bucket);
	queue_init(&watch->changed);
	watch->active = true;
	w->n++;
}

void watches_remove(struct watches *w, struct watch *watch)
{
	if (!watch->active)
		return;
	queue_remove(&watch->bucket);
	queue_remove(&watch->changed);
	watch->active = false;
	w->n--;
}

static void note(struct watches *w, struct watch *watch)
{
	if (queue_empty(&watch->changed))
		queue_push(&w->changed, &watch->changed);
}

void watches_call(struct watches *w, struct watch *watch)
{
	assert(watch->active);
	note(w, watch);
}

static void note_bucket(struct watches *w, struct queue *bucket, const struct session_id *id)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, bucket) {
		struct watch *watch = CONTAINER_OF(pos, struct watch, bucket);

		if (id == NULL || memcmp(&watch->id, id, sizeof *id) == 0)
			note(w, watch);
	}
}

void watches_note(struct watches *w, const struct session_id *id)
{
	if (w == NULL || w->n == 0)
		return;
	if (id != NULL) {
		note_bucket(w, bucket_of(w, id), id);
		return;
	}
	for (size_t i = 0; i < WATCH_BUCKETS; i++)
		note_bucket(w, &w->buckets[i], NULL);
}

void watches_tell(struct watches *w, unsigned max)
{
	struct queue *front;

	while (max-- > 0 && (front = queue_front(&w->changed)) != NULL) {
		struct watch *watch = CONTAINER_OF(front, struct watch, changed);

		queue_remove(&watch->changed);
		watch->tell(watch);
	}
}

bool watches_waiting(const struct watches *w)
{
	return !queue_empty(&w->changed);
}
