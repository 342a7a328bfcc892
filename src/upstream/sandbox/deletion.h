/* Deletion of directory trees that a hostile process has made, and may still be changing. */
#ifndef UPSTREAM_SANDBOX_DELETION_H
#define UPSTREAM_SANDBOX_DELETION_H

/* Delete as much as possible below path, whatever its depth and permissions, without following
 * symbolic links or entering other file systems. The parents of path must be trusted. Returns the
 * first errno value, or 0 on success or if path is not a directory. */
int deletion_empty_directory(const char *path);

#endif
