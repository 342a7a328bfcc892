/* Encoding of a membership plan as the name of a Raft configuration entry: "=kind.subject.other",
 * with hexadecimal IDs. It contains no '@', so it cannot collide with a node name. */
#ifndef REPLICATION_CLUSTER_PLAN_NAME_H
#define REPLICATION_CLUSTER_PLAN_NAME_H

#include "replication/cluster/raft_view.h"

enum { PLAN_NAME_MAX = 64 }; /* fits the longest kind and two 16-digit IDs */

/* Return the name of a kind of membership change, such as "join". The string is static. */
const char *plan_kind_name(enum plan_kind kind);

/* Encode a membership change in progress as the name of a placeholder entry in the Raft
 * configuration, from which a new leader can resume it. For example, "=replace.1f.2a" gives the
 * kind of change, then the hexadecimal Raft IDs of the member it applies to and of the member being
 * replaced (0 if none). */
void plan_name_format(const struct raft_plan *plan, char ret[PLAN_NAME_MAX]);

/* Decode a membership change in progress from the name of its placeholder entry in the Raft
 * configuration. For example, "=replace.1f.2a" means that Raft ID 0x1f replaces Raft ID 0x2a.
 * Returns false, leaving *ret unchanged, for a name in any other form, such as a real node's.
 * ret->id is set to 0, and an unknown kind of change becomes PLAN_NONE. */
bool plan_name_parse(const char *name, struct raft_plan *ret);

#endif
