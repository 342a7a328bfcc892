/* The tool sets of the configuration file (doc/guides/tool-sets.md). The definition of a set is
 * {"instructions": TEXT, "upstreams": {UPSTREAM: SELECTION}}; see mcp/selection.h. */
#ifndef UPSTREAM_CONFIG_TOOL_SETS_H
#define UPSTREAM_CONFIG_TOOL_SETS_H

#include "lib/base/error_list.h"
#include "lib/base/json.h"
#include "upstream/core/options.h"

/* The top-level key that holds the definitions by name. */
#define TOOL_SETS_KEY "toolSets"

struct upstream_file;

/* Validate a borrowed definition against the entries of the loaded file. Every unknown key is an
 * error, because it may be meant as a restriction. The paths of the errors start at the definition.
 */
void tool_set_check(const struct upstream_file *file, const char *name, json_t *definition,
                    struct error_list *errors);

/* Sort the definitions of the loaded file into file->tool_sets and file->invalid_tool_sets. */
void tool_sets_parse(struct upstream_file *file);

/* Return the selections by upstream of the valid set with this name, or NULL if there is none or
 * name is NULL. The result is borrowed until the configuration is reloaded. */
json_t *tool_set_selections(const struct upstream_file *file, const char *name);

#endif
