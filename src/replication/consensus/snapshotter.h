/* Creation and transfer of snapshots. Internal to the consensus module.
 *
 * libraft stores only a snapshot's manifest (replication/store/snapshot.h). The chunks are kept in
 * chunk storage (struct chunk_disk), and members fetch them from each other.
 *
 * Creation: the FSM's snapshot callback calls snapshotter_begin(), and shim_snapshot_put() passes
 * libraft's request to snapshotter_put(). Chunks are encoded and written a few at a time while
 * commands continue to be applied. Once all are durable, the manifest is written.
 *
 * Transfer: an InstallSnapshot message, which carries a manifest, is deferred while the missing
 * chunks are requested, verified and stored. Once all are durable, the message is delivered to
 * libraft, which persists the manifest and restores the already loaded state. */
#ifndef REPLICATION_CONSENSUS_SNAPSHOTTER_H
#define REPLICATION_CONSENSUS_SNAPSHOTTER_H

#include <raft.h>

#include "replication/consensus/chunk_disk.h"
#include "replication/consensus/consensus.h"
#include "replication/consensus/limits.h"
#include "replication/consensus/wire_chunk.h"
#include "replication/store/snapshot.h"

struct consensus;
struct wire_raft_message;

/* Phase of taking a local Raft snapshot, which consists of data chunks and a manifest that lists
 * them. */
enum snapshotter_state {
	SNAPSHOTTER_IDLE,
	SNAPSHOTTER_STARTED,    /* state captured; waiting for snapshotter_put() */
	SNAPSHOTTER_WRITING,    /* encoding and writing chunks */
	SNAPSHOTTER_SYNCING,    /* all chunks written; waiting for the sync */
	SNAPSHOTTER_FINALIZING, /* writing the manifest through libraft's backend */
	SNAPSHOTTER_FAILED,     /* manifest write failed; the request is canceled on close */
};

/* Progress in replacing a local snapshot that has a damaged chunk. */
enum snapshot_repair {
	REPAIR_NONE,
	REPAIR_PENDING, /* the next snapshot rewrites every chunk; one in progress does not */
	REPAIR_RUNNING, /* the snapshot in progress rewrites every chunk */
};

/* An encoded snapshot chunk whose write must be retried, for example because the disk was full. */
struct retry_chunk {
	unsigned chunk; /* chunk index */
	uint8_t *bytes; /* owned */
	size_t len;
};

/* State for taking incremental, rate-limited snapshots of the local store. */
struct snapshotter {
	enum snapshotter_state state;
	struct store_snapshot *view; /* point-in-time view of the store; owned */
	struct buf chunk;            /* partly encoded chunk; large ones take several steps */
	bool encoded;                /* all chunks have been encoded */
	unsigned n_writes;           /* chunk writes in flight */
	struct retry_chunk retries[SNAPSHOTTER_WRITES_MAX];
	unsigned n_retries;
	int64_t retry_ms;                     /* time of the next retry, or 0 */
	int64_t resume_us;                    /* earliest time to encode the next chunk */
	unsigned next_chunk;                  /* all chunks below this index are encoded */
	unsigned trailing;                    /* log entries to retain, as requested by libraft */
	struct raft_io_snapshot_put *request; /* libraft's request */
	raft_io_snapshot_put_cb cb;
	const struct raft_snapshot *snapshot; /* libraft's snapshot descriptor, without data */
	struct raft_snapshot put;             /* copy of *snapshot with the manifest as its data */
	struct raft_buffer buf;               /* encoded manifest; owned while being written */
	struct manifest *latest;              /* newest complete local snapshot, or NULL; owned */
	struct manifest *previous;            /* retained because peers may still be fetching it */
	uint64_t applied_bytes; /* command bytes applied since the last snapshot began */
	uint64_t total_bytes;   /* command bytes applied since process start */
	/* when a member last requested a chunk or advanced in the log behind the snapshot, or 0 */
	int64_t catch_up_ms;
	enum snapshot_repair repair;
	unsigned repairs_in_a_row;                  /* each needed soon after the one before */
	int64_t repaired_ms;                        /* time when the last repair was completed */
	int64_t start_us;                           /* start time of the current snapshot */
	struct consensus_snapshot_stats stats;      /* for the snapshot in progress */
	struct consensus_snapshot_stats last_stats; /* for the last completed snapshot */
	struct consensus_snapshot_damage damage;
	struct raft_snapshot *record; /* of the newest snapshot, or NULL; owned */
};

/* Progress of one chunk of a snapshot fetch. The chunk is requested block by block or read from the
 * local disk, then verified and loaded into the new state, then stored. */
enum part_state {
	PART_FREE,
	PART_READING,
	PART_REQUESTING,
	PART_RECEIVED, /* all bytes available; chunks are loaded one at a time */
	PART_STORING,
	PART_RETRY_WAIT
};

