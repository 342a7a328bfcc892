#ifndef FUZZ_LINES_H
#define FUZZ_LINES_H

#include <assert.h>
#include <string.h>

#include <jansson.h>

#include "lib/base/cursor.h"

/* Remove the first line from input, and return it without its newline. */
static inline struct bytes_view next_line(struct bytes_view *input)
{
	const uint8_t *end = input->len == 0 ? NULL : memchr(input->at, '\n', input->len);
	const struct bytes_view line = {input->at,
	                                end == NULL ? input->len : (size_t)(end - input->at)};

	input->len -= line.len + (end != NULL);
	if (end != NULL)
		input->at = end + 1;
	return line;
}

/* Like next_line(), but return a C string that the caller frees. It ends at the line's first NUL.
 */
static inline char *next_string(struct bytes_view *input)
{
	const struct bytes_view line = next_line(input);

	return strndup(line.len == 0 ? "" : (const char *)line.at, line.len);
}

/* Assert that text consists of newline-terminated lines that each hold one JSON object. */
static inline void assert_json_lines(struct bytes_view text)
{
	while (text.len > 0) {
		const uint8_t *end = memchr(text.at, '\n', text.len);
		json_t *value;

		assert(end != NULL);
		value = json_loadb((const char *)text.at, (size_t)(end - text.at), JSON_ALLOW_NUL,
		                   NULL);
		assert(json_is_object(value));
		json_decref(value);
		text.len -= (size_t)(end + 1 - text.at);
		text.at = end + 1;
	}
}

#endif
