/* Finds paths that an upstream uses but its "sandbox" setting does not grant, in order to explain a
 * denial. Paths are compared as text, so the results are advice; the launcher decides about access.
 */
#ifndef UPSTREAM_CONFIG_GRANTS_H
#define UPSTREAM_CONFIG_GRANTS_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

struct upstream_config;

/* Log a warning for each argument that names an existing path that the sandbox would deny. Accesses
 * the file system, so it must not run on an event loop. */
void grants_check_arguments(const struct upstream_config *config);

/* Likewise for what the arguments and variables name besides: addresses that the sandbox would
 * deny, Unix sockets and private files below /etc. Host names other than localhost are not
 * resolved. */
void grants_check_services(const struct upstream_config *config);

/* Return whether the NUL-terminated text from a sandboxed upstream reports that permission was
 * denied for a path that lacks a grant. If so, write a message that names the path and the setting
 * to ret, truncated to cap bytes. The keys of secret_files, which may be NULL, are paths that
 * cannot be granted. Performs no I/O. */
bool grants_explain_error(const struct upstream_config *config, const json_t *secret_files,
                          const char *text, char *ret, size_t cap);

#endif
