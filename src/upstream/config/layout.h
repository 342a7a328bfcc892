/* The top level of the configuration file, where each MCP client has its own place for the entries.
 */
#ifndef UPSTREAM_CONFIG_LAYOUT_H
#define UPSTREAM_CONFIG_LAYOUT_H

#include "lib/base/json.h"
#include "lib/base/status.h"
#include "upstream/core/ops.h"
#include "upstream/core/options.h"

/* Return the object that holds the server entries of a configuration file, or NULL. */
json_t *upstream_config_entries(const json_t *file);

/* Check the file that was loaded from path outside its entries. Returns ST_OK, or ST_INVALID with a
 * message in reason. */
CHECKED enum status upstream_config_check_top_level(const char *path, json_t *file,
                                                    char reason[UPSTREAM_REASON_MAX]);
/* Log each key outside the entries that has no effect. Calls only ops->log. */
void upstream_config_log_ignored(json_t *file, const struct upstream_set_ops *ops);

#endif
