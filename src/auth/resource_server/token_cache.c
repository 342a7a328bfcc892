#include "auth/resource_server/token_cache.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <openssl/sha.h>

#include "auth/identity/user.h"
#include "lib/base/alloc.h"
#include "lib/base/queue.h"

enum {
	BUCKETS = 1024,
	/* Estimates of jansson's memory, in addition to the text. */
	ENTRY_OVERHEAD_BYTES = 1024,
	ITEM_OVERHEAD_BYTES = 96,
};

struct cached_token {
	struct queue bucket_link;
	struct queue lru_link;
	uint8_t digest[SHA256_DIGEST_LENGTH];
	size_t bytes;
	struct oauth_token token;
};

struct token_cache {
	EVP_MD *sha256; /* fetched once, because the lookup costs as much as the digest */
	size_t bytes;
	size_t bytes_max;
	struct queue lru; /* least recently used first */
	struct queue buckets[BUCKETS];
};

struct token_cache *token_cache_new(size_t bytes_max)
{
	struct token_cache *cache = xcalloc(1, sizeof *cache);

	cache->bytes_max = bytes_max;
	queue_init(&cache->lru);
	for (size_t i = 0; i < BUCKETS; i++)
		queue_init(&cache->buckets[i]);
	cache->sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
	if (cache->sha256 != NULL)
		return cache;
	free(cache);
	return NULL;
}

static void evict(struct token_cache *cache, struct cached_token *entry)
{
	queue_remove(&entry->bucket_link);
	queue_remove(&entry->lru_link);
	cache->bytes -= entry->bytes;
	oauth_token_close(&entry->token);
	free(entry);
}

static void shrink(struct token_cache *cache, size_t bytes)
{
	QUEUE_EACH (struct cached_token, token, &cache->lru, lru_link) {
		if (cache->bytes <= bytes)
			break;
		evict(cache, token);
	}
}

void token_cache_clear(struct token_cache *cache)
{
	shrink(cache, 0);
}

void token_cache_free(struct token_cache *cache)
{
	if (cache == NULL)
		return;
	token_cache_clear(cache);
	EVP_MD_free(cache->sha256);
	free(cache);
}

static struct queue *bucket_of(struct token_cache *cache, const uint8_t *digest)
{
	return &cache->buckets[(digest[0] << 8 | digest[1]) % BUCKETS];
}

static struct cached_token *find(struct token_cache *cache, const uint8_t *digest)
{
	struct queue *bucket = bucket_of(cache, digest);

	QUEUE_EACH (struct cached_token, entry, bucket, bucket_link) {
		if (memcmp(entry->digest, digest, sizeof entry->digest) == 0)
			return entry;
	}
	return NULL;
}

/* Takes over token. */
static struct cached_token *insert(struct token_cache *cache, const uint8_t *digest,
                                   const struct oauth_token *token, size_t text_len)
{
	const struct user_identity identity = user_identity_decode(token->identity);
	const size_t items = json_array_size(identity.groups) + json_array_size(identity.scopes) +
	                     json_array_size(token->audiences);
	struct cached_token *entry = xmalloc(sizeof *entry);

	shrink(cache, cache->bytes_max);
	memcpy(entry->digest, digest, sizeof entry->digest);
	entry->token = *token;
	entry->bytes = ENTRY_OVERHEAD_BYTES + text_len + items * ITEM_OVERHEAD_BYTES;
	cache->bytes += entry->bytes;
	queue_push(bucket_of(cache, digest), &entry->bucket_link);
	queue_push(&cache->lru, &entry->lru_link);
	return entry;
}

enum status token_cache_validate(struct token_cache *cache, const struct token_context *context,
                                 struct bytes_view text, const struct oauth_token **ret,
                                 const char **ret_reason)
{
	uint8_t digest[SHA256_DIGEST_LENGTH];
	struct cached_token *entry;
	struct oauth_token token;
	enum status st;

	*ret_reason = status_text(ST_NOMEM);
	if (EVP_Digest(text.at, text.len, digest, NULL, cache->sha256, NULL) != 1)
		return ST_NOMEM;
	entry = find(cache, digest);
	if (entry != NULL && context->wall_ms >= entry->token.not_before_ms &&
	    context->wall_ms < entry->token.expires_ms) {
		queue_remove(&entry->lru_link);
		queue_push(&cache->lru, &entry->lru_link);
		*ret = &entry->token;
		return ST_OK;
	}
	if (entry != NULL)
		evict(cache, entry);
	st = oauth_token_validate(context->settings, context->keys, text, context->wall_ms, &token,
	                          ret_reason);
	if (st != ST_OK)
		return st;
	entry = insert(cache, digest, &token, text.len);
	*ret = &entry->token;
	return ST_OK;
}
