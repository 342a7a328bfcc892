/* Upstreams that need each user's OAuth login, as the feature that connects accounts uses them. See
 * doc/internals/sign-in.md and instance/login.h. HTTP thread only. */
#ifndef UPSTREAM_LOGIN_H
#define UPSTREAM_LOGIN_H

#include <stdbool.h>
#include <stddef.h>

#include "upstream/core/ops.h"

struct provider;
struct upstream_set;

/* What is known about an upstream that needs a login. The members are borrowed until control
 * returns to the event loop. */
struct upstream_login {
	struct provider *provider;
	const char *name;
	const char *url;
	const char *challenge; /* its WWW-Authenticate for a request without a token, or "" */
	/* From "oauth" in its entry; each may be NULL. client_id implies issuer. */
	const char *issuer;
	const char *client_id;
	const char *client_secret;
	const char *scope;
};

/* Let upstreams ask for logins. Until then, one that rejects requests without a token has failed.
 */
void upstream_set_enable_logins(struct upstream_set *set, upstream_link_cb write_link);

/* Describe the upstream at position i among those that need a login. Returns false if there are no
 * more. set may be NULL. */
bool upstream_set_login_at(const struct upstream_set *set, size_t i, struct upstream_login *ret);
/* Describe the upstream with this name. Returns false if there is none that needs a login. */
bool upstream_set_find_login(const struct upstream_set *set, const char *name,
                             struct upstream_login *ret);

/* Report that a user has connected the upstream, so that its tools can be listed with the new
 * access token, which is copied. */
void upstream_on_connected(struct provider *provider, const char *token);

#endif
