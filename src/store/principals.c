#include "store/principals.h"

#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "store/session.h"

enum { BUCKET_INITIAL_CAP = 4 };

static bool has_principal(const struct object *o)
{
	return o->kind == OBJECT_SESSION && session_of_const(o)->principal_len > 0;
}

static uint64_t principal_hash(const struct object *o)
{
	struct session_attrs attrs;

	session_get_attrs(session_of_const(o), &attrs);
	return XXH64(attrs.principal, attrs.principal_len, 0);
}

/* Return the index of the first item whose hash is >= hash. *ret_found reports an exact match. */
static uint32_t bucket_lower_bound(const struct principal_bucket *b, uint64_t hash, bool *ret_found)
{
	uint32_t low = 0;
	uint32_t high = b->n;

	while (low < high) {
		const uint32_t mid = low + (high - low) / 2;

		if (b->items[mid].hash < hash)
			low = mid + 1;
		else
			high = mid;
	}
	*ret_found = low < b->n && b->items[low].hash == hash;
	return low;
}

static enum status bucket_grow(struct principal_bucket *b)
{
	const uint32_t cap = b->cap == 0 ? BUCKET_INITIAL_CAP : b->cap + b->cap / 2;
	struct principal_count *items = realloc(b->items, cap * sizeof *items);

	if (items == NULL)
		return ST_NOMEM;
	b->items = items;
	b->cap = cap;
	return ST_OK;
}

enum status principals_add(struct principals *p, const struct object *o)
{
	struct principal_bucket *b;
	struct principal_count *item;
	uint64_t hash;
	bool found;
	uint32_t at;

	if (!has_principal(o))
		return ST_OK;
	hash = principal_hash(o);
	b = &p->buckets[hash % PRINCIPAL_BUCKETS];
	at = bucket_lower_bound(b, hash, &found);
	if (!found) {
		if (b->n == b->cap && bucket_grow(b) != ST_OK)
			return ST_NOMEM;
		item = &b->items[at];
		memmove(item + 1, item, (b->n - at) * sizeof *item);
		*item = (struct principal_count){.hash = hash};
		b->n++;
	}
	b->items[at].sessions++;
	return ST_OK;
}

void principals_remove(struct principals *p, const struct object *o)
{
	struct principal_bucket *b;
	struct principal_count *item;
	uint64_t hash;
	bool found;

	if (!has_principal(o))
		return;
	hash = principal_hash(o);
	b = &p->buckets[hash % PRINCIPAL_BUCKETS];
	item = &b->items[bucket_lower_bound(b, hash, &found)];
	assert(found);
	if (--item->sessions > 0)
		return;
	b->n--;
	memmove(item, item + 1, (size_t)(&b->items[b->n] - item) * sizeof *item);
	if (b->n > 0)
		return;
	free(b->items);
	*b = (struct principal_bucket){.n = 0};
}

uint32_t principals_session_count(const struct principals *p, const uint8_t *name, size_t len)
{
	const struct principal_bucket *b;
	uint64_t hash;
	bool found;
	uint32_t at;

	if (len == 0)
		return 0;
	hash = XXH64(name, len, 0);
	b = &p->buckets[hash % PRINCIPAL_BUCKETS];
	at = bucket_lower_bound(b, hash, &found);
	return found ? b->items[at].sessions : 0;
}

void principals_close(struct principals *p)
{
	for (unsigned i = 0; i < PRINCIPAL_BUCKETS; i++)
		free(p->buckets[i].items);
	memset(p, 0, sizeof *p);
}
