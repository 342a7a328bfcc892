/* Growable byte buffer with a hard size limit. It is the output counterpart of struct cursor.
 *
 * Errors are sticky: after the first failed write, all further writes are no-ops, so an encoder
 * only needs to check buf_status() once at the end. */
#ifndef LIB_BASE_BUF_H
#define LIB_BASE_BUF_H

#include <endian.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "lib/base/cursor.h"
#include "lib/base/status.h"

/* A growable, size-limited byte buffer. Write errors are sticky; see buf_status(). */
struct buf {
	uint8_t *base;  /* owned; NULL while empty */
	size_t len;     /* bytes written */
	size_t cap;     /* bytes allocated */
	size_t max;     /* upper limit for len */
	enum status st; /* first error, or ST_OK */
};

/* Initialize an empty buffer that can grow to max bytes. Does not allocate. */
void buf_init(struct buf *b, size_t max);

/* Free the buffer's memory. Safe to call on a zeroed or already closed buffer. */
void buf_close(struct buf *b);

/* Return an empty buffer as buf_init() leaves it, for use as an initializer. */
static inline struct buf buf_with_limit(size_t max)
{
	return (struct buf){.max = max};
}

/* The type of a local buffer that is closed when it goes out of scope, like Jansson's json_auto_t.
 * It needs an initializer, which no goto may skip, and must not be copied. */
#define AUTO_BUF __attribute__((cleanup(buf_close))) struct buf

/* Return a view of the buffer's contents, valid until the next write. */
static inline struct bytes_view buf_view(const struct buf *b)
{
	return (struct bytes_view){b->base, b->len};
}

/* Clear the contents and any sticky error, but keep the allocated memory. */
void buf_reset(struct buf *b);

/* Return the first write error since the buffer was initialized or reset (ST_NOMEM or ST_LIMIT), or
 * ST_OK. */
CHECKED static inline enum status buf_status(const struct buf *b)
{
	return b->st;
}

/* Slow path of buf_extend(): grow the buffer, or record the error and return NULL. */
uint8_t *buf_extend_slow(struct buf *b, size_t len);

/* Append len uninitialized bytes and return a pointer to them, or NULL if this or an earlier write
 * failed. Inline because encoders call it for every integer. */
static inline uint8_t *buf_extend(struct buf *b, size_t len)
{
	uint8_t *at;

	/* Keep one spare byte, so that buf_text() does not need to grow the buffer. */
	if (b->st != ST_OK || len >= b->cap - b->len || len > b->max - b->len)
		return buf_extend_slow(b, len);
	at = b->base + b->len;
	b->len += len;
	return at;
}

/* Append len bytes. Errors are reported by buf_status(). */
void buf_bytes(struct buf *b, const void *bytes, size_t len);

/* Append one byte. Errors are reported by buf_status(). */
static inline void buf_u8(struct buf *b, uint8_t v)
{
	uint8_t *at = buf_extend(b, 1);

	if (at != NULL)
		at[0] = v;
}

/* Append a 16-bit big-endian integer. Errors are reported by buf_status(). */
static inline void buf_u16(struct buf *b, uint16_t v)
{
	const uint16_t wire = htobe16(v);
	uint8_t *at = buf_extend(b, sizeof wire);

	if (at != NULL)
		memcpy(at, &wire, sizeof wire);
}

/* Append a 32-bit big-endian integer. Errors are reported by buf_status(). */
static inline void buf_u32(struct buf *b, uint32_t v)
{
	const uint32_t wire = htobe32(v);
	uint8_t *at = buf_extend(b, sizeof wire);

	if (at != NULL)
		memcpy(at, &wire, sizeof wire);
}

/* Overwrite the four bytes at offset with v in big-endian order. Used to fill in a length prefix
 * after its payload has been written. */
static inline void buf_u32_at(struct buf *b, size_t offset, uint32_t v)
{
	const uint32_t wire = htobe32(v);

	if (b->st == ST_OK)
		memcpy(b->base + offset, &wire, sizeof wire);
}

/* Append a 64-bit big-endian integer. Errors are reported by buf_status(). */
static inline void buf_u64(struct buf *b, uint64_t v)
{
	const uint64_t wire = htobe64(v);
	uint8_t *at = buf_extend(b, sizeof wire);

	if (at != NULL)
		memcpy(at, &wire, sizeof wire);
}

/* Append a string with a 16-bit length prefix. Sets the buffer's status to ST_LIMIT if the string
 * exceeds 65535 bytes. */
void buf_text16(struct buf *b, const char *text);
/* Append len bytes, which must be below 4 GiB, with a 32-bit length prefix. */
void buf_bytes32(struct buf *b, const void *bytes, size_t len);

/* Append printf-formatted text, excluding the terminating NUL. Errors are reported by
 * buf_status(). */
void buf_printf(struct buf *b, const char *fmt, ...) PRINTF(2, 3);

/* Append text formatted as by vprintf(), excluding the terminating NUL. Errors are reported by
 * buf_status(). */
void buf_vprintf(struct buf *b, const char *fmt, va_list args) PRINTF(2, 0);

/* Return the contents as a NUL-terminated string, or NULL if a write has failed. The NUL is not
 * counted in len. The string is valid until the next write. */
const char *buf_text(struct buf *b);

/* Drop the first n bytes (n <= len), moving the rest to the front. */
void buf_consume(struct buf *b, size_t n);

#endif
