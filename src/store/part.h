/* What the store asks of the things that it keeps beside the sessions' own fields and keys.
 *
 * Two shapes. A PART belongs to one session and is allocated with its first use (its event
 * streams, its sequence numbers): the session holds one pointer to all its parts, NULL as long as
 * there are none. An OBJECT stands in the buckets under a 16-byte id of its own (a session or
 * an upload), and its struct begins with struct object.
 *
 * Both offer the same few things. digest is kept up to date by each change and read in constant
 * time; recount computes the same number anew from the content, so that memory which changed by
 * itself is found. It need not contain the id of what it belongs to: the store mixes that in.
 * encode is canonical: equal content gives equal bytes on every node, whatever the history.
 * Whoever changes one calls store_change() before and store_changed() after (internal.h). */
#ifndef STORE_PART_H
#define STORE_PART_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cursor.h"
#include "base/status.h"
#include "store/draft.h"
#include "store/reading.h"
#include "store/store.h"

/* Parts of a session. Values are part of the formats: never renumber. */
enum part_kind { PART_STREAMS, PART_SEQUENCE, PART_KINDS };

struct part_ops {
	/* Counted against the session's limit and the store's limit: payload plus a fixed overhead
	 * for each item, never what malloc() happens to need. */
	size_t (*bytes)(const void *part);
	uint64_t (*digest)(const void *part);  /* kept by each change; 0 when it is empty */
	uint64_t (*recount)(const void *part); /* the same from the content */
	void (*encode)(const void *part, struct draft *d);
	/* Reads all of c, or fails: ST_MALFORMED for what no sequence of commands can make
	 * (limits included), ST_NOMEM. */
	enum status (*decode)(struct cursor *c, struct reading *r, void **ret);
	void (*free)(void *part); /* NULL is fine */
};

extern const struct part_ops streams_ops;  /* stream.c: all streams of a session */
extern const struct part_ops sequence_ops; /* sequence.c: its numbered commands */

/* Objects. Values are part of the formats: never renumber. */
enum object_kind { OBJECT_SESSION, OBJECT_UPLOAD, OBJECT_KINDS };

struct object {
	struct session_id id; /* its place in the store */
	uint8_t kind;         /* enum object_kind */
};

/* What an expiry was decided on; another value later means that somebody used it meanwhile. */
struct object_seen {
	int64_t active_ms; /* last use */
	uint64_t revision; /* log index of the last change */
};

struct object_ops {
	size_t (*bytes)(const struct object *o);     /* counted against the store's limit */
	uint64_t (*digest)(const struct object *o);  /* of all its content, without the id */
	uint64_t (*recount)(const struct object *o); /* the same, kept hashes computed anew */
	/* When it expires, in the log's time; INT64_MAX: never. */
	int64_t (*due_ms)(const struct object *o);
	struct object_seen (*seen)(const struct object *o);
	/* Where its struct sequence is, owned by it, or NULL. make: have room for one; NULL: no
	 * memory. */
	void **(*sequence)(struct object *o, bool make);
	/* Its body: the kind, the length and the id are written and read by the store. */
	void (*encode)(const struct object *o, struct draft *d);
	/* As a part's. */
	enum status (*decode)(const struct session_id *id, struct cursor *c, struct reading *r,
	                      struct object **ret);
	void (*free)(struct object *o); /* NULL is fine */
};

extern const struct object_ops session_ops; /* session.c */
extern const struct object_ops upload_ops;  /* upload.c */

#endif
