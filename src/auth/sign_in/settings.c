#include "auth/sign_in/settings.h"

#include <string.h>

#include "auth/identity/allow_list.h"
#include "auth/oauth_client/metadata.h"

static bool is_allow_list(const char *text)
{
	json_auto_t *list = allow_list_split(text);

	return allow_list_is_valid(list) && json_array_size(list) > 0;
}

json_t *oidc_options_parse(const struct sign_in_settings *settings,
                           struct oauth_options_parser *parser)
{
	json_auto_t *value = json_loads(settings->options[0] == '\0' ? "{}" : settings->options,
	                                JSON_REJECT_DUPLICATES, NULL);

	parser->use = OAUTH_SIGN_IN;
	parser->name = "oidc_options";
	return oauth_options_parse(parser, value);
}

static bool is_base_url(const char *url)
{
	return oauth_url_is_secure(url) && strchr(url, '?') == NULL;
}

const char *sign_in_settings_check(const struct sign_in_settings *settings)
{
	if (settings->account_url[0] != '\0' && !is_base_url(settings->account_url))
		return "account_url must be the https:// URL at which browsers reach the gateway, "
		       "without a query (http:// is allowed only on loopback): for example, "
		       "https://mcp.example.com";
	if (settings->issuer[0] == '\0')
		return settings->client_id[0] == '\0' && settings->client_secret[0] == '\0' &&
		               settings->allow[0] == '\0' && settings->ca_file[0] == '\0' &&
		               settings->options[0] == '\0'
		           ? NULL
		           : "OpenID Connect settings are present, but oidc_issuer is not set: set "
		             "it or remove the other oidc_ settings";
	if (settings->account_url[0] == '\0')
		return "oidc_issuer needs account_url: set it to the URL at which browsers reach "
		       "the gateway";
	if (!is_base_url(settings->issuer))
		return "oidc_issuer must be an https:// URL without credentials, query or fragment "
		       "(http:// is allowed only on loopback): copy the \"issuer\" from the "
		       "provider's metadata";
	if (strstr(settings->issuer, "/.well-known/openid-configuration") != NULL)
		return "oidc_issuer is the URL of the provider's metadata, not its issuer: remove "
		       "/.well-known/openid-configuration";
	if (oauth_issuers_match(settings->previous_issuer, settings->issuer))
		return "oidc_previous_issuer names the current provider: remove it, as a change of "
		       "the final slash does not need it";
	if (settings->client_id[0] == '\0')
		return "oidc_client_id is not set: register a web application at the provider, "
		       "with "
		       "account_url followed by /sign-in/callback as its redirect URI";
	if (settings->allow[0] != '\0' && !is_allow_list(settings->allow))
		return "oidc_allow must list everyone who may sign in, separated by commas and "
		       "without wildcards: for example, "
		       "domain:example.com,group:contractors,user:ann@example.org";
	if (settings->user_claim[0] == '\0')
		return "oidc_user_claim is empty: set it to a claim such as email";
	if (!oauth_scopes_are_valid(settings->scopes))
		return "oidc_scopes has an invalid scope: use printable ASCII without quotes and "
		       "backslashes";
	return NULL;
}
