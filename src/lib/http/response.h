/* Serialization of HTTP/1.1 responses, both complete and streamed (such as SSE). */
#ifndef LIB_HTTP_RESPONSE_H
#define LIB_HTTP_RESPONSE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"

/* One header of an HTTP response. Both strings are borrowed and NUL-terminated. */
struct http_field {
	const char *name;
	const char *value;
};

/* An HTTP response to be serialized. All pointers are borrowed. */
struct http_response {
	unsigned code;
	const char *content_type;         /* Content-Type, or NULL if there is none */
	const struct http_field *headers; /* extra headers, terminated by {NULL}; may be NULL */
	const void *body;                 /* for a stream, the initial data */
	size_t len;                       /* body length in bytes */
	int64_t wall_s;                   /* Unix time for the Date header; 0 omits it */
	const char *request_id;           /* X-Request-Id, or NULL; must be a valid header value */
	bool close; /* send "Connection: close", and close after this response */
};

/* Return true if all header names and values of the response are valid. Values may come from
 * untrusted input, so this check prevents header injection. */
bool http_response_is_valid(const struct http_response *response);

/* Append a complete response (status line, headers and body) to b. Set omit_body when responding to
 * HEAD. Adds "Connection: close" unless keep_alive is set. */
void http_encode_response(struct buf *b, const struct http_response *response, bool omit_body,
                          bool keep_alive);

/* Append to b the status line and headers of a response of unknown length. Unless chunked is set,
 * the body ends when the connection closes. The content type defaults to text/event-stream. */
void http_encode_stream_head(struct buf *b, const struct http_response *response, bool chunked,
                             bool keep_alive);
/* Append bytes to b as one chunk of a chunked HTTP body. A len of 0 writes the terminating
 * chunk. */
void http_encode_chunk(struct buf *b, const void *bytes, size_t len);

/* Return true for the status codes 204 and 304, whose responses never have a body (RFC 9110,
 * section 6.4.1). */
bool http_status_forbids_body(unsigned code);
/* Return the reason phrase of an HTTP status code as a static string, or "Unknown". */
const char *http_reason_phrase(unsigned code);

#endif
