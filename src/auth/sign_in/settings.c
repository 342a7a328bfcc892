#include "auth/sign_in/settings.h"

#include <string.h>
#include <strings.h>

#include "auth/oauth_client/metadata.h"
#include "lib/base/user_name.h"

enum allow_kind { ALLOW_DOMAIN, ALLOW_GROUP, ALLOW_USER, ALLOW_INVALID };

/* An item of oidc_allow. Group names can contain spaces, so only commas separate items. */
struct allow_item {
	enum allow_kind kind;
	char value[OIDC_ALLOW_MAX];
};

/* Parse the next item and advance *list past it. Returns false at the end of the list. */
static bool next_item(const char **list, struct allow_item *ret)
{
	static const char *const prefixes[] = {"domain:", "group:", "user:"};
	const char *start = *list + strspn(*list, ", ");
	size_t len = strcspn(start, ",");

	*list = start + len;
	while (len > 0 && start[len - 1] == ' ')
		len--;
	for (ret->kind = ALLOW_DOMAIN; ret->kind < ALLOW_INVALID; ret->kind++) {
		const size_t skip = strlen(prefixes[ret->kind]);

		if (len > skip && strncmp(start, prefixes[ret->kind], skip) == 0) {
			memcpy(ret->value, start + skip, len - skip);
			ret->value[len - skip] = '\0';
			break;
		}
	}
	return len > 0;
}

static bool is_allow_list(const char *list)
{
	struct allow_item item;
	bool any = false;

	while (next_item(&list, &item)) {
		if (item.kind == ALLOW_INVALID || item.value[0] == ' ' ||
		    strpbrk(item.value, item.kind == ALLOW_DOMAIN ? "*@ " : "*") != NULL)
			return false;
		any = true;
	}
	return any;
}

static bool contains_string(const json_t *array, const char *text)
{
	for (size_t i = 0; i < json_array_size(array); i++) {
		const char *item = json_string_value(json_array_get(array, i));

		if (item != NULL && strcmp(item, text) == 0)
			return true;
	}
	return false;
}

bool oidc_allows(const struct sign_in_settings *settings, const char *name, const char *email,
                 const json_t *groups)
{
	const char *at_sign = email == NULL ? NULL : strchr(email, '@');
	const char *list = settings->allow;
	struct allow_item item;

	while (next_item(&list, &item)) {
		if (item.kind == ALLOW_DOMAIN && at_sign != NULL &&
		    strcasecmp(at_sign + 1, item.value) == 0)
			return true;
		if (item.kind == ALLOW_GROUP && contains_string(groups, item.value))
			return true;
		if (item.kind == ALLOW_USER &&
		    (user_names_equal(name, item.value) ||
		     (email != NULL && strcasecmp(email, item.value) == 0)))
			return true;
	}
	return false;
}

enum status oidc_options_parse(const struct sign_in_settings *settings,
                               struct oauth_options_parser *parser, json_t **ret)
{
	json_t *value = json_loads(settings->options[0] == '\0' ? "{}" : settings->options,
	                           JSON_REJECT_DUPLICATES, NULL);
	enum status st;

	parser->use = OAUTH_SIGN_IN;
	parser->name = "oidc_options";
	st = oauth_options_parse(parser, value, ret);
	json_decref(value);
	return st;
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
	if (!is_allow_list(settings->allow))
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
