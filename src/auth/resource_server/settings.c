#include "auth/resource_server/settings.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "auth/resource_server/jose.h"
#include "lib/base/address.h"
#include "lib/base/url.h"
#include "mcp/server_url.h"

size_t oauth_list_next(const char **list)
{
	*list += strspn(*list, ", ");
	return strcspn(*list, ", ");
}

bool oauth_list_contains(const char *list, const char *item, size_t len)
{
	for (size_t n; (n = oauth_list_next(&list)) > 0; list += n) {
		if (n == len && memcmp(list, item, len) == 0)
			return true;
	}
	return false;
}

bool oauth_scopes_are_valid(const char *list)
{
	for (const unsigned char *at = (const unsigned char *)list; *at != '\0'; at++) {
		if (*at < 0x20 || *at > 0x7e || *at == '"' || *at == '\\')
			return false;
	}
	return true;
}

/* Only the usual spellings count, since browsers and other clients read these URLs too. */
static bool is_loopback_host(struct url_span written)
{
	char host[URL_HOST_SIZE];
	union address address;

	(void)snprintf(host, sizeof host, "%.*s", (int)written.len, written.at);
	if (strcmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0)
		return true;
	return address_parse(host, 0, &address) && address_is_loopback(&address);
}

static bool parse_plain_url(const char *url, struct url *ret)
{
	return url_parse(url, ret) && ret->written.userinfo.at == NULL &&
	       strpbrk(url, "#\"\\") == NULL;
}

bool oauth_url_is_secure(const char *url)
{
	struct url parsed;

	return parse_plain_url(url, &parsed) &&
	       (parsed.is_https || is_loopback_host(parsed.written.host));
}

bool oauth_key_url_is_allowed(const struct resource_server_settings *s, const char *url)
{
	struct url parsed;

	return s->allow_http_jwks ? parse_plain_url(url, &parsed) : oauth_url_is_secure(url);
}

static bool is_identifier(const char *url)
{
	return oauth_url_is_secure(url) && strchr(url, '?') == NULL;
}

static bool is_resource(const char *url)
{
	const size_t suffix = sizeof OAUTH_RESOURCE_PATH - 1;
	const size_t len = strlen(url);

	return is_identifier(url) && len >= url_origin_length(url) + suffix &&
	       strcmp(url + len - suffix, OAUTH_RESOURCE_PATH) == 0;
}

static bool are_algorithms(const char *list)
{
	bool any = false;

	for (size_t n; (n = oauth_list_next(&list)) > 0; list += n) {
		if (jose_find_algorithm(list, n) == NULL)
			return false;
		any = true;
	}
	return any;
}

static bool are_separators(const char *text)
{
	while (isascii(*text) && (ispunct((unsigned char)*text) || *text == ' '))
		text++;
	return *text == '\0';
}

const char *resource_server_settings_check(const struct resource_server_settings *s)
{
	if (s->issuer[0] == '\0')
		return s->resource[0] == '\0' && s->audience[0] == '\0' && s->jwks_uri[0] == '\0' &&
		               s->ca_file[0] == '\0' && s->required_scopes[0] == '\0' &&
		               s->scopes[0] == '\0' && !s->keep_sign_in
		           ? NULL
		           : "OAuth settings are present, but oauth_issuer is not set, so no token "
		             "would be checked: set oauth_issuer or remove the other oauth_ "
		             "settings";
	if (!is_identifier(s->issuer))
		return "oauth_issuer must be an https:// URL without credentials, query or "
		       "fragment "
		       "(http:// is allowed only on loopback): copy the \"issuer\" from the "
		       "identity "
		       "provider's metadata";
	if (!is_resource(s->resource))
		return "oauth_resource must be the https:// URL that clients connect to, ending in "
		       "/mcp (http:// is allowed only on loopback): for example, "
		       "https://mcp.example.com/mcp";
	if (s->jwks_uri[0] != '\0' && !oauth_key_url_is_allowed(s, s->jwks_uri))
		return "oauth_jwks_uri must be an https:// URL without credentials or fragment "
		       "(http:// is allowed only on loopback, or with oauth_allow_http_jwks): "
		       "correct it, or remove it to use discovery";
	if (s->allow_missing_audience && s->audience[0] == '\0')
		return "oauth_allow_missing_audience needs oauth_audience: set that to the ID of "
		       "the client whose tokens have no aud claim";
	if (!are_algorithms(s->algorithms))
		return "oauth_algorithms is empty or has an unsupported algorithm: choose from "
		       "RS256, "
		       "RS384, RS512, PS256, PS384, PS512, ES256, ES384 and ES512";
	if (s->user_claim[0] == '\0')
		return "oauth_user_claim is empty: set it to a claim such as sub";
	if (!are_separators(s->groups_separator))
		return "oauth_groups_separator may contain only ASCII punctuation and spaces: for "
		       "example, a comma";
	if (!oauth_scopes_are_valid(s->required_scopes) || !oauth_scopes_are_valid(s->scopes))
		return "oauth_scopes or oauth_required_scopes has an invalid scope: use printable "
		       "ASCII without quotes and backslashes";
	return NULL;
}
