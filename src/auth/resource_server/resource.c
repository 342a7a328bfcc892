#include "auth/resource_server/resource.h"

#include <string.h>

#include "auth/identity/user.h"
#include "lib/base/array.h"
#include "mcp/server_url.h"

static const char sse_path[] = "/sse";

static bool has_prefix(struct bytes_view text, const char *prefix, size_t len)
{
	return text.len >= len && (len == 0 || memcmp(text.at, prefix, len) == 0);
}

/* Return the length of oauth_resource without the final /mcp. */
static size_t base_length(const struct resource_server_settings *s)
{
	return strlen(s->resource) - (sizeof OAUTH_RESOURCE_PATH - 1);
}

static struct bytes_view trim_slash(struct bytes_view path)
{
	if (path.len > 0 && path.at[path.len - 1] == '/')
		path.len--;
	return path;
}

static bool is_upstream_path(struct bytes_view path)
{
	static const char prefix[] = OAUTH_RESOURCE_PATH "/";

	if (!has_prefix(path, prefix, sizeof prefix - 1) || path.len >= OAUTH_PATH_SIZE)
		return false;
	for (size_t i = sizeof prefix - 1; i < path.len; i++) {
		if (path.at[i] <= 0x20 || path.at[i] >= 0x7f ||
		    strchr("\"\\#?<>", path.at[i]) != NULL)
			return false;
	}
	return path.len >= sizeof prefix;
}

struct bytes_view oauth_resource_of_path(struct bytes_view path)
{
	if (has_prefix(path, sse_path, sizeof sse_path - 1))
		return text_view(sse_path);
	path = trim_slash(path);
	return is_upstream_path(path) ? path : text_view(OAUTH_RESOURCE_PATH);
}

bool oauth_resource_of_metadata_path(const struct resource_server_settings *s,
                                     struct bytes_view path, struct bytes_view *ret)
{
	const size_t skip = sizeof OAUTH_METADATA_PATH - 1;
	const size_t origin = url_origin_length(s->resource);
	const size_t proxy_prefix = base_length(s) - origin;

	if (!has_prefix(path, OAUTH_METADATA_PATH, skip))
		return false;
	path = trim_slash((struct bytes_view){path.at + skip, path.len - skip});
	if (path.len > proxy_prefix && has_prefix(path, s->resource + origin, proxy_prefix))
		path = (struct bytes_view){path.at + proxy_prefix, path.len - proxy_prefix};
	*ret = oauth_resource_of_path(path);
	return path.len == 0 || (path.len == ret->len && memcmp(path.at, ret->at, path.len) == 0);
}

bool oauth_audience_matches(const struct resource_server_settings *s,
                            const struct oauth_token *token, struct bytes_view resource)
{
	const size_t base = base_length(s);

	for (size_t i = 0; i < json_array_size(token->audiences); i++) {
		const char *audience = json_string_value(json_array_get(token->audiences, i));
		const size_t len = strlen(audience);

		if (strcmp(audience, s->resource) == 0 ||
		    oauth_list_contains(s->audience, audience, len))
			return true;
		if (len == base + resource.len && memcmp(audience, s->resource, base) == 0 &&
		    memcmp(audience + base, resource.at, resource.len) == 0)
			return true;
	}
	return token->has_allowed_client;
}

static bool array_contains(const json_t *array, const char *item, size_t len)
{
	for (size_t i = 0; i < json_array_size(array); i++) {
		const json_t *value = json_array_get(array, i);

		if (json_string_length(value) == len &&
		    memcmp(json_string_value(value), item, len) == 0)
			return true;
	}
	return false;
}

bool oauth_has_required_scopes(const struct resource_server_settings *s,
                               const struct oauth_token *token)
{
	const char *list = s->required_scopes;

	for (size_t n; (n = oauth_list_next(&list)) > 0; list += n) {
		if (!array_contains(user_identity_decode(token->identity).scopes, list, n))
			return false;
	}
	return true;
}

/* Return whether a list has the scope URI/name or URI/.default. Microsoft Entra ID then grants the
 * len bytes at name as a scope, but rejects a login that requests the name alone. */
static bool has_full_scope(const char *list, const char *name, size_t len)
{
	for (size_t n; (n = oauth_list_next(&list)) > 0; list += n) {
		const char *slash = memrchr(list, '/', n);
		const size_t rest = slash == NULL ? 0 : (size_t)(list + n - slash - 1);
		const bool starts_with_uri =
		    rest > 0 && memmem(list, n - rest - 1, "://", 3) != NULL;

		if (!starts_with_uri)
			continue;
		if (rest == len && memcmp(slash + 1, name, len) == 0)
			return true;
		if (memchr(name, '/', len) == NULL &&
		    oauth_list_contains(".default", slash + 1, rest))
			return true;
	}
	return false;
}

/* Append the union of the configured scopes and extra between open and close, unless it is empty.
 */
static void append_scopes(struct buf *b, const struct resource_server_settings *s,
                          const char *extra, const char *open, const char *separator,
                          const char *close)
{
	const char *lists[] = {s->required_scopes, s->scopes, extra};
	const char *before = open;

	for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
		const char *at = lists[i];

		for (size_t n; (n = oauth_list_next(&at)) > 0; at += n) {
			const bool is_implied = i == 0 && has_full_scope(s->scopes, at, n);
			const bool is_duplicate = (i > 0 && oauth_list_contains(lists[0], at, n)) ||
			                          (i > 1 && oauth_list_contains(lists[1], at, n));

			if (is_implied || is_duplicate)
				continue;
			buf_printf(b, "%s%.*s", before, (int)n, at);
			before = separator;
		}
	}
	if (before != open)
		buf_printf(b, "%s", close);
}

/* resource_server_settings_check() has ensured that no setting needs escaping. */
void oauth_append_metadata(struct buf *b, const struct resource_server_settings *s,
                           struct bytes_view resource)
{
	buf_printf(b,
	           "{\"resource\":\"%.*s%.*s\",\"authorization_servers\":[\"%s\"],"
	           "\"bearer_methods_supported\":[\"header\"],\"resource_name\":\"erlmcp\"",
	           (int)base_length(s), s->resource, (int)resource.len, (const char *)resource.at,
	           s->issuer);
	append_scopes(b, s, "", ",\"scopes_supported\":[\"", "\",\"", "\"]");
	buf_printf(b, "}\n");
}

void oauth_append_challenge(struct buf *b, const struct resource_server_settings *s,
                            const struct oauth_challenge *challenge)
{
	const size_t origin = url_origin_length(s->resource);
	const char *extra = challenge->scopes;

	buf_printf(b, "Bearer ");
	if (challenge->error != NULL)
		buf_printf(b, "error=\"%s\", ", challenge->error);
	buf_printf(b, "resource_metadata=\"%.*s" OAUTH_METADATA_PATH "%.*s%.*s\"", (int)origin,
	           s->resource, (int)(base_length(s) - origin), s->resource + origin,
	           (int)challenge->resource.len, (const char *)challenge->resource.at);
	append_scopes(b, s, extra != NULL && oauth_scopes_are_valid(extra) ? extra : "",
	              ", scope=\"", " ", "\"");
	if (challenge->error != NULL)
		buf_printf(b, ", error_description=\"%s\"", challenge->description);
}
