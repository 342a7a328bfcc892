/* Upstreams that need each user's OAuth login, as the feature that connects accounts uses them. See
 * doc/internals/sign-in.md and instance/login.h. HTTP thread only. */
#ifndef UPSTREAM_LOGIN_H
#define UPSTREAM_LOGIN_H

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
/* Likewise for any HTTP upstream, which may not have asked for a login yet. */
bool upstream_set_find_possible_login(const struct upstream_set *set, const char *name,
                                      struct upstream_login *ret);

/* Remove the secrets of the upstream's entry from text, a buffer of cap bytes. */
void upstream_login_redact(const struct upstream_login *login, char *text, size_t cap);

/* Log why a user, or anyone if that is "", cannot connect the upstream. The rate is limited. */
void upstream_login_log(const struct upstream_login *login, const char *user, const char *problem);

/* Return whether a provider, which is an upstream or NULL, needs a login. */
bool upstream_needs_login(const struct provider *provider);

/* Start loading a user's own lists from an upstream that needs a login, if the user has connected
 * it. They become the overrides of the principal with this digest. A load in progress is replaced
 * if has_new_token is true, and is otherwise enough. */
void upstream_load_tools(struct provider *provider, uint64_t principal, const char *user,
                         bool has_new_token);
/* Like upstream_load_tools(), for lists that are already stored. Their age is not known, so a node
 * does this once per user in each period of UPSTREAM_REFRESH_MS after its first. */
void upstream_refresh_tools(struct provider *provider, uint64_t principal, const char *user);
/* Return whether such a load is in progress on this node. */
bool upstream_is_loading_tools(const struct provider *provider, uint64_t principal);

#endif