/* The transfer of one snapshot chunk. Up to FETCH_PARTS run concurrently. */
struct fetch_part {
	enum part_state state;
	unsigned chunk;          /* chunk index */
	bool stored;             /* in RECEIVED: the chunk was read from the local disk */
	uint8_t *bytes;          /* owned in REQUESTING, RECEIVED and RETRY_WAIT */
	uint64_t received;       /* bytes received so far, in REQUESTING */
	int64_t last_attempt_ms; /* time of the last request or write attempt */
};

/* State of a snapshot download from the leader. */
struct fetch {
	bool active;
	bool syncing;        /* all chunks stored; waiting for the sync */
	bool durable;        /* the message is ready for delivery to libraft */
	bool installing;     /* the message has been passed to libraft */
	uint64_t generation; /* identifies stale completions from earlier fetches */
	raft_id from;        /* the leader's ID */
	raft_term term;      /* the leader's term */
	raft_term last_term; /* term of the snapshot's last entry */
	char name[NODE_NAME_MAX];
	uint8_t *message; /* deferred InstallSnapshot message; owned */
	size_t message_len;
	struct manifest *manifest;      /* owned */
	struct snapshot_loader *loader; /* owned */
	unsigned next;                  /* first chunk not yet started */
	unsigned done;                  /* number of chunks loaded and stored */
	uint64_t bytes_total;           /* size of all chunks */
	uint64_t bytes_done;            /* size of the completed chunks */
	int64_t start_ms;
	int64_t progress_ms;      /* time when data was last received or stored */
	int64_t retry_timeout_ms; /* resend requests after this long without progress */
	struct fetch_part parts[FETCH_PARTS];
	struct fetch_part *loading; /* chunk being loaded into the new state, or NULL */
};

/* The component that issued a snapshot chunk storage request: the one that takes local snapshots,
 * downloads the leader's, or serves blocks to peers. Stored in the low byte of the request's tag to
 * route the completion. */
enum chunk_requester { REQUESTER_SNAPSHOTTER = 1, REQUESTER_FETCH = 2, REQUESTER_BLOCKS = 3 };
#define REQUESTER_BITS 8

/* Register the snapshot chunk storage callbacks, which route each completion to the component that
 * issued the request. */
void chunks_register_callbacks(struct consensus *c);

/* Unregister the chunk storage callbacks and stop taking, fetching and serving snapshots. */
void chunks_close(struct consensus *c);

/* Taking snapshots (snapshotter.c). */
/* Start a snapshot of the store, on behalf of libraft's FSM snapshot callback. Returns 0,
 * RAFT_NOMEM, or RAFT_BUSY if a snapshot or fetch is in progress or the snapshot should be
 * deferred. */
int snapshotter_begin(struct consensus *c);
/* Return true between snapshotter_begin() and snapshotter_put(), when the snapshot that libraft
 * asks to store is the local one rather than the leader's. */
bool snapshotter_awaits_put(const struct consensus *c);
/* Note that a member has acknowledged the log up to index, before libraft learns of it. If it was
 * sent the current snapshot and still needs entries that the next one would discard, that one is
 * deferred. */
void snapshotter_on_acknowledgment(struct consensus *c, raft_id from, raft_index index);

/* Account for the size of applied commands. When the total reaches the configured snapshot_bytes,
 * make libraft request a snapshot early. */
void snapshotter_on_applied(struct consensus *c, size_t bytes);
/* Report that a chunk of the latest snapshot cannot be served, and schedule a snapshot that
 * rewrites every chunk. problem completes a sentence about the file, such as "is corrupt". Does
 * nothing if a repair is under way. Stops the node if repeated repairs have not helped. */
void snapshotter_repair(struct consensus *c, const struct chunk_name *name, const char *problem);
/* Copy libraft's record of what becomes the newest snapshot, to send it to lagging members later.
 * Running out of memory is fatal. */
void snapshotter_set_record(struct consensus *c, const struct raft_snapshot *record);

/* Accept libraft's request to store the snapshot started by snapshotter_begin(). cb runs once the
 * chunks and manifest are durable, or on close. trailing is the number of log entries to retain.
 * Always returns 0. */
int snapshotter_put(struct consensus *c, unsigned trailing, struct raft_io_snapshot_put *request,
                    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);

/* Encode and write a bounded amount of the snapshot in progress, if any. */
void snapshotter_step(struct consensus *c);
/* Return the time, on the consensus_now_ms() clock, at which snapshotter_step() should continue
 * writing the local snapshot, or INT64_MAX if no timer is needed. */
int64_t snapshotter_deadline_ms(const struct consensus *c);

