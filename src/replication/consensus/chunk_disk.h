/* Storage interface for snapshot chunks: files in production, memory in the simulator.
 *
 * A chunk version is named by its number, the log index of its last change and its checksum. Equal
 * names imply equal contents on every member, so an existing chunk is never written or transferred
 * again. Chunks are immutable; prune() removes those that no snapshot needs.
 *
 * All calls must come from one thread. Completion callbacks never run from within the call. */
#ifndef REPLICATION_CONSENSUS_CHUNK_DISK_H
#define REPLICATION_CONSENSUS_CHUNK_DISK_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"

/* Identifies one version of a snapshot chunk. Equal names imply equal contents on all members. */
struct chunk_name {
	unsigned chunk;          /* chunk number; see replication/store/snapshot.h */
	uint64_t modified_index; /* log index of the chunk's last change */
	uint64_t checksum;       /* checksum of the contents */
};

enum { TERM_HISTORY_MAX = 32 };

/* The earliest committed entry of a term that this node has seen. */
struct term_start {
	uint64_t index;
	uint64_t term;
};

/* Where the latest terms of the committed log begin, which a snapshot does not record. */
struct term_history {
	struct term_start starts[TERM_HISTORY_MAX]; /* newest first; unused ones are zero */
};

/* Identifies a log entry that is known to be committed and is stored locally. After a restart, the
 * node applies the log up to this entry without waiting for a leader. */
struct commit_checkpoint {
	uint64_t member_id; /* Raft ID of the writer; valid only for that member's log */
	uint64_t index;     /* all entries up to this index are committed */
	uint64_t term;      /* term of the entry at index */
	struct term_history terms;
};

/* Completion callbacks for asynchronous chunk_disk operations. tag is the value passed to the
 * operation. */
struct chunk_disk_ops {
	void *arg;
	/* Called when store() or stage() completes; ownership of bytes returns to the listener.
	 * After ST_NO_SPACE, retry later. After ST_IO, the on-disk state is unknown. */
	void (*on_stored)(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len);
	/* Called when sync() completes. On success, all previously stored chunks and their names
	 * are durable. */
	void (*on_synced)(void *arg, uint64_t tag, enum status st);
	/* Called when read() completes. The listener takes ownership of the bytes, which come from
	 * malloc() or are NULL. The status is ST_NOT_FOUND if the chunk is missing or shorter than
	 * requested; other errors are ST_NOMEM, ST_NO_FILES and ST_IO. */
	void (*on_read)(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len);
};

/* Storage backend for snapshot chunks and the commit checkpoint (a record of a Raft log index known
 * to be committed). Not thread-safe. */
struct chunk_disk {
	/* Set the completion callbacks. If ops is NULL, callbacks stop and the backend frees the
	 * buffers of pending operations. */
	void (*set_listener)(struct chunk_disk *d, const struct chunk_disk_ops *ops);
	/* Return true if this chunk version is stored. */
	bool (*has)(struct chunk_disk *d, const struct chunk_name *name);
	/* Start writing a chunk. bytes must come from malloc() and is borrowed until on_stored().
	 * On ST_NOMEM, the write has not started and the caller keeps the buffer. */
	enum status (*store)(struct chunk_disk *d, const struct chunk_name *name, uint8_t *bytes,
	                     size_t len, uint64_t tag);
	/* Start making all stored chunks durable. Completes with on_synced(). */
	enum status (*sync)(struct chunk_disk *d, uint64_t tag);
	/* Like store(), for many chunks that are of no use until all are written. The chunk may be
	 * absent until publish() has succeeded, and prune() must not be called in between. */
	enum status (*stage)(struct chunk_disk *d, const struct chunk_name *name, uint8_t *bytes,
	                     size_t len, uint64_t tag);
	/* Like sync(), and include the staged chunks. No stage() may be in flight, or begin before
	 * on_synced(). After ST_NO_SPACE there, call it again later. */
	enum status (*publish)(struct chunk_disk *d, uint64_t tag);
	/* Start reading len bytes at offset, or the rest of the chunk if len is SIZE_MAX. */
	enum status (*read)(struct chunk_disk *d, const struct chunk_name *name, uint64_t offset,
	                    size_t len, uint64_t tag);
	/* Read an entire chunk synchronously and append it to b. For use during startup only. */
	enum status (*load)(struct chunk_disk *d, const struct chunk_name *name, struct buf *b);
	/* Replace the commit checkpoint asynchronously. There is no callback, because the
	 * checkpoint is a hint and an older one remains valid. Returns false if the caller should
	 * retry later. */
	bool (*save_checkpoint)(struct chunk_disk *d, const struct commit_checkpoint *checkpoint);
	/* Read the commit checkpoint at startup. Returns ST_NOT_FOUND if it is missing or
	 * corrupt. */
	enum status (*load_checkpoint)(struct chunk_disk *d, struct commit_checkpoint *ret);
	/* Remove every chunk version for which keep_cb returns false. */
	void (*prune)(struct chunk_disk *d,
	              bool (*keep_cb)(void *arg, const struct chunk_name *name), void *arg);
};

/* Buffer size for a formatted chunk name. */
enum { CHUNK_NAME_MAX = 48 };

/* Format a snapshot chunk's file name from its number, the log index of its last change and its
 * checksum, for example "chunk-0007-0000000000001234-89abcdef01234567". */
void chunk_name_format(const struct chunk_name *name, char ret[CHUNK_NAME_MAX]);
/* Parse a snapshot chunk's file name. Returns ST_MALFORMED unless text is exactly what
 * chunk_name_format() produces. */
CHECKED enum status chunk_name_parse(const char *text, struct chunk_name *ret);

#endif
