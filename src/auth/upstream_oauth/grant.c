#include "auth/upstream_oauth/grant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/sha.h>

#include "auth/oauth_client/options.h"
#include "auth/vault/keyring.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"

/* --- Rows ------------------------------------------------------------------------------------ */

void grant_digest(const char *text, char ret[GRANT_DIGEST_SIZE])
{
	uint8_t digest[SHA256_DIGEST_LENGTH];

	if (SHA256((const uint8_t *)text, strlen(text), digest) == NULL)
		abort(); /* a wrong digest could name another user's grant */
	hex_encode(digest, sizeof digest, ret);
}

bool grant_key(const char *user, const char *upstream, char ret[GRANT_KEY_SIZE])
{
	char digest[GRANT_DIGEST_SIZE];

	grant_digest(user, digest);
	return snprintf(ret, GRANT_KEY_SIZE, "%s/%s", digest, upstream) < GRANT_KEY_SIZE;
}

void grant_row_encode(struct buf *out, const struct grant_row *row)
{
	buf_u64(out, row->claim);
	buf_u64(out, row->generation);
	buf_u64(out, (uint64_t)row->renew_ms);
	buf_u64(out, (uint64_t)row->expires_ms);
	buf_u64(out, (uint64_t)row->created_ms);
	buf_bytes(out, row->url_digest, strlen(row->url_digest) + 1);
	buf_bytes(out, row->issuer, strlen(row->issuer) + 1);
	buf_bytes(out, row->sealed, strlen(row->sealed) + 1);
}

static bool take_string(struct cursor *in, const char **ret)
{
	const uint8_t *end = in->left == 0 ? NULL : memchr(in->at, 0, in->left);
	const uint8_t *start;

	if (end == NULL || cursor_bytes(in, (size_t)(end - in->at) + 1, &start) != ST_OK)
		return false;
	*ret = (const char *)start;
	return true;
}

bool grant_row_decode(struct bytes_view value, struct grant_row *ret)
{
	struct cursor in = cursor_of(value.at, value.len);
	uint64_t numbers[5];

	for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
		if (cursor_u64(&in, &numbers[i]) != ST_OK)
			return false;
	}
	*ret = (struct grant_row){.claim = numbers[0],
	                          .generation = numbers[1],
	                          .renew_ms = (int64_t)numbers[2],
	                          .expires_ms = (int64_t)numbers[3],
	                          .created_ms = (int64_t)numbers[4]};
	return take_string(&in, &ret->url_digest) && take_string(&in, &ret->issuer) &&
	       take_string(&in, &ret->sealed);
}

/* --- The secret part ------------------------------------------------------------------------- */

json_t *grant_new(const struct grant_origin *origin)
{
	return json_pack("{s:s, s:s*, s:s*, s:s, s:s*, s:b}", "token_endpoint",
	                 origin->token_endpoint, "revocation_endpoint", origin->revocation_endpoint,
	                 "resource", origin->resource, "client_id", origin->client.client_id,
	                 "client_secret", origin->client.secret, "secret_in_body",
	                 origin->client.method == OAUTH_SECRET_POST);
}

const char *grant_access_token(const json_t *grant)
{
	return json_opt_str(grant, "access_token");
}

bool grant_is_refreshable(const json_t *grant)
{
	return json_opt_str(grant, "refresh_token") != NULL;
}

enum status grant_seal(const struct keyring *keyring, const char *key, const struct grant_row *row,
                       const json_t *grant, struct buf *out)
{
	char *plain = json_dumps(grant, JSON_COMPACT);
	enum status st = ST_NOMEM;

	if (plain != NULL)
		st = keyring_seal(keyring,
		                  KEYRING_BINDING("grant", key, row->url_digest, row->issuer),
		                  text_view(plain), out);
	free(plain);
	return st == ST_OK && buf_text(out) == NULL ? ST_NOMEM : st;
}

json_t *grant_unseal(const struct keyring *keyring, const char *key, const struct grant_row *row)
{
	const struct bytes_view sealed = text_view(row->sealed);
	json_t *grant = NULL;
	AUTO_BUF plain = buf_with_limit(KEYRING_PLAIN_MAX);

	if (keyring_unseal(keyring, KEYRING_BINDING("grant", key, row->url_digest, row->issuer),
	                   sealed, &plain) == ST_OK)
		grant = json_parse(buf_view(&plain));
	return grant;
}

