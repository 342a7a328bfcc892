/* The MCP endpoints: /mcp merges all providers, and /mcp/NAME exposes one upstream or a tool set.
 *
 * A tool set is /mcp with a narrower catalog. Only the entry node knows about it: the call that it
 * forwards is one of /mcp, with its route, so the owner needs no definition of the set. */
#ifndef GATEWAY_CATALOG_ENDPOINT_H
#define GATEWAY_CATALOG_ENDPOINT_H

#include "replication/store/store.h"
#include "upstream/upstream.h"

struct caller;
struct gateway;
struct http_text;

/* Look up the NAME of a request for /mcp/NAME. *ret_upstream receives it if it is an upstream, and
 * otherwise NULL; the string stays valid as long as the gateway. ret_tool_set receives it if it is
 * a tool set, and otherwise "". Returns false if it is neither, and true for any other path. */
bool endpoint_from_path(const struct gateway *gw, const struct http_text *path,
                        const char **ret_upstream, char ret_tool_set[TOOL_SET_NAME_MAX + 1]);

/* Return whether the caller has any grant for the upstream with this name, or for an upstream of
 * the tool set with this name. */
bool endpoint_is_granted(const struct gateway *gw, const struct caller *caller,
                         const char *endpoint);

/* Return whether the tool set now includes the upstream's resource. upstream may be NULL. */
bool endpoint_selects_resource(const struct gateway *gw, const char *tool_set, const char *upstream,
                               const char *uri);

/* Error message for a path that endpoint_from_path() rejects, or that the caller may not use. */
#define ENDPOINT_UNKNOWN_MESSAGE                                                                   \
	"no upstream or tool set is served under this name: it is misspelled or disabled, its "    \
	"entry was "                                                                               \
	"skipped, or no access rule grants it. `erlmcp-admin upstreams` shows the names, and the " \
	"reason for a skipped entry"

/* Convert between the Mcp-Session-Id that a client of the endpoint sees and the ID of its stored
 * session, in either direction. They differ by a keyed hash of the endpoint's name, so an ID names
 * no session on any other endpoint. For /mcp, they are equal. */
struct session_id endpoint_map_session_id(const struct gateway *gw, const char *endpoint,
                                          const struct session_id *id);

#endif
