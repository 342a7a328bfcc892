/* Gives an instance the files that its package's install scripts left in their HOME, such as a
 * downloaded browser. Part of the launcher (internal.h).
 *
 * The files stay in the read-only installation. The instance's home gets directories of its own for
 * the upper levels, so that the server can add files there, copies of small data files, which it
 * may rewrite, and symbolic links for the rest. What the user has created or changed is never
 * replaced.
 */
#ifndef UPSTREAM_SANDBOX_PACKAGE_HOME_H
#define UPSTREAM_SANDBOX_PACKAGE_HOME_H

#include <sys/stat.h>

/* A link in the home to the tree that it shows. It is created last. */
#define PACKAGE_HOME_LINK ".erlmcp-package"

/* Return whether a file or link is from a package, and has not been changed. path is relative to
 * the directory, and st is from lstat(2). */
bool package_home_is_from_package(int directory_fd, const char *path, const struct stat *st);

/* Make the directory home show the SANDBOX_PACKAGE_HOME of the directory package, and remove what
 * it has from any other installation. package is NULL if the command has none. Failures leave files
 * missing. Call only inside the sandbox, because both trees are untrusted. */
void package_home_update(const char *home, const char *package);

/* Give the directory home a file that, like a package's, is not the user's. item is PATH=TEXT, and
 * without TEXT the file is removed. One that the user has written stays. Returns false, with errno
 * set, on failure. Call only inside the sandbox. */
bool package_home_put_file(const char *home, const char *item);

#endif
