/* Deduplication table: caches the results of recent commands by key, so that a retried command
 * takes effect only once.
 *
 * Eviction is FIFO with a fixed maximum size, so every replica evicts the same result at the same
 * command. Memory grows on demand up to that maximum. */
#ifndef REPLICATION_STORE_DEDUP_TABLE_H
#define REPLICATION_STORE_DEDUP_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "replication/store/result.h"

/* Maximum sizes in bytes of a key and of a cached result in a deduplication table. */
enum { DEDUP_KEY_MAX = 24, DEDUP_RESULT_MAX = RESULT_BYTES_MAX + 16 };

/* The cached result of one command, returned again if the command is retried. */
struct dedup_item {
	uint8_t key_len;
	uint8_t result_len;
	uint8_t key[DEDUP_KEY_MAX]; /* identifies the command and its retries */
	/* original result, optionally with a prefix (retry.c) */
	uint8_t result[DEDUP_RESULT_MAX];
};

/* A slot in the hash index of a deduplication table. It caches the key's hash so that probing does
 * not incur cache misses on unrelated items. */
struct dedup_slot {
	uint32_t pos;  /* index in items plus 1; 0 if the slot is empty */
	uint32_t hash; /* low 32 bits of the key's hash */
};

/* A bounded FIFO cache of command results with a hash index, used to deduplicate retried
 * commands. */
struct dedup_table {
	struct dedup_item *items; /* ring buffer; owned */
	struct dedup_slot *slots; /* open-addressing hash index; owned */
	size_t cap;      /* capacity of items, 0 or a power of two; slots has twice as many */
	size_t max;      /* maximum number of items */
	size_t first;    /* index of the oldest item */
	size_t n;        /* number of items */
	uint64_t digest; /* sum of the items' hashes */
	uint64_t seed;   /* hash seed that distinguishes the digests of different tables */
};

/* Initialize an empty deduplication table for up to max results, which must be a power of two. seed
 * is the hash seed. Allocates nothing. */
void dedup_init(struct dedup_table *t, size_t max, uint64_t seed);

/* Free the memory owned by a deduplication table, but not the struct itself. */
void dedup_close(struct dedup_table *t);

/* Return the cached result for key, or NULL. The pointer is valid until the next dedup_add(). */
const struct dedup_item *dedup_find(const struct dedup_table *t, const uint8_t *key,
                                    size_t key_len);

/* Return the item that the next dedup_add() will evict, or NULL if the table is not full. */
const struct dedup_item *dedup_next_victim(const struct dedup_table *t);

/* Cache a copy of result under key, which must not be in the table yet. Evicts the oldest item if
 * the table is full. Returns ST_OK or ST_NOMEM. */
CHECKED enum status dedup_add(struct dedup_table *t, const uint8_t *key, size_t key_len,
                              const uint8_t *result, size_t result_len);

/* Evict the oldest cached result. The table must not be empty. */
void dedup_evict_oldest(struct dedup_table *t);

/* Remove all cached results but keep the allocated memory. */
void dedup_clear(struct dedup_table *t);

/* Return the cached result at position i, where 0 is the oldest. i must be less than t->n. */
const struct dedup_item *dedup_at(const struct dedup_table *t, size_t i);

#endif
