/* Asks the OpenID Connect provider whether a user may still sign in, by redeeming the refresh token
 * of that sign-in. HTTP thread only.
 *
 * The provider may rotate the token and punish its reuse, so the caller must not run two rechecks
 * with the same token at once, and must store a new one even if the outcome is RECHECK_UNAVAILABLE.
 */
#ifndef NODE_FEATURE_SIGN_IN_RECHECK_H
#define NODE_FEATURE_SIGN_IN_RECHECK_H

#include "auth/identity/caller.h"

struct frontend;
struct sign_in_recheck;

enum { RECHECK_TIMEOUT_MS = 7000 }; /* for a whole recheck */

enum recheck_outcome {
	RECHECK_ALLOWED,
	RECHECK_REFUSED,     /* by the provider or oidc_allow: end the login */
	RECHECK_UNAVAILABLE, /* no usable answer, or the gateway is misconfigured: respond with 503
	                      */
};

/* The result of a recheck. Everything is borrowed for the duration of the callback. */
struct recheck_result {
	enum recheck_outcome outcome;
	const char *reason; /* unless allowed; has no secrets and is a valid error_description */
	/* If allowed, the user's identity with current groups (auth/identity/user.h); it never
	 * expires. */
	json_t *identity;
	const char *refresh_token; /* replaces the one that was used, or NULL to keep that */
};

typedef void (*recheck_cb)(void *arg, const struct recheck_result *result);

/* Start a recheck of caller, which is copied like refresh_token. on_done is called once, later,
 * unless the HTTP thread stops first; the recheck is freed afterward. Returns NULL, without calling
 * it, if there is no provider, too many requests to it are in progress, or memory runs out. */
struct sign_in_recheck *sign_in_recheck_start(struct frontend *f, const struct caller *caller,
                                              const char *refresh_token, recheck_cb on_done,
                                              void *arg);

/* Free a recheck that has not finished, without calling on_done. A rotated token is then lost. */
void sign_in_recheck_cancel(struct sign_in_recheck *recheck);

#endif
