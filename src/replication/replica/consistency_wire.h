/* Peer messages for consistency checks and replication progress.
 *
 * Format version 1 is big-endian and follows the member channel's kind byte: u8 version, u8 type,
 * u64 round (chosen by the requester and echoed in the reply), then a type-specific body. Decoding
 * does not copy lists; they are read in place with a cursor.
 *
 *   GET_REPORT   u64 checkpoint index
 *   REPORT       u64 index, u8 status, u64 digest, u64 meta digest, u64 sessions,
 *                u16 corrupt buckets, u16 n, n * object; if available, 1024 * u64 bucket digest
 *   GET_OBJECTS  u16 bucket
 *   OBJECTS      u64 store index, u16 bucket, u64 bucket digest, u16 n, n * object
 *   RESULT       u64 index, u64 digest, u64 meta digest, u8 n, n * u64 Raft ID of agreeing voters
 *   PROGRESS     struct replica_progress
 *   object       16-byte ID, u8 kind, u64 incremental digest, u64 recomputed digest */
#ifndef REPLICATION_REPLICA_CONSISTENCY_WIRE_H
#define REPLICATION_REPLICA_CONSISTENCY_WIRE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/status.h"
#include "replication/cluster/limits.h"
#include "replication/store/digest_checkpoint.h"

enum {
	CONSISTENCY_CORRUPT_MAX = 32,  /* corrupt objects per report; enough to diagnose */
	CONSISTENCY_OBJECTS_MAX = 4096 /* per message; 4 times a bucket at 1M sessions */
};

/* Types of peer messages for replica consistency checks. The values are part of the wire format;
 * never renumber them. */
enum consistency_message_type {
	CONSISTENCY_MSG_GET_REPORT = 1, /* scrub, then report the digests at a checkpoint */
	CONSISTENCY_MSG_REPORT,         /* reply to GET_REPORT */
	CONSISTENCY_MSG_GET_OBJECTS,    /* list the object digests of one bucket */
	CONSISTENCY_MSG_OBJECTS,        /* reply to GET_OBJECTS */
	CONSISTENCY_MSG_RESULT,         /* the digests on which the listed voters agree */
	CONSISTENCY_MSG_START_CHECK,    /* the sender is corrupt and requests a check */
	CONSISTENCY_MSG_GET_PROGRESS,   /* report replication progress */
	CONSISTENCY_MSG_PROGRESS,       /* reply to GET_PROGRESS */
	CONSISTENCY_MSG_TYPES
};

/* Whether a member still has the digest checkpoint that a consistency check requested. */
enum checkpoint_status {
	CHECKPOINT_AVAILABLE,   /* the report contains the digests at that index */
	CHECKPOINT_UNAVAILABLE, /* superseded by a state at a later index */
	CHECKPOINT_STATUS_COUNT
};

/* One member's progress in applying the Raft log and fetching snapshots. The fields are sent to
 * peers in this order. */
struct replica_progress {
	uint64_t applied;           /* index of the last applied entry */
	uint64_t state_version;     /* version of the member's store */
	uint64_t newest_version;    /* newest state version it supports */
	uint64_t fetch_index;       /* index of the snapshot being fetched, or 0 if none */
	uint64_t bytes_total;       /* size of that snapshot */
	uint64_t bytes_done;        /* bytes received and verified */
	uint64_t elapsed_ms;        /* time since the transfer started */
	uint64_t snapshots_fetched; /* successful transfers since the process started */
	uint64_t verified_index;    /* index of the last consistency check passed, or 0 if none */
	uint64_t digest;            /* store digest at verified_index */
};

/* A decoded peer message for a consistency check or progress query. Each field lists the message
 * types that use it. The cursors point into the input buffer. */
struct consistency_message {
	enum consistency_message_type type;
	uint64_t round; /* chosen by the requester, echoed in the reply */
	uint64_t index; /* GET_REPORT, REPORT, RESULT: checkpoint index; OBJECTS: store index */
	enum checkpoint_status checkpoint_status; /* REPORT */
	uint64_t digest;            /* REPORT, RESULT: store digest; OBJECTS: bucket digest */
	uint64_t meta_digest;       /* REPORT, RESULT: digest of the state outside the buckets */
	uint64_t sessions;          /* REPORT: session count */
	unsigned n_corrupt_buckets; /* REPORT */
	unsigned bucket;            /* GET_OBJECTS, OBJECTS */
	/* REPORT: corrupt objects; OBJECTS: all objects; RESULT: Raft IDs */
	struct cursor list;
	size_t n;                         /* number of items in list */
	struct cursor buckets;            /* REPORT with a checkpoint: STORE_BUCKETS digests */
	struct replica_progress progress; /* PROGRESS */
};

/* Append to b a request that the peer scrub its store and report its digests for the checkpoint at
 * index. */
void consistency_encode_get_report(struct buf *b, uint64_t round, uint64_t index);

/* Append to b a request for the digests of all objects in one store bucket. */
void consistency_encode_get_objects(struct buf *b, uint64_t round, unsigned bucket);

/* Append to b a request that the peer start a consistency check. A node sends this after detecting
 * corruption in its own memory. */
void consistency_encode_start_check(struct buf *b, uint64_t round);

/* Append to b a request for the peer's replication progress. The reply echoes round. */
void consistency_encode_get_progress(struct buf *b, uint64_t round);

/* Append to b a reply with this node's replication progress. round is taken from the request. */
void consistency_encode_progress(struct buf *b, uint64_t round,
                                 const struct replica_progress *progress);
/* Append to b the result of a consistency check, using the round, index, digest and meta_digest of
 * m. ids holds the Raft IDs of the n voters that agree on these digests, at most MEMBERS_MAX. */
void consistency_encode_result(struct buf *b, const struct consistency_message *m,
                               const uint64_t *ids, size_t n);
/* Append to b this node's report for a consistency check, using the round, index, sessions and
 * n_corrupt_buckets of m. corrupt lists at most CONSISTENCY_CORRUPT_MAX objects found by the scrub.
 * checkpoint supplies the digests, or is NULL if it is no longer available. */
void consistency_encode_report(struct buf *b, const struct consistency_message *m,
                               const struct object_digests *corrupt, size_t n_corrupt,
                               const struct digest_checkpoint *checkpoint);
/* Append to b a reply that lists the n object digests of one bucket, at most
 * CONSISTENCY_OBJECTS_MAX. Uses the round, index, digest and bucket of m. */
void consistency_encode_objects(struct buf *b, const struct consistency_message *m,
                                const struct object_digests *objects, size_t n);

/* Decode one consistency message. The cursors in *ret point into bytes. Returns ST_MALFORMED if the
 * message is truncated, too long or invalid, and ST_UNSUPPORTED for an unknown version or type. */
CHECKED enum status consistency_decode(const uint8_t *bytes, size_t len,
                                       struct consistency_message *ret);

/* Read the next object's digests from a list validated by consistency_decode(). The list must not
 * be exhausted. */
struct object_digests consistency_next_object(struct cursor *list);

/* Read the next bucket digest or Raft ID from a list validated by consistency_decode(). The list
 * must not be exhausted. */
uint64_t consistency_next_u64(struct cursor *list);

#endif
