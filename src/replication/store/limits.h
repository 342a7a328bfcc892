/* Limits of the replicated store. Each limit that a client can reach has its own result code (enum
 * store_result).
 *
 * Changing a limit changes the effect of commands, on which all replicas must agree. The limits of
 * an existing state version must therefore never change. */
#ifndef REPLICATION_STORE_LIMITS_H
#define REPLICATION_STORE_LIMITS_H

enum {
	REQUEST_ID_MAX = 64,     /* bytes; fits a UUID or a hash in text form */
	SESSION_INFO_MAX = 4096, /* bytes of client name, version and capabilities (JSON) */
	SESSION_KEY_MAX = 256,   /* bytes; fits a path-like name */
	/* Largest value carried inside a command, small enough never to fill a proposal batch.
	 * Larger values are uploaded in parts (upload.h). */
	INLINE_VALUE_MAX = 64 * 1024,
	UPLOAD_PART_BYTES = 60 * 1024, /* Size of every upload part except the last, chosen so that
	                                  upload commands are no larger than other commands. */
	UPLOAD_IDLE_MS = 60000,        /* an upload with no writes for this long is discarded */
	UPLOAD_OVERHEAD = 192,         /* bytes charged per upload, in addition to its data */
	/* default and upper bound of store_limits.value_bytes */
	VALUE_BYTES_MAX = 16 * 1024 * 1024,
	/* Lower bound of store_limits.session_bytes, the quota that keeps one client from crowding
	 * out the others. */
	SESSION_BYTES_MIN = 1024 * 1024,
	/* default session quota; fits twenty 1 MiB values */
	SESSION_BYTES_DEFAULT = 32 * 1024 * 1024,
	/* upper bound of the session quota; several sessions may share a snapshot chunk */
	SESSION_BYTES_MAX = 128 * 1024 * 1024,
	/* Quota of tables_session() from STATE_VERSION_0_11 on. Before, it is SESSION_BYTES_MAX. */
	TABLES_BYTES_MAX = 256 * 1024 * 1024,
	SESSION_OVERHEAD = 128, /* bytes charged per session, in addition to its data */
	ENTRY_OVERHEAD = 64,    /* bytes charged per key, in addition to its data */
	/* results cached in each deduplication table (by origin, and by request ID) */
	DEDUP_ENTRIES_MAX = 65536,
	/* Client sequence numbers tracked per session for deduplication. Exceeds the number of
	 * commands that a client has in flight. */
	SEQUENCE_WINDOW = 32,
	SEQUENCE_OVERHEAD = 64,       /* bytes charged per tracked sequence number */
	REQUEST_ID_TTL_MS = 600000,   /* how long a request ID is deduplicated (10 minutes) */
	CREATE_REQUEST_ID_BYTES = 16, /* request ID of a create command: 128 random bits */
	ORIGINS_MAX = 1024,           /* node processes tracked for deduplication */
	STREAMS_MAX = 256,    /* event streams per session; each in-flight request uses one */
	STREAM_OVERHEAD = 64, /* bytes charged per stream */
	/* events retained per stream; covers a disconnection of several minutes */
	EVENTS_MAX = 1024,
	EVENT_OVERHEAD = 32, /* bytes charged per event, in addition to its data */
	/* Set in the ID of a stream that is the journal of an MCP call. */
	STREAM_JOURNAL_BIT = 0x100,
	/* what remains of an expendable event: the type and time of a journal event */
	EVENT_STUB_BYTES = 9,
	EXPENDABLE_BYTES_MIN = 1024, /* an event up to this size is not worth cutting */
	/* buffer size for an encoded result (currently at most 41 bytes) */
	STORE_RESULT_MAX = 64,
	/* bytes; fits the largest inline value with its key, IDs and framing */
	COMMAND_MAX = 80 * 1024,
	SESSIONS_MAX = 2 * 1024 * 1024, /* twice the largest count that was measured */
	/* Default session limit per principal: a third of SESSIONS_MAX, so that two principals
	 * cannot fill the store. */
	PRINCIPAL_SESSIONS_DEFAULT = 700000,
	SESSION_PROTOCOL_MAX = 32,       /* bytes; an MCP protocol version is a date */
	SESSION_CAPABILITIES_MAX = 4096, /* bytes of negotiated capabilities (JSON) */
	SESSION_PRINCIPAL_MAX = 256,     /* bytes; fits a name and its issuer, or their hash */
	TOUCH_BATCH_MAX = 4096,          /* sessions per touch command (64 KiB of IDs) */
	EXPIRE_BATCH_MAX = 2048,         /* sessions per expire command (64 KiB) */
	OBJECTS_MAX = 2 * 1024 * 1024,   /* uploads in progress */
	/* Low bits of an epoch, which hold the command's position within its log entry. Matches the
	 * width of an entry's command count. */
	EPOCH_POSITION_BITS = 16,
	/* digest checkpoints retained: eight consistency checks, or a few minutes */
	DIGEST_CHECKPOINTS_MAX = 8,
	/* concurrent snapshots: one for the disk, the others for members catching up at different
	 * indexes */
	ACTIVE_SNAPSHOTS_MAX = 4,
};

/* Upper bound of store_limits.bytes, which covers all data and per-item overheads. Sized so that a
 * member with 16 GiB of memory can hold the state twice, live and encoded. */
#define STORE_BYTES_MAX ((size_t)6 << 30)

/* Maximum bytes charged for a session's deduplication window. Results are recorded even if the
 * session is full, so a session can exceed its quota by this amount. */
#define SEQUENCE_BYTES_MAX ((size_t)SEQUENCE_OVERHEAD * SEQUENCE_WINDOW)

/* Maximum idle TTL of a session (one year). For a longer lifetime, use a TTL of 0, which disables
 * expiry. */
#define SESSION_TTL_MAX_MS ((uint64_t)366 * 24 * 3600 * 1000)

/* Maximum lifetime of a key, stream or event. */
#define LIFETIME_MAX_MS SESSION_TTL_MAX_MS

#endif
