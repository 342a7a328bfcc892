/* Keeps an old list in another node's publication from replacing a newer one. No I/O.
 *
 * A node publishes all lists of an upstream whenever one of them changes, and only the latest
 * publication is kept. Each list and handshake therefore has a stamp: the wall time in milliseconds
 * at which a node found it changed. A stamp always exceeds the one that it replaces, so clocks only
 * decide between concurrent changes of the same list.
 *
 * The stamps are an object in the form of upstream_lists(), with integers as values. Nodes of 0.7.0
 * pass it on unchanged or lack it, so a publication wins unless its stamp is older. */
#ifndef UPSTREAM_CATALOG_STAMPS_H
#define UPSTREAM_CATALOG_STAMPS_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/json.h"

/* The member of a publication that has its stamps. */
#define LIST_STAMPS_KEY "changedMs"

/* Stamp the members of this node's own update that differ from the known lists, which may be NULL.
 * All arguments are borrowed. */
void list_stamps_advance(json_t *stamps, const json_t *known, json_t *update, int64_t wall_ms);

/* Return a new update with the members of a publication that are not older than the known lists,
 * and take over their stamps. *ret_is_stale is whether any member is older. That includes one with
 * the known content, because a node of 0.7.0 would publish its next change with the older stamp.
 * All arguments are borrowed, and known may be NULL. */
json_t *list_stamps_filter(json_t *stamps, const json_t *known, json_t *publication,
                           bool *ret_is_stale);

#endif
