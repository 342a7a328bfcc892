/* Decoding of MCP session IDs and session attributes. */
#include "gateway/core/session.h"

#include <stdio.h>
#include <string.h>

#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "mcp/capabilities.h"

unsigned mcp_log_level_parse(const char *name)
{
	static const char *const names[] = {"debug", "info",     "notice", "warning",
	                                    "error", "critical", "alert",  "emergency"};
	unsigned i = 0;

	while (i < ARRAY_LEN(names) && strcmp(names[i], name) != 0)
		i++;
	return i;
}

/* Convert a client's "capabilities" object to a bitmask of enum client_capability. */
static unsigned client_capabilities_parse(const json_t *declared)
{
	unsigned mask = 0;

	if (json_object_get(declared, "sampling") != NULL)
		mask |= CLIENT_CAP_SAMPLING;
	if (json_object_get(declared, "elicitation") != NULL)
		mask |= CLIENT_CAP_ELICITATION;
	if (json_object_get(declared, "roots") != NULL)
		mask |= CLIENT_CAP_ROOTS;
	if (capabilities_has_apps(declared))
		mask |= CLIENT_CAP_APPS;
	return mask;
}

static unsigned decode_capabilities(const struct bytes_view *text)
{
	json_auto_t *declared = rpc_load(text->at, text->len);

	return client_capabilities_parse(declared);
}

static bool view_equals(const struct bytes_view *v, const char *text)
{
	return v->len == strlen(text) && memcmp(v->at, text, v->len) == 0;
}

size_t upstream_key_name(const char *prefix, const char *upstream, char ret[SESSION_KEY_MAX])
{
	return (size_t)snprintf(ret, SESSION_KEY_MAX, "%s%.128s", prefix, upstream);
}

struct ipc_key upstream_key_find(struct ipc_session stored, const char *prefix,
                                 const char *upstream)
{
	char name[SESSION_KEY_MAX];
	struct ipc_key key;

	(void)upstream_key_name(prefix, upstream, name);
	while (ipc_next_key(&stored, &key)) {
		if (view_equals(&key.name, name))
			return key;
	}
	return (struct ipc_key){.revision = 0};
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

bool internal_session_belongs_to(struct ipc_session stored, const char *principal)
{
	char name[sizeof PRINCIPAL_INTERNAL_PREFIX + MCP_PRINCIPAL_MAX];

	(void)snprintf(name, sizeof name, PRINCIPAL_INTERNAL_PREFIX "%s", principal);
	return view_equals(&stored.principal, name);
}

json_t *mcp_session_capabilities(struct ipc_session stored)
{
	struct bytes_view text = stored.capabilities;
	struct ipc_key key;

	while (ipc_next_key(&stored, &key))
		text = view_equals(&key.name, MCP_KEY_CLIENT) ? key.value : text;
	return text.len == 0 ? NULL : rpc_load(text.at, text.len);
}

void gateway_create_internal_session(struct gateway *gw, struct state_write *call,
                                     const char *principal, const char *protocol, uint64_t ttl_ms)
{
	char name[sizeof PRINCIPAL_INTERNAL_PREFIX + MCP_PRINCIPAL_MAX] = MCP_PRINCIPAL_INTERNAL;

	if (principal != NULL)
		(void)snprintf(name, sizeof name, PRINCIPAL_INTERNAL_PREFIX "%s", principal);
	state_create(
	    frontend_state(gw->frontend), call,
	    &(struct session_attrs){.protocol = (const uint8_t *)protocol,
	                            .protocol_len = protocol == NULL ? 0 : strlen(protocol),
	                            .principal = (const uint8_t *)name,
	                            .principal_len = strlen(name),
	                            .ttl_ms = ttl_ms});
}

void subscriptions_put_target(struct buf *b, const char *upstream, const char *uri)
{
	if (upstream != NULL)
		buf_printf(b, "%s", upstream);
	buf_u8(b, '\0');
	buf_printf(b, "%s", uri);
}

bool subscriptions_parse_target(struct bytes_view target, const char *upstream,
                                struct bytes_view *ret_uri)
{
	const char *name = upstream == NULL ? "" : upstream;
	const size_t skip = strlen(name) + 1;

	if (target.len < skip || memcmp(target.at, name, skip) != 0)
		return false;
	*ret_uri = (struct bytes_view){target.at + skip, target.len - skip};
	return true;
}

enum principal_limit principal_limit_of_result(enum store_result result)
{
	if (result == RESULT_PRINCIPAL_SESSIONS_LIMIT)
		return PRINCIPAL_LIMIT_SESSIONS;
	return result == RESULT_PRINCIPAL_BYTES_LIMIT ? PRINCIPAL_LIMIT_STATE_BYTES
	                                              : PRINCIPAL_LIMIT_NONE;
}

struct client_traits mcp_session_traits(const struct mcp_session *session)
{
	return (struct client_traits){.sessionless = session->version == MCP_2026_07_28,
	                              .can_resume = mcp_supports_resumption(session->version),
	                              .is_primed = mcp_supports_priming(session->version)};
}

struct mcp_session mcp_session_from_meta(const struct rpc_message *message)
{
	const json_t *meta = json_object_get(message->params, "_meta");
	const char *level = json_opt_str(meta, MCP_META("logLevel"));

	return (struct mcp_session){
	    .version = MCP_2026_07_28,
	    .capabilities =
	        client_capabilities_parse(json_object_get(meta, MCP_META("clientCapabilities"))),
	    .log_level = level == NULL ? 8 : mcp_log_level_parse(level),
	};
}
