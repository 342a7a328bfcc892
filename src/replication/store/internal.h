/* Private declarations shared by the store's source files. Other modules use store.h and
 * snapshot.h. */
#ifndef REPLICATION_STORE_INTERNAL_H
#define REPLICATION_STORE_INTERNAL_H

#include <string.h>

#include "lib/base/queue.h"
#include "replication/store/bucket.h"
#include "replication/store/dedup_table.h"
#include "replication/store/limits.h"
#include "replication/store/part.h"
#include "replication/store/principals.h"
#include "replication/store/session.h"
#include "replication/store/snapshot.h"
#include "replication/store/store.h"
#include "replication/store/table_changes.h"

/* Hash seeds that provide domain separation between the components of the store digest. */
enum {
	SEED_SESSION = 1,
	SEED_ENTRY = 2,
	SEED_PART = 3,
	SEED_OBJECT = 4,
	SEED_BY_ORIGIN = 16,
	SEED_BY_REQUEST_ID = 32,
	SEED_ORIGINS = 48,
	SEED_STATE = 64,
	SEED_META = 65
};

/* Deduplication low-water mark for one origin, the node process that submitted a command. Once a
 * result is evicted, a retry cannot be distinguished from a new command, so uncached commands at or
 * below seq are rejected as stale. */
struct origin_floor {
	uint64_t id;         /* origin ID */
	uint64_t seq;        /* highest sequence number whose result was evicted */
	uint64_t last_index; /* log index of the origin's last command, for LRU eviction */
};

/* The replicated state machine: objects indexed by ID, metadata such as limits and deduplication
 * tables, and node-local bookkeeping. */
struct store {
	struct bucket *buckets;                   /* array of STORE_BUCKETS; owned */
	struct dedup_table by_origin;             /* results by origin and sequence number */
	struct dedup_table by_request_id;         /* results by request ID; see retry.c */
	struct origin_floor origins[ORIGINS_MAX]; /* ordered by first command */
	uint64_t origins_digest;                  /* sum of the origins' hashes */
	size_t n_origins;                         /* number of origins in use */
	uint64_t digest;                          /* sum of the buckets' digests */
	uint64_t request_id_floor;                /* not replicated; see store_request_id_floor() */
	uint64_t index;                           /* log index of the last applied command */
	uint64_t prev_index; /* index before the last command; not replicated */
	/* position of the last command in its log entry; entries are applied atomically */
	uint64_t entry_pos;
	int64_t time_ms;                 /* log clock, taken from the commands */
	int64_t wall_ms;                 /* leader's wall clock at that time */
	uint64_t meta_changed_index;     /* log index of the last change outside the buckets */
	uint32_t version;                /* state version that the members agreed on */
	uint32_t max_version;            /* highest version this node accepts; local setting */
	uint32_t unsupported_version;    /* newer version encountered, or 0; not replicated */
	size_t n[OBJECT_KINDS];          /* number of objects of each kind */
	size_t kind_bytes[OBJECT_KINDS]; /* bytes used by each kind */
	size_t bytes;                    /* bytes used by all objects */
	size_t expendable_bytes;         /* that cutting all expendable events would free */
	struct queue expendable;         /* struct expendable, oldest first */
	uint64_t events_cut;             /* since this node started; not replicated */
	struct principals principals;    /* session count per principal */
	struct store_limits limits;      /* all fields are nonzero */
	/* commands per result since this node started; not replicated */
	uint64_t result_counts[RESULT_COUNT];
	struct digest_checkpoint
	    *checkpoints;            /* ring of DIGEST_CHECKPOINTS_MAX, or NULL; not replicated */
	size_t next_checkpoint;      /* next slot to use in checkpoints */
	struct watch_table *watches; /* notified of changes; borrowed, may be NULL */
	struct store_snapshot
	    *snapshots[ACTIVE_SNAPSHOTS_MAX]; /* snapshots in progress; borrowed */
	unsigned n_snapshots;                 /* number of snapshots in progress */
	struct table_change *table_changes;   /* ring of TABLE_CHANGES_MAX, or NULL; owned */
	uint64_t table_position;              /* of the next change; see table_changes.h */
};

/* Return whether id is that of tables_session(). */
static inline bool is_tables_session(const struct session_id *id)
{
	const struct session_id tables = tables_session();

	return memcmp(id, &tables, sizeof tables) == 0;
}

/* Return the contribution to the store digest of o, the deduplication record of one node process
 * that submits commands. */
uint64_t origin_hash(const struct origin_floor *o);

/* Return the digest of the store's metadata: all replicated state outside the buckets, except the
 * log index. */
uint64_t store_meta_digest(const struct store *s);

/* Return whether every store limit in l is within its permitted range. */
bool store_limits_valid(const struct store_limits *l);

