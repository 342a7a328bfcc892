/* Turns the items that an upstream lists into the catalog entries that clients see. */
#ifndef UPSTREAM_CATALOG_ENTRIES_H
#define UPSTREAM_CATALOG_ENTRIES_H

#include "lib/base/json.h"
#include "mcp/catalog.h"

struct catalog;
struct upstream;

/* The tool that returns the link for a login (upstream/instance/login.h). */
#define UPSTREAM_CONNECT_TOOL "connect"

enum { UPSTREAM_WARNINGS_MAX = 5 /* logged for one upstream's conflicts */ };

/* Return whether a definition, which may be NULL, is that of the gateway's own connect tool. */
bool upstream_is_connect_tool(const json_t *definition);

/* Whose list an item comes from. */
struct list_origin {
	const char *home; /* see struct list; may be NULL */
	bool is_own;      /* it is the client's own list */
};

/* Filter and repair a borrowed item of one of the upstream's lists, and add it to catalog. Changes
 * and defects are added to notes (upstream/catalog/list_notes.h), which may be NULL. If the
 * upstream needs a login, a tool that is not from the client's own list loses its readOnlyHint,
 * which may hold only for another user. */
void upstream_add_entry(struct upstream *up, struct catalog *catalog, enum catalog_kind kind,
                        json_t *item, struct list_origin origin, json_t *notes);

/* Return a new definition of the gateway's connect tool. */
json_t *upstream_connect_tool_new(const struct upstream *up);
/* Return whether the upstream needs a login and a definition, which may be NULL, is exactly that. A
 * server could imitate what upstream_is_connect_tool() checks. */
bool upstream_is_own_connect_tool(const struct upstream *up, const json_t *definition);

/* Like mismatches_check(), for a borrowed item of any list. */
bool upstream_differs_from_pins(struct upstream *up, enum catalog_kind kind, json_t *item,
                                const char *home);

/* Log the tools in catalog that are read-only on the server's word alone, once for each name. */
void upstream_log_trusted_hints(struct upstream *up, const struct catalog *catalog);

#endif
