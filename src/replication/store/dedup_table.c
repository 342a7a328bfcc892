#include "replication/store/dedup_table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

enum { INITIAL_CAPACITY = 64 }; /* small, so that an idle node uses little memory */

void dedup_init(struct dedup_table *t, size_t max, uint64_t seed)
{
	assert(max > 0 && (max & (max - 1)) == 0);
	memset(t, 0, sizeof *t);
	t->max = max;
	t->seed = seed;
}

void dedup_close(struct dedup_table *t)
{
	free(t->items);
	free(t->slots);
	t->items = NULL;
	t->slots = NULL;
	t->cap = 0;
	t->n = 0;
}

void dedup_clear(struct dedup_table *t)
{
	if (t->cap > 0)
		memset(t->slots, 0, 2 * t->cap * sizeof *t->slots);
	t->first = 0;
	t->n = 0;
	t->digest = 0;
}

static uint32_t key_hash(const struct dedup_table *t, const uint8_t *key, size_t key_len)
{
	return (uint32_t)XXH64(key, key_len, t->seed);
}

static uint64_t item_hash(const struct dedup_table *t, const struct dedup_item *item)
{
	uint64_t hash = XXH64(item->key, item->key_len, t->seed + 1);

	return XXH64(item->result, item->result_len, hash);
}

static bool item_matches(const struct dedup_item *item, const uint8_t *key, size_t key_len)
{
	return item->key_len == key_len && memcmp(item->key, key, key_len) == 0;
}

static bool slot_matches(const struct dedup_table *t, const struct dedup_slot *slot, uint32_t hash,
                         const uint8_t *key, size_t key_len)
{
	return slot->hash == hash && item_matches(&t->items[slot->pos - 1], key, key_len);
}

/* Return the slot that holds key, or the empty slot where it would be inserted. */
static size_t find_slot(const struct dedup_table *t, uint32_t hash, const uint8_t *key,
                        size_t key_len)
{
	size_t mask = 2 * t->cap - 1;
	size_t slot = hash & mask;

	while (t->slots[slot].pos != 0 && !slot_matches(t, &t->slots[slot], hash, key, key_len))
		slot = (slot + 1) & mask;
	return slot;
}

const struct dedup_item *dedup_find(const struct dedup_table *t, const uint8_t *key, size_t key_len)
{
	size_t slot;

	if (t->n == 0)
		return NULL;
	slot = find_slot(t, key_hash(t, key, key_len), key, key_len);
	return t->slots[slot].pos == 0 ? NULL : &t->items[t->slots[slot].pos - 1];
}

const struct dedup_item *dedup_at(const struct dedup_table *t, size_t i)
{
	assert(i < t->n);
	return &t->items[(t->first + i) & (t->cap - 1)];
}

const struct dedup_item *dedup_next_victim(const struct dedup_table *t)
{
	return t->n == t->max ? dedup_at(t, 0) : NULL;
}

/* Empty a slot using backward-shift deletion, which keeps probe sequences short. */
static void slot_clear(struct dedup_table *t, size_t slot)
{
	size_t mask = 2 * t->cap - 1;
	size_t hole = slot;
	size_t next = (slot + 1) & mask;

	while (t->slots[next].pos != 0) {
		size_t home = t->slots[next].hash & mask;

		if (((next - home) & mask) >= ((next - hole) & mask)) {
			t->slots[hole] = t->slots[next];
			hole = next;
		}
		next = (next + 1) & mask;
	}
	t->slots[hole].pos = 0;
}

void dedup_evict_oldest(struct dedup_table *t)
{
	const struct dedup_item *item = dedup_at(t, 0);

	t->digest -= item_hash(t, item);
	slot_clear(t,
	           find_slot(t, key_hash(t, item->key, item->key_len), item->key, item->key_len));
	t->first = (t->first + 1) & (t->cap - 1);
	t->n--;
}

/* Add items[pos] to the hash index. Its key must not be indexed yet. */
static void slot_insert(struct dedup_table *t, size_t pos)
{
	const struct dedup_item *item = &t->items[pos];
	uint32_t hash = key_hash(t, item->key, item->key_len);
	struct dedup_slot *slot = &t->slots[find_slot(t, hash, item->key, item->key_len)];

	assert(slot->pos == 0);
	slot->pos = (uint32_t)(pos + 1);
	slot->hash = hash;
}

static enum status dedup_grow(struct dedup_table *t)
{
	size_t cap = t->cap == 0 ? INITIAL_CAPACITY : 2 * t->cap;
	struct dedup_item *items;
	struct dedup_slot *slots;
	size_t i;

	if (cap > t->max)
		cap = t->max;
	items = malloc(cap * sizeof *items);
	if (items == NULL)
		return ST_NOMEM;
	slots = calloc(2 * cap, sizeof *slots);
	if (slots == NULL)
		goto err_items;
	for (i = 0; i < t->n; i++)
		items[i] = *dedup_at(t, i);
	free(t->items);
	free(t->slots);
	t->items = items;
	t->slots = slots;
	t->cap = cap;
	t->first = 0;
	for (i = 0; i < t->n; i++)
		slot_insert(t, i);
	return ST_OK;
err_items:
	free(items);
	return ST_NOMEM;
}

enum status dedup_add(struct dedup_table *t, const uint8_t *key, size_t key_len,
                      const uint8_t *result, size_t result_len)
{
	struct dedup_item *item;
	size_t pos;

	assert(key_len > 0 && key_len <= DEDUP_KEY_MAX && result_len <= DEDUP_RESULT_MAX);
	if (t->n == t->cap && t->cap < t->max && dedup_grow(t) != ST_OK)
		return ST_NOMEM;
	if (t->n == t->max)
		dedup_evict_oldest(t);
	pos = (t->first + t->n) & (t->cap - 1);
	item = &t->items[pos];
	item->key_len = (uint8_t)key_len;
	memcpy(item->key, key, key_len);
	item->result_len = (uint8_t)result_len;
	memcpy(item->result, result, result_len);
	slot_insert(t, pos);
	t->n++;
	t->digest += item_hash(t, item);
	return ST_OK;
}
