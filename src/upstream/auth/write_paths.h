/* Recognizes credential files that a sandboxed process may have replaced, for example with a link
 * to one of the node's secrets. */
#ifndef UPSTREAM_AUTH_WRITE_PATHS_H
#define UPSTREAM_AUTH_WRITE_PATHS_H

/* Check that path, with all of its symbolic links, stays outside the paths that sandboxes have been
 * allowed to write. record is the file in which the launcher lists those, or NULL if there is none.
 * Returns NULL, or a static description of why the file must not be reloaded. Waits for the file
 * system as lib/os/path_io.h describes. */
const char *write_paths_check(const char *record, const char *path);

#endif
