#include "mcp/protocol.h"

#include <string.h>

#include "mcp/jsonrpc.h"

static const char *const names[MCP_VERSIONS] = {
    [MCP_NONE] = "",
    [MCP_2024_11_05] = "2024-11-05",
    [MCP_2025_03_26] = "2025-03-26",
    [MCP_2025_06_18] = "2025-06-18",
    [MCP_2025_11_25] = "2025-11-25",
    [MCP_2026_07_28] = "2026-07-28",
};

const char *mcp_version_name(enum mcp_version v)
{
	return names[v];
}

enum mcp_version mcp_version_of(const char *name, size_t len)
{
	for (enum mcp_version v = MCP_2024_11_05; v < MCP_VERSIONS; v++) {
		if (strlen(names[v]) == len && memcmp(names[v], name, len) == 0)
			return v;
	}
	return MCP_NONE;
}

enum mcp_version mcp_agree(const char *asked)
{
	const enum mcp_version v = mcp_version_of(asked, strlen(asked));

	return v == MCP_NONE || v > MCP_2025_11_25 ? MCP_2025_11_25 : v;
}

bool mcp_has_batches(enum mcp_version v)
{
	return v == MCP_2025_03_26;
}

bool mcp_resumes(enum mcp_version v)
{
	return v == MCP_2025_11_25;
}

/* Build the "extensions" capability, which is advertised from 2025-11-25 on. */
static json_t *extensions(enum mcp_version v, bool skills)
{
	json_t *can = json_object();

	if (v > MCP_2025_11_25)
		(void)json_object_set_new(can, MCP_META("tasks"), json_object());
	if (skills)
		(void)json_object_set_new(can, MCP_META("skills"), json_object());
	return can;
}

static json_t *abilities(enum mcp_version v, bool skills)
{
	json_t *can = json_pack("{s:{s:b}, s:{s:b, s:b}, s:{s:b}, s:{}}", "tools", "listChanged",
	                        true, "resources", "subscribe", true, "listChanged", true,
	                        "prompts", "listChanged", true, "completions");

	/* In later versions, each request specifies its own log level. */
	if (v <= MCP_2025_11_25)
		(void)json_object_set_new(can, "logging", json_object());
	if (v > MCP_2025_11_25 || (v == MCP_2025_11_25 && skills))
		(void)json_object_set_new(can, "extensions", extensions(v, skills));
	return can;
}

static json_t *server_info(void)
{
	return json_pack("{s:s, s:s, s:s}", "name", "erlmcp", "title", "erlmcp", "version",
	                 ERLMCP_VERSION);
}

/* Return the versions that a request may use without a handshake. */
static json_t *versions(void)
{
	return json_pack("[s]", names[MCP_2026_07_28]);
}

json_t *mcp_hello(enum mcp_version v, const char *instructions, bool skills)
{
	json_t *hello = json_pack("{s:o}", "capabilities", abilities(v, skills));

	if (v > MCP_2025_11_25) {
		(void)json_object_set_new(hello, "supportedVersions", versions());
	} else {
		(void)json_object_set_new(hello, "protocolVersion", json_string(names[v]));
		(void)json_object_set_new(hello, "serverInfo", server_info());
	}
	if (instructions != NULL)
		(void)json_object_set_new(hello, "instructions", json_string(instructions));
	return hello;
}

json_t *mcp_complete(json_t *result)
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

static bool holds(struct bytes_view text, const char *word)
{
	return memmem(text.at, text.len, word, strlen(word)) != NULL;
}

bool mcp_complete_text(struct buf *b, struct bytes_view result)
{
	json_t *info;

	/* Splicing requires a non-empty object that has neither of the added keys. A substring
	 * search finds them unless they contain escapes such as \u0061. */
	if (result.len < 3 || memcmp(result.at, "{\"", 2) != 0 ||
	    result.at[result.len - 1] != '}' || holds(result, "\"_meta\"") ||
	    holds(result, "\"resultType\"") || holds(result, "\\u00"))
		return false;
	info = server_info();
	buf_bytes(b, result.at, result.len - 1);
	buf_printf(b, ",\"resultType\":\"complete\",\"_meta\":{\"" MCP_META("serverInfo") "\":");
	rpc_put_value(b, info);
	buf_printf(b, "}}");
	json_decref(info);
	return true;
}

json_t *mcp_unsupported(const char *requested)
{
	return json_pack("{s:o, s:s}", "supported", versions(), "requested", requested);
}

json_t *mcp_sessions_only(const char *requested)
{
	json_t *supported = json_array();

	for (enum mcp_version v = MCP_2025_11_25; v > MCP_NONE; v--)
		(void)json_array_append_new(supported, json_string(names[v]));
	return json_pack("{s:o, s:s}", "supported", supported, "requested", requested);
}
