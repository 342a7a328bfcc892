/* Decoding of MCP session IDs and session attributes. */
#include <string.h>

#include "gateway/internal.h"

unsigned mcp_level(const char *name)
{
	static const char *const names[] = {"debug", "info",     "notice", "warning",
	                                    "error", "critical", "alert",  "emergency"};
	unsigned i = 0;

	while (i < sizeof names / sizeof names[0] && strcmp(names[i], name) != 0)
		i++;
	return i;
}

unsigned mcp_abilities(const json_t *declared)
{
	unsigned can = 0;

	if (json_object_get(declared, "sampling") != NULL)
		can |= CAN_SAMPLE;
	if (json_object_get(declared, "elicitation") != NULL)
		can |= CAN_ELICIT;
	if (json_object_get(declared, "roots") != NULL)
		can |= CAN_ROOTS;
	return can;
}

static unsigned read_abilities(const struct bytes_view *text)
{
	json_t *declared = json_loadb((const char *)text->at, text->len, 0, NULL);
	const unsigned can = mcp_abilities(declared);

	json_decref(declared);
	return can;
}

static bool is_text(const struct bytes_view *v, const char *text)
{
	return v->len == strlen(text) && memcmp(v->at, text, v->len) == 0;
}

bool mcp_read_session(const struct session_id *id, struct port_session from, const char *principal,
                      struct mcp_session *ret)
{
	struct mcp_session s = {.id = *id, .level = mcp_level("info")};
	struct port_key key;

	s.version = mcp_version_of((const char *)from.protocol.at, from.protocol.len);
	if (s.version == MCP_NONE || s.version == MCP_2026_07_28 ||
	    !is_text(&from.principal, principal))
		return false;
	s.abilities = read_abilities(&from.capabilities);
	while (port_next_key(&from, &key)) {
		if (is_text(&key.name, MCP_KEY_LEVEL) && key.value.len == 1)
			s.level = key.value.at[0];
		else if (is_text(&key.name, MCP_KEY_CLIENT))
			s.abilities = read_abilities(&key.value);
	}
	*ret = s;
	return true;
}

bool mcp_session_header(struct mcp *m, uint64_t connection, const struct http_head *head,
                        struct session_id *ret)
{
	const struct http_text *id = http_header(head, "mcp-session-id");

	if (id == NULL) {
		mcp_refuse(m, connection, 400, NULL, RPC_REFUSED,
		           "the header Mcp-Session-Id is missing: initialize gives one");
		return false;
	}
	if (session_id_parse(id->at, id->len, ret) != ST_OK) {
		mcp_refuse(m, connection, 404, NULL, RPC_NO_SESSION, "Session not found");
		return false;
	}
	return true;
}
