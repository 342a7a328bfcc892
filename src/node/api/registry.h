/* All functions that a node exposes: those of the core, and those that features register. */
#ifndef NODE_API_REGISTRY_H
#define NODE_API_REGISTRY_H

#include "node/api/api.h"

/* Add a static table that ends with a zero entry. Call it before any thread is started. */
void api_register(const struct api_entry *table);

/* Return the entry for module:function/arity, or NULL if there is none. Thread-safe. */
const struct api_entry *api_find(const char *module, const char *function, unsigned arity);

/* Return the entry at index i, or NULL if i is past the last one. */
const struct api_entry *api_entry_at(size_t i);

#endif
