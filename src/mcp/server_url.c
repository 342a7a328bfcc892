#include "mcp/server_url.h"

#include <string.h>
#include <strings.h>

static bool is_valid_url_text(const char *text)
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

	return host == 0 || !is_valid_url_text(url) ? 0 : scheme + host;
}

/* Return the length of the prefix of base to which a relative reference is appended. */
static size_t base_prefix_length(const char *base, const char *reference)
{
	const size_t origin = url_origin_length(base);
	const size_t path = origin + strcspn(base + origin, "?#");
	size_t dir_end = path;

	if (reference[0] == '/')
		return origin;
	if (reference[0] == '?')
		return path;
	while (dir_end > origin && base[dir_end - 1] != '/')
		dir_end--;
	return dir_end;
}

bool url_resolve_same_origin(const char *base, const char *reference, char ret[SERVER_URL_MAX])
{
	const size_t origin = url_origin_length(base);
	const size_t len = strlen(reference);
	size_t prefix_len;

	if (origin == 0 || !is_valid_url_text(reference) || strncmp(reference, "//", 2) == 0)
		return false;
	if (strcspn(reference, ":") < strcspn(reference, "/?#")) {
		if (url_origin_length(reference) != origin ||
		    strncasecmp(reference, base, origin) != 0)
			return false;
		memcpy(ret, reference, len + 1);
		return true;
	}
	prefix_len = base_prefix_length(base, reference);
	if (prefix_len + len + 2 > SERVER_URL_MAX)
		return false;
	memmove(ret, base, prefix_len);
	if (prefix_len == origin && reference[0] != '/')
		ret[prefix_len++] = '/';
	memcpy(ret + prefix_len, reference, len + 1);
	return true;
}
