#include "upstream/provider/jsonc.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/os/text_file.h"

/* Conversion to strict JSON, preserving line numbers */

static void blank_range(char *from, const char *to)
{
	for (; from < to; from++) {
		if (*from != '\n')
			*from = ' ';
	}
}

/* Return the position after a string literal. pos points just past the opening quote. */
static char *skip_string(char *pos, const char *end)
{
	while (pos < end && *pos != '"')
		pos += *pos == '\\' && pos + 1 < end ? 2 : 1;
	return pos < end ? pos + 1 : pos;
}

/* Return the end of the comment that starts at pos, or pos if no complete comment starts there. */
static char *skip_comment(char *pos, char *end)
{
	const char *close = NULL;

	if (end - pos >= 2 && memcmp(pos, "//", 2) == 0) {
		while (pos < end && *pos != '\n' && *pos != '\r')
			pos++;
		return pos;
	}
	if (end - pos >= 2 && memcmp(pos, "/*", 2) == 0)
		close = memmem(pos + 2, (size_t)(end - pos) - 2, "*/", 2);
	return close == NULL ? pos : pos + (close + 2 - pos);
}

static void strip_extensions(char *pos, char *end)
{
	char *comma = NULL; /* set while the last token is a comma */

	while (pos < end) {
		char *comment_end = skip_comment(pos, end);

		if (comment_end > pos) {
			blank_range(pos, comment_end);
			pos = comment_end;
			continue;
		}
		if ((*pos == ']' || *pos == '}') && comma != NULL)
			*comma = ' ';
		if (strchr(" \t\r\n", *pos) == NULL)
			comma = *pos == ',' ? pos : NULL;
		pos = *pos == '"' ? skip_string(pos + 1, end) : pos + 1;
	}
}

/* --- File loading ---------------------------------------------------------------------------- */

/* Return the cause of a parse error, without the names of jansson's flags and without the text
 * near the error, which may be a secret. The result may point into *error, which is modified. */
static const char *describe_parse_error(json_error_t *error)
{
	char *near = strstr(error->text, " near ");

	if (near != NULL)
		*near = '\0';
	if (json_error_code(error) == json_error_null_character ||
	    json_error_code(error) == json_error_null_byte_in_key)
		return "a string contains a NUL character (\\u0000)";
	return error->text;
}

static bool begins_object(struct bytes_view text)
{
	for (size_t i = 0; i < text.len; i++) {
		if (strchr(" \t\r\n", text.at[i]) == NULL)
			return text.at[i] == '{';
	}
	return false;
}

/* Modifies text. name stands for its source in errors. */
static json_t *parse_text(struct buf *text, const char *name, char *errbuf, size_t cap)
{
	json_error_t error;
	json_t *file;

	if (text->len == 0) {
		(void)snprintf(errbuf, cap, "%s: the file is empty", name);
		return NULL;
	}
	strip_extensions((char *)text->base, (char *)text->base + text->len);
	file = json_loadb((const char *)text->base, text->len, JSON_REJECT_DUPLICATES, &error);
	if (file == NULL)
		(void)snprintf(errbuf, cap, "%s, line %d: %s", name, error.line,
		               begins_object(buf_view(text)) ? describe_parse_error(&error)
		                                             : JSONC_OTHER_FORMAT);
	return file;
}

json_t *jsonc_load_file(const char *path, char *errbuf, size_t cap)
{
	const char *cause;
	AUTO_BUF b = buf_with_limit(JSONC_FILE_MAX);

	if (text_file_read(path, &b, &cause) != ST_OK) {
		(void)snprintf(errbuf, cap, "%s: %s", path, cause);
		return NULL;
	}
	return parse_text(&b, path, errbuf, cap);
}

json_t *jsonc_load_stream(int fd, const char *name, char *errbuf, size_t cap)
{
	AUTO_BUF text = buf_with_limit(JSONC_FILE_MAX);
	const char *cause = "the file is too large";
	char chunk[4096];

	while (buf_status(&text) == ST_OK) {
		const ssize_t len = read(fd, chunk, sizeof chunk);

		if (len == 0 && text_file_accept(&text, &cause) == ST_OK)
			return parse_text(&text, name, errbuf, cap);
		if (len == 0)
			break;
		if (len > 0) {
			buf_bytes(&text, chunk, (size_t)len);
		} else if (errno != EINTR) {
			cause = strerror(errno);
			break;
		}
	}
	(void)snprintf(errbuf, cap, "%s: %s", name, cause);
	return NULL;
}

json_t *jsonc_load_without_base(const char *path, char *errbuf, size_t cap)
{
	json_t *file = jsonc_load_file(path, errbuf, cap);

	(void)json_object_del(file, BASE_REVISION_KEY);
	return file;
}

/* --- Positions ------------------------------------------------------------------------------- */

static char *skip_any(char *pos, const char *end, const char *characters)
{
	while (pos < end && strchr(characters, *pos) != NULL)
		pos++;
	return pos;
}

/* Return the position of the comma or closing bracket after the value or member at pos. */
static char *skip_item(char *pos, const char *end)
{
	size_t depth = 0;

	while (pos < end && (depth > 0 || strchr(",]}", *pos) == NULL)) {
		depth += *pos == '[' || *pos == '{';
		depth -= *pos == ']' || *pos == '}';
		pos = *pos == '"' ? skip_string(pos + 1, end) : pos + 1;
	}
	return pos;
}

static bool has_name(char *member, const char *end, const json_t *name)
{
	json_auto_t *actual = json_loadb(member, (size_t)(skip_string(member + 1, end) - member),
	                                 JSON_DECODE_ANY, NULL);

	return json_equal(actual, name) == 1;
}

/* Return the start of the member or element that key selects in the value at pos, or NULL. */
static char *find_item(char *pos, const char *end, const json_t *key)
{
	const bool by_name = json_is_string(key);
	const int opener = by_name ? '{' : '[';

	if (pos == end || *pos != opener)
		return NULL;
	for (json_int_t i = 0; pos < end && (i == 0 || *pos == ','); i++) {
		pos = skip_any(pos + 1, end, " \t\r\n");
		if (pos < end && by_name && has_name(pos, end, key))
			return pos;
		if (pos < end && !by_name && i == json_integer_value(key))
			return pos;
		pos = skip_item(pos, end);
	}
	return NULL;
}

static unsigned find_line(char *text, char *end, const json_t *keys)
{
	char *value = skip_any(text, end, " \t\r\n");
	const char *found = value;
	unsigned line = 1;

	for (size_t i = 0; i < json_array_size(keys); i++) {
		value = find_item(value, end, json_array_get(keys, i));
		if (value == NULL)
			break;
		found = value;
		if (json_is_string(json_array_get(keys, i)))
			value = skip_any(skip_string(value + 1, end), end, ": \t\r\n");
	}
	for (; text < found; text++)
		line += *text == '\n';
	return line;
}

unsigned jsonc_find_line(const char *path, const json_t *keys)
{
	unsigned line = 0;
	const char *cause;
	AUTO_BUF b = buf_with_limit(JSONC_FILE_MAX);

	if (text_file_read(path, &b, &cause) == ST_OK && b.len > 0) {
		strip_extensions((char *)b.base, (char *)b.base + b.len);
		line = find_line((char *)b.base, (char *)b.base + b.len, keys);
	}
	return line;
}
