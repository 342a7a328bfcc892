/* Encoding and decoding of store commands. Decoding is zero-copy. The encoders append to a buffer
 * and report errors through buf_status(). Samples are in test/support/golden.
 *
 * Integers are big-endian. A text has a u32 length and a key a u16 length.
 *
 *   header    u8 version, u8 type, u64 origin ID, u64 origin sequence, u64 log time in ms,
 *             u64 leader's Unix time in ms, u8 flags, the fields that the flags select,
 *             16-byte object ID if command_has_id()
 *   flags     1: u64 epoch; 2: u16 length, principal; 4: u64 client sequence number;
 *             8: u8 length, request ID (excludes 4); 16: 16-byte upload ID, u64 checksum;
 *             32: u8 lifetime kind, u64 value; 64: u64 last event, for APPEND; 128: quiet
 *   CREATE    u64 owner, u64 TTL in ms, texts: information, protocol, capabilities, principal
 *   PUT       precondition (u8 0, or u8 1 and u64 revision), key, text value
 *   UNSET     precondition, key
 *   CLAIM     u64 owner
 *   TOUCH     u32 n, n IDs; n = 0 only records the time
 *   EXPIRE    u32 n, n * {ID, u64 last use, u64 revision}
 *   UPGRADE   u64 state version
 *   LIMITS    six u64, in the order of struct store_limits
 *   others    the u64 numbers and the text listed in enum command_type
 *   result    u8 code, u64 revision, u64 epoch, 16-byte ID, optional u64 detail, ignored bytes
 *   entry     u8 1, u8 0, u16 n, n * {u32 length, command}, zero padding to a multiple of 8
 *
 * The store checks the principal, retry, epoch, revision and limits, in that order.
 *
 * A value above 64 KiB is uploaded under a random ID in parts of 60 KiB, in any order. A PUT or
 * APPEND with an empty value and the upload flag then consumes the upload, whatever its result. The
 * checksum is the sum of each part's XXH64, seeded with its one-based number. */
#ifndef REPLICATION_STORE_COMMAND_H
#define REPLICATION_STORE_COMMAND_H

#include "lib/base/cursor.h"
#include "replication/store/limits.h"
#include "replication/store/store.h"

/* Version of the encoding of store commands. */
enum { COMMAND_VERSION = 1 };

/* Command header flags, most of which indicate that an optional field follows. They share a byte
 * with the GUARD_* bits. */
enum {
	FLAG_SEQUENCE = 4,
	FLAG_REQUEST_ID = 8,
	FLAG_UPLOAD = 16,
	FLAG_LIFETIME = 32,
	FLAG_QUIET = 128,
};

/* Types of replicated store commands. The values are part of the log format; never renumber
 * them. */
enum command_type {
	COMMAND_CREATE = 1,
	COMMAND_PUT = 2,
	COMMAND_DELETE = 3,
	COMMAND_UNSET = 4,      /* remove a key from a session */
	COMMAND_CLAIM = 5,      /* set a session's owner and start a new epoch */
	COMMAND_TOUCH = 6,      /* mark sessions as used at the command's time */
	COMMAND_EXPIRE = 7,     /* delete expired objects, or their expired keys and streams */
	COMMAND_CHECKPOINT = 8, /* record the digests at this log index */
	COMMAND_UPGRADE = 9,    /* switch to a newer state version that all members support */
	COMMAND_LIMITS = 10,    /* set the store's capacity limits */

	/* Event stream commands. An append returns the number of the new event. */
	COMMAND_APPEND = 16, /* stream ID, number of events to retain | event */
	COMMAND_TRIM = 17,   /* stream ID, last event number to remove */
	COMMAND_CLOSE = 18,  /* ID of the stream to delete */

	/* Multipart upload of a value too large for one command. Returns the number of missing
	 * parts. */
	COMMAND_UPLOAD = 40, /* total length, zero-based part number | part data */
	COMMAND_UPLOAD_DELETE = 41,
	COMMAND_TYPES
};

/* The attributes with which a session is created. Strings are borrowed and not NUL-terminated. */
struct session_attrs {
	const uint8_t *info; /* client information, such as name and version */
	size_t info_len;
	const uint8_t *protocol; /* negotiated protocol version */
	size_t protocol_len;
	const uint8_t *capabilities; /* negotiated capabilities */
	size_t capabilities_len;
	const uint8_t *principal; /* identity that the session belongs to; may be empty */
	size_t principal_len;
	uint64_t owner;  /* node that serves the session; 0 if none */
	uint64_t ttl_ms; /* idle time until expiry; 0 disables expiry */
};

/* The session key that a put or unset command modifies, with an optional compare-and-swap
 * condition. */
struct command_key {
	const uint8_t *bytes;
	size_t len;
	bool conditional;  /* apply only if the key's revision equals `expected` */
	uint64_t expected; /* required revision; 0 if the key must not exist */
};

