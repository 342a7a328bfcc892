/* Recognizes credential files that a sandboxed process may have replaced, for example with a link
 * to one of the node's secrets. */
#ifndef UPSTREAM_AUTH_WRITE_PATHS_H
#define UPSTREAM_AUTH_WRITE_PATHS_H

#include "lib/base/json.h"

/* Check that path, with all of its symbolic links, stays outside the paths that sandboxes have been
 * allowed to write. record is the file in which the launcher lists those, or NULL if there is none.
 * granted is an array of the paths in force, which another node may write on shared storage.
 * Returns NULL, or a static description of why the file must not be reloaded. Waits for the file
 * system as lib/os/path_io.h describes. */
const char *write_paths_check(const char *record, const json_t *granted, const char *path);

#endif
