/* Wire format of the Raft messages between members, version 1. Performs no I/O.
 *
 * A message is a u8 version, a u8 kind and the fields below. Integers are big-endian.
 *
 *   1 append entries    u64 term, u64 previous index, u64 previous term, u64 commit, u32 n,
 *                       n times (u64 term, u8 type, u32 length), all payloads
 *   2 append result     u64 term, u64 rejected, u64 last index, u16 features, u16 capacity
 *   3 request vote      u64 term, u64 candidate, u64 last index, u64 last term, u8 flags
 *   4 vote result       u64 term, u8 flags, u16 features, u16 capacity
 *   5 install snapshot  u64 term, u64 last index, u64 last term, u64 configuration index,
 *                       u8 n, n times (u64 id, text16 address, u8 role), u32 length, data
 *   6 timeout now       u64 term, u64 last index, u64 last term
 *   7 leader transfer   u64 term, u64 candidate; the sender is the leader of term and is
 *                       transferring leadership to candidate
 *
 * Sizes are checked before anything is allocated. Semantic checks are in validate.c. */
#ifndef REPLICATION_CONSENSUS_WIRE_H
#define REPLICATION_CONSENSUS_WIRE_H

#include <raft.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/status.h"

enum {
	WIRE_VERSION = 1,
	WIRE_LEADER_TRANSFER = 7,
	WIRE_ENTRY_HEADER_SIZE = 13, /* u64 term, u8 type, u32 length */
};

/* Message in which the leader announces that it is transferring leadership to another member. */
struct wire_leader_transfer {
	raft_term term;    /* the leader's current term */
	raft_id candidate; /* transfer target, which may start an election immediately */
};

/* A decoded Raft message. Log entries and snapshot contents point into the input buffer; copy them
 * with wire_copy_entries() or wire_copy_snapshot(). */
struct wire_raft_message {
	unsigned kind;               /* libraft message type, or WIRE_LEADER_TRANSFER */
	struct raft_message message; /* excludes entries, configuration and snapshot data */
	struct wire_leader_transfer transfer; /* WIRE_LEADER_TRANSFER only */
	const uint8_t *entry_headers;         /* AppendEntries: array of n entry headers */
	const uint8_t *payload;               /* AppendEntries: concatenated entry payloads */
	uint32_t n;            /* number of entries, or of servers in the snapshot configuration */
	struct cursor servers; /* InstallSnapshot: encoded configuration */
	const uint8_t *data;   /* InstallSnapshot: snapshot manifest */
	size_t data_len;       /* length of data in bytes */
};

/* One log entry of an AppendEntries message. The payload points into the message buffer. */
struct wire_entry {
	raft_term term;       /* term in which the entry was created */
	unsigned type;        /* libraft entry type */
	const uint8_t *bytes; /* payload */
	size_t len;           /* payload length in bytes */
};

/* Iterator over the log entries of a decoded AppendEntries message. */
struct wire_entry_iter {
	const struct wire_raft_message *message;
	uint32_t pos;  /* position of the next entry in the message */
	size_t offset; /* byte offset of the next entry's payload */
};

/* Append an encoded Raft message to b. For AppendEntries, only the entries in [first, first + n)
 * are included; other types ignore first and n. */
void wire_encode(struct buf *b, const struct raft_message *message, unsigned first, unsigned n);

/* Append an encoded leadership transfer announcement to b. */
void wire_encode_leader_transfer(struct buf *b, const struct wire_leader_transfer *transfer);

/* Decode a Raft message. *ret points into bytes, which must outlive it. Returns ST_MALFORMED for an
 * invalid encoding, ST_LIMIT if a size limit is exceeded, or ST_UNSUPPORTED for an unknown version
 * or kind. */
CHECKED enum status wire_decode(const uint8_t *bytes, size_t len, struct wire_raft_message *ret);

/* Return an iterator positioned at the first log entry of the AppendEntries message w. */
struct wire_entry_iter wire_iter_begin(const struct wire_raft_message *w);

/* Store the next log entry in *ret and advance the iterator. Returns false if no entries remain. */
bool wire_iter_next(struct wire_entry_iter *iter, struct wire_entry *ret);

/* Copy the next n log entries into one libraft batch and advance the iterator. n must be positive
 * and at most the number remaining. The caller owns the array *ret and its batch, both allocated
 * with raft_malloc(). Returns ST_OK or ST_NOMEM. */
CHECKED enum status wire_copy_entries(struct wire_entry_iter *iter, unsigned n,
                                      struct raft_entry **ret);

/* Return true if the configuration in an InstallSnapshot message has unique IDs and addresses,
 * known roles and at least one voter. */
bool wire_snapshot_config_is_valid(const struct wire_raft_message *w);

/* Copy an InstallSnapshot message to *ret, allocating its configuration and data with libraft's
 * allocator. The caller owns both. Returns ST_NOMEM, or ST_MALFORMED if the configuration is
 * invalid. */
CHECKED enum status wire_copy_snapshot(const struct wire_raft_message *w,
                                       struct raft_install_snapshot *ret);

/* Return true if bytes is a valid Raft configuration in libraft's encoding, with a known format
 * version, unique IDs and addresses, known roles and at least one voter. */
bool wire_config_is_valid(const uint8_t *bytes, size_t len);

#endif
