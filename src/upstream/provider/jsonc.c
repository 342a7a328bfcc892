#include "upstream/provider/jsonc.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/text.h"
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

/* Leaves out the names of jansson's flags, and the text near the error, which may be a secret. */
static void describe_parse_error(const json_error_t *cause, struct error *error)
{
	const enum json_error_code code = json_error_code(cause);
	const char *near = strstr(cause->text, " near ");

	if (code == json_error_null_character || code == json_error_null_byte_in_key) {
		error_set(error, ST_INVALID, "a string contains a NUL character (\\u0000)");
		error_set_fix(error, "remove that character");
		return;
	}
	error_set(error, ST_INVALID, "%.*s", near == NULL ? INT_MAX : (int)(near - cause->text),
	          cause->text);
	if (code == json_error_duplicate_key)
		error_set_fix(error, "remove or rename one of the two keys");
	else if (text_starts_with(cause->text, "invalid escape")) /* it has no code of its own */
		error_set_fix(
		    error, "double each backslash that is meant literally, as in \"C:\\\\Users\"");
	else
		error_set_fix(
		    error,
		    "look for a missing or extra comma, quote or bracket here or just before");
}

static bool begins_object(struct bytes_view text)
{
	for (size_t i = 0; i < text.len; i++) {
		if (strchr(" \t\r\n", text.at[i]) == NULL)
			return text.at[i] == '{';
	}
	return false;
}

/* Modifies text. */
static json_t *parse_text(struct buf *text, struct error *error)
{
	json_error_t cause;
	json_t *file;

	if (text->len == 0) {
		error_set(error, ST_INVALID, "the file is empty");
		error_set_fix(error, "restore its contents, which must be a JSON object");
		return NULL;
	}
	strip_extensions((char *)text->base, (char *)text->base + text->len);
	file = json_loadb((const char *)text->base, text->len, JSON_REJECT_DUPLICATES, &cause);
	if (file != NULL)
		return file;
	if (begins_object(buf_view(text))) {
		describe_parse_error(&cause, error);
	} else {
		error_set(error, ST_INVALID,
		          "the file must be a JSON object; TOML and YAML are not supported");
		error_set_fix(error, "write the same entries in JSON, enclosed in { and }");
	}
	error->line = cause.line > 0 ? (unsigned)cause.line : 1;
	return NULL;
}

static json_t *parse_file(const char *path, struct error *error)
{
	const char *cause;
	AUTO_BUF b = buf_with_limit(JSONC_FILE_MAX);
	const enum status st = text_file_read(path, &b, &cause);

	if (st == ST_OK)
		return parse_text(&b, error);
	error_set(error, ST_INVALID, "%s", cause);
	if (st != ST_INVALID) /* the cause then says how to save the file */
		error_set_fix(
		    error,
		    "correct the path, or make it a regular file that the node's user can read");
	return NULL;
}

/* Returns file, and writes the error if that is NULL. */
static json_t *format_failure(json_t *file, const struct error *error, const char *name,
                              char *errbuf, size_t cap)
{
	if (file == NULL && error->line > 0)
		(void)snprintf(errbuf, cap, "%s, line %u: %s", name, error->line, error->message);
	else if (file == NULL)
		(void)snprintf(errbuf, cap, "%s: %s", name, error->message);
	return file;
}

json_t *jsonc_read_file(const char *path, struct error_list *errors)
{
	AUTO_ERROR error = {0};
	json_t *file = parse_file(path, &error);

	if (file == NULL)
		error_add_copy(errors, NULL, &error);
	return file;
}

json_t *jsonc_load_file(const char *path, char *errbuf, size_t cap)
{
	AUTO_ERROR error = {0};

	return format_failure(parse_file(path, &error), &error, path, errbuf, cap);
}

