/* Bounds-checked reader for untrusted input. Each read either succeeds and advances the cursor, or
 * fails and leaves it unchanged.
 *
 * Integers are big-endian (network byte order). A cursor borrows its input from the caller. */
#ifndef LIB_BASE_CURSOR_H
#define LIB_BASE_CURSOR_H

#include <endian.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "lib/base/status.h"

/* A non-owning view of a byte range. */
struct bytes_view {
	const uint8_t *at;
	size_t len;
};

/* Return a view of a string, without its NUL. */
static inline struct bytes_view text_view(const char *text)
{
	return (struct bytes_view){(const uint8_t *)text, strlen(text)};
}

/* A bounds-checked read position in a borrowed byte range. */
struct cursor {
	const uint8_t *at; /* next unread byte */
	size_t left;       /* unread bytes */
};

/* Return a cursor over the len bytes at base, which must outlive it. */
static inline struct cursor cursor_of(const void *base, size_t len)
{
	struct cursor c = {base, len};
	return c;
}

/* Consume len bytes without copying; *ret points into the input. Returns ST_MALFORMED if fewer
 * bytes remain. */
CHECKED static inline enum status cursor_bytes(struct cursor *c, size_t len, const uint8_t **ret)
{
	if (c->left < len)
		return ST_MALFORMED;
	*ret = c->at;
	c->at += len;
	c->left -= len;
	return ST_OK;
}

/* Read one byte. Returns ST_MALFORMED at the end of the input. */
CHECKED static inline enum status cursor_u8(struct cursor *c, uint8_t *ret)
{
	if (c->left < 1)
		return ST_MALFORMED;
	*ret = c->at[0];
	c->at += 1;
	c->left -= 1;
	return ST_OK;
}

/* Read a 16-bit big-endian integer. Returns ST_MALFORMED if the input is truncated. */
CHECKED static inline enum status cursor_u16(struct cursor *c, uint16_t *ret)
{
	if (c->left < 2)
		return ST_MALFORMED;
	*ret = (uint16_t)((unsigned)c->at[0] << 8 | c->at[1]);
	c->at += 2;
	c->left -= 2;
	return ST_OK;
}

/* Read a 32-bit big-endian integer. Returns ST_MALFORMED if the input is truncated. */
CHECKED static inline enum status cursor_u32(struct cursor *c, uint32_t *ret)
{
	if (c->left < 4)
		return ST_MALFORMED;
	*ret = (uint32_t)c->at[0] << 24 | (uint32_t)c->at[1] << 16 | (uint32_t)c->at[2] << 8 |
	       c->at[3];
	c->at += 4;
	c->left -= 4;
	return ST_OK;
}

/* Read a 64-bit big-endian integer. Returns ST_MALFORMED if the input is truncated. */
CHECKED static inline enum status cursor_u64(struct cursor *c, uint64_t *ret)
{
	uint64_t wire;

	if (c->left < sizeof wire)
		return ST_MALFORMED;
	memcpy(&wire, c->at, sizeof wire);
	*ret = be64toh(wire);
	c->at += sizeof wire;
	c->left -= sizeof wire;
	return ST_OK;
}

/* Read bytes with a 32-bit length prefix, which *ret borrows. Returns ST_MALFORMED if they are
 * truncated. */
CHECKED static inline enum status cursor_bytes32(struct cursor *c, struct bytes_view *ret)
{
	struct cursor probe = *c;
	uint32_t len;

	if (cursor_u32(&probe, &len) != ST_OK || cursor_bytes(&probe, len, &ret->at) != ST_OK)
		return ST_MALFORMED;
	ret->len = len;
	*c = probe;
	return ST_OK;
}

/* Read a string with a 16-bit length prefix into ret, a buffer of cap bytes, and NUL-terminate it.
 * Returns ST_LIMIT if it does not fit, or ST_MALFORMED if it is truncated or contains a NUL. */
CHECKED static inline enum status cursor_text16(struct cursor *c, char *ret, size_t cap)
{
	struct cursor probe = *c;
	const uint8_t *bytes;
	uint16_t len;

	if (cursor_u16(&probe, &len) != ST_OK || cursor_bytes(&probe, len, &bytes) != ST_OK)
		return ST_MALFORMED;
	if (len >= cap)
		return ST_LIMIT;
	if (memchr(bytes, 0, len) != NULL)
		return ST_MALFORMED;
	memcpy(ret, bytes, len);
	ret[len] = '\0';
	*c = probe;
	return ST_OK;
}

#endif
