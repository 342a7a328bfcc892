#include "lib/http/chunked.h"

#include <assert.h>

#include "lib/base/text.h"
#include "lib/http/limits.h"

/* Parse a hexadecimal chunk size line and set *used to the line's length. Returns ST_LIMIT if the
 * size exceeds max_size. */
static enum status parse_chunk_size(struct http_chunked *c, const uint8_t *bytes, size_t len,
                                    size_t max_size, size_t *used)
{
	size_t n = 0;
	size_t i;

	for (i = 0; i < len && hex_digit_value(bytes[i]) >= 0; i++) {
		n = n * 16 + (size_t)hex_digit_value(bytes[i]);
		if (n > max_size)
			return ST_LIMIT;
		if (i >= HTTP_CHUNK_LINE_MAX)
			return ST_MALFORMED;
	}
	if (i < len && (i == 0 || bytes[i] != '\r'))
		return ST_MALFORMED;
	if (i + 1 < len && bytes[i + 1] != '\n')
		return ST_MALFORMED;
	if (i + 1 >= len)
		return ST_AGAIN;
	c->remaining = n;
	c->state = n == 0 ? CHUNK_LAST : CHUNK_DATA;
	*used = i + 2;
	return ST_OK;
}

static enum status read_chunk_data(struct http_chunked *c, const uint8_t *bytes, size_t len,
                                   struct buf *body, size_t *used)
{
	const size_t n = len < c->remaining ? len : c->remaining;

	buf_bytes(body, bytes, n);
	if (buf_status(body) != ST_OK)
		return buf_status(body);
	c->remaining -= n;
	*used = n;
	if (c->remaining > 0)
		return ST_AGAIN;
	c->state = CHUNK_END;
	return ST_OK;
}

/* Consume the CRLF that ends a chunk or the body. */
static enum status parse_crlf(struct http_chunked *c, const uint8_t *bytes, size_t len,
                              size_t *used)
{
	if (len > 0 && bytes[0] != '\r')
		return ST_MALFORMED;
	if (len > 1 && bytes[1] != '\n')
		return ST_MALFORMED;
	if (len < 2)
		return ST_AGAIN;
	c->state = c->state == CHUNK_LAST ? CHUNK_DONE : CHUNK_LENGTH;
	*used = 2;
	return ST_OK;
}

enum status http_chunked_decode(struct http_chunked *c, const uint8_t *bytes, size_t len,
                                struct buf *body, size_t *ret_used)
{
	enum status st = ST_OK;
	size_t total = 0;

	assert(c->state != CHUNK_DONE);
	if (len == 0) /* bytes may be NULL */
		st = ST_AGAIN;
	while (st == ST_OK && c->state != CHUNK_DONE) {
		size_t used = 0;

		if (c->state == CHUNK_LENGTH)
			st = parse_chunk_size(c, bytes + total, len - total, body->max - body->len,
			                      &used);
		else if (c->state == CHUNK_DATA)
			st = read_chunk_data(c, bytes + total, len - total, body, &used);
		else
			st = parse_crlf(c, bytes + total, len - total, &used);
		total += used;
	}
	*ret_used = total;
	return st;
}
