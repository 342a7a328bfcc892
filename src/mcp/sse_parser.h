/* Client-side parser for event streams (WHATWG HTML, 9.2 "Server-sent events"). Event types are
 * discarded because MCP uses only one. */
#ifndef MCP_SSE_PARSER_H
#define MCP_SSE_PARSER_H

#include <stdbool.h>

#include "base/buf.h"

enum {
	EVENT_LAST_MAX = 256, /* size of an event ID buffer; longer IDs are ignored */
	EVENT_RETRY_MAX_MS = 86400000,
	EVENT_DATA_MAX = 64 << 20, /* bytes per event: four times the largest response */
};

/* Incremental parser for a stream of server-sent events. */
struct event_reader {
	char last[EVENT_LAST_MAX]; /* value for Last-Event-ID; "" if none */
	char id[EVENT_LAST_MAX];   /* ID of the event being parsed */
	int64_t retry_ms;          /* server's reconnection delay; negative if not specified */
	struct buf line;           /* incomplete line from earlier input */
	struct buf data;
	bool told; /* data was returned and is cleared on the next call */
	bool cut;  /* the last byte was CR, so skip a following LF */
};

/* Initialize an SSE parser that accepts events of up to data_max bytes. Release it with
 * sse_parser_close(). */
void event_reader_open(struct event_reader *r, size_t data_max);

/* Free the parser's buffers, but not the struct itself. */
void event_reader_close(struct event_reader *r);
/* Prepare the parser for a reconnection: discard any partial event, but keep the last event ID and
 * the retry delay. */
void event_reader_restart(struct event_reader *r);

/* Consume input up to the end of the next event that has data. Returns true with the data in *ret,
 * valid until the next call. Returns false if more input is needed or an error occurred; see
 * sse_parser_status(). */
bool event_reader_next(struct event_reader *r, struct cursor *from, struct bytes_view *ret);
/* Return ST_OK, ST_LIMIT if an event exceeded the size limit, or ST_NOMEM. After an error, the rest
 * of the stream cannot be parsed. */
CHECKED enum status event_reader_status(const struct event_reader *r);

#endif
