#include "replication/store/bucket.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "replication/store/internal.h"
#include "replication/store/snapshot.h"

enum { INITIAL_CAPACITY = 4 /* capacity of a sub-bucket's first allocation */ };

static_assert(STORE_BUCKETS == 1 << 10 && SUB_BUCKETS == 1 << 3, "counts must match the ID bits");

static uint64_t prefix_of(const struct session_id *id)
{
	uint64_t prefix = 0;
	unsigned i;

	for (i = 0; i < 8; i++)
		prefix = prefix << 8 | id->bytes[i];
	return prefix;
}

unsigned store_bucket_of(const struct session_id *id)
{
	return (unsigned)id->bytes[0] << 2 | id->bytes[1] >> 6;
}

unsigned sub_bucket_of(const struct session_id *id)
{
	return id->bytes[1] >> 3 & (SUB_BUCKETS - 1);
}

/* The cached prefix almost always decides, which avoids dereferencing the object. */
static int item_compare(const struct sub_bucket_item *item, uint64_t prefix,
                        const struct session_id *id)
{
	if (item->prefix != prefix)
		return item->prefix < prefix ? -1 : 1;
	return memcmp(item->object->id.bytes, id->bytes, SESSION_ID_BYTES);
}

uint32_t sub_bucket_search(const struct sub_bucket *sub_bucket, const struct session_id *id,
                           bool *ret_found)
{
	uint64_t prefix = prefix_of(id);
	uint32_t low = 0;
	uint32_t high = sub_bucket->n;
	bool found = false;

	while (low < high) {
		uint32_t mid = low + (high - low) / 2;
		int order = item_compare(&sub_bucket->items[mid], prefix, id);

		if (order < 0)
			low = mid + 1;
		else
			high = mid;
		found = found || order == 0;
	}
	*ret_found = found;
	return low;
}

struct object *bucket_find(const struct bucket *b, const struct session_id *id)
{
	const struct sub_bucket *sub_bucket = &b->sub_buckets[sub_bucket_of(id)];
	bool found;
	uint32_t pos = sub_bucket_search(sub_bucket, id, &found);

	return found ? sub_bucket->items[pos].object : NULL;
}

static enum status sub_bucket_grow(struct sub_bucket *sub_bucket)
{
	uint32_t cap =
	    sub_bucket->cap == 0 ? INITIAL_CAPACITY : sub_bucket->cap + sub_bucket->cap / 2;
	struct sub_bucket_item *items = realloc(sub_bucket->items, cap * sizeof *items);

	if (items == NULL)
		return ST_NOMEM;
	sub_bucket->items = items;
	sub_bucket->cap = cap;
	return ST_OK;
}

enum status bucket_add(struct bucket *b, struct object *o)
{
	struct sub_bucket *sub_bucket = &b->sub_buckets[sub_bucket_of(&o->id)];
	struct sub_bucket_item *item;
	bool found;
	uint32_t pos;

	if (sub_bucket->n == sub_bucket->cap && sub_bucket_grow(sub_bucket) != ST_OK)
		return ST_NOMEM;
	pos = sub_bucket_search(sub_bucket, &o->id, &found);
	assert(!found);
	item = &sub_bucket->items[pos];
	memmove(item + 1, item, (sub_bucket->n - pos) * sizeof *item);
	item->prefix = prefix_of(&o->id);
	item->object = o;
	sub_bucket->n++;
	return ST_OK;
}

void bucket_remove(struct bucket *b, const struct object *o)
{
	struct sub_bucket *sub_bucket = &b->sub_buckets[sub_bucket_of(&o->id)];
	struct sub_bucket_item *item;
	bool found;
	uint32_t pos = sub_bucket_search(sub_bucket, &o->id, &found);

	item = &sub_bucket->items[pos];
	assert(found && item->object == o);
	sub_bucket->n--;
	memmove(item, item + 1, (sub_bucket->n - pos) * sizeof *item);
	if (sub_bucket->n > 0)
		return;
	free(sub_bucket->items);
	sub_bucket->items = NULL;
	sub_bucket->cap = 0;
	sub_bucket->due_ms = INT64_MAX;
}

int sub_bucket_compare(const struct sub_bucket_item *a, const struct sub_bucket_item *b)
{
	return item_compare(a, b->prefix, &b->object->id);
}

void bucket_close(struct bucket *b, void (*release)(struct object *o))
{
	unsigned i;
	uint32_t k;

	for (i = 0; i < SUB_BUCKETS; i++) {
		struct sub_bucket *sub_bucket = &b->sub_buckets[i];

		for (k = 0; k < sub_bucket->n; k++)
			release(sub_bucket->items[k].object);
		free(sub_bucket->items);
		sub_bucket->items = NULL;
		sub_bucket->n = 0;
		sub_bucket->cap = 0;
		sub_bucket->due_ms = INT64_MAX;
	}
	b->digest = 0;
}
