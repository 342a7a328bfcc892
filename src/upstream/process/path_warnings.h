/* Warnings about the paths that a proposed servers file has, and the one in service does not. They
 * judge by this host, whose files they access through lib/os/path_io.h. HTTP thread only. */
#ifndef UPSTREAM_PROCESS_PATH_WARNINGS_H
#define UPSTREAM_PROCESS_PATH_WARNINGS_H

#include <stdbool.h>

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
