/* File-based snapshot chunk storage. Each version of a chunk is one file in a dedicated directory,
 * written under a temporary name and renamed once it is durable. Blocking I/O runs in libuv's
 * thread pool.
 *
 * Syncing a file commits the file system's journal and flushes the disk's cache, which delays the
 * Raft log, and a snapshot has up to a thousand files. Staged chunks therefore keep their temporary
 * names until a single syncfs() has made all of them durable. */
#ifndef REPLICATION_CONSENSUS_STORAGE_CHUNKS_H
#define REPLICATION_CONSENSUS_STORAGE_CHUNKS_H

#include "replication/consensus/chunk_disk.h"

struct uv_loop_s;
struct chunk_files;

/* Open the snapshot chunk directory, creating it if needed, and index its files. On failure,
 * returns ST_IO or ST_NOMEM and sets *errmsg to a string that is valid until this thread's next
 * call. */
CHECKED enum status chunk_files_open(struct uv_loop_s *loop, const char *dir,
                                     struct chunk_files **ret, const char **errmsg);

/* Return the chunk storage interface implemented by f. It is valid until chunk_files_close(). */
struct chunk_disk *chunk_files_disk(struct chunk_files *f);

/* Close the chunk storage. No further callbacks are invoked, and f is freed when its last
 * background job finishes. f may be NULL. */
void chunk_files_close(struct chunk_files *f);

#endif
