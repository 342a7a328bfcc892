#include "mcp/server_url.h"

#include <string.h>
#include <strings.h>

#include "lib/base/url.h"

static_assert((int)URL_SIZE <= (int)SERVER_URL_MAX, "every valid URL fits");

static bool is_valid_url_text(const char *text)
{
	size_t len = 0;

	while (text[len] > 0x20 && text[len] < 0x7f)
		len++;
	return len > 0 && len < SERVER_URL_MAX && text[len] == '\0';
}

size_t url_origin_length(const char *url)
{
	struct url parsed;

	return url_parse(url, &parsed) ? parsed.written.origin_len : 0;
}

/* Return the length of the prefix of base to which a relative reference is appended. */
static size_t base_prefix_length(const char *base, const char *reference)
{
	const struct url_parts parts = url_split(base, strlen(base));
	const size_t origin = parts.origin_len;
	const size_t path = origin + parts.path.len;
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
	char resolved[SERVER_URL_MAX];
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
	memcpy(resolved, base, prefix_len);
	if (prefix_len == origin && reference[0] != '/')
		resolved[prefix_len++] = '/';
	memcpy(resolved + prefix_len, reference, len + 1);
	if (url_origin_length(resolved) != origin)
		return false;
	memcpy(ret, resolved, prefix_len + len + 1);
	return true;
}
