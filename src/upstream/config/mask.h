/* Removal of credentials from an entry, so that nodes can compare their configurations.
 *
 * This removes less than secret_mask.h, which would hide that two nodes have different values for
 * a variable such as API_URL. The result is never shown. Nodes exchange its digest, so a change to
 * these rules raises a false alarm during a rolling upgrade. */
#ifndef UPSTREAM_CONFIG_MASK_H
#define UPSTREAM_CONFIG_MASK_H

#include "lib/base/json.h"

/* Return a copy of the entry without the values that look like secrets. */
json_t *upstream_mask_entry(json_t *entry);

#endif
