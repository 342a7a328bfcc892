/* Strict decoder for the chunked transfer coding (RFC 9112, section 7.1). It accepts only
 * hexadecimal sizes and CRLF line endings. Extensions and trailers are rejected: they are not
 * needed, and lenient parsing of them enables request smuggling. */
#ifndef LIB_HTTP_CHUNKED_H
#define LIB_HTTP_CHUNKED_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"

/* The part of a chunked HTTP body that the decoder expects next. */
enum http_chunk_state {
	CHUNK_LENGTH, /* reading the chunk size line */
	CHUNK_DATA,   /* reading chunk data */
	CHUNK_END,    /* expecting the CRLF after the data */
	CHUNK_LAST,   /* expecting the empty line after the last chunk */
	CHUNK_DONE,
};

/* Decoder state for one chunked HTTP body. Zero it before use. */
struct http_chunked {
	enum http_chunk_state state;
	size_t remaining; /* unread bytes of the current chunk */
};

/* Decode chunked input, append the data to body and store the number of bytes consumed in
 * *ret_used. Returns ST_OK when the body is complete, ST_AGAIN if more input is needed,
 * ST_MALFORMED for invalid framing, or ST_LIMIT if the data exceeds body's maximum size. */
CHECKED enum status http_chunked_decode(struct http_chunked *c, const uint8_t *bytes, size_t len,
                                        struct buf *body, size_t *ret_used);

#endif
