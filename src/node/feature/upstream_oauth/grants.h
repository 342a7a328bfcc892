/* The users' grants for upstreams that need a login (auth/upstream_oauth/grant.h). HTTP thread
 * only.
 *
 * A user is named by user_identity.user, and an upstream by its name and its configured URL. A
 * grant for another URL is treated as absent, and so is one whose scope or issuer is no longer
 * allowed (auth/upstream_oauth/grant_settings.h).
 *
 * This feature is also the source of USER_CREDENTIAL_TOKEN (upstream/core/user_credential.h), with
 * ST_NOT_FOUND if the user must connect the upstream. */
#ifndef NODE_FEATURE_UPSTREAM_OAUTH_GRANTS_H
#define NODE_FEATURE_UPSTREAM_OAUTH_GRANTS_H

#include "auth/upstream_oauth/grant.h"
#include "lib/base/json.h"

/* Whose grant, and for what. The strings are borrowed. */
struct grant_name {
	const char *user;
	const char *upstream;
	const char *url;
};

/* Receives the outcome of a change exactly once, possibly before the function that started it
 * returns. It cannot be canceled. ST_CLOSED means that the node is shutting down. */
typedef void (*grants_done_cb)(void *arg, enum status st);

/* Add the tokens of a successful response to grant, then seal and store it in place of any earlier
 * one, and audit that. The arguments are borrowed. done receives ST_MALFORMED if the token is too
 * long, ST_UNSUPPORTED if there is no key to seal it with, or a status of table_done_cb. */
void grants_store(const struct grant_name *name, const char *issuer, json_t *grant,
                  const struct oauth_response *response, grants_done_cb done, void *arg);

/* Delete a user's grant for an upstream, audit that, and ask the provider to revoke it, without
 * waiting for its answer. done may be NULL, and receives a status of table_done_cb. */
void grants_delete(const char *user, const char *upstream, grants_done_cb done, void *arg);

/* Return whether a grant may still be sealed with an older key than the one that seals in keyring.
 */
bool grants_need_older_key(const struct keyring *keyring);

/* The next two functions read this node's mirror, which is current after any confirmed read. */

/* Return whether the user has connected the upstream. */
bool grants_exists(const struct grant_name *name);

/* Return a new array with {"upstream", "issuer", "created_ms"} for each of a user's grants. */
json_t *grants_list(const char *user);

#endif
