/* Finds the executable and the version in what a package manager has installed. The package's own
 * scripts had write access, so the files are untrusted. Blocks on disk I/O. */
#ifndef UPSTREAM_PACKAGE_CONTENTS_H
#define UPSTREAM_PACKAGE_CONTENTS_H

#include "lib/base/json.h"

/* Subdirectories of an installation. */
#define PACKAGE_UV_TOOLS  "tools"
#define PACKAGE_CACHE     "cache"
#define PACKAGE_NPX_TREES PACKAGE_CACHE "/_npx"
#define PACKAGE_UV_CACHE  PACKAGE_CACHE "/uv"

/* Describe the installation in the working directory. name and program are those of struct
 * package_command, so name is "" for uv. Returns a new object {"executable": RELATIVE_PATH,
 * "version": TEXT}, or NULL if there is no such executable. */
json_t *package_contents_describe(const char *name, const char *program);

/* Return the JSON file at a path below the working directory, or NULL if it is invalid or a
 * symbolic link leads to it. */
json_t *package_contents_load(const char *relative);

#endif
