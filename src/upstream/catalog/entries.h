/* Turns the items that an upstream lists into the catalog entries that clients see. */
#ifndef UPSTREAM_CATALOG_ENTRIES_H
#define UPSTREAM_CATALOG_ENTRIES_H

#include <jansson.h>

#include "mcp/catalog.h"

struct catalog;
struct upstream;

/* Upstreams list the kinds of entries before this one. */
#define UPSTREAM_LIST_KINDS CATALOG_KINDS

enum { UPSTREAM_WARNINGS_MAX = 5 /* logged for one list, or for one upstream's conflicts */ };

/* Filter and repair a borrowed item of one of the upstream's lists, and add it to catalog. Defects
 * are counted in *warnings and the first few are logged, unless warnings is NULL. */
void upstream_add_entry(struct upstream *up, struct catalog *catalog, enum catalog_kind kind,
                        json_t *item, unsigned *warnings);

#endif
