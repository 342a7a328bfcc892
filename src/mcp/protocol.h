/* Supported MCP protocol versions and version-dependent behavior. */
#ifndef MCP_PROTOCOL_H
#define MCP_PROTOCOL_H

#include <stddef.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

#include "lib/base/buf.h"

/* MCP protocol versions in order of publication, so they can be compared with < and >. */
enum mcp_version {
	MCP_VERSION_NONE,
	MCP_2024_11_05,
	MCP_2025_03_26,
	MCP_2025_06_18,
	MCP_2025_11_25, /* last version with sessions */
	MCP_2026_07_28, /* sessionless: each request is self-contained */
	MCP_VERSIONS
};

/* The generations of MCP. A dual server has both, and may list different things in each. */
enum mcp_generation {
	MCP_GENERATION_SESSION,     /* the versions that begin with initialize */
	MCP_GENERATION_SESSIONLESS, /* 2026-07-28 */
	MCP_GENERATIONS,
	/* Only for calls: 2026-07-28 if the server keeps no session, because only that can then
	 * request input. */
	MCP_GENERATION_ANY = MCP_GENERATIONS
};

/* Return the generation that version v belongs to. */
static inline enum mcp_generation mcp_generation_of(enum mcp_version v)
{
	return v > MCP_2025_11_25 ? MCP_GENERATION_SESSIONLESS : MCP_GENERATION_SESSION;
}

/* Return the protocolVersion string of v, such as "2025-11-25". The string is static. */
const char *mcp_version_name(enum mcp_version v);
/* Parse a protocolVersion string of len bytes. Returns MCP_VERSION_NONE if it is not a supported
 * version. */
enum mcp_version mcp_version_parse(const char *name, size_t len);

/* Choose the protocol version for an `initialize` request: the requested version if it is supported
 * and has sessions, otherwise 2025-11-25. */
enum mcp_version mcp_negotiate_version(const char *requested);

/* Return true if version v allows JSON-RPC batches (MCP 2025-03-26, base protocol, "Batching"). */
bool mcp_supports_batching(enum mcp_version v);
/* Return true if version v lets a client resume an interrupted SSE response (MCP 2025-03-26 through
 * 2025-11-25, transports, "Resumability and Redelivery"). Before 2025-11-25, many clients do not.
 */
bool mcp_supports_resumption(enum mcp_version v);
/* Return true if clients of version v accept an event without data, and reconnect when the server
 * closes a stream (MCP 2025-11-25, transports, "Sending Messages to the Server"). */
bool mcp_supports_priming(enum mcp_version v);

/* Build the result of `initialize`, or of `server/discover` for a sessionless version. instructions
 * may be NULL; has_skills advertises the skills extension. Returns a new reference. */
json_t *mcp_handshake_result(enum mcp_version v, const char *instructions, bool has_skills);

/* Add the result fields of MCP 2026-07-28 in place: resultType, which defaults to "complete", and
 * serverInfo in _meta. Returns result. */
json_t *mcp_add_result_meta(json_t *result);
/* Append a serialized final result to b, setting resultType, serverInfo in _meta and the members of
 * extra. All other members are copied as written. Takes ownership of extra, which may be NULL. */
void mcp_splice_result_meta(struct buf *b, struct bytes_view result, json_t *extra);
/* Return the data of an unsupported-version error (-32022) that offers only the sessionless
 * version. The caller owns the result. */
json_t *mcp_version_error_data(const char *requested);
/* Prefix a string literal with the namespace that MCP reserves for _meta keys and extensions. */
#define MCP_META(name) "io.modelcontextprotocol/" name
/* Return the data of an unsupported-version error (-32022) that offers only the session-based
 * versions, newest first. The caller owns the result. */
json_t *mcp_session_version_error_data(const char *requested);

/* Return whether the JSON text of a call's result has "isError": true. */
bool mcp_result_is_error(struct bytes_view result);

/* Return whether the capabilities of a client or server, which may be NULL, include the tasks
 * extension (SEP-2663). */
bool mcp_declares_tasks_extension(const json_t *capabilities);

/* Return method, which may be NULL, as a static string if calls are known to use it. Clients can
 * make up other names, which must not appear in a metric or a bug report. */
const char *mcp_known_call_method(const char *method, const char *otherwise);

#endif
