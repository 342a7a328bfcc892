/* Offline recovery: inspect or archive a stopped node's data, or bootstrap a new cluster from it.
 *
 * Existing data is never deleted or modified in place. It is archived by renaming it to
 * raft.aside-STAMP and identity.aside-STAMP in the same directory. The new log and identity are
 * staged in rescue.new and read back for verification. Renaming that directory to
 * rescue.ready-STAMP is the commit point. Until then the old data is untouched; afterwards, the
 * remaining steps are completed by the same command, a rerun of it, or the next node startup. A
 * crash therefore leaves either the old data or the new, never a mixture.
 *
 * The caller must hold the data directory's lock (lib/os/lockfile.h) to change the directory.
 *
 * Recovery and restore create a new cluster ID, so that old members cannot take part if they
 * return. It keeps the upper half of its parent's ID, by which any node tells a diverged cluster
 * from an unrelated one. The identity also records the parent and the last inherited index.
 *
 * All stored entries are kept. Followers learn of commits later than clients do, so dropping
 * entries that look uncommitted could lose acknowledged writes.
 *
 * A restore is a command, and never a setting, so that no restart can repeat it. Diverged clusters
 * are never merged: an operator discards one. */
#ifndef NODE_OFFLINE_RECOVERY_H
#define NODE_OFFLINE_RECOVERY_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "replication/cluster/identity.h"
#include "replication/consensus/storage_offline.h"

struct store;

/* Buffer size for the name of an archived Raft log directory (raft.aside-STAMP). */
enum { ARCHIVE_NAME_MAX = 48 };

/* Complete an offline recovery that a crash interrupted: finish archiving the old Raft log and
 * identity, and install their replacements if those were completely written. ret_archive receives
 * the name of the archived log directory, or "" if there was no log. Returns ST_NOT_FOUND if
 * nothing is pending, or ST_IO with a message in errmsg. */
CHECKED enum status recovery_finish(const char *data_dir, char ret_archive[ARCHIVE_NAME_MAX],
                                    char errmsg[OFFLINE_ERRMSG_MAX]);
/* Return true if data_dir holds a replacement Raft log and identity that offline recovery has
 * completely written, but that recovery_finish() has yet to move into place. */
bool recovery_is_pending(const char *data_dir);

/* Archive the Raft log and the identity file by renaming them to NAME.aside-STAMP. ret_name
 * receives the log directory's new name, relative to data_dir. Returns ST_IO on failure. */
CHECKED enum status recovery_archive_data(const char *data_dir, char ret_name[ARCHIVE_NAME_MAX]);

/* Durably write the lost-disk marker file, containing reason. The marker records that this node
 * once had data, which is now archived, so it must not bootstrap a cluster. It stays until the node
 * is a member again. Returns ST_OK, or a file error such as ST_NO_SPACE or ST_IO. */
CHECKED enum status recovery_mark_disk_lost(const char *data_dir, const char *reason);

/* Return true if data_dir contains the lost-disk marker, which forbids bootstrapping a cluster. */
bool recovery_is_disk_lost(const char *data_dir);

/* Remove the lost-disk marker from data_dir once the node is a member again. Ignores errors. */
void recovery_clear_disk_lost(const char *data_dir);

/* The identity and Raft log summary read from a stopped node's data directory. */
struct recovery_info {
	struct identity identity;
	struct offline_log_info log;
	char name[NODE_NAME_MAX]; /* node name in the Raft configuration, or "" if absent */
};

/* Read a stopped node's identity and Raft log into *ret, applying every entry to the empty store s.
 * Returns ST_NOT_FOUND if the node belongs to no cluster. On failure, errmsg names the file and the
 * problem. */
CHECKED enum status recovery_inspect(const char *data_dir, struct store *s,
                                     struct recovery_info *ret, char errmsg[OFFLINE_ERRMSG_MAX]);

/* Parameters for bootstrapping a new single-member cluster from a recovered store. */
struct recovery_plan {
	const char *name;        /* node name of the only member */
	uint32_t promise_max_ms; /* longest lease promise it will ever allow */
	uint64_t term;           /* first term of the new log */
	uint64_t index;          /* first log index, after all commands in the store */
	uint64_t parent_id;      /* ID of the cluster that the store came from */
	uint64_t parent_index;   /* last log index inherited from that cluster */
	enum cluster_origin origin;
};

/* Bootstrap a new single-member cluster from store s: write and verify a new log, archive the
 * existing data, and install the new log. The node's next startup runs the new cluster.
 *
 * *ret receives the new identity, and ret_archive the name of the archived log directory, or "" if
 * there was none. On failure, errmsg describes the error. No earlier recovery may be pending. */
CHECKED enum status recovery_bootstrap(const char *data_dir, struct store *s,
                                       const struct recovery_plan *plan, struct identity *ret,
                                       char ret_archive[ARCHIVE_NAME_MAX],
                                       char errmsg[OFFLINE_ERRMSG_MAX]);

#endif
