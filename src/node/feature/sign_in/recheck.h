/* Asks the OpenID Connect provider whether a user may still sign in, by redeeming the refresh token
 * of that sign-in. HTTP thread only.
 *
 * The provider may rotate the token and punish its reuse, so the caller must not run two rechecks
 * with the same token at once, and must store a new one even if the recheck fails.
 */
#ifndef NODE_FEATURE_SIGN_IN_RECHECK_H
#define NODE_FEATURE_SIGN_IN_RECHECK_H

#include "auth/identity/caller.h"
#include "lib/base/status.h"

struct frontend;
struct sign_in_recheck;

enum { RECHECK_TIMEOUT_MS = 60000 }; /* for a whole recheck */

/* The result of a recheck. Everything is borrowed for the duration of the callback. */
struct recheck_result {
	/* ST_OK if allowed, ST_REFUSED by the provider or oidc_allow, ST_INVALID if the provider
	 * has rejected the token for an unclear reason, or another for no usable answer. */
	enum status st;
	const char *reason;   /* unless allowed; has no secrets and is a valid error_description */
	const char *identity; /* if allowed, user_identity_encode() with current groups, as text */
	const char *refresh_token; /* replaces the one that was used, or NULL to keep that */
	bool may_be_replaced; /* it was rejected as Dex rejects all but a user's newest token */
};

typedef void (*recheck_cb)(void *arg, const struct recheck_result *result);

/* Return ST_OK if a user's refresh tokens are from the current provider, as a recheck requires.
 * Otherwise return ST_INVALID, or ST_AGAIN while oidc_issuer may just be mistyped. */
CHECKED enum status sign_in_check_issuer(struct frontend *f, const char *user);

/* Return for how much longer the provider has asked this node not to recheck a user, or 0. */
int64_t sign_in_recheck_wait_ms(struct frontend *f, const char *user);

/* Start a recheck of caller, which is copied like refresh_token. on_done is called once, later,
 * unless the HTTP thread stops first; the recheck is freed afterward. Returns NULL, without calling
 * it, if there is no provider, it has asked to wait, or too many requests are in progress. */
struct sign_in_recheck *sign_in_recheck_start(struct frontend *f, const struct caller *caller,
                                              const char *refresh_token, recheck_cb on_done,
                                              void *arg);

/* Free a recheck that has not finished, without calling on_done. A rotated token is then lost. */
void sign_in_recheck_cancel(struct sign_in_recheck *recheck);

#endif
