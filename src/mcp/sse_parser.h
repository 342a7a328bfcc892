/* Client-side parser for event streams (WHATWG HTML, 9.2 "Server-sent events"). Event types are
 * discarded because MCP uses only one. */
#ifndef MCP_SSE_PARSER_H
#define MCP_SSE_PARSER_H

#include <stdbool.h>

#include "lib/base/buf.h"

/* Limits on the id, retry and data fields of a received server-sent event. */
enum {
	SSE_PARSER_ID_MAX = 2048, /* size of an event ID buffer; longer IDs are ignored */
	SSE_RETRY_MAX_MS = 86400000,
	SSE_DATA_MAX = 64 << 20, /* bytes per event: four times the largest response */
};

/* Incremental parser for a stream of server-sent events. */
struct sse_parser {
	char last_id[SSE_PARSER_ID_MAX]; /* value for Last-Event-ID; "" if none */
	char id[SSE_PARSER_ID_MAX];      /* ID of the event being parsed */
	int64_t retry_ms; /* server's reconnection delay; negative if not specified */
	struct buf line;  /* incomplete line from earlier input */
	struct buf data;
	bool dispatched; /* data was returned and is cleared on the next call */
	bool after_cr;   /* the last byte was CR, so skip a following LF */
};

/* Initialize an SSE parser that accepts events of up to data_max bytes. Release it with
 * sse_parser_close(). */
void sse_parser_init(struct sse_parser *parser, size_t data_max);

/* Free the parser's buffers, but not the struct itself. */
void sse_parser_close(struct sse_parser *parser);
/* Prepare the parser for a reconnection: discard any partial event, but keep the last event ID and
 * the retry delay. */
void sse_parser_restart(struct sse_parser *parser);

/* Consume input up to the end of the next event that has data. Returns true with the data in *ret,
 * valid until the next call. Returns false if more input is needed or an error occurred; see
 * sse_parser_status(). */
bool sse_parser_next(struct sse_parser *parser, struct cursor *input, struct bytes_view *ret);
/* Return ST_OK, ST_LIMIT if an event exceeded the size limit, or ST_NOMEM. After an error, the rest
 * of the stream cannot be parsed. */
CHECKED enum status sse_parser_status(const struct sse_parser *parser);

#endif
