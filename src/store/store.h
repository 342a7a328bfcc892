/* The replicated state machine: sessions. Pure and deterministic: the same commands in the
 * same order give the same state, results and digest on every node. No I/O, no clock: times
 * come inside commands, stamped by the leader.
 *
 * Formats carry a version: doc/protocol/session-commands.md, session-state.md. */
#ifndef STORE_STORE_H
#define STORE_STORE_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/status.h"

struct store;

/* Where a command came from: retries carry the same pair and take effect once. */
struct origin {
	uint64_t id;  /* the origin's incarnation (raft id) */
	uint64_t seq; /* grows by one with each new command of that origin */
};

/* 128 random bits; as text 32 lower-case hexadecimal digits. */
enum { SESSION_ID_BYTES = 16, SESSION_ID_TEXT = 33 };
struct session_id {
	uint8_t bytes[SESSION_ID_BYTES];
};

void session_id_text(const struct session_id *id, char ret[SESSION_ID_TEXT]);
CHECKED enum status session_id_parse(const char *text, size_t len, struct session_id *ret);

CHECKED enum status store_new(struct store **ret);
void store_free(struct store *s);
/* Whom to tell of changes: watch.h. Borrows; NULL: nobody. */
struct watches;
void store_set_watches(struct store *s, struct watches *w);

/* What every command begins with. The rest is command.h's. */
struct command_head {
	struct origin origin;
	/* The log's own time, in milliseconds: what times to live run on. It only goes forward, by
	 * the leader's monotonic clock, and stands still while nobody leads. */
	int64_t now_ms;
	int64_t wall_ms; /* the leader's wall clock, since the epoch: for people, decides nothing */
	/* So that what a client sends again takes effect once: one of these, or none. */
	uint64_t sequence; /* the client's number for this command of its session (or object),
	                      from 1: sequence.h */
	const uint8_t *request_id; /* any bytes, remembered for RETRY_ID_MS among the newest
	                              RECENT_MAX; of a create: CREATE_ID_BYTES random ones */
	size_t request_id_len;     /* 0: none; at most REQUEST_ID_MAX */
	/* A text that is longer than TEXT_BYTES_MAX came before, in parts (COMMAND_UPLOAD): the
	 * command's own one is empty then. Whatever it is answered, the upload is gone. */
	const uint8_t *upload; /* id of the upload; NULL: none */
	uint64_t upload_sum;   /* command_text_sum() of the whole text */
	/* The command only takes effect if these hold of the session. */
	uint8_t guards;           /* GUARD_... */
	uint64_t epoch;           /* GUARD_EPOCH: its present fencing token */
	const uint8_t *principal; /* GUARD_PRINCIPAL: whom it belongs to */
	size_t principal_len;     /* bytes of principal */
};
enum { GUARD_EPOCH = 1, GUARD_PRINCIPAL = 2 };
/* Put the origin into an encoded, well-formed command: what a client encoded itself. */
void command_stamp_origin(uint8_t *bytes, const struct origin *origin);
/* The times, by the leader that puts the command into its log. */
void command_stamp_time(uint8_t *bytes, int64_t now_ms, int64_t wall_ms);

/* True when the bytes are one well-formed command: checked before proposing, and again on
 * what a peer forwards. */
CHECKED enum status command_check(const uint8_t *bytes, size_t len, struct fault *fault);

/* enum command_type of a well-formed command. */
unsigned command_type_of(const uint8_t *bytes);

/* What a command did, and the nearest common status. Every limit has its own name, so that a
 * client can be told which one it hit. Values are part of the formats: never renumber. */
