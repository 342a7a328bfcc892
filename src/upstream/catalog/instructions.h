/* The MCP "instructions" that clients receive from upstreams during initialization. */
#ifndef UPSTREAM_CATALOG_INSTRUCTIONS_H
#define UPSTREAM_CATALOG_INSTRUCTIONS_H

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "mcp/protocol.h"

struct provider;
struct upstream;
struct upstream_set;

/* Return an upstream's instructions for a client of the given generation: those of its entry, or
 * else its own. The string is borrowed. Returns NULL if there are none, or the entry omits them. */
json_t *upstream_instructions(const struct provider *provider, enum mcp_generation generation);

/* Return a new reference to the upstream's serverInfo for a client of the given generation, or NULL
 * if it is unknown. Pins do not cover it, so enforcing them leaves only the name and version. */
json_t *upstream_server_info(const struct provider *provider, enum mcp_generation generation);

/* Append the upstreams' instructions to b, for the initialize result of /mcp (NULL) or a tool set.
 * If there are several sources, each text gets a heading that names its upstream. is_visible is
 * called with an upstream's name just before its text is appended, and can reject it. A tool set's
 * own text replaces theirs, if one of them is visible. */
void upstream_set_append_instructions(const struct upstream_set *set, const char *endpoint,
                                      bool (*is_visible)(const void *arg, const char *name),
                                      const void *arg, struct buf *b);

/* Return the server's own instructions, borrowed, regardless of pins. Returns NULL if it has none,
 * or if its entry replaces or omits them. */
json_t *upstream_sent_instructions(const struct upstream *up, enum mcp_generation generation);
/* Return the borrowed home directory of the instance that sent them if they mention it, or NULL. */
const char *upstream_instructions_home(const struct upstream *up, enum mcp_generation generation);

#endif
