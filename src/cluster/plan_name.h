/* Encoding of a membership plan as the name of a Raft configuration entry: "=kind.subject.other",
 * with hexadecimal IDs. It contains no '@', so it cannot collide with a node name. */
#ifndef CLUSTER_PLAN_NAME_H
#define CLUSTER_PLAN_NAME_H

#include <stdbool.h>

#include "cluster/raft_view.h"

enum { PLAN_NAME_MAX = 64 }; /* fits the longest kind and two 16-digit IDs */

/* Return the static name of a membership plan kind, such as "join", used for encoding and
 * display. */
const char *plan_kind_name(enum plan_kind kind);

/* Encode a membership plan as "=kind.subject.other" for storage in the Raft configuration. */
void plan_name_format(const struct raft_plan *plan, char ret[PLAN_NAME_MAX]);

/* Parse a Raft configuration entry name of the form "=kind.subject.other" into *ret. Returns false,
 * leaving *ret unchanged, if it is not a plan. ret->id is set to 0, and a kind from a newer release
 * becomes PLAN_NONE. */
bool plan_name_parse(const char *name, struct raft_plan *ret);

#endif
