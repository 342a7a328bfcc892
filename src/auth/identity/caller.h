/* Who makes a request. */
#ifndef AUTH_IDENTITY_CALLER_H
#define AUTH_IDENTITY_CALLER_H

#include "auth/identity/user.h"
#include "lib/base/json.h"

/* An authenticated caller: a user, the holders of the shared token, or anonymous clients. All
 * pointers are borrowed. A zeroed value is an unknown caller, whom no access rule matches. */
struct caller {
	const char *principal;         /* owns sessions, and is charged for limits */
	struct user_identity identity; /* zero unless the caller is a user */
	json_t *encoded;               /* the same, for other nodes; NULL unless a user */
};

/* Return the caller with this principal and the result of user_identity_encode(), which may be
 * NULL. The result points into both. */
static inline struct caller caller_of(const char *principal, json_t *encoded)
{
	return (struct caller){principal, user_identity_decode(encoded), encoded};
}

/* Return whether the caller has presented a personal credential, which can be revoked. */
static inline bool caller_is_user(const struct caller *caller)
{
	return caller->encoded != NULL;
}

#endif
