/* How a directory of backups holds users' files.
 *
 *   TIME-CLUSTER_ID.backup
 *   CLUSTER_ID.packs/NAME.pack                      a pack (upstream/sandbox/pack_file.h)
 *   CLUSTER_ID.packs/TIME-CLUSTER_ID.backup.NODE.list
 *
 * A list names the packs that one node had at one backup, so a pack is stored once however many
 * backups need it. Its first line is "TIME_MS NODE BACKUP", with the backup's Unix time and file
 * name, and each further line is the name of a pack. Those may be missing, for lack of room.
 *
 * Files of the same name have the same contents, so the directories of several hosts can be merged.
 */
#ifndef CMD_ADMIN_PACK_LISTS_H
#define CMD_ADMIN_PACK_LISTS_H

#include <stdint.h>

#include "lib/base/json.h"

/* Return the path of a cluster's packs in a directory of backups, or that path itself if it already
 * names them. The caller frees it. */
char *pack_lists_directory(const char *backups, uint64_t cluster_id);

/* Append the lists in such a directory, which need not exist, to an array. Each is an object with
 * its "path", "time_ms", "node" and "backup"; the last three are missing if it is malformed.
 * Returns 0, or an errno value if some could not be read. */
CHECKED int pack_lists_find(const char *directory, json_t *ret);

/* Set the name of each pack in a list as a key of ret, with the list's "time_ms" as its value,
 * unless it has a later one. Returns 0 or an errno value. */
CHECKED int pack_list_read(const json_t *list, json_t *ret);

/* Durably write the list with this "time_ms", "node" and "backup". The keys of packs are its names.
 * Returns 0 or an errno value. */
CHECKED int pack_list_write(const char *directory, const json_t *list, json_t *packs);

/* Return a new object that has, under the name of each node, its list that is nearest in time. */
json_t *pack_lists_nearest(const json_t *lists, int64_t time_ms);

#endif
