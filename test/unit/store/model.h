/* What a store should hold, in plain lists: the simplest thing that could be right. Sessions and
 * their keys are in model.c, what is remembered of clients' commands in model_retry.c, uploads
 * in model_upload.c, streams in model_objects.c. */
#ifndef UNIT_STORE_MODEL_H
#define UNIT_STORE_MODEL_H

#include <stdbool.h>

#include "base/prng.h"
#include "store/command.h"
#include "store/limits.h"
#include "store/store.h"

enum {
	MODEL_SESSIONS = 60,
	MODEL_KEYS = 4,
	MODEL_TEXT = 24,
	MODEL_STREAMS = 3,  /* of a session, numbered from 0 */
	MODEL_EVENTS = 10,  /* at most kept of one */
	MODEL_UPLOADS = 4,  /* ids of large texts on their way */
	MODEL_KNOWN = 4096, /* commands with a name, in one run */
};

/* Some bytes, all alike; of more than MODEL_TEXT only the first ones are here. */
struct model_text {
	size_t len;
	uint8_t bytes[MODEL_TEXT];
};

struct model_key {
	bool there;
	uint64_t revision;
	struct model_text value;
};

struct model_event {
	uint64_t number;
	uint64_t revision;
	struct model_text text;
};

struct model_stream {
	bool there;
	uint64_t next;
	size_t n;
	struct model_event events[MODEL_EVENTS]; /* the oldest first */
};

struct model_session {
	bool there;
	uint64_t born; /* index of its create */
	int64_t created_ms;
	int64_t active_ms;
	uint64_t epoch;
	uint64_t revision;
	uint64_t owner;
	uint64_t ttl_ms;
	unsigned principal; /* which of model_principals */
	struct model_key keys[MODEL_KEYS];
	struct model_stream streams[MODEL_STREAMS];
	uint64_t begin; /* numbers of closed streams went so far */
};

/* A text that comes in parts. */
struct model_upload {
	bool there;
	int64_t active_ms;
	uint64_t revision;
	struct model_text text;
	unsigned parts; /* a bit for each that is there */
};

/* How a client names a command: a number, some bytes, or not at all. */
struct model_name {
	uint64_t sequence;
	uint8_t request_id[CREATE_ID_BYTES];
	size_t request_id_len;
};

/* A command that had a name, and what is remembered of it. */
struct model_known {
	uint64_t draw; /* what chance made it of: the same again is a retry */
	struct model_name name;
	struct session_id id;      /* whose it is; */
	enum command_type creates; /* of a create, whose id is its own, its type */
	uint64_t born;             /* known by number, to this life of the id; 0: by name */
	uint64_t body;             /* sum of what it asked for */
	int64_t time_ms;
	bool kept; /* else it is forgotten at once */
	struct store_answer answer;
};

struct model {
	struct prng prng;
	uint64_t index; /* of the last command */
	uint64_t seq;
	int64_t now_ms;  /* the log's time */
	int64_t wall_ms; /* the leader's clock */
	bool late;       /* the next command does not bring the time forward */
	size_t sessions_max;
	size_t principal_sessions_max; /* 0: as many as there are */
	struct model_name name;        /* of the next command */
	size_t n_known;
	struct model_known known[MODEL_KNOWN]; /* in their order */
	struct model_session sessions[MODEL_SESSIONS];
	struct model_upload uploads[MODEL_UPLOADS];
};

extern const char *const model_principals[3];

/* The id of the model's i-th session; uploads follow. Some share a bucket, some even a sub-bucket.
 */
struct session_id model_id(unsigned i);

/* For the files of the model: chance, the head of the next command, guards that hold or do not,
 * and whether they do. A session was changed; it was used. */
uint64_t model_pick(struct model *m, uint64_t n);
struct command_head model_head(struct model *m);
void model_guard(struct model *m, const struct model_session *x, struct command_head *h);
bool model_guarded(const struct model_session *x, const struct command_head *h,
                   struct store_answer *ret);
void model_changed(const struct model *m, struct model_session *x, struct store_answer *ret);
void model_used(struct model_session *x, const struct command_head *h);

/* model_objects.c: one step, and the comparison. i: a session. */
void model_objects_step(struct model *m, struct buf *b, unsigned i, struct store_answer *ret);
void model_objects_compare(const struct model *m, const struct store *s);

/* model_upload.c: one step about uploads alone. Another command may have its text from one: *h
 * names it then, and *text is what it has. False: it is not complete, and *ret says so. */
void model_upload_step(struct model *m, struct buf *b, struct store_answer *ret);
bool model_upload_take(struct model *m, struct command_head *h, struct model_text *text,
                       struct store_answer *ret);
void model_upload_compare(const struct model *m, const struct store *s);

/* A cmocka failure where a text is another one. */
void model_assert_text(const struct model_text *want, const uint8_t *bytes, size_t len);

/* model_retry.c: one step whose command has a name, new or used. */
void model_named_step(struct model *m, struct buf *b, struct store_answer *ret);

/* One step of any kind, about one of the first n ids. */
void model_any_step(struct model *m, struct buf *b, unsigned n, struct store_answer *ret);

/* One random command into b; the model follows, and *ret is what the store must answer, id
 * excepted. */
void model_step(struct model *m, struct buf *b, struct store_answer *ret);

/* A cmocka failure where the store is not as the model. */
void model_compare(const struct model *m, const struct store *s);

#endif
