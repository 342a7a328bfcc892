#include "provider/jsonc.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/buf.h"

/* Conversion to strict JSON, preserving line numbers */

static void blank(char *from, const char *to)
{
	for (; from < to; from++) {
		if (*from != '\n')
			*from = ' ';
	}
}

/* Return the position after a string literal. pos points just past the opening quote. */
static char *end_of_text(char *at, const char *end)
{
	while (at < end && *at != '"')
		at += *at == '\\' && at + 1 < end ? 2 : 1;
	return at < end ? at + 1 : at;
}

/* Return the end of the comment that starts at pos, or pos if no complete comment starts there. */
static char *end_of_comment(char *at, char *end)
{
	const char *close = NULL;

	if (end - at >= 2 && memcmp(at, "//", 2) == 0) {
		close = memchr(at, '\n', (size_t)(end - at));
		return close == NULL ? end : at + (close - at);
	}
	if (end - at >= 2 && memcmp(at, "/*", 2) == 0)
		close = memmem(at + 2, (size_t)(end - at) - 2, "*/", 2);
	return close == NULL ? at : at + (close + 2 - at);
}

static void make_plain(char *at, char *end)
{
	static const char mark[] = "\xef\xbb\xbf";
	char *comma = NULL; /* set while the last token is a comma */

	if (end - at >= 3 && memcmp(at, mark, 3) == 0)
		blank(at, at + 3);
	while (at < end) {
		char *behind = end_of_comment(at, end);

		if (behind > at) {
			blank(at, behind);
			at = behind;
			continue;
		}
		if ((*at == ']' || *at == '}') && comma != NULL)
			*comma = ' ';
		if (strchr(" \t\r\n", *at) == NULL)
			comma = *at == ',' ? at : NULL;
		at = *at == '"' ? end_of_text(at + 1, end) : at + 1;
	}
}

/* --- File loading ---------------------------------------------------------------------------- */

static bool read_all(const char *path, struct buf *b)
{
	FILE *f = fopen(path, "re");
	char part[4096];
	size_t n = 0;
	bool whole;

	if (f == NULL)
		return false;
	while ((n = fread(part, 1, sizeof part, f)) > 0)
		buf_bytes(b, part, n);
	whole = ferror(f) == 0;
	(void)fclose(f);
	if (whole && buf_status(b) != ST_OK)
		errno = EFBIG;
	return whole && buf_status(b) == ST_OK;
}

json_t *json_file_load(const char *path, char *why, size_t cap)
{
	json_error_t error;
	json_t *file = NULL;
	const char *near;
	struct buf b;

	buf_init(&b, JSON_FILE_MAX);
	if (!read_all(path, &b)) {
		(void)snprintf(why, cap, "%s: %s", path, strerror(errno));
		buf_close(&b);
		return NULL;
	}
	make_plain((char *)b.base, (char *)b.base + b.len);
	file = json_loadb((const char *)b.base, b.len, JSON_REJECT_DUPLICATES, &error);
	near = strstr(error.text, " near ");
	if (file == NULL)
		(void)snprintf(why, cap, "%s, line %d: %.*s", path, error.line,
		               near == NULL ? (int)strlen(error.text) : (int)(near - error.text),
		               error.text);
	buf_close(&b);
	return file;
}
