/* File I/O for the commit checkpoint, which records a log index known to be committed. */
#ifndef REPLICATION_CONSENSUS_STORAGE_CHECKPOINT_H
#define REPLICATION_CONSENSUS_STORAGE_CHECKPOINT_H

#include "replication/consensus/chunk_disk.h"

struct uv_loop_s;

/* Atomically replace the commit checkpoint file, which records a Raft log index known to be
 * committed, in a worker thread; a power loss leaves either the old or the new version. Copies path
 * and checkpoint. done_cb runs on the event loop whether or not the write succeeded. Returns
 * ST_NOMEM, without calling done_cb, if the write cannot be started. */
CHECKED enum status storage_checkpoint_write(struct uv_loop_s *loop, const char *path,
                                             const struct commit_checkpoint *checkpoint,
                                             void (*done_cb)(void *arg), void *arg);

/* Read the commit checkpoint file, which records a Raft log index known to be committed. Blocks, so
 * use it only at startup. Returns ST_NOT_FOUND if it is missing or invalid. */
CHECKED enum status storage_checkpoint_read(const char *path, struct commit_checkpoint *ret);

#endif