#define STORE_RESULT_MAP(X)                                                              \
	X(OK, 0, OK, "done")                                                             \
	X(NOT_FOUND, 1, NOT_FOUND, "no such session")                                    \
	X(EXISTS, 2, EXISTS, "a session with this id exists")                            \
	X(SESSIONS_LIMIT, 3, LIMIT, "too many sessions")                                 \
	X(INFO_LIMIT, 4, LIMIT, "client information too long")                           \
	X(KEY_LIMIT, 5, LIMIT, "key empty or too long")                                  \
	X(VALUE_LIMIT, 6, LIMIT, "value too long")                                       \
	X(SESSION_LIMIT, 7, LIMIT, "too much data in this session")                      \
	X(STORE_LIMIT, 8, LIMIT, "too much data in all sessions")                        \
	X(STALE, 9, UNKNOWN, "a retry of a command whose result is no longer known")     \
	X(MALFORMED, 10, MALFORMED, "malformed command")                                 \
	X(UNSUPPORTED, 11, UNSUPPORTED, "command version or type unknown to this state") \
	X(CONFLICT, 12, REFUSED, "the key has another revision")                         \
	X(NO_KEY, 13, NOT_FOUND, "no such key")                                          \
	X(STALE_EPOCH, 14, REFUSED, "the session has a newer owner")                     \
	X(PRINCIPAL, 15, REFUSED, "the session belongs to another principal")            \
	X(TTL_LIMIT, 16, LIMIT, "time to live too long")                                 \
	X(PROTOCOL_LIMIT, 17, LIMIT, "protocol version too long")                        \
	X(CAPABILITIES_LIMIT, 18, LIMIT, "capabilities too long")                        \
	X(PRINCIPAL_LIMIT, 19, LIMIT, "principal too long")                              \
	X(BATCH_LIMIT, 20, LIMIT, "too many sessions in one command")                    \
	X(LIMITS_LIMIT, 21, LIMIT, "a limit cannot be set so high")                      \
	X(NO_STREAM, 22, NOT_FOUND, "no such stream")                                    \
	X(STREAMS_LIMIT, 23, LIMIT, "too many streams in this session")                  \
	X(EVENTS_LIMIT, 24, LIMIT, "too many events in this stream")                     \
	X(EVENT_LIMIT, 25, LIMIT, "event too long")                                      \
	X(OBJECTS_LIMIT, 26, LIMIT, "too many uploads in progress")                      \
	X(REQUEST_ID, 27, INVALID, "request_id of a create must be 128 random bits")     \
	X(REUSED, 28, EXISTS, "another command had this sequence or request_id")         \
	X(TOO_OLD, 29, UNKNOWN, "sequence too old to know whether it was carried out")   \
	X(NO_UPLOAD, 30, NOT_FOUND, "no such upload: too old, used, or dropped")         \
	X(UPLOAD_PART, 31, INVALID, "no part of this upload has this number and length") \
	X(UPLOAD_PARTS, 32, INVALID, "parts of the upload are missing or changed")       \
	X(PRINCIPAL_SESSIONS_LIMIT, 33, LIMIT, "too many sessions of this principal: delete some")

enum store_result {
#define STORE_RESULT_ENUM(name, value, st, text) RESULT_##name = (value),
	STORE_RESULT_MAP(STORE_RESULT_ENUM)
#undef STORE_RESULT_ENUM
	    RESULT_COUNT
};

struct store_answer {
	enum store_result result;
	uint64_t revision; /* OK: log index of the change; also of the first one of a retry */
	uint64_t epoch;    /* OK, STALE_EPOCH: the session's fencing token; 0 after a delete */
	/* The session; of a retried create: the first one's, not the retry's. */
	struct session_id id;
	/* CONFLICT: the key's revision, 0: there is no such key; of a touch, expire: how many
	 * sessions; of an upgrade: the state version; of an append: the event's number;
	 * of an upload, UPLOAD_PARTS: how many parts are missing. Else 0. */
	uint64_t detail;
};

/* Read what store_apply() gave (or what a peer sent on). ST_MALFORMED when it is no result. */
CHECKED enum status store_result_decode(const uint8_t *bytes, size_t len, struct store_answer *ret);
/* The text of a result; static. */
const char *store_result_text(enum store_result result);
/* The nearest common status. */
enum status store_result_status(enum store_result result);

/* Apply one committed command. The result (a status byte and a payload, see the protocol
 * document) is appended to result. Never fails for reasons that differ between nodes;
 * ST_NOMEM is fatal to the process. */
CHECKED enum status store_apply(struct store *s, uint64_t index, const uint8_t *bytes, size_t len,
                                struct buf *result);

/* Queries. They see the state as applied; the caller makes them linearizable by confirming a
 * read index first. */
