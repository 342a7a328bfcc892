/* Validation of JWT access tokens (RFC 9068, 4, and RFC 8725). */
#ifndef OAUTH_TOKEN_H
#define OAUTH_TOKEN_H

#include "oauth/jose.h"
#include "oauth/settings.h"

enum {
	/* Groups, scopes or audiences in one token. Groups and scopes travel with every call. */
	OAUTH_CLAIM_ITEMS_MAX = 256,
	OAUTH_PRINCIPAL_SIZE = 55, /* "oauth:", 48 hexadecimal digits and the NUL */
};

/* What a valid access token says about its bearer. */
struct oauth_token {
	char principal[OAUTH_PRINCIPAL_SIZE]; /* derived from the issuer and the subject */
	json_t *identity;                     /* see identity/user.h; owned */
	json_t *audiences;                    /* array of strings, empty without "aud"; owned */
	bool has_allowed_client; /* it has no "aud", and the settings accept its client instead */
	/* Unix times between which the token is accepted, including the allowed clock skew. */
	int64_t not_before_ms;
	int64_t expires_ms;
};

/* Validate an access token at the Unix time wall_ms. keys may be NULL. The caller must still check
 * the audience and the scopes, which depend on the request (oauth/resource.h).
 *
 * Returns ST_OK, after which *ret must be released with oauth_token_close(); ST_NOT_FOUND if the
 * claims are acceptable but keys lacks the signing key; ST_INVALID; or ST_NOMEM. On failure,
 * *ret_reason is a static message that is valid as an error_description (RFC 6750, 3). */
CHECKED enum status oauth_token_validate(const struct oauth_settings *s, const struct jwks *keys,
                                         struct bytes_view text, int64_t wall_ms,
                                         struct oauth_token *ret, const char **ret_reason);

/* Release the JSON values of a token. */
void oauth_token_close(struct oauth_token *token);

#endif
