/* The identity of an individually authenticated caller. Anonymous callers and holders of the shared
 * token have none.
 *
 * An identity is kept as an immutable JSON object, so that requests can share it by reference and
 * it can travel in a call's context (upstream/provider/context.h). It never contains the credential
 * itself.
 */
#ifndef AUTH_IDENTITY_USER_H
#define AUTH_IDENTITY_USER_H

#include <stdint.h>

#include "lib/base/json.h"

/* Buffer size for a user name, including the NUL. */
enum { USER_NAME_MAX = 256 };

/* A decoded identity. All pointers are borrowed, and NULL if absent. */
struct user_identity {
	const char *user;   /* satisfies user_name_is_valid(); NULL if there is no identity */
	json_t *groups;     /* array of strings */
	json_t *scopes;     /* array of OAuth scopes (RFC 6749, 3.3) */
	const char *key_id; /* public ID of the API key; NULL for an OAuth access token */
	const char
	    *login_id; /* of the login that issued the token (auth/authorization_server/login.h) */
	int64_t expires_ms; /* Unix time at which the credential expires; 0 for never */
};

/* Return whether name has 1 to USER_NAME_MAX - 1 bytes and no ASCII control characters. A valid
 * name may contain slashes and dots, so it must be encoded before it is used in a path. */
bool user_name_is_valid(const char *name);

/* Return the JSON form of an identity as a new reference. Returns NULL if the user name is invalid
 * or a string is not UTF-8. */
json_t *user_identity_encode(const struct user_identity *identity);

/* Decode the result of user_identity_encode(). The result points into json, and is zero if json is
 * NULL.
 */
struct user_identity user_identity_decode(const json_t *json);

#endif
