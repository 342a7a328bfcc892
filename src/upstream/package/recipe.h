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

/* What one run of the package manager does. */
enum package_run {
	PACKAGE_RUN_INSTALL,
	PACKAGE_RUN_DOWNLOAD, /* with the host's credentials; it runs no code of a package */
	PACKAGE_RUN_OFFLINE,  /* installs what that has left in the cache */
};

/* Return whether the package can be downloaded without running its code. */
bool package_recipe_can_download(const struct package_recipe *recipe);

/* Return the command line of a run in the absolute path staging, as a new array of strings. Returns
 * NULL if a path is not UTF-8. */
json_t *package_recipe_arguments(const struct package_recipe *recipe, const struct upstream *up,
                                 enum package_run run, const char *staging);
/* Return its environment likewise, with the array `inherited` after the entry's own variables. It
 * has no per-user values, not even those of "discovery". */
json_t *package_recipe_environment(const struct upstream *up, enum package_run run,
                                   const json_t *inherited, const char *staging);
/* Add the files that it needs in staging to an array like registry_settings.files. */
void package_recipe_add_files(const struct package_recipe *recipe, json_t **files);

#endif
