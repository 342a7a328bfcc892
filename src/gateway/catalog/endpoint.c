/* The MCP endpoints: /mcp merges all providers, and /mcp/NAME exposes one upstream. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/config.h"
#include "gateway/core/state.h"
#include "gateway/transport/legacy_sse.h"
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

bool endpoint_from_path(const struct gateway *gw, const struct http_text *path, const char **ret)
{
	const size_t skip = sizeof MCP_UPSTREAM_PATH - 1;
	const char *end = path->at + path->len;
	const struct provider *upstream = NULL;
	char name[ENDPOINT_NAME_MAX];
	size_t len;

	*ret = NULL;
	if (path->len <= skip || memcmp(path->at, MCP_UPSTREAM_PATH, skip) != 0)
		return true;
	len = decode_name(path->at + skip, end[-1] == '/' ? end - 1 : end, name);
	if (len > 0 && gw->config.upstreams != NULL)
		upstream = upstream_set_find(gw->config.upstreams, name, len);
	if (upstream != NULL)
		*ret = upstream_name(upstream);
	return upstream != NULL;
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

static bool is_text(const json_t *value)
{
	return payload_type(value) == JSON_STRING;
}

/* Return the upstream's capabilities without those that the gateway does not relay. */
static json_t *relayed_capabilities(const json_t *declared, enum mcp_version v)
{
	json_t *capabilities = json_deep_copy(declared);

	(void)json_object_del(capabilities, "tasks");
	(void)json_object_del(json_object_get(capabilities, "extensions"), MCP_META("tasks"));
	if (v > MCP_2025_11_25)
		(void)json_object_del(capabilities, "logging");
	return capabilities;
}

/* Until the upstream's handshake is known, the gateway describes itself. */
static json_t *describe_upstream(const struct provider *upstream, enum mcp_version v)
{
	const json_t *handshake = upstream == NULL ? NULL : upstream_handshake(upstream);
	const json_t *capabilities = json_object_get(handshake, "capabilities");
	json_t *info = json_object_get(handshake, "serverInfo");
	json_t *result = mcp_handshake_result(v, NULL, false);

	if (json_is_object(capabilities))
		(void)json_object_set_new(result, "capabilities",
		                          relayed_capabilities(capabilities, v));
	if (v <= MCP_2025_11_25 && is_text(json_object_get(info, "name")) &&
	    is_text(json_object_get(info, "version")))
		(void)json_object_set(result, "serverInfo", info);
	if (json_object_get(handshake, "instructions") != NULL)
		(void)json_object_set(result, "instructions",
		                      json_object_get(handshake, "instructions"));
	return result;
}

struct viewer {
	const struct gateway *gateway;
	const struct caller *caller;
	uint64_t connection;
};

/* Return whether to include the instructions of an upstream, and label the response if so. */
static bool admit_instructions(const void *arg, const char *upstream)
{
	const struct viewer *viewer = arg;

	if (!access_allows_some(viewer->gateway, viewer->caller, upstream))
		return false;
	legacy_sse_add_label(viewer->connection, LEGACY_LABEL_INSTRUCTIONS,
	                     &(struct access_target){.kind = CATALOG_METHOD, .upstream = upstream});
	return true;
}

json_t *endpoint_handshake_result(const struct gateway *gw, uint64_t connection,
                                  const char *endpoint, enum mcp_version v)
{
	const bool skills = catalog_count(gw->config.catalog, CATALOG_SKILL) > 0;
	const struct viewer viewer = {gw, access_caller_of(gw, connection), connection};
	struct buf text;
	json_t *result;

	if (endpoint != NULL)
		return describe_upstream(
		    upstream_set_find(gw->config.upstreams, endpoint, strlen(endpoint)), v);
	buf_init(&text, SIZE_MAX);
	if (gw->instructions != NULL && admit_instructions(&viewer, NULL))
		buf_printf(&text, "%s", gw->instructions);
	if (gw->config.upstreams != NULL)
		upstream_set_append_instructions(gw->config.upstreams, admit_instructions, &viewer,
		                                 &text);
	result = mcp_handshake_result(v, text.len == 0 ? NULL : buf_text(&text), skills);
	buf_close(&text);
	return result;
}
