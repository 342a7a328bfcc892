#include "mcp/protocol.h"

#include <string.h>

#include "lib/base/array.h"
#include "lib/base/text.h"
#include "mcp/payload.h"

static const char *const version_names[MCP_VERSIONS] = {
    [MCP_VERSION_NONE] = "",         [MCP_2024_11_05] = "2024-11-05",
    [MCP_2025_03_26] = "2025-03-26", [MCP_2025_06_18] = "2025-06-18",
    [MCP_2025_11_25] = "2025-11-25", [MCP_2026_07_28] = "2026-07-28",
};

const char *mcp_version_name(enum mcp_version v)
{
	return version_names[v];
}

enum mcp_version mcp_version_parse(const char *name, size_t len)
{
	for (enum mcp_version v = MCP_2024_11_05; v < MCP_VERSIONS; v++) {
		if (strlen(version_names[v]) == len && memcmp(version_names[v], name, len) == 0)
			return v;
	}
	return MCP_VERSION_NONE;
}

enum mcp_version mcp_negotiate_version(const char *requested)
{
	const enum mcp_version v = mcp_version_parse(requested, strlen(requested));

	return v == MCP_VERSION_NONE || v > MCP_2025_11_25 ? MCP_2025_11_25 : v;
}

bool mcp_supports_batching(enum mcp_version v)
{
	return v == MCP_2025_03_26;
}

bool mcp_supports_resumption(enum mcp_version v)
{
	return v >= MCP_2025_03_26 && v <= MCP_2025_11_25;
}

bool mcp_supports_priming(enum mcp_version v)
{
	return v == MCP_2025_11_25;
}

/* Build the "extensions" capability, which is advertised from 2025-11-25 on. */
static json_t *build_extensions(enum mcp_version v, bool has_skills)
{
	/* As with prompts and resources, an upstream that has apps may be added during a session.
	 */
	json_t *caps = json_pack("{s:{}}", MCP_META("ui"));

	if (v > MCP_2025_11_25)
		(void)json_object_set_new(caps, MCP_META("tasks"), json_object());
	if (has_skills)
		(void)json_object_set_new(caps, MCP_META("skills"), json_object());
	return caps;
}

bool mcp_declares_tasks_extension(const json_t *capabilities)
{
	return json_object_get(json_object_get(capabilities, "extensions"), MCP_META("tasks")) !=
	       NULL;
}

static json_t *build_capabilities(enum mcp_version v, bool has_skills)
{
	json_t *caps = json_pack("{s:{s:b}, s:{s:b, s:b}, s:{s:b}, s:{}}", "tools", "listChanged",
	                         true, "resources", "subscribe", true, "listChanged", true,
	                         "prompts", "listChanged", true, "completions");

	/* In later versions, each request specifies its own log level. */
	if (v <= MCP_2025_11_25)
		(void)json_object_set_new(caps, "logging", json_object());
	if (v >= MCP_2025_11_25)
		(void)json_object_set_new(caps, "extensions", build_extensions(v, has_skills));
	return caps;
}

static json_t *server_info(void)
{
	return json_pack("{s:s, s:s, s:s}", "name", "erlmcp", "title", "erlmcp", "version",
	                 ERLMCP_VERSION);
}

/* Return the versions that a request may use without a handshake. */
static json_t *sessionless_versions(void)
{
	return json_pack("[s]", version_names[MCP_2026_07_28]);
}

json_t *mcp_handshake_result(enum mcp_version v, const char *instructions, bool has_skills)
{
	json_t *result = json_pack("{s:o}", "capabilities", build_capabilities(v, has_skills));

	if (v > MCP_2025_11_25) {
		(void)json_object_set_new(result, "supportedVersions", sessionless_versions());
	} else {
		(void)json_object_set_new(result, "protocolVersion", json_string(version_names[v]));
		(void)json_object_set_new(result, "serverInfo", server_info());
	}
	if (instructions != NULL)
		(void)json_object_set_new(result, "instructions", json_string(instructions));
	return result;
}

json_t *mcp_add_result_meta(json_t *result)
{
	json_t *meta = json_object_get(result, "_meta");

	if (json_object_get(result, "resultType") == NULL)
		(void)json_object_set_new(result, "resultType", json_string("complete"));
	if (meta == NULL) {
		meta = json_object();
		(void)json_object_set_new(result, "_meta", meta);
	}
	(void)json_object_set_new(meta, MCP_META("serverInfo"), server_info());
	return result;
}

void mcp_splice_result_meta(struct buf *b, struct bytes_view result, json_t *extra)
{
	json_auto_t *patch = mcp_add_result_meta(extra == NULL ? json_object() : extra);

	payload_patch(b, result, patch);
}

json_t *mcp_version_error_data(const char *requested)
{
	return json_pack("{s:o, s:s}", "supported", sessionless_versions(), "requested", requested);
}

json_t *mcp_session_version_error_data(const char *requested)
{
	json_t *supported = json_array();

	for (enum mcp_version v = MCP_2025_11_25; v > MCP_VERSION_NONE; v--)
		(void)json_array_append_new(supported, json_string(version_names[v]));
	return json_pack("{s:o, s:s}", "supported", supported, "requested", requested);
}

/* Return whether the text between at and end starts with a colon and the value true. */
static bool is_followed_by_true(const uint8_t *at, const uint8_t *end)
{
	while (at < end && (*at == ':' || *at <= ' '))
		at++;
	return at < end && *at == 't';
}

/* Searching is much faster than scanning, and in most results, nothing even looks like the member
 * with the value true. */
bool mcp_result_is_error(struct bytes_view result)
{
	static const char key[] = "\"isError\"";
	struct bytes_view rest = result;
	struct bytes_view value;
	const uint8_t *at;

	while ((at = text_find(rest, key)) != NULL) {
		const uint8_t *const end = rest.at + rest.len;

		at += strlen(key);
		if (is_followed_by_true(at, end))
			return payload_find(result, "isError", &value) && value.at[0] == 't';
		rest = (struct bytes_view){at, (size_t)(end - at)};
	}
	return false;
}

const char *mcp_known_call_method(const char *method, const char *otherwise)
{
	static const char *const methods[] = {"tools/call", "prompts/get", "resources/read",
	                                      "completion/complete", "skills/get"};

	for (size_t i = 0; method != NULL && i < ARRAY_LEN(methods); i++) {
		if (strcmp(method, methods[i]) == 0)
			return methods[i];
	}
	return otherwise;
}
