/* Encoding of server-sent events (HTML Living Standard, "Server-sent events") and their IDs.
 *
 * An event ID is a position in a call's journal, so any node can resume the stream from it:
 *
 *   STREAM-NUMBER[-PROGRESS][_SUFFIX]      for example 1f3a9c02-3-40.5_9d
 *
 * STREAM and NUMBER identify an event in one of the session's streams. PROGRESS is the last
 * progress value sent, which is not replicated; a call that is retried on another node suppresses
 * lower values. On a session's standalone stream, it is the version of the client's lists instead.
 * SUFFIX gives distinct IDs to the same position, because some clients give up after
 * five events with the same ID. */
#ifndef MCP_SSE_H
#define MCP_SSE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"

/* Buffer size for a formatted SSE event ID, including the NUL. */
enum { SSE_EVENT_ID_MAX = 96 };

/* Decoded SSE event ID: the position from which a client resumes with Last-Event-ID. */
struct sse_event_id {
	uint32_t stream; /* journal stream, or 0 for the session's standalone stream */
	uint64_t number; /* sequence number of the last event the client received */
	double progress; /* last progress value sent; negative if none */
};

/* Format id as STREAM-NUMBER[-PROGRESS][_SUFFIX] for an SSE id field. suffix is up to 32 letters
 * and digits, or "" to omit it. */
void sse_event_id_format(const struct sse_event_id *id, const char *suffix,
                         char ret[SSE_EVENT_ID_MAX]);
/* Parse an event ID written by sse_event_id_format(), ignoring its suffix. Returns false if the
 * text is not in that format. */
bool sse_event_id_parse(const char *text, size_t len, struct sse_event_id *ret);

/* Append an SSE event to b. name and id are omitted if NULL, and the client's reconnection
 * delay is omitted if retry_ms is negative. data must be a single line of JSON or ASCII, and may be
 * empty. U+0085, U+2028 and U+2029 are escaped, because some clients end a line at them. */
void sse_append_named_event(struct buf *b, const char *name, const char *id, int retry_ms,
                            struct bytes_view data);
/* Like sse_append_named_event(), for a JSON-RPC message or, if data is empty, a priming event.
 * "message" is the default name, but some clients drop a message unless its event says so. Priming
 * events have no name, because those clients would parse their data. */
void sse_append_event(struct buf *b, const char *id, int retry_ms, struct bytes_view data);
/* Append an empty SSE comment to b. Clients ignore it, but it keeps proxies from closing an idle
 * connection. */
void sse_append_keepalive(struct buf *b);

#endif
