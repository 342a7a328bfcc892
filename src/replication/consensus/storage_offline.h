/* Offline access to a Raft log directory, while no node is using it: read an existing log, or
 * create one for a new cluster.
 *
 * Used to recover from quorum loss and to restore backups. A log is never modified in place: reads
 * use a copy, and writes create a new directory. Stored entries are applied even if they may never
 * have been committed, because this node may have acknowledged them and the members that knew the
 * outcome are lost. */
#ifndef REPLICATION_CONSENSUS_STORAGE_OFFLINE_H
#define REPLICATION_CONSENSUS_STORAGE_OFFLINE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "replication/cluster/limits.h"

struct store;

enum { OFFLINE_ERRMSG_MAX = 1600 }; /* error buffer size; fits a path and one sentence */

/* A member of the Raft configuration found by offline_log_read(). */
struct offline_member {
	uint64_t id; /* Raft server ID */
	char name[NODE_NAME_MAX];
	bool voter;
};

/* Summary of a Raft log directory, returned by offline_log_read(). */
struct offline_log_info {
	uint64_t term;           /* latest persisted term */
	uint64_t snapshot_index; /* last index in the snapshot (committed); 0 if none */
	uint64_t last_index;     /* index of the last log entry */
	uint64_t last_term;      /* its term */
	uint64_t n_commands;     /* commands in the entries after the snapshot */
	size_t n_members;        /* members in the latest configuration */
	struct offline_member members[MEMBERS_MAX];
};

/* Load the snapshot and apply all entries of the Raft log in dir to the empty store s, and
 * summarize the log in *ret. Works on a temporary copy next to dir.
 *
 * Returns ST_NOT_FOUND if there is no log, or ST_CORRUPT with the file, offset and failed check in
 * errmsg. */
CHECKED enum status offline_log_read(const char *dir, struct store *s, struct offline_log_info *ret,
                                     char errmsg[OFFLINE_ERRMSG_MAX]);

/* Initial state of the single-voter Raft log that offline_log_create() writes. */
struct offline_log_params {
	uint64_t raft_id; /* Raft server ID of the only voter */
	const char *name; /* node name of that voter */
	uint64_t term;    /* initial term */
	uint64_t index;   /* index of the first configuration; must exceed store_index() */
};

/* Create dir and write a new Raft log to it, with a snapshot of store s and a single-voter
 * configuration. The log is durable once ST_OK is returned. On failure, errmsg gives the reason,
 * and the caller must remove the incomplete directory with log_copy_remove(). */
CHECKED enum status offline_log_create(const char *dir, struct store *s,
                                       const struct offline_log_params *params,
                                       char errmsg[OFFLINE_ERRMSG_MAX]);

#endif