/* Handle completion of the disk write of a local snapshot's chunk; tag is the chunk index. Takes
 * ownership of bytes. ST_NO_SPACE and ST_NOMEM are retried, and other errors are fatal. */
void snapshotter_on_stored(struct consensus *c, uint64_t tag, enum status st, uint8_t *bytes,
                           size_t len);

/* Handle completion of the disk sync of a local snapshot's chunks, and start writing the manifest
 * that lists them. A failed sync is fatal, unless it lacked space. */
void snapshotter_on_synced(struct consensus *c, enum status st);
/* Record m as the manifest of the newest local snapshot, taking ownership of it. The previous
 * manifest is retained for peers that are still fetching it. */
void snapshotter_set_latest(struct consensus *c, struct manifest *m);
/* Delete stored chunks that are referenced by neither the two newest snapshots nor the snapshot
 * being downloaded from the leader. */
void snapshotter_prune_chunks(struct consensus *c);
/* Restore the store at startup from an encoded manifest and its chunks on disk. Blocks until done.
 * Returns ST_CORRUPT if a chunk is missing or invalid. */
enum status snapshotter_load(struct consensus *c, const uint8_t *bytes, size_t len);

/* Cancel the snapshot in progress, if any, and free the snapshotter's resources. */
void snapshotter_close(struct consensus *c);
/* Return the name under which the chunk with the given index in manifest m is stored. */
struct chunk_name manifest_chunk_name(const struct manifest *m, unsigned chunk);

/* Fetching snapshots from the leader (fetch.c). */
/* Start fetching the missing chunks of an InstallSnapshot message. bytes is the encoded message,
 * which is copied, and w its decoded form. Returns ST_NOT_FOUND if no fetch is needed and the
 * message should go straight to libraft. Returns ST_OK if the message is held back until its chunks
 * are stored. Other errors mean that the manifest is invalid or unsupported, or that memory ran
 * out. */
enum status fetch_begin(struct consensus *c, raft_id from, const char *from_name,
                        const uint8_t *bytes, size_t len, const struct wire_raft_message *w);

/* Advance the snapshot fetch: request, load and sync chunks, then deliver the InstallSnapshot
 * message to libraft. Aborts a fetch that is stalled or obsolete. */
void fetch_step(struct consensus *c);

/* Return the time, on the consensus_now_ms() clock, at which fetch_step() should continue the
 * snapshot download: 0 for immediately, or INT64_MAX if no timer is needed. */
int64_t fetch_deadline_ms(const struct consensus *c);

/* Handle completion of the disk write of a fetched snapshot chunk. Takes ownership of bytes. */
void fetch_on_stored(struct consensus *c, uint64_t tag, enum status st, uint8_t *bytes, size_t len);

/* Handle completion of the sync that makes the fetched snapshot chunks durable. */
void fetch_on_synced(struct consensus *c, uint64_t tag, enum status st);

/* Handle completion of the read of a snapshot chunk that was already on the local disk. Takes
 * ownership of bytes. */
void fetch_on_read(struct consensus *c, uint64_t tag, enum status st, uint8_t *bytes, size_t len);

/* Handle a block (byte range) of a snapshot chunk received from the leader. Returns ST_NOT_FOUND if
 * it is unexpected or a duplicate, or ST_INVALID if the chunk size contradicts the manifest. */
enum status fetch_on_block(struct consensus *c, raft_id from, const struct chunk_block *block);
/* Replace the store's contents with the fetched snapshot, on behalf of libraft's FSM restore
 * callback. bytes is the encoded manifest; returns ST_CORRUPT if it is not the one that was
 * fetched. */
enum status fetch_restore(struct consensus *c, const uint8_t *bytes, size_t len);

/* End the snapshot download from the leader, if any, whether or not it is complete, and free its
 * memory. Its outstanding disk completions are ignored. */
void fetch_end(struct consensus *c);

/* Serve a peer's request for a block (byte range) of a snapshot chunk. The block is read and sent
 * asynchronously. Returns ST_BUSY if too many reads are in flight; the peer will retry. */
enum status blocks_on_request(struct consensus *c, raft_id from, const char *from_name,
                              const struct chunk_request *request);
/* Handle a peer's report that a chunk served by this node is corrupt: verify the local copy, and
 * take a new snapshot if the report is correct. Returns ST_NOT_FOUND for an unknown chunk, or
 * ST_BUSY if too many reads are in flight. */
enum status blocks_on_corruption_report(struct consensus *c, const struct chunk_name *name);

/* Handle completion of a disk read started to serve or verify a snapshot chunk. Borrows bytes. */
void blocks_on_read(struct consensus *c, uint64_t tag, enum status st, const uint8_t *bytes,
                    size_t len);

/* Free the state used to serve snapshot blocks to peers. */
void blocks_close(struct consensus *c);

#endif