struct session_view {
	struct session_id id;
	int64_t created_ms;  /* since the epoch, by the wall clock of the leader of then */
	int64_t active_ms;   /* last use, in the log's time: store_wall_ms() */
	uint64_t epoch;      /* fencing token: grows with each owner */
	uint64_t revision;   /* log index of the last change */
	const uint8_t *info; /* the store's, until the next apply */
	size_t info_len;
	size_t n_keys;
	const uint8_t *protocol; /* protocol version agreed on; the store's */
	size_t protocol_len;
	const uint8_t *capabilities; /* agreed on; the store's */
	size_t capabilities_len;
	const uint8_t *principal; /* whom it belongs to; the store's */
	size_t principal_len;
	uint64_t owner;  /* node that claimed it; 0: none */
	uint64_t ttl_ms; /* expires after so long without use; 0: never */
	size_t bytes;    /* counted against the limit of a session */
};
CHECKED enum status store_get(const struct store *s, const struct session_id *id,
                              struct session_view *ret);
typedef void (*store_key_cb)(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                             size_t value_len);
/* Visit the session's keys in byte order. */
CHECKED enum status store_keys(const struct store *s, const struct session_id *id, store_key_cb cb,
                               void *arg);
size_t store_count(const struct store *s);
typedef void (*store_session_cb)(void *arg, const struct session_view *session);
/* Visit at most max sessions in id order, those behind `after` (NULL: from the first). Returns how
 * many; less than max: there are no more. */
size_t store_page(const struct store *s, const struct session_id *after, size_t max,
                  store_session_cb cb, void *arg);

/* Digest of the whole state, equal on all nodes at the same index. O(1). */
uint64_t store_digest(const struct store *s);
/* Index of the last applied command. */
uint64_t store_index(const struct store *s);
/* The log's time (struct command_head) at the last command; and about when a moment of it was, in
 * milliseconds since the epoch, for people. */
int64_t store_time_ms(const struct store *s);
int64_t store_wall_ms(const struct store *s, int64_t time_ms);

/* Value of one key, the store's until the next apply. ST_NOT_FOUND for either. */
CHECKED enum status store_value(const struct store *s, const struct session_id *id,
                                const uint8_t *key, size_t key_len, const uint8_t **value,
                                size_t *value_len);
/* The same with its revision: what a compare-and-set expects. */
struct value_view {
	const uint8_t *bytes; /* the store's, until the next apply */
	size_t len;
	uint64_t revision; /* log index of its last change */
};
CHECKED enum status store_value_view(const struct store *s, const struct session_id *id,
                                     const uint8_t *key, size_t key_len, struct value_view *ret);
/* Bytes counted against the limit of the store. */
size_t store_bytes(const struct store *s);

/* The state version: what the members agreed to understand. An empty store has none (0) and takes
 * no other command until an upgrade says which; later ones raise it once every member takes more.
 * A release knows the versions up to its own newest. */
enum { STATE_VERSION_NONE = 0, STATE_VERSION_FIRST = 1 };
extern const uint32_t state_version_newest;
uint32_t store_version(const struct store *s);

/* What this node takes: state_version_newest, unless an operator holds it below. A newer version
 * that it meets, in a command or in an image, says that the cluster went on without it: nothing
 * that it applies from then on counts, and its node must stop. */
void store_take_up_to(struct store *s, uint32_t newest);
uint32_t store_newest(const struct store *s);
void store_meet(struct store *s, uint32_t version);
uint32_t store_beyond(const struct store *s); /* what it met; 0: nothing newer */

/* What it may hold; replicated. In a command 0 leaves a limit as it is. */
struct store_limits {
	uint64_t sessions;           /* SESSIONS_MAX at most */
	uint64_t bytes;              /* of everything: STORE_BYTES_MAX at most */
	uint64_t session_bytes;      /* of one session: SESSION_BYTES_MIN to SESSION_BYTES_MAX */
	uint64_t value_bytes;        /* of one text: TEXT_BYTES_MAX to VALUE_BYTES_MAX */
	uint64_t principal_sessions; /* of one principal: SESSIONS_MAX at most */
};

/* How full it is. */
struct store_usage {
	size_t sessions; /* of them, and their bytes */
	size_t session_bytes;
	size_t uploads; /* large texts on their way */
	size_t upload_bytes;
	struct store_limits limits;
};
void store_usage(const struct store *s, struct store_usage *ret);

/* Commands that this node applied since it started and that ended so: how often a limit was hit. A
 * retry that is told its old result does not count again. */
uint64_t store_answered(const struct store *s, enum store_result how);

#endif
