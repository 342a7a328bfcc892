/* Upstreams that need each user's OAuth login, as the feature that connects accounts uses them. See
 * doc/internals/sign-in.md and instance/login.h. HTTP thread only. */
#ifndef UPSTREAM_LOGIN_H
#define UPSTREAM_LOGIN_H

#include <stdbool.h>
#include <stddef.h>

#include "upstream/auth/credentials.h"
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
	json_t *options; /* auth/oauth_client/options.h, or NULL; "clientId" implies "issuer" */
	struct oauth_health *health;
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

/* Remove the secrets of the upstream's entry from text, a buffer of cap bytes. */
void upstream_login_redact(const struct upstream_login *login, char *text, size_t cap);

/* Log why a user, or anyone if that is "", cannot connect the upstream. The rate is limited. */
void upstream_login_log(const struct upstream_login *login, const char *user, const char *problem);

/* Report that a user has connected the upstream, so that its tools can be listed with the new
 * access token, which is copied. */
void upstream_on_connected(struct provider *provider, const char *token);

#endif
