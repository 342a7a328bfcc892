/* Removal of credentials from an entry, so that nodes can compare their configurations. */
#ifndef UPSTREAM_CONFIG_MASK_H
#define UPSTREAM_CONFIG_MASK_H

#include <jansson.h>

/* Return a copy of the entry without the values that look like secrets, or NULL if out of memory.
 */
json_t *upstream_mask_entry(json_t *entry);

#endif
