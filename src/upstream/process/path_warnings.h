/* Warnings about the paths that a proposed servers file has, and the one in service does not. They
 * judge by this host, whose files they access through lib/os/path_io.h. HTTP thread only.
 *
 * The warning about a new write path on a local disk needs another member with an address of
 * another host or container. It examines only this node, and takes network, cluster and FUSE
 * file systems to be shared. It cannot tell that containers share a local volume. Sockets,
 * devices, paths in /dev and /run, and /tmp and /var/tmp themselves get no warning.
 *
 * The warning about a new secret estimates the paths of running servers from the entries in
 * force and this node's files. apply --force and edits of a followed file give neither warning. */
#ifndef UPSTREAM_PROCESS_PATH_WARNINGS_H
#define UPSTREAM_PROCESS_PATH_WARNINGS_H

struct upstream_file;
struct upstream_set;

/* Log a warning to the set of the parsed file proposed for each new secret file in a path that a
 * sandbox of served may have been granted. A sandbox cannot be narrowed once it runs. */
void path_warnings_check_secrets(const struct upstream_set *served,
                                 const struct upstream_file *proposed);

/* Likewise for each new "write" path on a local disk, if a member is on another host. With
 * check_all, every path counts as new. */
void path_warnings_check_storage(const struct upstream_set *served,
                                 const struct upstream_file *proposed, bool check_all);

#endif
