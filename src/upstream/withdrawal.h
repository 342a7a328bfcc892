/* Whether the servers in force have taken away what an earlier request used. HTTP thread only. */
#ifndef UPSTREAM_WITHDRAWAL_H
#define UPSTREAM_WITHDRAWAL_H

#include "mcp/catalog.h"

struct upstream_set;

/* Return whether the named upstream has been removed or disabled, or its filters exclude the entry
 * with this kind and unprefixed name or URI. An upstream that is down, or that this node cannot
 * load, is not withdrawn. If the name of a tool is NULL, any filter counts. Returns false if set or
 * upstream is NULL. */
bool upstream_set_has_withdrawn(const struct upstream_set *set, const char *upstream,
                                enum catalog_kind kind, const char *name);

#endif
