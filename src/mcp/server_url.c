#include "mcp/server_url.h"

#include <string.h>
#include <strings.h>

static bool is_plain(const char *text)
{
	size_t len = 0;

	while (text[len] > 0x20 && text[len] < 0x7f)
		len++;
	return len > 0 && len < SERVER_URL_MAX && text[len] == '\0';
}

size_t url_origin_length(const char *url)
{
	const size_t scheme = strncasecmp(url, "https://", 8) == 0  ? 8
	                      : strncasecmp(url, "http://", 7) == 0 ? 7
	                                                            : 0;
	const size_t host = scheme == 0 ? 0 : strcspn(url + scheme, "/?#");

	return host == 0 || !is_plain(url) ? 0 : scheme + host;
}

/* Return the length of the prefix of base to which a relative reference is appended. */
static size_t kept_length(const char *base, const char *told)
{
	const size_t origin = url_origin_length(base);
	const size_t path = origin + strcspn(base + origin, "?#");
	size_t folder = path;

	if (told[0] == '/')
		return origin;
	if (told[0] == '?')
		return path;
	while (folder > origin && base[folder - 1] != '/')
		folder--;
	return folder;
}

bool url_resolve(const char *base, const char *told, char ret[SERVER_URL_MAX])
{
	const size_t origin = url_origin_length(base);
	const size_t len = strlen(told);
	size_t kept;

	if (origin == 0 || !is_plain(told) || strncmp(told, "//", 2) == 0)
		return false;
	if (strcspn(told, ":") < strcspn(told, "/?#")) {
		if (url_origin_length(told) != origin || strncasecmp(told, base, origin) != 0)
			return false;
		memcpy(ret, told, len + 1);
		return true;
	}
	kept = kept_length(base, told);
	if (kept + len + 2 > SERVER_URL_MAX)
		return false;
	memmove(ret, base, kept);
	if (kept == origin && told[0] != '/')
		ret[kept++] = '/';
	memcpy(ret + kept, told, len + 1);
	return true;
}
