/* Decides whose home "~/" and ${HOME} mean in the arguments and variables of a sandboxed entry.
 *
 * They mean the instance's own, whose path only the launcher knows, and are therefore expanded to
 * SANDBOX_OWN_HOME. The exception is a path that the entry makes usable on the node:
 *
 * - one in "read" or "write", or a directory above those;
 * - an existing one that the launcher grants anyway: a file that is a whole argument, or a path in
 *   the server's project or working directory. Unless it is a program, this draws a warning;
 * - those in variables that the sandbox grants, such as PATH, and those for a container engine. */
#ifndef UPSTREAM_CONFIG_HOME_PATHS_H
#define UPSTREAM_CONFIG_HOME_PATHS_H

struct upstream_config;

/* Replace SANDBOX_OWN_HOME with the node's home in those paths, and warn about any other that
 * exists there. Call after the whole entry has been read. Accesses the file system through
 * lib/os/path_io.h. */
void home_paths_resolve(struct upstream_config *config);

#endif
