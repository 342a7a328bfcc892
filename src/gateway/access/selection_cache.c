#include "gateway/access/selection_cache.h"

#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "auth/identity/caller.h"
#include "gateway/access/rules.h"

struct cached_selection {
	struct cached_selection *next;
	struct access_rules *rules; /* owned */
	size_t key_len;
	uint8_t key[] __attribute__((counted_by(key_len)));
};

void selection_cache_clear(struct selection_cache *cache)
{
	for (size_t i = 0; i < SELECTION_CACHE_BUCKETS; i++) {
		while (cache->buckets[i] != NULL) {
			struct cached_selection *entry = cache->buckets[i];

			cache->buckets[i] = entry->next;
			access_rules_free(entry->rules);
			free(entry);
		}
	}
	json_decref(cache->recent_identity);
	cache->recent_identity = NULL;
	cache->bytes = 0;
}

static void put_names(struct buf *key, const json_t *names)
{
	const json_t *name;
	size_t i;

	buf_u32(key, (uint32_t)json_array_size(names));
	json_array_foreach (names, i, name) {
		buf_bytes32(key, json_string_value(name), json_string_length(name));
	}
}

static void put_key(struct buf *key, const struct caller *caller)
{
	const bool is_user = caller->identity.user != NULL;
	const char *name = is_user ? caller->identity.user : caller->principal;

	buf_u8(key, is_user);
	put_names(key, caller->identity.groups);
	put_names(key, caller->identity.scopes);
	if (name != NULL)
		buf_bytes(key, name, strlen(name));
}

/* Returns NULL if out of memory. */
static const struct access_rules *find_or_select(struct selection_cache *cache,
                                                 const struct access_rules *rules,
                                                 const struct caller *caller)
{
	AUTO_BUF key = buf_with_limit(SIZE_MAX);
	struct cached_selection **bucket;
	struct cached_selection *entry;

	put_key(&key, caller);
	if (buf_status(&key) != ST_OK)
		return NULL;
	bucket = &cache->buckets[XXH3_64bits(key.base, key.len) % SELECTION_CACHE_BUCKETS];
	for (entry = *bucket; entry != NULL; entry = entry->next) {
		if (entry->key_len == key.len && memcmp(entry->key, key.base, key.len) == 0)
			return entry->rules;
	}
	if (cache->bytes > SELECTION_CACHE_BYTES_MAX)
		selection_cache_clear(cache);
	entry = malloc(sizeof *entry + key.len);
	if (entry == NULL)
		return NULL;
	entry->rules = access_rules_select(rules, caller);
	if (entry->rules == NULL) {
		free(entry);
		return NULL;
	}
	entry->key_len = key.len;
	memcpy(entry->key, key.base, key.len);
	entry->next = *bucket;
	*bucket = entry;
	cache->bytes += sizeof *entry + key.len + access_rules_selection_bytes(entry->rules);
	return entry->rules;
}

const struct access_rules *selection_cache_find(struct selection_cache *cache,
                                                const struct access_rules *rules,
                                                const struct caller *caller)
{
	/* An encoded identity is immutable, and the reference keeps its address from being reused.
	 */
	json_t *identity = caller->identity.user == NULL ? NULL : caller->encoded;
	const struct access_rules *selected;

	if (rules == NULL)
		return NULL;
	if (identity != NULL && identity == cache->recent_identity)
		return cache->recent;
	selected = find_or_select(cache, rules, caller);
	if (selected == NULL)
		return rules;
	json_decref(cache->recent_identity);
	cache->recent_identity = json_incref(identity);
	cache->recent = selected;
	return selected;
}
