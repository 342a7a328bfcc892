/* Reference model of the store, built from plain lists. model.c covers sessions and keys,
 * model_retry.c deduplication, model_upload.c uploads, and model_streams.c streams. */
#ifndef UNIT_STORE_MODEL_H
#define UNIT_STORE_MODEL_H

#include "lib/base/prng.h"
#include "replication/store/command.h"
#include "replication/store/limits.h"
#include "replication/store/store.h"

enum {
	MODEL_SESSIONS = 60,
	MODEL_KEYS = 4,
	MODEL_VALUE_BYTES = 24,
	MODEL_STREAMS = 3,        /* streams per session, numbered from 0 */
	MODEL_EVENTS = 10,        /* maximum events retained per stream */
	MODEL_UPLOADS = 4,        /* distinct upload IDs */
	MODEL_HISTORY_MAX = 4096, /* maximum commands with a retry key per run */
};

/* A value of len identical bytes. Only the first MODEL_VALUE_BYTES are stored. */
struct model_value {
	size_t len;
	uint8_t bytes[MODEL_VALUE_BYTES];
};

struct model_key {
	bool exists;
	uint64_t revision;
	struct model_value value;
};

struct model_event {
	uint64_t number;
	uint64_t revision;
	struct model_value data;
};

struct model_stream {
	bool exists;
	uint64_t next;
	size_t n;
	struct model_event events[MODEL_EVENTS]; /* oldest first */
};

/* The expected state of one session. The other fields are valid only if exists is set. */
struct model_session {
	bool exists;
	uint64_t create_index; /* log index of the create command */
	int64_t created_ms;
	int64_t active_ms;
	uint64_t epoch;
	uint64_t revision;
	uint64_t owner;
	uint64_t ttl_ms;
	unsigned principal; /* index into model_principals */
	struct model_key keys[MODEL_KEYS];
	struct model_stream streams[MODEL_STREAMS];
	uint64_t last_closed_event; /* highest event number of any closed stream */
};

/* A blob that is being uploaded in parts. */
struct model_upload {
	bool exists;
	int64_t active_ms;
	uint64_t revision;
	struct model_value data;
	unsigned parts; /* bitmask of the parts received */
};

/* The key by which the store recognizes a client's retry: a sequence number or a request ID. All
 * zero if the command has neither. */
struct model_retry_key {
	uint64_t sequence;
	uint8_t request_id[CREATE_REQUEST_ID_BYTES];
	size_t request_id_len;
};

/* A past command that had a retry key, and the result that the store should have cached for it. */
struct model_request {
	uint64_t seed; /* PRNG state that generated the command; reused to retry it */
	struct model_retry_key key;
	struct session_id id;          /* target session */
	enum command_type create_type; /* command type for a create (id is then ignored), else 0 */
	uint64_t create_index;  /* session's create_index if tracked by sequence number, else 0 */
	uint64_t body_checksum; /* checksum of the command body */
	int64_t time_ms;
	bool cached; /* false if the store does not cache this result */
	struct store_reply reply;
};

/* The expected contents of the store, and the state of the random command generator. */
struct model {
	struct prng prng;
	uint64_t index; /* log index of the last command */
	uint64_t seq;
	int64_t now_ms;  /* log clock */
	int64_t wall_ms; /* leader's wall clock */
	bool lagging;    /* the next command does not advance the log clock */
	size_t sessions_max;
	size_t principal_sessions_max;    /* 0 means unlimited */
	struct model_retry_key retry_key; /* retry key for the next command */
	size_t n_history;
	struct model_request history[MODEL_HISTORY_MAX]; /* oldest first */
	struct model_session sessions[MODEL_SESSIONS];
	struct model_upload uploads[MODEL_UPLOADS];
};

extern const char *const model_principals[3];

/* The id of the model's i-th session; uploads follow. Some share a bucket, some even a sub-bucket.
 */
struct session_id model_id(unsigned i);

/* Return a pseudorandom number in [0, n). */
uint64_t model_random(struct model *m, uint64_t n);

/* Build the header of the next command. Advances the model's log clock unless m->lagging is set. */
struct command_header model_next_header(struct model *m);

/* Randomly add epoch and principal guards to *h, which may or may not match session x. */
void model_add_guards(struct model *m, const struct model_session *x, struct command_header *h);

/* Return true if session x exists and satisfies the guards in *h. Otherwise set the expected error
 * in *ret, whose result must be RESULT_OK on entry. */
bool model_check_guards(const struct model_session *x, const struct command_header *h,
                        struct store_reply *ret);

/* Set the revision of session x to the current log index, and copy its revision and epoch to
 * *ret. */
void model_mark_changed(const struct model *m, struct model_session *x, struct store_reply *ret);

/* Advance the last-activity time of session x to the command's timestamp. */
void model_mark_active(struct model_session *x, const struct command_header *h);

/* Encode a random event stream command into b, for session i or one of the first three sessions.
 * Updates the model and stores the expected result in *ret. */
void model_streams_step(struct model *m, struct buf *b, unsigned i, struct store_reply *ret);

/* Fail the test if the store's event streams differ from the model's. */
void model_streams_compare(const struct model *m, const struct store *s);

/* Encode a random command that adds a part to, deletes or expires an upload into b. Updates the
 * model and stores the expected result in *ret. */
void model_upload_step(struct model *m, struct buf *b, struct store_reply *ret);

/* Randomly make the next command take its value from an upload: reference the upload in *h, copy
 * its content to *value and remove it from the model. Returns false, with the expected error in
 * *ret, if that upload is missing or incomplete. */
bool model_maybe_use_upload(struct model *m, struct command_header *h, struct model_value *value,
                            struct store_reply *ret);

/* Fail the test if the number or total size of the store's uploads differs from the model's. */
void model_upload_compare(const struct model *m, const struct store *s);

/* Fail the test unless the len bytes at bytes equal the expected value. */
void model_assert_value(const struct model_value *want, const uint8_t *bytes, size_t len);

/* Encode a random command with a new or previously used retry key into b. Updates the model and
 * stores the expected result in *ret. */
void model_retry_step(struct model *m, struct buf *b, struct store_reply *ret);

/* Encode a random command of any type into b, choosing its session among the first n. Updates the
 * model and stores the expected result in *ret. */
void model_any_step(struct model *m, struct buf *b, unsigned n, struct store_reply *ret);

/* Encode the next random command into b and apply it to the model. *ret receives the result that
 * the store must return, except for its id field. */
void model_step(struct model *m, struct buf *b, struct store_reply *ret);

/* Fail the test if the store's contents differ from the model's. */
void model_compare(const struct model *m, const struct store *s);

#endif
