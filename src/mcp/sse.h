/* Events of a stream (HTML Living Standard, "Server-sent events"), and how ours are numbered.
 *
 * An id names a place in the record of one request, so any node can go on behind it:
 *
 *   STREAM-NUMBER[-PROGRESS][_ANYTHING]      1f3a9c02-3-40.5_9d
 *
 * STREAM and NUMBER are those of the session's event stream. PROGRESS is the last one told, which
 * no log has: a request that runs again elsewhere tells nothing below it. ANYTHING makes a new id
 * for the same place: some clients give up after five events with the same one. */
#ifndef MCP_SSE_H
#define MCP_SSE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/cursor.h"

enum { EVENT_ID_MAX = 96 };

struct event_place {
	uint32_t stream; /* 0: the session's own one, for what belongs to no request */
	uint64_t number; /* the last event that the client has */
	double progress; /* the same; < 0: none was told */
};

/* anything: at most 32 letters and digits; "": none. */
void event_id(const struct event_place *p, const char *anything, char ret[EVENT_ID_MAX]);
/* False: it is none of ours. */
bool event_id_parse(const char *text, size_t len, struct event_place *ret);

/* Append one. id: NULL: none. retry_ms: how long the client shall wait before it connects again;
 * < 0: not said. data: in one line, perhaps empty. */
void event_put(struct buf *b, const char *id, int retry_ms, struct bytes_view data);
/* Append what clients ignore: proxies and systems end what is silent. */
void event_comment(struct buf *b);

#endif
