/* The event streams of a session, which a client can replay after reconnecting.
 *
 * A stream is a short log of opaque events, numbered from 1 in command order. An event ID (stream
 * and number) is unique for the lifetime of the session: a new stream starts above every number
 * used by a closed stream, regardless of its ID. A client that resumes a closed stream therefore
 * cannot mistake another stream's events for its own.
 *
 * Only commands remove events. Each append specifies how many of the newest events to retain, and
 * replaying removed events fails with ST_NOT_FOUND. A stream or an event can also have a lifetime
 * (struct lifetime).
 *
 * The streams are a session part (see part.h). */
#ifndef REPLICATION_STORE_STREAM_H
#define REPLICATION_STORE_STREAM_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/queue.h"
#include "lib/base/status.h"
#include "replication/store/part.h"

struct session;
struct streams;

/* The range and size of the events retained in one stream, a stored log that a client can replay
 * after reconnecting. */
struct stream_view {
	uint32_t id;        /* stream ID, shared by client and server */
	uint64_t first;     /* number of the oldest retained event; equals next if empty */
	uint64_t next;      /* number to assign to the next event */
	size_t bytes;       /* total size of the retained events */
	int64_t expires_ms; /* when it is deleted, on the log clock; 0 for never */
	bool is_final;      /* expires_ms can no longer change */
};

/* Read-only view of one event in a session's stream. */
struct event_view {
	uint64_t number;      /* sequence number within the stream, at least 1 */
	uint64_t revision;    /* log index of the append command */
	const uint8_t *bytes; /* valid until the streams are next modified */
	size_t len;
};

/* Allocate an empty set of event streams, the stored replay logs of one session. Free it with
 * streams_ops.free(). Returns ST_OK or ST_NOMEM. */
CHECKED enum status streams_new(struct streams **ret);

/* The limit that caused streams_append() to fail: event size, events per stream or streams per
 * session. */
enum stream_limit {
	STREAM_LIMIT_NONE,
	STREAM_LIMIT_LENGTH,
	STREAM_LIMIT_EVENTS,
	STREAM_LIMIT_STREAMS
};

/* Parameters for appending one event to a stream. */
struct stream_append_args {
	uint32_t stream;
	uint32_t keep;     /* number of newest events to retain; 0 retains all */
	uint64_t revision; /* log index of the command */
	const uint8_t *bytes;
	size_t len;
};

/* Append an event, creating the stream if necessary, then trim the stream to its newest a->keep
 * events (unless that is 0). Returns ST_OK with the event's number in *ret_number, ST_LIMIT with
 * the exceeded limit in *ret_limit, or ST_NOMEM. */
CHECKED enum status streams_append(struct streams *s, const struct stream_append_args *a,
                                   uint64_t *ret_number, enum stream_limit *ret_limit);
/* Return the net change in quota bytes that an append would cause. It can be negative if a->keep
 * evicts events. s may be NULL. */
int64_t streams_append_cost(const struct streams *s, const struct stream_append_args *a);

/* Remove a stream's events up to and including number last. Returns ST_NOT_FOUND if the stream does
 * not exist. */
CHECKED enum status streams_trim(struct streams *s, uint32_t stream, uint64_t last);

/* Remove a stream and its events. Streams created later start above its event numbers. Returns
 * ST_NOT_FOUND if the stream does not exist. */
CHECKED enum status streams_remove(struct streams *s, uint32_t stream);

/* Fill *ret with the event number range and size of one stored event stream (replay log). Returns
 * ST_OK or ST_NOT_FOUND. */
CHECKED enum status streams_get(const struct streams *s, uint32_t stream, struct stream_view *ret);

/* Return the number of event streams stored in s. A stream is a session's replay log of events, not
 * a live connection. */
size_t streams_count(const struct streams *s);
/* Fill *ret with the ID, event number range and size of a session's i-th stored event stream, in ID
 * order. i must be less than streams_count(). */
void streams_at(const struct streams *s, size_t i, struct stream_view *ret);

/* Called by streams_replay() for each event. Return false to stop the replay. */
typedef bool (*stream_event_cb)(void *arg, const struct event_view *event);

/* Call cb, in order, for each event whose number is greater than after. Returns ST_NOT_FOUND if
 * some of those events were already removed (*ret_first is the oldest retained number) or the
 * stream does not exist (*ret_first is 0). */
CHECKED enum status streams_replay(const struct streams *s, uint32_t stream, uint64_t after,
                                   stream_event_cb cb, void *arg, uint64_t *ret_first);

/* --- Lifetimes, as times on the log clock. The stream must exist. ------------------------------
 */

/* Set when a stream is deleted. */
void streams_set_expiry(struct streams *s, uint32_t stream, int64_t expires_ms, bool is_final);

/* Set when the newest event of a stream, which must have one, is trimmed. */
void streams_set_event_expiry(struct streams *s, uint32_t stream, int64_t expires_ms);

/* Return the earliest expiry of any stream or event, or INT64_MAX. */
int64_t streams_next_expiry(const struct streams *s);

/* Remove the streams that are due at now_ms, and trim the others through their last event that
 * is. */
void streams_expire(struct streams *s, int64_t now_ms);

/* The mark of an event that may be cut to EVENT_STUB_BYTES. Its stream owns it, and unlinks it when
 * the event is cut or removed. expendable.c sets the links and the session. */
struct expendable {
	struct queue store_link;
	struct queue principal_link;
	struct session *session;
	uint32_t stream;
	uint64_t event;
	uint64_t order; /* the lowest is cut first */
};

/* Mark an event as expendable, and point *ret at the new mark. Returns ST_OK, ST_NOMEM, or
 * ST_INVALID if the event does not exist or is too small, or the stream has a mark. */
CHECKED enum status streams_mark_expendable(struct streams *s, uint32_t stream, uint64_t event,
                                            uint64_t order, struct expendable **ret);

/* Return the mark of the i-th stream, or NULL. i must be less than streams_count(). */
struct expendable *streams_expendable_at(const struct streams *s, size_t i);

/* Cut the marked event of a stream, and free the mark. If that is its first event, without which
 * the others mean nothing, remove the stream. Returns ST_OK or ST_NOMEM. */
CHECKED enum status streams_cut_expendable(struct streams *s, uint32_t stream);

/* Return the bytes that cutting all marked events would free. s may be NULL. */
size_t streams_expendable_bytes(const struct streams *s);

#endif
