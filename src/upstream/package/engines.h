/* Compares the host's Node.js with what the packages of an installation ask for in "engines". npm
 * only warns about that, and the server then fails with a syntax error or a missing function. */
#ifndef UPSTREAM_PACKAGE_ENGINES_H
#define UPSTREAM_PACKAGE_ENGINES_H

#include "lib/base/json.h"

/* Return whether a version, such as "v18.20.4", is older than all that an npm range admits. Returns
 * false if either is invalid. */
bool package_engines_is_too_old(const char *version, const char *range);

/* Check the installation in the working directory (store.h), given its executable. Returns a new
 * printable string that names a package, its range and the version of `node` in PATH if that is too
 * old, and otherwise NULL. Blocks. */
json_t *package_engines_check(const char *executable);

#endif
