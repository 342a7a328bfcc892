/* Passes the node's package registries to package managers, which do not see the node's environment
 * or, in a sandbox, its user's dotfiles. */
#ifndef UPSTREAM_CONFIG_REGISTRIES_H
#define UPSTREAM_CONFIG_REGISTRIES_H

#include "lib/base/status.h"

struct upstream_config;

/* If the command is a package manager, append to config->env the registry URLs in the
 * node's environment, and the registries and "cafile" in an npmrc that it cannot find. URLs lose
 * their user information, query and fragment. An entry that chooses a registry itself inherits none
 * for that language. Sets config->n_own_variables. Reads a file. Returns ST_OK, ST_NOMEM, or
 * ST_NOT_FOUND with a message in reason (UPSTREAM_REASON_MAX bytes) if the npmrc is not text. */
CHECKED enum status registries_inherit(struct upstream_config *config, char *reason);

#endif
