/* The "scope" and "issuer" that an upstream's entry had when a user connected. They are kept in the
 * secret part of the grant. No I/O.
 *
 * options is the entry's "oauth" (auth/oauth_client/options.h), or NULL. */
#ifndef AUTH_UPSTREAM_OAUTH_GRANT_SETTINGS_H
#define AUTH_UPSTREAM_OAUTH_GRANT_SETTINGS_H

#include "lib/base/json.h"

/* The member of a grant that holds the result of grant_settings_new(). */
#define GRANT_SETTINGS "settings"

/* Return a new object with the settings in options that limit a grant, or NULL if one is not
 * UTF-8. */
json_t *grant_settings_new(const json_t *options);

/* Return whether the upstream at url, with these options, may still use a grant that issuer has
 * issued under settings. A grant without settings (NULL) may have any scope, so it fits no ceiling.
 */
bool grant_settings_are_allowed(const json_t *settings, const char *issuer, const char *url,
                                const json_t *options);

#endif
