#include "auth/upstream_oauth/grant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <curl/curl.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#include "auth/vault/keyring.h"
#include "lib/web/form.h"

enum {
	RENEW_MARGIN_MS = 60000,          /* refresh at most this long before expiry */
	LIFETIME_MAX_S = 366 * 24 * 3600, /* longer lifetimes are treated as unlimited */
};

const struct table grants_table = {.name = "grants", .rows_max = 30000, .bytes_max = 40 << 20};

/* --- Rows ------------------------------------------------------------------------------------ */

void grant_digest(const char *text, char ret[GRANT_DIGEST_SIZE])
{
	uint8_t digest[SHA256_DIGEST_LENGTH];

	if (SHA256((const uint8_t *)text, strlen(text), digest) == NULL)
		abort(); /* a wrong digest could name another user's grant */
	for (size_t i = 0; i < sizeof digest; i++)
		(void)snprintf(ret + 2 * i, 3, "%02x", digest[i]);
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

	for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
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

static const char *text_of(const json_t *object, const char *name)
{
	return json_string_value(json_object_get(object, name));
}

json_t *grant_new(const struct grant_origin *origin)
{
	return json_pack("{s:s, s:s*, s:s*, s:s, s:s*, s:b}", "token_endpoint",
	                 origin->token_endpoint, "revocation_endpoint", origin->revocation_endpoint,
	                 "resource", origin->resource, "client_id", origin->client_id,
	                 "client_secret", origin->client_secret, "secret_in_body",
	                 origin->secret_in_body);
}

const char *grant_access_token(const json_t *grant)
{
	return text_of(grant, "access_token");
}

bool grant_is_refreshable(const json_t *grant)
{
	return text_of(grant, "refresh_token") != NULL;
}

enum status grant_seal(const struct keyring *keyring, const char *key, const struct grant_row *row,
                       const json_t *grant, struct buf *out)
{
	char *plain = json_dumps(grant, JSON_COMPACT);
	enum status st = ST_NOMEM;

	if (plain != NULL)
		st = keyring_seal(keyring,
		                  KEYRING_BINDING("grant", key, row->url_digest, row->issuer),
		                  (struct bytes_view){(const uint8_t *)plain, strlen(plain)}, out);
	free(plain);
	return st == ST_OK && buf_text(out) == NULL ? ST_NOMEM : st;
}

json_t *grant_unseal(const struct keyring *keyring, const char *key, const struct grant_row *row)
{
	const struct bytes_view sealed = {(const uint8_t *)row->sealed, strlen(row->sealed)};
	json_t *grant = NULL;
	struct buf plain;

	buf_init(&plain, KEYRING_PLAIN_MAX);
	if (keyring_unseal(keyring, KEYRING_BINDING("grant", key, row->url_digest, row->issuer),
	                   sealed, &plain) == ST_OK)
		grant = json_loadb((const char *)plain.base, plain.len, 0, NULL);
	buf_close(&plain);
	return grant;
}

/* --- Responses ------------------------------------------------------------------------------- */

/* An access token goes into a header, so only the characters of RFC 6749, A.12 are accepted. */
static bool is_token(const char *text)
{
	size_t len = 0;

	while (text != NULL && text[len] >= ' ' && text[len] <= '~')
		len++;
	return len > 0 && len <= GRANT_TOKEN_MAX && text[len] == '\0';
}

/* A token without a lifetime, or one that cannot be refreshed, is used until it is rejected. */
static void set_times(struct grant_row *row, const json_t *expires_in, int64_t now_ms)
{
	/* Microsoft's v1 endpoints, among others, send a string. */
	const double seconds = json_is_string(expires_in)
	                           ? strtod(json_string_value(expires_in), NULL)
	                           : json_number_value(expires_in);

	row->renew_ms = row->expires_ms = INT64_MAX;
	if (seconds > 0 && seconds < LIFETIME_MAX_S) {
		const int64_t lifetime_ms = (int64_t)(seconds * 1000);

		row->expires_ms = now_ms + lifetime_ms;
		row->renew_ms =
		    row->expires_ms -
		    (lifetime_ms / 4 < RENEW_MARGIN_MS ? lifetime_ms / 4 : RENEW_MARGIN_MS);
	}
}

/* Only an error that names the grant or its client counts, so that a proxy's error page or a rate
 * limit disconnects nobody. GitHub has codes of its own, which it sends with status 200. */
static bool is_refusal(unsigned http_status, const char *error)
{
	static const char *const refusals[] = {
	    "invalid_grant", "invalid_client",    "unauthorized_client",
	    "invalid_scope", "invalid_target",    "invalid_token",
	    "access_denied", "bad_refresh_token", "incorrect_client_credentials"};

	if (error == NULL || http_status == 429 || http_status >= 500)
		return false;
	for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
		if (strcmp(error, refusals[i]) == 0)
			return true;
	}
	return false;
}

