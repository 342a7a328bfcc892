#include "auth/resource_server/token.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <openssl/evp.h>

#include "auth/identity/signer.h"
#include "auth/identity/user.h"
#include "lib/base/buf.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"

#define NUMERIC_DATE_MAX 253402300799.0 /* the end of the year 9999, in seconds */

/* The check_ and read_ functions return NULL on success, or the reason to reject the token. */

static const char out_of_memory[] = "the node is out of memory";

static bool has_any(const json_t *object, const char *const *names)
{
	while (*names != NULL && json_object_get(object, *names) == NULL)
		names++;
	return *names != NULL;
}

static const char *check_header(const struct resource_server_settings *s, const json_t *header,
                                const struct jose_algorithm **ret)
{
	const char *alg = json_get_str(header, "alg");
	const json_t *kid = json_object_get(header, "kid");

	*ret = jose_find_algorithm(alg, strlen(alg));
	if (*ret == NULL || !oauth_list_contains(s->algorithms, alg, strlen(alg)))
		return "the signature algorithm of the token is not in oauth_algorithms";
	if (has_any(header, (const char *const[]){"crit", "b64", "zip", "enc", NULL}))
		return "the token uses an unsupported header extension such as crit";
	if (kid != NULL && !json_is_string(kid))
		return "the kid header of the token is not a string";
	/* Otherwise, a setting that trusts these keys would let an upstream act as its callers. */
	if (text_starts_with(json_get_str(header, "kid"), IDENTITY_KEY_ID_PREFIX))
		return "erlmcp issued the token for an upstream, and never accepts such tokens";
	return NULL;
}

/* Compare "typ" with a media type, whose "application/" may be omitted (RFC 7515, 4.1.9). */
static bool has_type(const json_t *header, const char *subtype)
{
	static const char prefix[] = "application/";
	const char *type = json_get_str(header, "typ");

	if (strncasecmp(type, prefix, sizeof prefix - 1) == 0)
		type += sizeof prefix - 1;
	return strcasecmp(type, subtype) == 0;
}

/* Providers sign ID, refresh and logout tokens with the same keys, and many predate the type
 * at+jwt. An untyped token must therefore have a claim that only access tokens have, and none that
 * marks another kind. */
static bool is_access_token(const struct jws *jws)
{
	/* The last two are in the app-only tokens of Microsoft Entra ID, which have no scopes. */
	static const char *const access_claims[] = {"scope",  "scp",      "client_id",
	                                            "azpacr", "appidacr", NULL};
	static const char *const other_claims[] = {"at_hash", "c_hash", "s_hash", "events", NULL};
	const char *keycloak_type = json_get_str(jws->claims, "typ");
	const char *cognito_type = json_get_str(jws->claims, "token_use");

	if (has_type(jws->header, "at+jwt"))
		return true;
	if (json_object_get(jws->header, "typ") != NULL && !has_type(jws->header, "jwt"))
		return false;
	if (keycloak_type[0] != '\0')
		return strcmp(keycloak_type, "Bearer") == 0;
	if (cognito_type[0] != '\0')
		return strcmp(cognito_type, "access") == 0;
	return has_any(jws->claims, access_claims) && !has_any(jws->claims, other_claims) &&
	       json_object_get(jws->claims, "nonce") == NULL;
}

/* Convert a NumericDate (RFC 7519, 2) to milliseconds. */
static bool get_date(const json_t *value, int64_t *ret_ms)
{
	const double seconds = json_number_value(value);

	if (!json_is_number(value) || seconds < 0 || seconds > NUMERIC_DATE_MAX)
		return false;
	*ret_ms = (int64_t)(seconds * 1000);
	return true;
}

