/* Settings for signing in (doc/guides/sign-in.md). */
#ifndef AUTH_SIGN_IN_SETTINGS_H
#define AUTH_SIGN_IN_SETTINGS_H

#include "auth/oauth_client/options.h"
#include "auth/resource_server/settings.h"
#include "lib/base/json.h"

enum { OIDC_ALLOW_MAX = 4096, OIDC_OPTIONS_MAX = 4096 }; /* buffer sizes, including the NUL */

/* account_url and the oidc_* settings. An unset text is "". */
struct sign_in_settings {
	char account_url[OAUTH_SETTING_MAX]; /* "" turns sign-in off */
	char issuer[OAUTH_SETTING_MAX];      /* "" to sign in with API keys */
	char previous_issuer[OAUTH_SETTING_MAX];
	char client_id[OAUTH_SETTING_MAX];
	char client_secret[OAUTH_SETTING_MAX]; /* "" for a public client */
	char allow[OIDC_ALLOW_MAX]; /* domain:NAME, group:NAME and user:NAME, separated by commas */
	char scopes[OAUTH_SETTING_MAX];       /* list of scopes to request besides openid */
	char user_claim[OAUTH_SETTING_MAX];   /* claim name, or a path with dots */
	char groups_claim[OAUTH_SETTING_MAX]; /* likewise */
	char ca_file[OAUTH_SETTING_MAX];
	char options[OIDC_OPTIONS_MAX]; /* a JSON object */
	int64_t login_max_age_ms;
};

/* Check the settings. Returns NULL if they are valid, or a static message that names the setting
 * and the fix. All other functions of this module require valid settings with an issuer. */
const char *sign_in_settings_check(const struct sign_in_settings *settings);

/* Parse oidc_options as oauth_options_parse() does. The caller sets only the parser's callback and
 * errors. */
json_t *oidc_options_parse(const struct sign_in_settings *settings,
                           struct oauth_options_parser *parser);

#endif
