/* Interfaces implemented by the data types in the store.
 *
 * A part (event streams or sequence numbers) belongs to one session and is allocated on first use.
 * An object (a session or an upload) is stored in a bucket under its own 16-byte ID, and its struct
 * starts with struct object.
 *
 * Both maintain a digest incrementally, and can recompute it from their content to detect memory
 * corruption. The store mixes the ID into the digest. Their encoding is canonical: equal content
 * produces equal bytes on every node. Enclose every modification in store_begin_change() and
 * store_end_change(). */
#ifndef REPLICATION_STORE_PART_H
#define REPLICATION_STORE_PART_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/status.h"
#include "replication/store/chunk_reader.h"
#include "replication/store/draft.h"
#include "replication/store/store.h"

/* Set in an encoded u32 length or count that is followed by a lifetime. A record without one is
 * encoded as in state version 1. */
#define ENCODED_HAS_LIFETIME (UINT32_C(1) << 31)

/* Append the length of a value, and the time at which it expires unless that is 0. */
static inline void encode_length_and_expiry(struct buf *b, size_t len, int64_t expires_ms)
{
	buf_u32(b, (uint32_t)len | (expires_ms != 0 ? ENCODED_HAS_LIFETIME : 0));
	if (expires_ms != 0)
		buf_u64(b, (uint64_t)expires_ms);
}

/* Decode what encode_length_and_expiry() wrote. Returns false if it is malformed. */
static inline bool decode_length_and_expiry(struct cursor *c, size_t *ret_len, int64_t *ret_ms)
{
	uint64_t expires_ms = 0;
	uint32_t len;

	if (cursor_u32(c, &len) != ST_OK ||
	    ((len & ENCODED_HAS_LIFETIME) != 0 &&
	     (cursor_u64(c, &expires_ms) != ST_OK || expires_ms == 0 || expires_ms > INT64_MAX)))
		return false;
	*ret_len = len & ~ENCODED_HAS_LIFETIME;
	*ret_ms = (int64_t)expires_ms;
	return true;
}

/* Kinds of optional session data. The values are stored in snapshots; never renumber them. */
enum part_kind { PART_STREAMS, PART_SEQUENCE, PART_KINDS };

/* Operations on one kind of session part (optional per-session data, such as event streams). */
struct part_ops {
	/* Return the size charged to the session and store quotas: the data plus a fixed overhead
	 * per item, independent of the allocator. */
	size_t (*bytes)(const void *part);
	uint64_t (*digest)(const void *part);           /* cached digest; 0 if the part is empty */
	uint64_t (*recompute_digest)(const void *part); /* rehash the content */
	void (*encode)(const void *part, struct gather_buf *d);
	/* Decode a part, consuming all of c. Returns ST_NOMEM, or ST_MALFORMED for content that no
	 * sequence of commands could produce, including content that exceeds a limit. */
	enum status (*decode)(struct cursor *c, struct chunk_reader *r, void **ret);
	void (*free)(void *part); /* accepts NULL */
};

extern const struct part_ops streams_ops;  /* event streams (stream.c) */
extern const struct part_ops sequence_ops; /* deduplication window (sequence.c) */

/* Kinds of top-level store objects. The values are stored in snapshots; never renumber them. */
enum object_kind { OBJECT_SESSION, OBJECT_UPLOAD, OBJECT_KINDS };

/* Common header of every top-level store object. It must be the first member of the object's
 * struct. */
struct object {
	struct session_id id; /* lookup key in the store */
	uint8_t kind;         /* enum object_kind */
};

/* The state of an object when it was selected for expiry. If it differs when the expire command is
 * applied, the object was used in the meantime. */
struct object_version {
	int64_t active_ms; /* time of last use, on the log clock */
	uint64_t revision; /* log index of the last change */
};

/* Operations on one kind of top-level store object. */
struct object_ops {
	size_t (*bytes)(const struct object *o); /* size charged to the store quota */
	/* cached content digest; need not cover the ID */
	uint64_t (*digest)(const struct object *o);
	uint64_t (*recompute_digest)(const struct object *o); /* rehash, ignoring cached hashes */
	/* Return the expiry time on the log clock, or INT64_MAX if the object never expires. */
	int64_t (*expiry_ms)(const struct object *o);
	struct object_version (*version)(const struct object *o);
	/* Return the address of the object's pointer to the struct sequence_window that it owns, or
	 * NULL if there is no such slot. If the second argument is true, the slot is allocated on
	 * demand and NULL means out of memory. */
	void **(*sequence_slot)(struct object *o, bool make);
	/* Encode the object's body. The store encodes the kind, length and ID. */
	void (*encode)(const struct object *o, struct gather_buf *d);
	/* Decode an object's body, consuming all of c. Returns ST_MALFORMED for invalid content, or
	 * ST_NOMEM. */
	enum status (*decode)(const struct session_id *id, struct cursor *c, struct chunk_reader *r,
	                      struct object **ret);
	void (*free)(struct object *o); /* accepts NULL */
};

extern const struct object_ops session_ops; /* object operations for sessions */
extern const struct object_ops upload_ops;  /* object operations for multipart uploads */

#endif
