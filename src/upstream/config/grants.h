/* Finds paths that an upstream uses but its "sandbox" setting does not grant, in order to explain a
 * denial. Paths are compared as text, so the results are advice; the launcher decides about access.
 */
#ifndef UPSTREAM_CONFIG_GRANTS_H
#define UPSTREAM_CONFIG_GRANTS_H

#include <stddef.h>

#include "lib/base/json.h"

struct upstream_config;

/* Log a warning for each argument that names an existing path that the sandbox would deny, for such
 * a "cwd", and for the result of grants_find_shared_scratch(). Accesses the file system, so it must
 * not run on an event loop. */
void grants_check_arguments(const struct upstream_config *config);

/* Likewise for what the arguments and variables name besides: addresses that the sandbox would
 * deny, Unix sockets and private files below /etc. Host names other than localhost are not
 * resolved. */
void grants_check_services(const struct upstream_config *config);

/* Return whether path is in "read" or "write", or is a directory above one of those. No I/O. */
bool grants_overlap(const struct upstream_config *config, const char *path);
/* Return whether the command is a container engine. Its arguments refer to the container's own
 * network and files, or to those of the engine. */
bool grants_runs_container(const struct upstream_config *config);

/* Add the paths that config may write to the object writers, as {PATH: UPSTREAM}. */
void grants_index_writers(const struct upstream_config *config, json_t *writers);
/* Warn if the users of one of these writers, which may be config itself, could redirect the working
 * directory or the program of config, so that the sandbox does not follow them. */
void grants_check_replaceable(const struct upstream_config *config, const json_t *writers);

/* Return a new, printable string that names the paths in "read" and "write" that cannot take effect
 * on this host, and those in the command line that systemd hides. It gives the reasons, and redacts
 * secrets. Returns NULL if there are none. Accesses the file system through lib/os/path_io.h. */
json_t *grants_describe_unusable(const struct upstream_config *config);

/* Return a new array of the paths in "read" and "write" that do not exist, except for those that a
 * process could use through another grant once they do. Accesses the file system likewise. */
json_t *grants_find_absent(const struct upstream_config *config);

/* Return a granted directory, such as /dev/shm, in which programs put files that they take to be
 * private, or NULL. The string is static. Performs no I/O. */
const char *grants_find_shared_scratch(const struct upstream_config *config);

/* Return where the NUL-terminated text says that permission was denied, or NULL. */
const char *grants_find_denial(const char *text);

/* Return whether the NUL-terminated text from a sandboxed upstream reports that permission was
 * denied for a path that lacks a grant. If so, write what was denied and the setting that allows it
 * to ret, truncated to cap bytes. The keys of secret_files, which may be NULL, are paths that
 * cannot be granted. is_installed is whether the upstream runs from a shared installation. Performs
 * no I/O. */
bool grants_explain_error(const struct upstream_config *config, const json_t *secret_files,
                          bool is_installed, const char *text, char *ret, size_t cap);

#endif