static const char *read_lifetime(const struct resource_server_settings *s, const json_t *claims,
                                 int64_t wall_ms, struct oauth_token *token)
{
	const json_t *not_before = json_object_get(claims, "nbf");

	if (!get_date(json_object_get(claims, "exp"), &token->expires_ms) ||
	    (not_before != NULL && !get_date(not_before, &token->not_before_ms)))
		return "the token has no exp claim, or its exp or nbf is not a time in seconds";
	token->expires_ms += s->clock_skew_ms;
	token->not_before_ms -= s->clock_skew_ms;
	if (wall_ms >= token->expires_ms)
		return "the token has expired";
	if (wall_ms < token->not_before_ms)
		return "the token is not valid yet: check the clocks of the provider and the node";
	return NULL;
}

static const char *check_claims(const struct resource_server_settings *s, const struct jws *jws)
{
	if (strcmp(json_get_str(jws->claims, "iss"), s->issuer) != 0)
		return "the iss claim of the token differs from oauth_issuer";
	if (!is_access_token(jws))
		return "the token is not an access token: ID and refresh tokens are not accepted";
	if (json_object_get(jws->claims, "cnf") != NULL)
		return "the token is bound to a key (cnf claim), but only bearer tokens are "
		       "supported";
	if (json_get_str(jws->claims, "sub")[0] == '\0')
		return "the token has no sub claim";
	return NULL;
}

json_t *oauth_find_claim(json_t *object, const char *path)
{
	char copy[OAUTH_SETTING_MAX];
	char *rest = copy;

	(void)snprintf(copy, sizeof copy, "%s", path);
	while (object != NULL && json_object_get(object, rest) == NULL) {
		json_t *inner = NULL;
		size_t len = strlen(rest);

		while (inner == NULL && len-- > 0) {
			if (rest[len] != '.')
				continue;
			rest[len] = '\0';
			inner = json_object_get(object, rest);
			rest[len] = '.';
		}
		if (inner == NULL)
			return NULL;
		object = inner;
		rest += len + 1;
	}
	return json_object_get(object, rest);
}

static bool append_item(json_t *items, const char *text, size_t len)
{
	return json_array_size(items) < OAUTH_CLAIM_ITEMS_MAX &&
	       json_array_append_new(items, json_stringn(text, len)) == 0;
}

json_t *oauth_claim_strings(json_t *claim, const char *separators)
{
	const char *text = json_string_value(claim);
	json_t *items;

	if (json_is_array(claim)) {
		for (size_t i = 0; i < json_array_size(claim); i++) {
			if (!json_is_string(json_array_get(claim, i)) || i == OAUTH_CLAIM_ITEMS_MAX)
				return NULL;
		}
		return json_incref(claim);
	}
	if (claim != NULL && !json_is_null(claim) && text == NULL)
		return NULL;
	items = json_array();
	while (text != NULL && *(text += strspn(text, separators)) != '\0') {
		const char *start = separators[0] == '\0' ? text : text + strspn(text, " ");
		size_t len = strcspn(start, separators);

		text = start + len;
		while (separators[0] != '\0' && len > 0 && start[len - 1] == ' ')
			len--;
		if (len > 0 && !append_item(items, start, len)) {
			json_decref(items);
			return NULL;
		}
	}
	return items;
}

/* Return whether the len bytes at uri name this gateway's API at the provider. */
static bool is_own_identifier(const struct resource_server_settings *s, const char *uri, size_t len)
{
	static const char scheme[] = "api://";
	const size_t skip = sizeof scheme - 1;
	const bool has_scheme = len > skip && memcmp(uri, scheme, skip) == 0;

	return oauth_list_contains(s->resource, uri, len) ||
	       oauth_list_contains(s->audience, uri, len) ||
	       (has_scheme && oauth_list_contains(s->audience, uri + skip, len - skip));
}

/* Clients of Microsoft Entra ID request the scope IDENTIFIER/NAME, and "scp" then has only NAME.
 * Add the full form of each scope in list that was granted that way. */
static bool add_full_scopes(const struct resource_server_settings *s, const char *list,
                            const char *granted, json_t *scopes)
{
	for (size_t n; (n = oauth_list_next(&list)) > 0; list += n) {
		const char *slash = memrchr(list, '/', n);

		if (slash != NULL && is_own_identifier(s, list, (size_t)(slash - list)) &&
		    oauth_list_contains(granted, slash + 1, (size_t)(list + n - slash - 1)) &&
		    !append_item(scopes, list, n))
			return false;
	}
	return true;
}

