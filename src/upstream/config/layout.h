/* The top level of the configuration file, where each MCP client has its own place for the entries.
 */
#ifndef UPSTREAM_CONFIG_LAYOUT_H
#define UPSTREAM_CONFIG_LAYOUT_H

#include "lib/base/error_list.h"
#include "lib/base/json.h"

/* Return the object that holds the server entries of a configuration file, or NULL. */
json_t *upstream_config_entries(const json_t *file);

/* Add the errors or warnings in found, whose paths start at the named entry of file, to a list
 * about the whole file. label is as for error_add_copy(). Afterward, found can only be cleared. */
void upstream_config_add_for_entry(struct error_list *list, const json_t *file, const char *name,
                                   const char *label, struct error_list *found);

/* Add the errors of a file that are outside its entries. */
void upstream_config_check_top_level(json_t *file, struct error_list *errors);
/* Add a warning for each key outside the entries that has no effect. */
void upstream_config_find_ignored(json_t *file, struct error_list *ignored);

#endif
