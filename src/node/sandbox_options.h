/* Derives the node-wide part of the upstream sandbox from the settings. */
#ifndef NODE_SANDBOX_OPTIONS_H
#define NODE_SANDBOX_OPTIONS_H

#include "config/config.h"
#include "upstream/upstream.h"

/* Return whether upstreams without a "sandbox" key are sandboxed. */
bool sandbox_is_default(const struct node_config *config);

/* Fill in *ret, which borrows from config, and probe the kernel. The caller owns
 * ret->protected_paths. */
void sandbox_options_init(const struct node_config *config, struct upstream_sandbox_options *ret);

#endif
