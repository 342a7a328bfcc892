/* Signing in, through the OpenID Connect provider or, if there is none, with an API key
 * (doc/internals/sign-in.md). HTTP thread only, unless noted.
 *
 * The routes are GET and POST /sign-in, GET /sign-in/callback and POST /sign-out. */
#ifndef FEATURE_SIGN_IN_SIGN_IN_H
#define FEATURE_SIGN_IN_SIGN_IN_H

#include "feature/sign_in/session.h"

/* The action of a form that signs the user out. It needs the session's CSRF token. */
#define SIGN_OUT_PATH "/sign-out"

enum { SIGN_IN_DATA_MAX = 2400 }; /* bytes that a sign-in can carry, which a cookie limits */

/* Return account_url, the gateway's external base URL without a trailing slash, or NULL if sign-in
 * is off. Build every link and redirect from it, as it may have a path prefix. Any thread, from the
 * first start hook on. gateway_config.account_url has the same value. */
const char *sign_in_base_url(void);

/* Return whether users sign in through a provider rather than with API keys. Any thread. */
bool sign_in_has_provider(void);

/* Return the Unix time span, in milliseconds, after which a login that cannot be rechecked must end
 * (oidc_login_max_age). Any thread. */
int64_t sign_in_login_max_age_ms(void);

/* Return the session of a request, like browser_session_of(). If there is none, respond and return
 * NULL: a GET request returns to its path and query after signing in, and any other gets 403. */
const struct browser_session *sign_in_require(struct frontend *f, uint64_t connection,
                                              const struct http_request *request);

/* The outcome of sign_in_for_client(). Everything is borrowed for the duration of the callback. */
struct sign_in_result {
	struct bytes_view data; /* as passed to sign_in_for_client(), in the same browser */
	/* NULL if the user canceled or may not sign in. identity.expires_ms is that of the API key,
	 * or 0. */
	const struct caller *caller;
	const char *refresh_token; /* the provider's, for oidc_recheck_start(), or NULL */
	/* Set-Cookie values that the response must include; NULL-terminated. */
	const char *const *cookies;
};

/* Responds, now or later, to the request that completes a sign_in_for_client(), on any node. */
typedef void (*sign_in_client_cb)(struct frontend *f, uint64_t connection,
                                  const struct sign_in_result *result);

/* Set the callback of sign_in_for_client(), from a start hook. */
void sign_in_set_client_callback(sign_in_client_cb on_result);

/* Respond to a request by sending the browser to sign in for an MCP client, once the user has
 * consented. The user goes to the provider even with a session, so that each login gets a refresh
 * token of its own. data, of at most SIGN_IN_DATA_MAX bytes, travels in a sealed cookie for up to
 * ten minutes. This writes nothing to the Raft log. A form whose POST ends here must not restrict
 * form-action, which browsers apply to redirects. */
void sign_in_for_client(struct frontend *f, uint64_t connection, struct bytes_view data);

#endif
