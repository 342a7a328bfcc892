/* Finds the executable and the version in what a package manager has installed. The package's own
 * scripts had write access, so the files are untrusted. Blocks on disk I/O. */
#ifndef UPSTREAM_PACKAGE_CONTENTS_H
#define UPSTREAM_PACKAGE_CONTENTS_H

#include "lib/base/json.h"

/* Subdirectories of an installation. */
#define PACKAGE_UV_TOOLS  "tools"
#define PACKAGE_NPM_CACHE "cache"

/* Describe the installation in the working directory. name and program are those of struct
 * package_command, so name is "" for uv. Returns a new object {"executable": RELATIVE_PATH,
 * "version": TEXT}, or NULL if there is no such executable. */
json_t *package_contents_describe(const char *name, const char *program);

#endif