/* An entry of an expire command. The object is deleted only if it still has the activity time and
 * revision that the proposer observed. Its keys, streams and events expire regardless. */
struct expiry {
	struct session_id id;
	int64_t active_ms; /* time of last use, on the log clock */
	uint64_t revision; /* log index of the last change */
};

/* Append to b a command that creates session id with attributes a. */
void command_create(struct buf *b, const struct command_header *h, const struct session_id *id,
                    const struct session_attrs *a);

/* Append to b a command that sets a key of session id to value. */
void command_put(struct buf *b, const struct command_header *h, const struct session_id *id,
                 const struct command_key *key, const uint8_t *value, size_t value_len);

/* Append to b a command that removes a key from session id. */
void command_unset(struct buf *b, const struct command_header *h, const struct session_id *id,
                   const struct command_key *key);

/* Append to b a command that deletes session id. */
void command_delete(struct buf *b, const struct command_header *h, const struct session_id *id);

/* Append to b a command that assigns session id to owner under a new epoch. */
void command_claim(struct buf *b, const struct command_header *h, const struct session_id *id,
                   uint64_t owner);
/* Append to b a command that restarts the TTLs of n sessions. n must not exceed TOUCH_BATCH_MAX. */
void command_touch(struct buf *b, const struct command_header *h, const struct session_id *ids,
                   size_t n);
/* Append to b a command that deletes n expired objects, except those used or changed in the
 * meantime. n must not exceed EXPIRE_BATCH_MAX. */
void command_expire(struct buf *b, const struct command_header *h, const struct expiry *list,
                    size_t n);

/* Append to b a command that makes every replica record its digests at the same log index, for a
 * consistency check. */
void command_checkpoint(struct buf *b, const struct command_header *h);

/* Append to b a command that raises the format version of the replicated state to version. */
void command_upgrade(struct buf *b, const struct command_header *h, uint32_t version);

/* Append to b a command that sets the store's capacity limits. A field of 0 leaves that limit
 * unchanged. */
void command_limits(struct buf *b, const struct command_header *h, const struct store_limits *l);

/* Maximum number of integer and string arguments of a command. */
enum { COMMAND_NUMBERS = 6, COMMAND_STRINGS = 1 };

/* The integer and string arguments of a store command, in the order documented in enum
 * command_type. Strings are borrowed. */
struct command_fields {
	uint64_t numbers[COMMAND_NUMBERS];
	struct bytes_view strings[COMMAND_STRINGS];
};
/* Append to b a stream or upload command for object id, with the arguments in f. type must be
 * COMMAND_APPEND or higher. */
void command_fields(struct buf *b, const struct command_header *h, enum command_type type,
                    const struct session_id *id, const struct command_fields *f);
/* Return whether commands of this type target a single object and therefore carry its ID. */
bool command_has_id(enum command_type type);
/* Get the number of integer and string arguments (struct command_fields) that a command type
 * has. */
void command_field_counts(enum command_type type, unsigned *ret_numbers, unsigned *ret_strings);

/* A decoded store command. Its pointers refer to the buffer passed to command_decode(). */
struct command {
	enum command_type type;
	struct command_header head;
	struct cursor body; /* encoded bytes after the header */
	struct session_id id;
	struct session_attrs attrs; /* CREATE */
	struct command_key key;     /* PUT, UNSET */
	/* Arguments of stream and upload commands. Also holds the value for PUT (first string), the
	 * owner for CLAIM, the version for UPGRADE and the limits for LIMITS. */
	struct command_fields fields;
	struct cursor list; /* TOUCH, EXPIRE: n fixed-size entries */
	size_t n;
};

/* Return the argument of cmd that can be supplied by a multipart upload instead of inline, or NULL
 * if its type has none. */
struct bytes_view *command_blob_field(struct command *cmd);
/* Compute the checksum of a complete value, as carried in the header of a command that refers to
 * its upload. */
uint64_t command_value_checksum(const uint8_t *value, size_t len);

/* Return the target state format version of an encoded upgrade command, or 0 if bytes is not a
 * valid upgrade command. */
uint64_t command_upgrade_version(const uint8_t *bytes, size_t len);

/* Return true if an encoded command may wait briefly for a later commit. That holds for an append
 * that makes an event expendable, which records that a result has been delivered. A reader that
 * depends on such a command sets ipc_request.barrier. */
bool command_is_deferrable(const uint8_t *bytes, size_t len);

/* Return command_header.is_quiet of an encoded command, or false if it is malformed. */
bool command_is_quiet(const uint8_t *bytes, size_t len);

/* Decode one command into *ret, whose pointers will refer to bytes. Returns ST_OK, ST_UNSUPPORTED
 * for an unknown version or type, or ST_MALFORMED for any other error, with details in
 * *fault. */
CHECKED enum status command_decode(const uint8_t *bytes, size_t len, struct command *ret,
                                   struct parse_error *fault);

#endif
