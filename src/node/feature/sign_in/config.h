/* The node's settings for signing in. Any thread may read them after this feature's start hook. */
#ifndef NODE_FEATURE_SIGN_IN_CONFIG_H
#define NODE_FEATURE_SIGN_IN_CONFIG_H

#include "auth/sign_in/settings.h"

/* Set the settings, which must be valid and outlive the HTTP thread. */
void sign_in_configure(const struct sign_in_settings *settings);

/* Return the settings. */
const struct sign_in_settings *sign_in_settings(void);

/* Return account_url, the gateway's external base URL without a trailing slash, or NULL if sign-in
 * is off. Build every link and redirect from it, as it may have a path prefix.
 * gateway_config.account_url has the same value. */
const char *sign_in_base_url(void);

/* Return whether users sign in through a provider rather than with API keys. */
bool sign_in_has_provider(void);

/* Return the age in milliseconds at which a login that cannot be rechecked must end. */
int64_t sign_in_login_max_age_ms(void);

struct node_config;

/* Return static text that names the settings to change if JWTs and sign-in are both on and take the
 * user's name from different claims, or else NULL. It also works before sign_in_configure(). */
const char *sign_in_claim_mismatch(const struct node_config *config,
                                   const struct sign_in_settings *settings);

#endif
