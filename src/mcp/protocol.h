/* The versions of MCP that we speak, and how they differ where it matters to us. */
#ifndef MCP_PROTOCOL_H
#define MCP_PROTOCOL_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "base/buf.h"

/* In the order in which they were published. */
enum mcp_version {
	MCP_NONE,
	MCP_2024_11_05,
	MCP_2025_03_26,
	MCP_2025_06_18,
	MCP_2025_11_25, /* the newest that has sessions */
	MCP_2026_07_28, /* without: each request says all that it needs */
	MCP_VERSIONS
};

/* The date that names a version; static. */
const char *mcp_version_name(enum mcp_version v);
/* MCP_NONE: unknown. */
enum mcp_version mcp_version_of(const char *name, size_t len);

/* What `initialize` agrees on: the version that the client asks for, or our newest. */
enum mcp_version mcp_agree(const char *asked);

/* May several messages come in one array? (2025-03-26, base protocol, "Batching") */
bool mcp_has_batches(enum mcp_version v);
/* Does a client ask again for the rest of an answer when its connection broke, and take an empty
 * first event? (2025-11-25, transports, "Resumability and Redelivery") */
bool mcp_resumes(enum mcp_version v);

/* The result of `initialize`, or of `server/discover`. skills: there are some. NULL: out of memory.
 */
json_t *mcp_hello(enum mcp_version v, const char *instructions, bool skills);

/* From 2026-07-28 on each result says that it is one, and who gives it. Returns it. */
json_t *mcp_complete(json_t *result);
/* The same for the text of a result, whoever wrote it, appended to b. False: it may say such things
 * itself, and has to be read. */
bool mcp_complete_text(struct buf *b, struct bytes_view result);
/* The data of an error about a version that is not supported. */
json_t *mcp_unsupported(const char *requested);
/* Keys of _meta, from then on. */
#define MCP_META(name) "io.modelcontextprotocol/" name
/* Return the data of an unsupported-version error (-32022) that offers only the session-based
 * versions, newest first. The caller owns the result. */
json_t *mcp_sessions_only(const char *requested);

#endif
