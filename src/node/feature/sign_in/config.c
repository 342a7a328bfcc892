#include "node/feature/sign_in/config.h"

#include <string.h>

#include "config/config.h"

static const struct sign_in_settings *current;
static char base_url[OAUTH_SETTING_MAX];

void sign_in_configure(const struct sign_in_settings *settings)
{
	current = settings;
	memcpy(base_url, settings->account_url, sizeof base_url);
	for (size_t len = strlen(base_url); len > 0 && base_url[len - 1] == '/'; len--)
		base_url[len - 1] = '\0';
}

const struct sign_in_settings *sign_in_settings(void)
{
	return current;
}

const char *sign_in_base_url(void)
{
	return base_url[0] == '\0' ? NULL : base_url;
}

bool sign_in_has_provider(void)
{
	return current != NULL && current->issuer[0] != '\0';
}

int64_t sign_in_login_max_age_ms(void)
{
	return current->login_max_age_ms;
}

const char *sign_in_claim_mismatch(const struct node_config *config,
                                   const struct sign_in_settings *settings)
{
	if (config_get_bool(config, "oauth_keep_sign_in")) /* programs have names of their own */
		return NULL;
	if (settings->issuer[0] == '\0' || config_get_text(config, "oauth_issuer")[0] == '\0' ||
	    strcmp(config_get_text(config, "oauth_user_claim"), settings->user_claim) == 0)
		return NULL;
	return "JWTs and sign-in take the user's name from different claims, and callers with a "
	       "JWT "
	       "cannot connect accounts or use personal tokens unless the names are equal; set "
	       "oauth_user_claim and oidc_user_claim to the same claim";
}
