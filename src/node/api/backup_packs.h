/* Reads a node's packs (upstream/sandbox/pack_file.h) for a backup. erlmcp_backup:list_packs/1 and
 * read_pack/2 offer the same to a caller on another host.
 *
 * Both functions block on disk I/O, and may be called on any thread. */
#ifndef NODE_API_BACKUP_PACKS_H
#define NODE_API_BACKUP_PACKS_H

#include <stdint.h>

#include "lib/base/buf.h"

/* Append a JSON object to ret, for the upstream_home_dir homes. Its "packs" maps names to sizes in
 * bytes, in order. It has the next ones that sort after `after`, and is empty only at the end. If
 * the directory cannot be read, the object has the cause in "error" instead. */
void backup_packs_list(const char *homes, const char *after, struct buf *ret);

/* Append the next part of the pack with a valid name to ret, or nothing at its end. Returns 0 or an
 * errno value. */
CHECKED int backup_packs_read(const char *homes, const char *name, int64_t offset, struct buf *ret);

#endif
