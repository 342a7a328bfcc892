/* Gives package managers the host's settings. They do not see the node's environment or, in a
 * sandbox, its user's dotfiles.
 *
 * A process gets the node's variables for npm, uv and pip, and copies of the user's and the global
 * files of npm and uv. It resolves them itself. Whatever can run code of a package gets them
 * without credentials (registry_settings.h), and cannot read the originals that have some. */
#ifndef UPSTREAM_CONFIG_REGISTRIES_H
#define UPSTREAM_CONFIG_REGISTRIES_H

#include "lib/base/status.h"
#include "upstream/config/registry_settings.h"

/* Where the copies are, relative to the home. */
#define REGISTRIES_COPIES ".cache/erlmcp"

/* Whose settings to read. */
enum registry_scope {
	REGISTRIES_PUBLIC, /* the files of all, without credentials */
	REGISTRIES_OF_NPM, /* its files and variables, with credentials */
	REGISTRIES_OF_UV,  /* likewise */
};

/* If the command is a package manager, append the node's variables for it to config->env, without
 * credentials. An entry that chooses a registry itself inherits none for that language. Sets
 * config->n_own_variables. Returns ST_OK, or ST_LIMIT with a message in reason
 * (UPSTREAM_REASON_MAX bytes) if they do not fit. */
CHECKED enum status registries_inherit(struct upstream_config *config, char *reason);

/* Read the host's settings for a sandboxed process into *ret, which the caller always closes. It
 * stays empty unless the command is a package manager. Returns false, with a message in error (cap
 * bytes), if a file exists but cannot be used: going on might install from the public registry. */
CHECKED bool registries_read(const struct upstream_config *config, enum registry_scope scope,
                             struct registry_settings *ret, char *error, size_t cap);

#endif
