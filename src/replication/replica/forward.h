/* Wire format of the requests that members forward to the leader, and of its replies.
 *
 * Version 1, big-endian, following the channel byte:
 *   u8 version, u8 type, u64 request ID, then by type
 *   WRITE             command (remaining bytes)
 *   READ              no payload
 *   WRITE_REPLY       u8 status, u64 index, result (remaining bytes)
 *   READ_REPLY        u8 status, u64 index
 *   MEMBERSHIP        u8 command type, u8 plan kind, text16 subject, text16 other
 *   MEMBERSHIP_REPLY  u8 status, u64 0, message text (remaining bytes)
 *   PRESENCE          u32 newest supported state version
 *
 * In PRESENCE, the request ID is the sender's origin ID, and later releases may append fields.
 *
 * The sender retries after a timeout or leader change. This is safe because a WRITE carries its
 * origin and sequence, so it takes effect once. */
#ifndef REPLICATION_REPLICA_FORWARD_H
#define REPLICATION_REPLICA_FORWARD_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"

/* Types of the messages that members send to the Raft leader, and of its replies. The values are
 * part of the wire format; never renumber them. */
enum forward_type {
	FORWARD_WRITE = 1,
	FORWARD_READ,
	FORWARD_WRITE_REPLY,
	FORWARD_READ_REPLY,
	FORWARD_MEMBERSHIP, /* an operator's membership command */
	FORWARD_MEMBERSHIP_REPLY,
	FORWARD_PRESENCE, /* announces the sender's origin ID and state version; has no reply */
};

/* A request forwarded to the leader, or the leader's reply. */
struct forward_message {
	enum forward_type type;
	uint64_t request_id;  /* chosen by the requester and echoed in the reply */
	enum status st;       /* replies only */
	uint64_t index;       /* replies only: log index of the write, or read index */
	const uint8_t *bytes; /* payload; after decoding, points into the input */
	size_t len;
};

/* Append the wire encoding of f to b. Check buf_status() for errors. */
void forward_encode(const struct forward_message *f, struct buf *b);

/* Decode a forwarded request or reply. ret->bytes points into the input. Returns ST_MALFORMED if it
 * is truncated or invalid, or ST_UNSUPPORTED for another format version. */
CHECKED enum status forward_decode(const uint8_t *bytes, size_t len, struct forward_message *ret);

struct membership_command;

/* Append a membership command to b as the payload of a FORWARD_MEMBERSHIP message. */
void forward_encode_membership(struct buf *b, const struct membership_command *command);

/* Decode the payload of a FORWARD_MEMBERSHIP message. Returns ST_MALFORMED if it is truncated, too
 * long or invalid. */
CHECKED enum status forward_decode_membership(const uint8_t *bytes, size_t len,
                                              struct membership_command *ret);

#endif
