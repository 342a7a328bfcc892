/* What handles and tasks have in common: the times of a life, and texts of their own. */
#ifndef STORE_LIFETIME_H
#define STORE_LIFETIME_H

#include <stdbool.h>

#include "store/part.h"
#include "store/task.h"

struct life {
	int64_t created_ms; /* since the epoch, by the leader's wall clock */
	int64_t active_ms;  /* last use, in the log's time */
	int64_t ttl_ms;     /* lives this long after its last use; 0: for ever */
	uint64_t revision;  /* log index of the last change */
	void *sequence;     /* struct sequence; owned; NULL: no command had a number */
};

/* It was used. Times never go back. */
void life_use(struct life *l, int64_t now_ms);

/* As in struct object_ops. */
int64_t life_due_ms(const struct life *l);
struct object_seen life_seen(const struct life *l);

/* Bytes and digest of what it remembers of its commands. */
size_t life_sequence_bytes(const struct life *l);
uint64_t life_sequence_digest(const struct life *l, bool recount);

void life_release(struct life *l);

/* u64 created, active, time to live, revision; u32 length and what it remembers of commands. */
void life_encode(const struct life *l, struct buf *b);
CHECKED enum status life_decode(struct cursor *c, struct life *ret);

/* A text of its own. */
struct text {
	const uint8_t *at; /* owned, or a large one: held (blob.h); NULL when empty */
	size_t len;
};

/* Replace it by a copy of these bytes, or hold them. ST_LIMIT: more than max; ST_NOMEM. */
CHECKED enum status text_set(struct text *t, const struct bytes_view *from, size_t max);
struct bytes_view text_view(const struct text *t);
void text_close(struct text *t);

/* u32 length and bytes. ST_MALFORMED (more than max, too), ST_NOMEM. */
void text_encode(const struct text *t, struct draft *d);
CHECKED enum status text_decode(struct cursor *c, struct reading *r, struct text *t, size_t max);

#endif
