/* What a tool set takes from one upstream (doc/guides/tool-sets.md).
 *
 * A selection is a JSON object with the optional members "tools", "prompts" and "resources", which
 * are lists of patterns (lib/base/patterns.h), "prefix", and "overrides": {TOOL: {"name", "title",
 * "description"}}. If it has none of the lists, it selects everything. JSON null selects nothing.
 * NULL stands for an endpoint that is not a tool set, and selects everything. All names are the
 * upstream's own, and all results are borrowed from the selection. */
#ifndef MCP_SELECTION_H
#define MCP_SELECTION_H

#include "lib/base/json.h"
#include "mcp/catalog.h"

/* Return the list of patterns that applies to entries of this kind, or NULL. */
const json_t *selection_patterns(const json_t *selection, enum catalog_kind kind);

/* Return whether the name or URI is selected. An exclusion also applies to a tool or prompt name
 * with prefix before it. If name is NULL, return whether any entry of the kind can be selected. */
bool selection_includes(const json_t *selection, enum catalog_kind kind, const char *prefix,
                        const char *name);

/* Return the members that replace those of an entry's definition, or NULL. */
json_t *selection_override(const json_t *selection, enum catalog_kind kind, const char *name);

/* Return the new name of an entry, or NULL if it is not renamed. */
const char *selection_new_name(const json_t *selection, enum catalog_kind kind, const char *name);

/* Return the name of the entry that is renamed to new_name, or NULL. */
const char *selection_original_name(const json_t *selection, enum catalog_kind kind,
                                    const char *new_name);

#endif