static bool copy_token(json_t *grant, const json_t *response, const char *name)
{
	return is_token(text_of(response, name)) &&
	       json_object_set(grant, name, json_object_get(response, name)) == 0;
}

enum grant_outcome grant_apply_response(json_t *grant, unsigned http_status, struct bytes_view body,
                                        int64_t now_ms, struct grant_row *row)
{
	json_t *response =
	    body.len == 0 || body.len > GRANT_RESPONSE_MAX
	        ? NULL
	        : json_loadb((const char *)body.at, body.len, JSON_DECODE_INT_AS_REAL, NULL);
	/* These come from a proxy that has given up on the provider. */
	enum grant_outcome outcome =
	    http_status == 502 || http_status == 504 ? GRANT_UNCERTAIN : GRANT_FAILED;

	if (http_status / 100 == 2 && copy_token(grant, response, "access_token")) {
		(void)copy_token(grant, response, "refresh_token"); /* or the old one stays valid */
		set_times(row,
		          grant_is_refreshable(grant) ? json_object_get(response, "expires_in")
		                                      : NULL,
		          now_ms);
		outcome = GRANT_ISSUED;
	} else if (is_refusal(http_status, text_of(response, "error"))) {
		outcome = GRANT_REFUSED;
	}
	json_decref(response);
	return outcome;
}

/* --- Requests -------------------------------------------------------------------------------- */

/* Both parts are form-encoded first (RFC 6749, 2.3.1). */
static bool append_basic_header(struct buf *headers, const char *client_id, const char *secret)
{
	char *user = curl_easy_escape(NULL, client_id, 0);
	char *password = curl_easy_escape(NULL, secret, 0);
	uint8_t *digits = NULL;
	struct buf pair;

	buf_init(&pair, KEYRING_PLAIN_MAX);
	if (user != NULL && password != NULL)
		buf_printf(&pair, "%s:%s", user, password);
	if (pair.len > 0 && buf_status(&pair) == ST_OK) {
		buf_printf(headers, "Authorization: Basic ");
		digits = buf_extend(headers, (pair.len + 2) / 3 * 4 + 1);
	}
	if (digits != NULL)
		digits[EVP_EncodeBlock(digits, pair.base, (int)pair.len)] = '\n';
	buf_close(&pair);
	curl_free(user);
	curl_free(password);
	return digits != NULL;
}

bool grant_authenticate(const struct grant_origin *origin, struct buf *headers, struct buf *form)
{
	buf_printf(headers,
	           "Content-Type: application/x-www-form-urlencoded\nAccept: application/json\n");
	if (origin->client_secret == NULL || origin->secret_in_body) {
		form_append(form, "client_id", origin->client_id);
		form_append(form, "client_secret", origin->client_secret);
	} else if (!append_basic_header(headers, origin->client_id, origin->client_secret)) {
		return false;
	}
	return buf_text(headers) != NULL && buf_status(form) == ST_OK;
}

const char *grant_encode_request(const json_t *grant, enum grant_request request,
                                 struct buf *headers, struct buf *form)
{
	const char *refresh_token = text_of(grant, "refresh_token");
	const struct grant_origin origin = {
	    .client_id = text_of(grant, "client_id"),
	    .client_secret = text_of(grant, "client_secret"),
	    .secret_in_body = json_is_true(json_object_get(grant, "secret_in_body"))};

	if (origin.client_id == NULL || (request == GRANT_REFRESH && refresh_token == NULL))
		return NULL;
	if (request == GRANT_REFRESH) {
		form_append(form, "grant_type", "refresh_token");
		form_append(form, "refresh_token", refresh_token);
		form_append(form, "resource", text_of(grant, "resource"));
	} else {
		form_append(form, "token",
		            refresh_token != NULL ? refresh_token : grant_access_token(grant));
		form_append(form, "token_type_hint",
		            refresh_token != NULL ? "refresh_token" : "access_token");
	}
	if (!grant_authenticate(&origin, headers, form))
		return NULL;
	return text_of(grant, request == GRANT_REFRESH ? "token_endpoint" : "revocation_endpoint");
}
