/* Answers of HTTP/1.1: whole ones, and those that come in pieces, such as event streams. */
#ifndef HTTP_RESPONSE_H
#define HTTP_RESPONSE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

struct http_field {
	const char *name;
	const char *value;
};

struct http_answer {
	unsigned code;
	const char *type;                /* of the body; NULL: it has none */
	const struct http_field *fields; /* further ones; ends with {NULL}. NULL: none */
	const void *body;                /* borrowed; of a stream: its first piece */
	size_t len;                      /* of the body */
	int64_t wall_s;                  /* seconds since 1970, for Date; 0: not told */
	bool close; /* send "Connection: close", and close after this response */
};

/* Whether each field stays within its line: its value may have come from anybody. */
bool http_answer_is_sound(const struct http_answer *a);

/* Append head and body to b. bare: the body is left out, as HEAD wants it. */
void http_answer_put(struct buf *b, const struct http_answer *a, bool bare, bool keep_alive);

/* Append the head of an answer whose length nobody knows yet. It is sent in chunks, or else ends
 * with the connection. Without a type it is an event stream. */
void http_stream_put(struct buf *b, const struct http_answer *a, bool chunked, bool keep_alive);
/* One piece of it, as a chunk; an empty one is the end. */
void http_chunk_put(struct buf *b, const void *bytes, size_t len);

/* RFC 9110, section 6.4.1: answers with this code never have a body. */
bool http_is_bodiless(unsigned code);
/* The phrase of a status code; static, never NULL. */
const char *http_reason(unsigned code);

#endif
