/* Validation of JWT access tokens (RFC 9068, 4, and RFC 8725). */
#ifndef AUTH_RESOURCE_SERVER_TOKEN_H
#define AUTH_RESOURCE_SERVER_TOKEN_H

#include "auth/resource_server/jose.h"
#include "auth/resource_server/settings.h"

enum {
	/* Groups, scopes or audiences in one token. Groups and scopes travel with every call. */
	OAUTH_CLAIM_ITEMS_MAX = 256,
	OAUTH_PRINCIPAL_SIZE = 55, /* "oauth:", 48 hexadecimal digits and the NUL */
};

/* What a valid access token says about its bearer. */
struct oauth_token {
	char principal[OAUTH_PRINCIPAL_SIZE]; /* derived from the issuer and the subject */
	json_t *identity;                     /* see auth/identity/user.h; owned */
	json_t *audiences;                    /* array of strings, empty without "aud"; owned */
	bool has_allowed_client; /* it has no "aud", and the settings accept its client instead */
	/* Unix times between which the token is accepted, including the allowed clock skew. */
	int64_t not_before_ms;
	int64_t expires_ms;
};

/* Validate an access token at the Unix time wall_ms. keys may be NULL. The caller must still check
 * the audience and the scopes, which depend on the request (auth/resource_server/resource.h).
 *
 * Returns ST_OK, after which *ret must be released with oauth_token_close(); ST_NOT_FOUND if the
 * claims are acceptable but keys lacks the signing key; ST_INVALID; or ST_NOMEM. On failure,
 * *ret_reason is a static message that is valid as an error_description (RFC 6750, 3). */
CHECKED enum status oauth_token_validate(const struct resource_server_settings *s,
                                         const struct jwks *keys, struct bytes_view text,
                                         int64_t wall_ms, struct oauth_token *ret,
                                         const char **ret_reason);

/* Release the JSON values of a token. */
void oauth_token_close(struct oauth_token *token);

/* Verify the signature and lifetime of an ID token, and store a reference to its claims, which the
 * caller must still check. Returns ST_OK, or else as oauth_token_validate() does. */
CHECKED enum status oauth_id_token_verify(const struct resource_server_settings *s,
                                          const struct jwks *keys, struct bytes_view text,
                                          int64_t wall_ms, json_t **ret_claims,
                                          const char **ret_reason);

/* Store the principal of an issuer's subject in ret. Returns false if out of memory. */
bool oauth_principal_of(const char *issuer, const char *subject, char ret[OAUTH_PRINCIPAL_SIZE]);

/* Find a claim by a path such as realm_access.roles, or return NULL. Names can contain dots
 * themselves, as URLs do, so the longest name that exists is used at each level. */
json_t *oauth_find_claim(json_t *object, const char *path);

/* Convert a claim that is absent, a string or an array of strings to a new array. A string is split
 * at the separators, if there are any, and spaces around the items are removed. Returns NULL for
 * any other value, or too many items. */
json_t *oauth_claim_strings(json_t *claim, const char *separators);

#endif
