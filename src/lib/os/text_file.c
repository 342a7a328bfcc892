#include "lib/os/text_file.h"

#include <string.h>

#include "lib/base/json.h"
#include "lib/base/text.h"
#include "lib/os/regular_file.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* Jansson refuses to copy anything else. Its copy is wiped, because the text may be a key. */
static bool is_utf8(const char *text, size_t len)
{
	json_auto_t *string = json_stringn(text, len);
	const union {
		const char *borrowed;
		char *writable;
	} copy = {.borrowed = json_string_value(string)};

	if (copy.writable == NULL)
		return false;
	explicit_bzero(copy.writable, len);
	return true;
}

enum status text_file_accept(struct buf *text, const char **ret_cause)
{
	const char *contents = buf_text(text);

	if (contents != NULL && text_starts_with(contents, BYTE_ORDER_MARK)) {
		buf_consume(text, strlen(BYTE_ORDER_MARK));
		contents = buf_text(text);
	}
	if (contents == NULL) {
		*ret_cause = status_text(ST_NOMEM);
		return ST_NOMEM;
	}
	/* UTF-16 without a mark can be valid UTF-8, but has NUL bytes. */
	if (strlen(contents) != text->len || !is_utf8(contents, text->len)) {
		*ret_cause = "not UTF-8 text; save it as UTF-8";
		return ST_INVALID;
	}
	*ret_cause = NULL;
	return ST_OK;
}

enum status text_file_read(const char *path, struct buf *text, const char **ret_cause)
{
	const enum status st = regular_file_read(path, text, ret_cause);

	return st == ST_OK ? text_file_accept(text, ret_cause) : st;
}
