#include "gateway/catalog/endpoint.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "gateway/access/access.h"
#include "gateway/core/config.h"
#include "gateway/core/state.h"
#include "upstream/catalog.h"

enum { ENDPOINT_NAME_MAX = 256 }; /* bytes; more than any upstream's name */

/* Decode percent-encoding (RFC 3986, 2.1). Returns the length, or 0 if the result does not fit. */
static size_t decode_name(const char *at, const char *end, char ret[ENDPOINT_NAME_MAX])
{
	size_t len = 0;

	for (; at < end && len < ENDPOINT_NAME_MAX; at++) {
		if (*at == '%' && end - at > 2 && isxdigit((unsigned char)at[1]) &&
		    isxdigit((unsigned char)at[2])) {
			ret[len++] = (char)strtol((const char[]){at[1], at[2], '\0'}, NULL, 16);
			at += 2;
		} else {
			ret[len++] = *at;
		}
	}
	return at == end ? len : 0;
}

bool endpoint_from_path(const struct gateway *gw, const struct http_text *path,
                        const char **ret_upstream, char ret_tool_set[TOOL_SET_NAME_MAX + 1])
{
	const size_t skip = sizeof MCP_UPSTREAM_PATH - 1;
	const char *end = path->at + path->len;
	const struct provider *upstream = NULL;
	char name[ENDPOINT_NAME_MAX];
	size_t len;

	*ret_upstream = NULL;
	ret_tool_set[0] = '\0';
	if (path->len <= skip || memcmp(path->at, MCP_UPSTREAM_PATH, skip) != 0)
		return true;
	len = decode_name(path->at + skip, end[-1] == '/' ? end - 1 : end, name);
	if (len > 0 && gw->config.upstreams != NULL)
		upstream = upstream_set_find(gw->config.upstreams, name, len);
	if (upstream != NULL) {
		*ret_upstream = upstream_name(upstream);
		return true;
	}
	if (len > TOOL_SET_NAME_MAX)
		return false;
	name[len] = '\0';
	if (strlen(name) != len || upstream_set_find_tool_set(gw->config.upstreams, name) == NULL)
		return false;
	memcpy(ret_tool_set, name, len + 1);
	return true;
}

bool endpoint_is_granted(const struct gateway *gw, const struct caller *caller,
                         const char *endpoint)
{
	json_t *selections = upstream_set_find_tool_set(gw->config.upstreams, endpoint);
	const char *upstream;
	json_t *selection;

	json_object_foreach (selections, upstream, selection) {
		if (access_allows_some(gw, caller, upstream))
			return true;
	}
	return selections == NULL && access_allows_some(gw, caller, endpoint);
}

bool endpoint_selects_resource(const struct gateway *gw, const char *tool_set, const char *upstream,
                               const char *uri)
{
	const struct catalog_view view =
	    upstream_set_view(gw->config.upstreams, gw->config.catalog, tool_set);
	bool selected = false;

	for (size_t i = 1; upstream != NULL && i < view.n; i++) { /* the first is the node's own */
		if (strcmp(view.sources[i].name, upstream) == 0)
			selected = catalog_source_selects(&view.sources[i], CATALOG_RESOURCE, uri);
	}
	free(view.sources);
	return selected;
}

struct session_id endpoint_map_session_id(const struct gateway *gw, const char *endpoint,
                                          const struct session_id *id)
{
	uint8_t text[sizeof MCP_UPSTREAM_PATH + ENDPOINT_NAME_MAX];
	uint8_t mask[EVP_MAX_MD_SIZE] = {0};
	struct session_id mapped = *id;
	int len;

	if (endpoint == NULL)
		return mapped;
	/* The key's other uses hash JSON, which never starts with a slash. */
	len = snprintf((char *)text, sizeof text, "%s%.*s", MCP_UPSTREAM_PATH, ENDPOINT_NAME_MAX,
	               endpoint);
	(void)HMAC(EVP_sha256(), gw->name_key, sizeof gw->name_key, text, (size_t)len, mask, NULL);
	for (size_t i = 0; i < sizeof mapped.bytes; i++)
		mapped.bytes[i] ^= mask[i];
	return mapped;
}
