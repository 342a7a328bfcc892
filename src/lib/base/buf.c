#include "lib/base/buf.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

enum { BUF_INITIAL_CAPACITY = 128 }; /* most messages fit without reallocation */

/* From this capacity on, a buffer grows by a quarter. Doubling would soon take it past the size
 * that the heap serves, and all its pages would then be faulted in for each message. */
enum { BUF_LARGE_CAPACITY = 4 << 20 };

void buf_init(struct buf *b, size_t max)
{
	memset(b, 0, sizeof *b);
	b->max = max;
}

void buf_close(struct buf *b)
{
	free(b->base);
	memset(b, 0, sizeof *b);
}

void buf_reset(struct buf *b)
{
	b->len = 0;
	b->st = ST_OK;
}

static enum status buf_grow(struct buf *b, size_t need)
{
	size_t cap = b->cap < BUF_INITIAL_CAPACITY ? BUF_INITIAL_CAPACITY : b->cap;
	uint8_t *base;

	while (cap < need)
		cap += cap < BUF_LARGE_CAPACITY ? cap : cap / 4;
	base = realloc(b->base, cap);
	if (base == NULL)
		return ST_NOMEM;
	b->base = base;
	b->cap = cap;
	return ST_OK;
}

uint8_t *buf_extend_slow(struct buf *b, size_t len)
{
	uint8_t *at;

	assert(b->max > 0);
	if (b->st != ST_OK)
		return NULL;
	if (len > b->max - b->len) {
		b->st = ST_LIMIT;
		return NULL;
	}
	if (b->len + len + 1 > b->cap) {
		b->st = buf_grow(b, b->len + len + 1);
		if (b->st != ST_OK)
			return NULL;
	}
	at = b->base + b->len;
	b->len += len;
	return at;
}

void buf_bytes(struct buf *b, const void *bytes, size_t len)
{
	uint8_t *at = buf_extend(b, len);

	if (at != NULL && len > 0)
		memcpy(at, bytes, len);
}

void buf_bytes32(struct buf *b, const void *bytes, size_t len)
{
	assert(len <= UINT32_MAX);
	buf_u32(b, (uint32_t)len);
	buf_bytes(b, bytes, len);
}

void buf_text16(struct buf *b, const char *text)
{
	size_t len = strlen(text);

	if (len > UINT16_MAX) {
		if (b->st == ST_OK)
			b->st = ST_LIMIT;
		return;
	}
	buf_u16(b, (uint16_t)len);
	buf_bytes(b, text, len);
}

void buf_vprintf(struct buf *b, const char *fmt, va_list args)
{
	char short_text[256]; /* spares most texts a second pass */
	va_list args_copy;
	int len;
	uint8_t *at;

	va_copy(args_copy, args);
	len = vsnprintf(short_text, sizeof short_text, fmt, args_copy);
	va_end(args_copy);
	assert(len >= 0);
	at = buf_extend(b, (size_t)len);
	/* buf_extend() always reserves one byte after the contents for the NUL. */
	if (at != NULL && (size_t)len < sizeof short_text)
		memcpy(at, short_text, (size_t)len + 1);
	else if (at != NULL)
		(void)vsnprintf((char *)at, (size_t)len + 1, fmt, args);
}

void buf_printf(struct buf *b, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	buf_vprintf(b, fmt, args);
	va_end(args);
}

const char *buf_text(struct buf *b)
{
	if (buf_extend(b, 0) == NULL)
		return NULL;
	b->base[b->len] = '\0';
	return (const char *)b->base;
}

void buf_consume(struct buf *b, size_t n)
{
	assert(n <= b->len);
	if (n > 0)
		memmove(b->base, b->base + n, b->len - n);
	b->len -= n;
}
