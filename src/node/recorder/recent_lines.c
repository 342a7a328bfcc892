#include "node/recorder/recent_lines.h"

#include <string.h>

void recent_lines_init(struct recent_lines *r)
{
	/* Allow twice the limit, because the buffer is trimmed only after an append. */
	buf_init(&r->text, 2 * (size_t)RECENT_LINES_BYTES);
	r->next_seq = 1;
}

void recent_lines_close(struct recent_lines *r)
{
	buf_close(&r->text);
}

static uint64_t count_lines(const char *text, size_t len)
{
	uint64_t n = 0;

	for (size_t i = 0; i < len; i++)
		n += text[i] == '\n';
	return n;
}

/* Return the offset at which the last n lines of text begin. */
static size_t tail_offset(const char *text, size_t len, uint64_t n)
{
	while (len > 0 && (text[len - 1] != '\n' || n-- > 0))
		len--;
	return len;
}

/* Discard the oldest lines until the buffer is at most half full, so that trimming is
 * infrequent. */
static void discard_oldest(struct recent_lines *r)
{
	const char *text = (const char *)r->text.base;
	const size_t min_discard = r->text.len - RECENT_LINES_BYTES / 2;
	const char *end = memchr(text + min_discard, '\n', r->text.len - min_discard);

	buf_consume(&r->text, end == NULL ? r->text.len : (size_t)(end - text) + 1);
}

void recent_lines_add(struct recent_lines *r, const void *lines, size_t len)
{
	const char *text = lines;

	r->next_seq += count_lines(text, len);
	if (len > RECENT_LINES_BYTES) {
		const char *from =
		    memchr(text + len - RECENT_LINES_BYTES, '\n', RECENT_LINES_BYTES);

		len -= (size_t)(from + 1 - text);
		text = from + 1;
	}
	buf_bytes(&r->text, text, len);
	if (buf_status(&r->text) != ST_OK)
		buf_reset(&r->text); /* out of memory; the lines still go to disk */
	else if (r->text.len > RECENT_LINES_BYTES)
		discard_oldest(r);
}

void recent_lines_read(const struct recent_lines *r, uint64_t from_seq, struct buf *ret)
{
	const char *text = (const char *)r->text.base;
	size_t at;

	if (from_seq >= r->next_seq)
		return;
	at = tail_offset(text, r->text.len, r->next_seq - from_seq);
	buf_bytes(ret, text + at, r->text.len - at);
}
