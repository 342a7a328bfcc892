/* Reads an event stream, as its client: WHATWG HTML, 9.2 "Server-sent events". Types of events are
 * not kept: MCP has one. */
#ifndef MCP_SSE_PARSER_H
#define MCP_SSE_PARSER_H

#include <stdbool.h>

#include "base/buf.h"

enum {
	EVENT_LAST_MAX = 256, /* bytes of an id; longer ones are forgotten */
	EVENT_RETRY_MAX_MS = 86400000,
	EVENT_DATA_MAX = 64 << 20, /* of one event: four times the longest answer */
};

struct event_reader {
	char last[EVENT_LAST_MAX]; /* id of the last event that had one; "": none */
	char id[EVENT_LAST_MAX];   /* ... of that which is read now */
	int64_t retry_ms;          /* to wait before the next connection; < 0: it was not said */
	struct buf line;           /* which is not at its end yet */
	struct buf data;
	bool told; /* data was given away */
	bool cut;  /* the last byte was CR: LF belongs to it */
};

/* data_max: bytes of one event. */
void event_reader_open(struct event_reader *r, size_t data_max);
void event_reader_close(struct event_reader *r);
/* The next stream of bytes goes on behind the last event. */
void event_reader_restart(struct event_reader *r);

/* Read on. True: *ret is the data of an event, until the next call. False: all was read; events
 * without data are not told. */
bool event_reader_next(struct event_reader *r, struct cursor *from, struct bytes_view *ret);
/* ST_LIMIT: an event is too long, and the rest of this stream worth nothing. ST_NOMEM. */
CHECKED enum status event_reader_status(const struct event_reader *r);

#endif
