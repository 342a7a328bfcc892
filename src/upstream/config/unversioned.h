/* Removes versions from the command line of a package or container. Performs no I/O. */
#ifndef UPSTREAM_CONFIG_UNVERSIONED_H
#define UPSTREAM_CONFIG_UNVERSIONED_H

#include "lib/base/json.h"

/* Remove the registry versions of packages, or the tag and digest of an image, from words, an array
 * with a command and its arguments. People's secrets are bound to the result, so anything in doubt
 * is kept: aliases, URLs, paths, and all that follows an option that may or may not have a value.
 */
void command_remove_versions(json_t *words);

#endif
