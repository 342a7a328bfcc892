/* In-memory representation of a session: client attributes, owner, key-value data and optional
 * parts. */
#ifndef REPLICATION_STORE_SESSION_H
#define REPLICATION_STORE_SESSION_H

#include "replication/store/command.h"
#include "replication/store/part.h"

/* One key-value pair of a session. */
struct kv_entry {
	uint64_t hash;        /* contribution to the session digest */
	uint64_t revision;    /* log index of the last change */
	int64_t expires_ms;   /* when it is deleted, on the log clock; 0 for never */
	const uint8_t *value; /* points into bytes, or holds a blob reference (blob.h) */
	uint32_t value_len;
	uint16_t key_len;
	uint8_t bytes[]; /* the key, followed by the value if it is inline */
};

/* A session in the replicated store. */
struct session {
	struct object object; /* common header with the session ID */
	uint8_t protocol_len; /* lengths of the strings in attr_data */
	uint16_t principal_len;
	uint16_t capabilities_len;
	uint16_t info_len;
	int64_t created_ms; /* creation time, on the leader's wall clock */
	int64_t active_ms;  /* time of last use, on the log clock */
	uint64_t epoch;     /* fencing token; increases with each change of owner */
	uint64_t revision;  /* log index of the last change */
	uint64_t owner;     /* node that claimed the session, or 0 */
	uint64_t ttl_ms;    /* idle time before expiry; 0 disables expiry */
	int64_t due_ms; /* lower bound on the expiry of any key, stream or event; not replicated */
	uint64_t info_hash;     /* cached hash of the client info */
	uint64_t attrs_hash;    /* cached hash of protocol, capabilities and principal */
	uint64_t keys_digest;   /* sum of the entries' hashes */
	struct kv_entry **keys; /* sorted by key; owned; NULL if empty */
	void **parts;        /* owned array of PART_KINDS optional parts; NULL if there are none */
	uint32_t n_keys;     /* number of keys; capacity is the next power of two */
	uint32_t bytes;      /* size charged to quotas, excluding parts */
	uint8_t attr_data[]; /* info, protocol, capabilities and principal, concatenated */
};

/* Downcast an object of kind OBJECT_SESSION. */
static inline struct session *session_of(struct object *o)
{
	return (struct session *)o;
}

/* Return the read-only session that contains o, whose kind must be OBJECT_SESSION. */
static inline const struct session *session_of_const(const struct object *o)
{
	return (const struct session *)o;
}

/* Allocate a session with a copy of the attributes, no keys and epoch 1. The caller owns it until
 * it is added to a store. Returns ST_OK or ST_NOMEM. */
CHECKED enum status session_new(const struct session_id *id, const struct session_attrs *a,
                                struct session **ret);

/* Get the session's attributes. The pointers in *ret are valid for the lifetime of the session. */
void session_get_attrs(const struct session *session, struct session_attrs *ret);

/* Return the bytes charged to the session's quota, including its event streams and deduplication
 * window. */
size_t session_bytes(const struct session *session);

/* Return the session's event streams (PART_STREAMS) or deduplication window (PART_SEQUENCE), or
 * NULL if not allocated. The session owns the result. */
void *session_part(const struct session *session, enum part_kind kind);
/* Allocate the session's optional data of the given kind, such as its event streams, unless it
 * already exists. Returns ST_OK, ST_NOMEM, or ST_INVALID for a missing PART_SEQUENCE, which is
 * created with sequence_new(). */
CHECKED enum status session_ensure_part(struct session *session, enum part_kind kind);
/* Free the session's optional parts (event streams, deduplication window) that are empty, so that
 * they use no memory and the session encodes as if they had never existed. */
void session_free_empty_parts(struct session *session);

/* Allocate a key-value entry for the session with this ID. Copies the key and a small value; takes
 * a reference if the value is a blob. Returns ST_OK or ST_NOMEM. */
CHECKED enum status kv_entry_new(const struct session_id *id, const struct command_key *key,
                                 const struct bytes_view *value, uint64_t revision,
                                 struct kv_entry **ret);

/* Free a key-value entry and release its blob reference, if any. */
void kv_entry_free(struct kv_entry *entry);

/* Binary-search the session's keys. Returns the index of the key, or its insertion point if
 * *ret_found is false. */
uint32_t session_key_search(const struct session *session, const uint8_t *key, size_t key_len,
                            bool *ret_found);

/* Insert entry at pos, as returned by session_key_search(). If replace is true, the existing entry
 * at pos is freed and replaced. Takes ownership of entry on success. Returns ST_OK or ST_NOMEM. */
CHECKED enum status session_key_put(struct session *session, uint32_t pos, bool replace,
                                    struct kv_entry *entry);

/* Remove and free the key-value entry at index pos. */
void session_key_remove(struct session *session, uint32_t pos);

/* Set the time on the log clock at which one of the session's entries is deleted, or 0 for
 * never. */
void session_set_key_expiry(struct session *session, struct kv_entry *entry, int64_t expires_ms);

/* Remove and free the entries that are due at now_ms on the log clock. */
void session_expire_keys(struct session *session, int64_t now_ms);

/* Lower session->due_ms for content that expires at expires_ms, unless that is 0. */
void session_note_expiry(struct session *session, int64_t expires_ms);

/* Make session->due_ms exact, which takes a scan of the session. */
void session_update_due(struct session *session);

/* Encode a session's body for a snapshot chunk. Implements object_ops.encode. */
void session_encode(const struct object *o, struct gather_buf *d);

/* Decode a session's body from a snapshot chunk, consuming all of c. The caller owns *ret. Fails
 * with ST_MALFORMED, ST_UNSUPPORTED (unknown part kind) or ST_NOMEM. */
CHECKED enum status session_decode(const struct session_id *id, struct cursor *c,
                                   struct chunk_reader *r, struct object **ret);

#endif
