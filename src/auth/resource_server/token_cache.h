/* Cache of validated access tokens, so that a client's signature is verified once and not on every
 * request. Tokens are identified by their SHA-256 digest and are not stored. */
#ifndef AUTH_RESOURCE_SERVER_TOKEN_CACHE_H
#define AUTH_RESOURCE_SERVER_TOKEN_CACHE_H

#include "auth/resource_server/token.h"

struct token_cache;

/* Create a cache that evicts the least recently used tokens beyond about bytes_max bytes. */
struct token_cache *token_cache_new(size_t bytes_max);
/* Free a cache, which may be NULL. */
void token_cache_free(struct token_cache *cache);

/* Forget all tokens. Call this whenever the keys change. */
void token_cache_clear(struct token_cache *cache);

/* The arguments of oauth_token_validate() other than the token. */
struct token_context {
	const struct resource_server_settings *settings; /* the same on every call */
	const struct jwks *keys;
	int64_t wall_ms;
};

/* Like oauth_token_validate(), but *ret is borrowed until the next call on the cache. */
CHECKED enum status token_cache_validate(struct token_cache *cache,
                                         const struct token_context *context,
                                         struct bytes_view text, const struct oauth_token **ret,
                                         const char **ret_reason);

#endif
