/* The limits that known clients apply to one server. On /mcp and in a tool set, all upstreams share
 * them (doc/concepts/catalog.md, "Client limits"). */
#ifndef UPSTREAM_CATALOG_CLIENT_LIMITS_H
#define UPSTREAM_CATALOG_CLIENT_LIMITS_H

#include "lib/base/json.h"

struct upstream_set;

/* Return a new array with {"problem": TEXT, "fix": TEXT} for each limit that /mcp or a tool set
 * exceeds for a user who may use everything. The texts are printable and contain no secrets.
 * own_instructions precede those of the upstreams on /mcp, and may be NULL. */
json_t *client_limits_check(const struct upstream_set *set, const char *own_instructions);

#endif
