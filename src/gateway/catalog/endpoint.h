/* The MCP endpoints: /mcp merges all providers, and /mcp/NAME exposes one upstream. */
#ifndef GATEWAY_CATALOG_ENDPOINT_H
#define GATEWAY_CATALOG_ENDPOINT_H

#include <stdbool.h>

#include "store/store.h"

struct gateway;
struct http_text;

/* Store in *ret the NAME of a request for /mcp/NAME, or NULL for any other path. The string stays
 * valid as long as the gateway. Returns false if there is no such upstream. */
bool endpoint_from_path(const struct gateway *gw, const struct http_text *path, const char **ret);

/* Error message for a path that endpoint_from_path() rejects, or that the caller may not use. */
#define ENDPOINT_UNKNOWN_MESSAGE                                                                   \
	"no upstream is served under this name: it is misspelled or disabled, its entry was "      \
	"skipped, or no access rule grants it. `erlmcp-admin upstreams` shows the names, and the " \
	"reason for a skipped entry"

/* Convert between the Mcp-Session-Id that a client of the endpoint sees and the ID of its stored
 * session, in either direction. They differ by a keyed hash of the endpoint's name, so an ID names
 * no session on any other endpoint. For /mcp, they are equal. */
struct session_id endpoint_map_session_id(const struct gateway *gw, const char *endpoint,
                                          const struct session_id *id);

#endif
