#ifndef FUZZ_LINES_H
#define FUZZ_LINES_H

#include <assert.h>
#include <string.h>

#include <jansson.h>

#include "lib/base/cursor.h"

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