/* --- Requests and responses ------------------------------------------------------------------ */

static void copy_option(json_t *grant, const char *member, const json_t *options, const char *key)
{
	if (json_object_set(grant, member, json_object_get(options, key)) != 0)
		(void)json_object_del(grant, member);
}

/* A server chooses the IDs that it registers, so an equal ID alone must not release the secret. */
bool grant_configure(json_t *grant, const char *issuer, const json_t *options)
{
	const char *named = json_opt_str(options, "issuer");

	if (grant == NULL || (named != NULL && !oauth_issuers_match(named, issuer)))
		return false;
	copy_option(grant, "tokenParams", options, "tokenParams");
	oauth_options_override_endpoints(options, grant);
	if (json_equal(json_object_get(grant, "client_id"), json_object_get(options, "clientId")) !=
	    1)
		return false;
	copy_option(grant, "client_secret", options, "clientSecret");
	if (json_opt_str(options, "authMethod") != NULL)
		(void)json_object_set_new(
		    grant, "secret_in_body",
		    json_boolean(oauth_lists(options, "authMethod", "client_secret_post")));
	return true;
}

static bool set_token(json_t *grant, const char *name, const char *token)
{
	return token != NULL && strlen(token) <= OAUTH_TOKEN_MAX &&
	       json_object_set_new(grant, name, json_string(token)) == 0;
}

bool grant_set_tokens(json_t *grant, const struct oauth_response *response, int64_t now_ms,
                      struct grant_row *row)
{
	if (!set_token(grant, "access_token", response->access_token))
		return false;
	/* Without a new refresh token, the old one stays. */
	if (response->refresh_token != NULL &&
	    !set_token(grant, "refresh_token", response->refresh_token))
		return false;
	/* A token without a lifetime, or one that cannot be refreshed, is used until it is
	 * rejected. */
	row->renew_ms = row->expires_ms = INT64_MAX;
	if (response->lifetime_ms > 0 && grant_is_refreshable(grant)) {
		row->renew_ms = now_ms + response->renew_after_ms;
		row->expires_ms = now_ms + response->lifetime_ms;
	}
	return true;
}

void grant_remember_method(json_t *grant, const struct oauth_request *request)
{
	if (request->is_retry)
		(void)json_object_set_new(
		    grant, "secret_unencoded",
		    json_boolean(request->method == OAUTH_SECRET_BASIC_UNENCODED));
}

static enum oauth_method method_of(const json_t *grant)
{
	if (json_get_bool(grant, "secret_in_body"))
		return OAUTH_SECRET_POST;
	return json_get_bool(grant, "secret_unencoded") ? OAUTH_SECRET_BASIC_UNENCODED
	                                                : OAUTH_SECRET_BASIC;
}

static struct oauth_credentials credentials_of(const json_t *grant)
{
	return (struct oauth_credentials){.client_id = json_opt_str(grant, "client_id"),
	                                  .secret = json_opt_str(grant, "client_secret"),
	                                  .method = method_of(grant)};
}

const char *grant_encode_token_request(const json_t *grant, json_t *parameters,
                                       struct oauth_request *request)
{
	const struct oauth_credentials client = credentials_of(grant);

	(void)json_object_set(parameters, "resource", json_object_get(grant, "resource"));
	return oauth_request_encode(request, &client, parameters, grant)
	           ? json_opt_str(grant, "token_endpoint")
	           : NULL;
}

const char *grant_encode_request(const json_t *grant, enum grant_request kind,
                                 struct oauth_request *request)
{
	const struct oauth_credentials client = credentials_of(grant);
	const char *type = grant_is_refreshable(grant) ? "refresh_token" : "access_token";
	json_t *parameters;

	if (kind == GRANT_REFRESH) {
		parameters = json_pack("{s:s, s:s}", "grant_type", "refresh_token", "refresh_token",
		                       json_opt_str(grant, "refresh_token"));
		return grant_encode_token_request(grant, parameters, request);
	}
	parameters =
	    json_pack("{s:s, s:s}", "token", json_opt_str(grant, type), "token_type_hint", type);
	return oauth_request_encode(request, &client, parameters, NULL)
	           ? json_opt_str(grant, "revocation_endpoint")
	           : NULL;
}
