/* What an upstream's entry asks to install, and the package manager's command for it. Performs no
 * I/O. */
#ifndef UPSTREAM_PACKAGE_RECIPE_H
#define UPSTREAM_PACKAGE_RECIPE_H

#include "lib/base/json.h"
#include "upstream/package/command.h"

struct upstream;

enum { PACKAGE_ID_SIZE = 2 * 16 + 2 /* "OWNER-RECIPE" (store.h) and the NUL */ };

/* It borrows from the upstream's settings, and so is valid until they change. */
struct package_recipe {
	struct package_command command;
	char id[PACKAGE_ID_SIZE]; /* changes with the package and the package manager's settings */
};

struct upstream_config;

/* Return whether a node installs the entry's package in advance, and if so its command line in
 * *ret. is_local is true under `erlmcp serve` and `erlmcp stdio`. */
bool package_recipe_applies(const struct upstream_config *config, bool is_local,
                            struct package_command *ret);

/* Fill in *ret. Returns false if the upstream's command has to run as it is written. */
bool package_recipe_read(const struct upstream *up, struct package_recipe *ret);

/* Return the command line that installs into the absolute path staging, as a new array of strings.
 * Returns NULL if a path is not UTF-8. */
json_t *package_recipe_arguments(const struct package_recipe *recipe, const struct upstream *up,
                                 const char *staging);
/* Return its environment likewise. It has no per-user values, not even those of "discovery". */
json_t *package_recipe_environment(const struct upstream *up, const char *staging);

#endif
