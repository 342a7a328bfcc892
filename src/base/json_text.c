#include "base/json_text.h"

#include "base/utf8.h"

static void sanitize_utf8(struct buf *b, const char *text)
{
	const uint8_t *at = (const uint8_t *)text;
	const uint8_t *end = at + strlen(text);

	while (at < end) {
		uint32_t code;
		const size_t n = utf8_read(at, (size_t)(end - at), &code);

		if (n == 0)
			buf_bytes(b, UTF8_REPLACEMENT, strlen(UTF8_REPLACEMENT));
		else
			buf_bytes(b, at, n);
		at += n == 0 ? 1 : n;
	}
}

json_t *json_text(const char *text)
{
	json_t *j = json_string(text);
	struct buf b;

	if (j != NULL)
		return j;
	buf_init(&b, SIZE_MAX);
	sanitize_utf8(&b, text);
	if (buf_text(&b) != NULL)
		j = json_stringn((const char *)b.base, b.len);
	buf_close(&b);
	return j;
}

static int dump_cb(const char *bytes, size_t len, void *arg)
{
	struct buf *b = arg;

	buf_bytes(b, bytes, len);
	return b->st == ST_OK ? 0 : -1;
}

void json_write(struct buf *b, json_t *root)
{
	/* With 15 digits, 0.3 is not printed as 0.29999999999999999, and a duration of 30 years
	 * still has microsecond precision. */
	const size_t flags = JSON_COMPACT | JSON_REAL_PRECISION(15);

	if ((root == NULL || json_dump_callback(root, dump_cb, b, flags) != 0) && b->st == ST_OK)
		b->st = ST_NOMEM;
	json_decref(root);
}

void json_write_line(struct buf *b, json_t *root)
{
	json_write(b, root);
	buf_u8(b, '\n');
}
