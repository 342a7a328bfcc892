/* Decoding of MCP session IDs and session attributes. */
#include "gateway/core/session.h"

#include <string.h>

#include "mcp/jsonrpc.h"

unsigned mcp_log_level_parse(const char *name)
{
	static const char *const names[] = {"debug", "info",     "notice", "warning",
	                                    "error", "critical", "alert",  "emergency"};
	unsigned i = 0;

	while (i < sizeof names / sizeof names[0] && strcmp(names[i], name) != 0)
		i++;
	return i;
}

unsigned client_capabilities_parse(const json_t *declared)
{
	unsigned mask = 0;

	if (json_object_get(declared, "sampling") != NULL)
		mask |= CLIENT_CAP_SAMPLING;
	if (json_object_get(declared, "elicitation") != NULL)
		mask |= CLIENT_CAP_ELICITATION;
	if (json_object_get(declared, "roots") != NULL)
		mask |= CLIENT_CAP_ROOTS;
	return mask;
}

static unsigned decode_capabilities(const struct bytes_view *text)
{
	json_t *declared = rpc_load(text->at, text->len);
	const unsigned mask = client_capabilities_parse(declared);

	json_decref(declared);
	return mask;
}

static bool view_equals(const struct bytes_view *v, const char *text)
{
	return v->len == strlen(text) && memcmp(v->at, text, v->len) == 0;
}

bool mcp_session_decode(const struct session_id *id, struct ipc_session stored,
                        const char *principal, struct mcp_session *ret)
{
	struct mcp_session s = {.id = *id, .log_level = mcp_log_level_parse("info")};
	struct ipc_key key;

	s.version = mcp_version_parse((const char *)stored.protocol.at, stored.protocol.len);
	if (s.version == MCP_VERSION_NONE || s.version == MCP_2026_07_28 ||
	    !view_equals(&stored.principal, principal))
		return false;
	s.capabilities = decode_capabilities(&stored.capabilities);
	while (ipc_next_key(&stored, &key)) {
		if (view_equals(&key.name, MCP_KEY_LEVEL) && key.value.len == 1)
			s.log_level = key.value.at[0];
		else if (view_equals(&key.name, MCP_KEY_CLIENT))
			s.capabilities = decode_capabilities(&key.value);
	}
	*ret = s;
	return true;
}

json_t *mcp_session_capabilities(struct ipc_session stored)
{
	struct bytes_view text = stored.capabilities;
	struct ipc_key key;

	while (ipc_next_key(&stored, &key))
		text = view_equals(&key.name, MCP_KEY_CLIENT) ? key.value : text;
	return text.len == 0 ? NULL : rpc_load(text.at, text.len);
}