/* Return the token's scopes as a new array, or NULL like oauth_claim_strings(). */
static json_t *read_scopes(const struct resource_server_settings *s, json_t *claims)
{
	json_t *scope = json_object_get(claims, "scope");
	json_t *scopes =
	    oauth_claim_strings(scope != NULL ? scope : json_object_get(claims, "scp"), " ");
	const char *granted = json_get_str(claims, "scp");

	/* A comma is part of a scope in a token, but would separate the items of a list. */
	if (scopes == NULL || scope != NULL || strchr(granted, ',') != NULL)
		return scopes;
	if (add_full_scopes(s, s->required_scopes, granted, scopes) &&
	    add_full_scopes(s, s->scopes, granted, scopes))
		return scopes;
	json_decref(scopes);
	return NULL;
}

/* Amazon Cognito omits "aud" unless the client binds the token to a resource. */
static bool has_allowed_client(const struct resource_server_settings *s, const json_t *claims)
{
	const char *client = json_get_str(
	    claims, json_object_get(claims, "client_id") != NULL ? "client_id" : "azp");

	return s->allow_missing_audience && json_object_get(claims, "aud") == NULL &&
	       oauth_list_contains(s->audience, client, strlen(client));
}

static const char *check_user(const struct resource_server_settings *s, const json_t *claims,
                              const char *user)
{
	const json_t *verified = json_object_get(claims, "email_verified");

	if (user == NULL || !user_name_is_valid(user))
		return "the claim that oauth_user_claim names is missing from the token, or is not "
		       "a "
		       "string of 1 to 255 bytes without control characters";
	if (strcmp(s->user_claim, "email") == 0 && verified != NULL && !json_is_true(verified) &&
	    strcmp(json_get_str(claims, "email_verified"), "true") != 0)
		return "the email address in the token is not verified";
	/* Distributed claims (OpenID Connect Core, 5.6.2): the token's groups are incomplete. */
	if (json_object_get(json_object_get(claims, "_claim_names"), s->groups_claim) != NULL)
		return "the provider omitted the groups from the token: limit the groups that it "
		       "includes, or set oauth_groups_claim to roles";
	return NULL;
}

static const char *read_identity(const struct resource_server_settings *s, json_t *claims,
                                 struct oauth_token *token)
{
	const struct user_identity identity = {
	    .user = json_string_value(oauth_find_claim(claims, s->user_claim)),
	    .groups = oauth_claim_strings(
	        s->groups_claim[0] == '\0' ? NULL : oauth_find_claim(claims, s->groups_claim),
	        s->groups_separator),
	    .scopes = read_scopes(s, claims),
	    .expires_ms = token->expires_ms};
	const char *reason = check_user(s, claims, identity.user);

	token->audiences = oauth_claim_strings(json_object_get(claims, "aud"), "");
	token->has_allowed_client = has_allowed_client(s, claims);
	if (reason == NULL &&
	    (identity.groups == NULL || identity.scopes == NULL || token->audiences == NULL))
		reason = "the groups, scopes and audiences of a token must each be a string or an "
		         "array of at most 256 strings";
	if (reason == NULL) {
		token->identity = user_identity_encode(&identity);
		reason = token->identity == NULL ? out_of_memory : NULL;
	}
	json_decref(identity.groups);
	json_decref(identity.scopes);
	return reason;
}

static const char *subject_of(const struct resource_server_settings *s, json_t *claims)
{
	const json_t *subject =
	    s->subject_claim[0] == '\0' ? NULL : oauth_find_claim(claims, s->subject_claim);

	return json_string_length(subject) > 0 ? json_string_value(subject)
	                                       : json_get_str(claims, "sub");
}