/* Return the operations table for a kind of store object, or NULL if the kind is unknown. */
const struct object_ops *object_ops_of(unsigned kind);

/* Return the operations table for a kind of session part, such as event streams, or NULL if the
 * kind is unknown. */
const struct part_ops *part_ops_of(unsigned kind);

/* Return an object's contribution to its bucket's digest, using the incrementally maintained
 * hashes. */
uint64_t object_digest(const struct object *o);

/* Recompute an object's digest from its content. The result differs from object_digest() only if
 * memory is corrupt. */
uint64_t object_recompute_digest(const struct object *o);

/* Return a lower bound on the time at which an object or any of its content expires, on the log
 * clock, or INT64_MAX. It is not replicated. */
int64_t object_due_ms(const struct object *o);

/* Return the time on the log clock that is duration_ms after now_ms, without overflow. */
static inline int64_t log_time_after(int64_t now_ms, int64_t duration_ms)
{
	return now_ms > INT64_MAX - duration_ms ? INT64_MAX : now_ms + duration_ms;
}

/* Call cb for each session, in ID order. It may change the session, but not add or drop any. */
void store_foreach_session(struct store *s,
                           void (*cb)(struct store *s, struct session *session, void *arg),
                           void *arg);

/* Return the object of any kind with the given ID, or NULL if there is none. */
struct object *store_find_object(const struct store *s, const struct session_id *id);

/* Return the session with the given ID, or NULL if the ID is unknown or is not a session. */
struct session *store_find_session(const struct store *s, const struct session_id *id);

/* Return whether the store's byte limit allows it to grow by the given amount. As the store fills,
 * large writes are refused first and new client sessions (those with a protocol) next, so that
 * existing sessions keep working; see STORE_RESERVE_UNIT. */
bool store_has_room(const struct store *s, uint64_t bytes, bool new_session);

/* What a write adds to a principal's data. */
enum store_growth {
	GROWTH_CLIENT_SESSION,
	GROWTH_NEW_CALL, /* an internal session or an event stream */
	GROWTH_OTHER,
};

/* Return whether the principal of a session with these attributes may store `bytes` more. uncounted
 * is the size of a session between store_begin_change() and store_end_change(), or 0. */
bool store_principal_has_room(const struct store *s, const struct session_attrs *a,
                              uint64_t uncounted, uint64_t bytes, enum store_growth growth);

/* Prepare to modify object o, letting snapshots in progress preserve its old content. Call
 * store_end_change() after the modification to keep digests and usage counters correct. */
void store_begin_change(struct store *s, struct object *o);

/* Finish a modification started with store_begin_change(), updating the store's digests and usage
 * counters for o. */
void store_end_change(struct store *s, struct object *o);

/* Insert object o, whose ID must not be in use. Returns ST_OK and takes ownership, or ST_NOMEM. */
CHECKED enum status store_add(struct store *s, struct object *o);

/* Remove object o from the store and free it. */
void store_drop(struct store *s, struct object *o);

/* Call before changing the store's metadata (any replicated state outside the buckets), so that
 * snapshots in progress can preserve it. */
void store_begin_meta_change(struct store *s);

/* Replace the content of s with that of fresh, and free fresh. Snapshots in progress of the old
 * content fail with ST_CLOSED. */
void store_replace(struct store *s, struct store *fresh);

/* Return a new ownership epoch, derived from the current command's log index and its position in
 * the entry. It exceeds the epochs of all earlier commands, including those for a deleted session
 * with the same ID. */
uint64_t store_new_epoch(const struct store *s);

/* Record a digest checkpoint at the current log index, replacing the oldest if
 * DIGEST_CHECKPOINTS_MAX exist. Returns ST_OK or ST_NOMEM. */
CHECKED enum status store_record_checkpoint(struct store *s);

/* Free an object of any kind. Does not remove it from a store. */
void object_free(struct object *o);

/* Copy-on-write hook, called before object o is changed or deleted, or with o NULL before object id
 * is created. Snapshots in progress that have not encoded it yet preserve its current state. */
void snapshot_preserve_object(struct store *s, const struct session_id *id, const struct object *o);

/* Copy-on-write hook, called before the store's metadata changes. Snapshots in progress that have
 * not encoded the metadata yet preserve it. */
void snapshot_preserve_meta(struct store *s);
/* Fail all in-progress snapshots of s with ST_CLOSED, because its content is being discarded. */
void snapshot_abort_all(struct store *s);

/* Key sizes of the two deduplication tables (by origin and by request ID), and the size of the
 * timestamp and hash that precede each result in the latter (retry.c). */
enum { ORIGIN_KEY_BYTES = 16, REQUEST_KEY_BYTES = 1 + 16, RESULT_PREFIX_BYTES = 8 + 8 };

#endif