json_t *jsonc_load_stream(int fd, const char *name, char *errbuf, size_t cap)
{
	AUTO_BUF text = buf_with_limit(JSONC_FILE_MAX);
	const char *cause = "the file is too large";
	AUTO_ERROR error = {0};
	char chunk[4096];

	while (buf_status(&text) == ST_OK) {
		const ssize_t len = read(fd, chunk, sizeof chunk);

		if (len == 0 && text_file_accept(&text, &cause) == ST_OK)
			return format_failure(parse_text(&text, &error), &error, name, errbuf, cap);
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

/* No path of an error is longer. */
enum { LINE_MAP_DEPTH_MAX = 8 };

/* A position in strict JSON text. */
struct scanner {
	char *pos;
	const char *end;
	json_int_t line;
};

static void skip_any(struct scanner *scanner, const char *characters)
{
	for (; scanner->pos < scanner->end && strchr(characters, *scanner->pos) != NULL;
	     scanner->pos++)
		scanner->line += *scanner->pos == '\n';
}

/* Advance to the comma or closing bracket after the current value. */
static void skip_value(struct scanner *scanner)
{
	size_t depth = 0;

	while (scanner->pos < scanner->end && (depth > 0 || strchr(",]}", *scanner->pos) == NULL)) {
		const char c = *scanner->pos++;

		depth += c == '[' || c == '{';
		depth -= c == ']' || c == '}';
		scanner->line += c == '\n';
		if (c == '"')
			scanner->pos = skip_string(scanner->pos, scanner->end);
	}
}

/* Scan a value, and return [LINE, CHILDREN], where CHILDREN is an object or array of the same.
 * NOLINTNEXTLINE(misc-no-recursion): depth is limited */
static json_t *map_lines(struct scanner *scanner, json_int_t line, unsigned depth)
{
	const char opener = *scanner->pos;
	json_t *children;

	if (depth == LINE_MAP_DEPTH_MAX || (opener != '{' && opener != '[')) {
		skip_value(scanner);
		return json_pack("[I]", line);
	}
	children = opener == '{' ? json_object() : json_array();
	do {
		json_auto_t *name = NULL;
		json_int_t item_line;
		char *start;

		scanner->pos++;
		skip_any(scanner, " \t\r\n");
		start = scanner->pos;
		item_line = scanner->line;
		if (opener == '{' && *start == '"') {
			scanner->pos = skip_string(start + 1, scanner->end);
			name = json_loadb(start, (size_t)(scanner->pos - start), JSON_DECODE_ANY,
			                  NULL);
			skip_any(scanner, ": \t\r\n");
		}
		if (opener == '{')
			(void)json_object_set_new(children, json_string_value(name),
			                          map_lines(scanner, item_line, depth + 1));
		else
			(void)json_array_append_new(children,
			                            map_lines(scanner, item_line, depth + 1));
	} while (*scanner->pos == ',');
	scanner->pos += scanner->pos < scanner->end;
	skip_any(scanner, " \t\r\n");
	return json_pack("[I, o]", line, children);
}

static unsigned find_line(const json_t *map, const json_t *path)
{
	for (size_t i = 0; i < json_array_size(path); i++) {
		const json_t *step = json_array_get(path, i);
		const json_t *children = json_array_get(map, 1);
		const json_t *child =
		    json_is_string(step)
		        ? json_object_get(children, json_string_value(step))
		        : json_array_get(children, (size_t)json_integer_value(step));

		if (child == NULL)
			break;
		map = child;
	}
	return (unsigned)json_integer_value(json_array_get(map, 0));
}

void jsonc_locate_errors(const char *path, struct error_list *errors)
{
	AUTO_BUF text = buf_with_limit(JSONC_FILE_MAX);
	json_auto_t *map = NULL;
	struct scanner scanner;
	const char *cause;

	if (errors->n == 0 || text_file_read(path, &text, &cause) != ST_OK || text.len == 0)
		return;
	scanner = (struct scanner){(char *)text.base, (char *)text.base + text.len, 1};
	strip_extensions(scanner.pos, scanner.pos + text.len);
	skip_any(&scanner, " \t\r\n");
	map = map_lines(&scanner, scanner.line, 0);
	for (size_t i = 0; i < errors->n; i++) {
		if (errors->items[i].line == 0)
			errors->items[i].line = find_line(map, errors->items[i].path);
	}
}
