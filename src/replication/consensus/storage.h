/* Raft storage: libraft's libuv disk backend with networking and automatic recovery disabled. */
#ifndef REPLICATION_CONSENSUS_STORAGE_H
#define REPLICATION_CONSENSUS_STORAGE_H

#include <stdint.h>

#include "lib/base/status.h"

struct chunk_disk;
struct raft_io;
struct uv_loop_s;
struct storage;

/* Open Raft storage in dir, which must exist. Release it with storage_close(). On failure, returns
 * ST_IO or ST_NOMEM and sets *errmsg to a string that the caller must not free. */
CHECKED enum status storage_open(struct uv_loop_s *loop, const char *dir, struct storage **ret,
                                 const char **errmsg);

/* Set the callback for write failures that libraft would otherwise retry forever. It runs on the
 * event loop thread, for the first failure. The disk contents are then unknown, and the process
 * must exit.
 *
 * It also runs for any failure while the backend is closing, and must then not return: libraft
 * would store the failed write in a timer that it is closing, and crash or never finish. */
void storage_on_failure(struct storage *s, void (*failed_cb)(void *arg, const char *errmsg),
                        void *arg);

/* Set the callback invoked when a log write becomes durable. It receives the write latency in
 * microseconds and runs on the event loop thread. */
void storage_on_written(struct storage *s, void (*written_cb)(void *arg, int64_t us), void *arg);

/* Return the number of Raft log writes completed since storage_open(). *ret_busy is set to whether
 * a write is in flight. */
uint64_t storage_write_count(const struct storage *s, bool *ret_busy);

/* Return the duration in microseconds of the slowest write of the log, term or vote since the
 * previous call. */
int64_t storage_take_slowest_us(struct storage *s);

/* Return how much of the last span_us microseconds the event loop spent on the latest series of
 * writes of the term and vote, which are synchronous. */
int64_t storage_blocked_us(const struct storage *s, int64_t span_us);

/* Return the raft_io disk backend to pass to consensus_new(). It is owned by s. */
struct raft_io *storage_io(struct storage *s);

/* Return the snapshot chunk storage, which keeps its files in the "state" subdirectory. It is owned
 * by s. */
struct chunk_disk *storage_chunks(struct storage *s);

/* Enable or disable deferred log writes. When enabled, appends are queued until storage_submit(),
 * so that messages to peers can be sent before the local write starts. Disabling submits any queued
 * appends. */
void storage_defer_writes(struct storage *s, bool defer);

/* Start writing the queued Raft log appends to disk, unless a write is already in flight. */
void storage_submit(struct storage *s);

/* Close and free the storage. Call only after consensus_close() has completed. s may be NULL. */
void storage_close(struct storage *s);

#endif
