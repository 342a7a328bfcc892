#include "lib/base/json_text.h"

#include "lib/base/utf8.h"

/* Length of the longest prefix of an invalid sequence that could have started a valid one, or 1
 * (Unicode 15, section 3.9, "maximal subpart"). */
static size_t invalid_sequence_length(const uint8_t *at, size_t len)
{
	uint8_t completed[4] = {at[0], 0x80, 0x80, 0x80};
	uint32_t code;
	size_t n = 1;

	for (; n < len && n < 3 && at[0] >= 0xe0; n++) {
		completed[n] = at[n];
		if (utf8_read(completed, sizeof completed, &code) == 0)
			break;
	}
	return n;
}

void utf8_append_sanitized(struct buf *b, struct bytes_view text)
{
	size_t copied = 0;
	size_t at = 0;

	while (at < text.len) {
		uint32_t code;
		const size_t n = utf8_read(text.at + at, text.len - at, &code);

		at += n;
		if (n != 0)
			continue;
		buf_bytes(b, text.at + copied, at - copied);
		buf_bytes(b, UTF8_REPLACEMENT, strlen(UTF8_REPLACEMENT));
		at += invalid_sequence_length(text.at + at, text.len - at);
		copied = at;
	}
	if (copied < text.len)
		buf_bytes(b, text.at + copied, text.len - copied);
}

json_t *json_text(const char *text)
{
	json_t *j = json_string(text);
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	if (j != NULL)
		return j;
	utf8_append_sanitized(&b, text_view(text));
	if (buf_text(&b) != NULL)
		j = json_stringn((const char *)b.base, b.len);
	json_require_memory(&b);
	return j;
}

static int dump_cb(const char *bytes, size_t len, void *arg)
{
	struct buf *b = arg;

	buf_bytes(b, bytes, len);
	return b->st == ST_OK ? 0 : -1;
}

static void write_compact(struct buf *b, json_t *root, size_t extra_flags)
{
	/* With 15 digits, 0.3 is not printed as 0.29999999999999999, and a duration of 30 years
	 * still has microsecond precision. */
	const size_t flags = JSON_COMPACT | JSON_REAL_PRECISION(15) | extra_flags;

	if ((root == NULL || json_dump_callback(root, dump_cb, b, flags) != 0) && b->st == ST_OK)
		b->st = ST_NOMEM;
	json_decref(root);
}

json_t *json_text_or_null(const char *text)
{
	return text[0] == '\0' ? json_null() : json_text(text);
}

void json_write(struct buf *b, json_t *root)
{
	write_compact(b, root, 0);
}

void json_write_line(struct buf *b, json_t *root)
{
	write_compact(b, root, JSON_ENSURE_ASCII);
	buf_u8(b, '\n');
}

json_t *json_parse(struct bytes_view text)
{
	return json_loadb((const char *)text.at, text.len, 0, NULL);
}

const char *json_opt_str(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

const char *json_get_str(const json_t *object, const char *key)
{
	const char *text = json_opt_str(object, key);

	return text == NULL ? "" : text;
}

json_int_t json_get_int(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

bool json_get_bool(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
}

bool json_is_str(const json_t *value, const char *text)
{
	return json_is_string(value) && json_string_length(value) == strlen(text) &&
	       strcmp(json_string_value(value), text) == 0;
}

bool json_has_str(const json_t *array, const char *text)
{
	for (size_t i = 0; i < json_array_size(array); i++) {
		const char *item = json_string_value(json_array_get(array, i));

		if (item != NULL && strcmp(item, text) == 0)
			return true;
	}
	return false;
}

json_t *json_find(const json_t *array, const char *key, const char *text)
{
	for (size_t i = 0; i < json_array_size(array); i++) {
		if (strcmp(json_get_str(json_array_get(array, i), key), text) == 0)
			return json_array_get(array, i);
	}
	return NULL;
}