/* A subject is unique only within its issuer, and together they may not fit in a principal. */
bool oauth_principal_of(const char *issuer, const char *subject, char ret[OAUTH_PRINCIPAL_SIZE])
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	struct buf text = buf_with_limit(SIZE_MAX);
	size_t len = (size_t)snprintf(ret, OAUTH_PRINCIPAL_SIZE, "oauth:");
	bool hashed;

	buf_printf(&text, "%s %s", issuer, subject);
	hashed = buf_status(&text) == ST_OK &&
	         EVP_Digest(text.base, text.len, digest, NULL, EVP_sha256(), NULL) == 1;
	buf_close(&text);
	for (size_t i = 0; hashed && len + 2 < OAUTH_PRINCIPAL_SIZE; i++, len += 2)
		(void)snprintf(ret + len, 3, "%02x", digest[i]);
	return hashed;
}

static enum status check_signature(const struct jws *jws, const struct jose_algorithm *algorithm,
                                   const struct jwks *keys, const char **ret_reason)
{
	const enum jws_verdict verdict = jws_verify(jws, algorithm, keys);

	if (verdict == JWS_VALID)
		return ST_OK;
	*ret_reason = verdict == JWS_UNKNOWN_KEY
	                  ? "the token is not signed with a key that the provider publishes"
	                  : "the signature of the token is invalid";
	return verdict == JWS_UNKNOWN_KEY ? ST_NOT_FOUND : ST_INVALID;
}

/* The signature comes last, so that a token that would be rejected anyway costs neither a
 * verification nor a request to the provider. */
static enum status validate_decoded(const struct resource_server_settings *s,
                                    const struct jwks *keys, const struct jws *jws, int64_t wall_ms,
                                    struct oauth_token *ret, const char **ret_reason)
{
	const struct jose_algorithm *algorithm;
	const char *reason = check_header(s, jws->header, &algorithm);

	if (reason == NULL)
		reason = check_claims(s, jws);
	if (reason == NULL)
		reason = read_lifetime(s, jws->claims, wall_ms, ret);
	if (reason == NULL)
		reason = read_identity(s, jws->claims, ret);
	if (reason == NULL &&
	    !oauth_principal_of(s->issuer, subject_of(s, jws->claims), ret->principal))
		reason = out_of_memory;
	*ret_reason = reason;
	if (reason != NULL)
		return reason == out_of_memory ? ST_NOMEM : ST_INVALID;
	return check_signature(jws, algorithm, keys, ret_reason);
}

enum status oauth_id_token_verify(const struct resource_server_settings *s, const struct jwks *keys,
                                  struct bytes_view text, int64_t wall_ms, json_t **ret_claims,
                                  const char **ret_reason)
{
	struct oauth_token lifetime = {.identity = NULL};
	const struct jose_algorithm *algorithm = NULL;
	enum status st = ST_INVALID;
	struct jws jws;

	if (!jws_decode(text, &jws) || check_header(s, jws.header, &algorithm) != NULL ||
	    has_type(jws.header, "at+jwt"))
		*ret_reason = "the provider sent no ID token with an RSA or ECDSA signature";
	else
		*ret_reason = read_lifetime(s, jws.claims, wall_ms, &lifetime);
	if (*ret_reason == NULL)
		st = check_signature(&jws, algorithm, keys, ret_reason);
	if (st == ST_OK)
		*ret_claims = json_incref(jws.claims);
	jws_close(&jws);
	return st;
}

enum status oauth_token_validate(const struct resource_server_settings *s, const struct jwks *keys,
                                 struct bytes_view text, int64_t wall_ms, struct oauth_token *ret,
                                 const char **ret_reason)
{
	enum status st = ST_INVALID;
	struct jws jws;

	*ret = (struct oauth_token){.identity = NULL};
	*ret_reason = "the token is not a signed JWT: configure the provider to issue JWT access "
	              "tokens for this resource";
	if (jws_decode(text, &jws))
		st = validate_decoded(s, keys, &jws, wall_ms, ret, ret_reason);
	jws_close(&jws);
	if (st != ST_OK)
		oauth_token_close(ret);
	return st;
}

void oauth_token_close(struct oauth_token *token)
{
	json_decref(token->identity);
	json_decref(token->audiences);
	token->identity = token->audiences = NULL;
}
