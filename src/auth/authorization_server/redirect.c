#include "auth/authorization_server/redirect.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "auth/resource_server/settings.h"
#include "lib/base/text.h"
#include "lib/base/url.h"
#include "mcp/server_url.h"

/* MCP allows only https and loopback URIs, but Cursor has versions that use no other. */
static const char cursor_uri[] = "cursor://anysphere.cursor-mcp/oauth/callback";

/* Store the host of a URL that starts with prefix, such as "https://". Browsers and libcurl
 * disagree about unusual URLs, so the host must be spelled as libcurl reports it. */
static bool get_host(const char *url, const char *prefix, char ret[CLIENT_URL_SIZE])
{
	struct url parsed;

	if (strlen(url) >= CLIENT_URL_SIZE || !text_starts_with(url, prefix) ||
	    strpbrk(url, "#\"<>\\") != NULL)
		return false;
	if (!url_parse(url, &parsed) || parsed.written.userinfo.at != NULL)
		return false;
	(void)snprintf(ret, CLIENT_URL_SIZE, "%.*s", (int)parsed.written.host.len,
	               parsed.written.host.at);
	if (ret[0] == '[')
		return strcmp(ret, parsed.host) == 0;
	return strcasecmp(ret, parsed.host) == 0;
}

static bool get_loopback_host(const char *uri, char ret[CLIENT_URL_SIZE])
{
	return get_host(uri, "http://", ret) &&
	       oauth_list_contains("localhost,127.0.0.1,[::1]", ret, strlen(ret));
}

static bool is_on_allowed_host(const char *url, const char *hosts)
{
	char host[CLIENT_URL_SIZE];
	char pattern[CLIENT_URL_SIZE];

	if (!get_host(url, "https://", host) || oauth_list_contains(hosts, "none", 4))
		return false;
	for (size_t n; (n = oauth_list_next(&hosts)) > 0; hosts += n) {
		(void)snprintf(pattern, sizeof pattern, "%.*s", (int)n, hosts);
		if (fnmatch(pattern, host, FNM_CASEFOLD) == 0)
			return true;
	}
	return false;
}

/* A private-use scheme (RFC 8252, 7.1) must be spelled out, so that no wildcard admits one. */
static bool has_allowed_prefix(const char *uri, const char *hosts)
{
	const size_t scheme = strspn(uri, "abcdefghijklmnopqrstuvwxyz0123456789+-.");
	char pattern[CLIENT_URL_SIZE];

	if (strncmp(uri + scheme, ":/", 2) != 0 || strncmp(uri, "http", 4) == 0 ||
	    strlen(uri) >= CLIENT_URL_SIZE || !oauth_scopes_are_valid(uri) ||
	    strpbrk(uri, " #<>") != NULL)
		return false;
	for (size_t n; (n = oauth_list_next(&hosts)) > 0; hosts += n) {
		(void)snprintf(pattern, sizeof pattern, "%.*s%s", (int)n, hosts,
		               hosts[n - 1] == '/' ? "*" : "");
		if (strncmp(pattern, uri, scheme + 2) == 0 &&
		    fnmatch(pattern, uri, FNM_LEADING_DIR) == 0)
			return true;
	}
	return false;
}

bool redirect_is_loopback(const char *uri)
{
	char host[CLIENT_URL_SIZE];

	return get_loopback_host(uri, host);
}

bool redirect_is_allowed(const char *uri, const char *hosts)
{
	return redirect_is_loopback(uri) || strcmp(uri, cursor_uri) == 0 ||
	       is_on_allowed_host(uri, hosts) || has_allowed_prefix(uri, hosts);
}

bool redirect_matches(const char *registered, const char *requested)
{
	char registered_host[CLIENT_URL_SIZE];
	char requested_host[CLIENT_URL_SIZE];

	if (!get_loopback_host(registered, registered_host) ||
	    !get_loopback_host(requested, requested_host))
		return strcmp(registered, requested) == 0;
	return strcmp(registered_host, requested_host) == 0 &&
	       strcmp(registered + url_origin_length(registered),
	              requested + url_origin_length(requested)) == 0;
}

bool client_url_is_allowed(const char *url, const char *hosts)
{
	const char *path = url + url_origin_length(url);

	return is_on_allowed_host(url, hosts) && path[0] == '/' && path[1] != '\0' &&
	       fnmatch("*/@(.|..|%2e|%2e%2e|.%2e|%2e.)?([/?]*)", path,
	               FNM_EXTMATCH | FNM_CASEFOLD) == FNM_NOMATCH;
}
