/* Keeps an old list in another node's publication from replacing a newer one. No I/O.
 *
 * A node publishes all lists of an upstream whenever one of them changes, and only the latest
 * publication is kept. Each list and handshake therefore has a stamp: the wall time in milliseconds
 * at which a node found it changed. A stamp always exceeds the one that it replaces, so clocks only
 * decide between concurrent changes of the same list.
 *
 * The stamps of a generation are an object with an integer for each stored name. A publication
 * wins unless its stamp is older, so one that 0.7.0 has stored without stamps is accepted. */
#ifndef UPSTREAM_CATALOG_STAMPS_H
#define UPSTREAM_CATALOG_STAMPS_H

#include <stdint.h>

#include "mcp/upstream_lists.h"

/* Stamp the members of this node's own update that differ from the known lists. */
void list_stamps_advance(struct upstream_lists *known, const struct upstream_lists *update,
                         int64_t wall_ms);

/* Remove the members of a publication that are older than the known lists, unless accepts_all is
 * set, and take over the stamps of the others. Returns whether any was older. That includes one
 * with the known content. */
bool list_stamps_filter(struct upstream_lists *known, struct upstream_lists *publication,
                        bool accepts_all);

#endif
