/* Qualifies the resource URIs in a result that would not lead back to the upstream that sent them
 * (mcp/catalog_view.h). The URI then carries its own route, so any node can serve it, and nothing
 * about one client's links is stored where another client could see it. */
#ifndef UPSTREAM_CATALOG_LINKS_H
#define UPSTREAM_CATALOG_LINKS_H

#include "lib/base/json.h"

struct call;
struct overrides;
struct upstream;

/* Return a new reference to the opaque result of a call, in which every resource URI leads back to
 * the upstream. If the node merges several servers, the pages of MCP Apps are removed from it.
 * overrides are those of the caller. Returns NULL if it cannot be patched. */
json_t *upstream_qualify_links(const struct upstream *up, const struct overrides *overrides,
                               const struct call *call, json_t *result);

/* Return the suffix of uri, which may be NULL, that the upstream knows the resource by. */
const char *upstream_unqualified_uri(const struct upstream *up, const struct call *call,
                                     const char *uri);

#endif
