/* Client-side parser for event streams (WHATWG HTML, 9.2 "Server-sent events"). Event types are
 * discarded because MCP uses only one, and the data is not decoded. The result does not depend on
 * how the input is split. */
#ifndef MCP_SSE_PARSER_H
#define MCP_SSE_PARSER_H

#include "lib/base/buf.h"

/* Limits on the id, retry and data fields of a received server-sent event. */
enum {
	SSE_PARSER_ID_MAX = 16 << 10, /* bytes; see sse_parser_last_id() */
	SSE_RETRY_MAX_MS = 86400000,  /* a longer delay is reduced to this */
	SSE_DATA_MAX = 64 << 20,      /* bytes per event: four times the largest response */
};

/* Incremental parser for a stream of server-sent events. */
struct sse_parser {
	struct buf last_id; /* of the last complete event; its status is ST_LIMIT if too long */
	struct buf id;      /* likewise, from the event being parsed, if has_id is set */
	int64_t retry_ms;   /* server's reconnection delay; negative if not specified */
	struct buf line;    /* incomplete line from earlier input */
	struct buf data;
	bool has_id;
	bool has_data;   /* the event being parsed has a data field, which may be empty */
	bool has_line;   /* the first line, which may start with a byte-order mark, is complete */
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

/* Consume input up to the end of the next event whose data is not empty. Returns true with the data
 * in *ret, valid until the next call. Returns false if more input is needed or an error occurred;
 * see sse_parser_status(). */
bool sse_parser_next(struct sse_parser *parser, struct cursor *input, struct bytes_view *ret);
/* Return ST_OK, ST_LIMIT if an event exceeded the size limit, or ST_NOMEM. After an error, the rest
 * of the stream cannot be parsed. */
CHECKED enum status sse_parser_status(const struct sse_parser *parser);

/* Return the value for Last-Event-ID, valid until the next call of the parser. It is "" if there is
 * none, and NULL if it exceeds SSE_PARSER_ID_MAX. */
const char *sse_parser_last_id(const struct sse_parser *parser);
/* Discard the last event ID, because the stream cannot be resumed from it. */
void sse_parser_forget_id(struct sse_parser *parser);

#endif
