/* The scanner examines many bytes of a string at once, so it is compared with Jansson on strings
 * that have each kind of content at each offset. */
#include "lib/base/json_scan.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json.h"
#include "lib/base/prng.h"
#include "testing.h"

static const char *const valid_pieces[] = {"a",       "n",    "plain text ", "\\n",       "\\t",
                                           "\\r",     "\\\"", "\\\\",        "\\/",       "\\b",
                                           "\\u00e9", "\x7f", "\u00e9",      "\U0001F600"};
static const char *const endings[] = {"\"", "\\", "\\x", "\\u12", "\n", "\x1f", "\x80", "\xe8\xaf"};

static void append_one_of(struct buf *b, struct prng *prng, const char *const *pieces, size_t n)
{
	const char *piece = pieces[prng_next(prng) % n];

	buf_bytes(b, piece, strlen(piece));
}

/* Return whether text starts with a valid string. The copy lets a sanitizer see a read beyond it.
 */
static bool compare_with_jansson(struct bytes_view text)
{
	uint8_t *copy = memcpy(xmalloc(text.len), text.at, text.len);
	struct json_scanner scanner = json_scanner_of((struct bytes_view){copy, text.len});
	struct bytes_view value;
	json_error_t error;
	json_auto_t *expected = json_loadb((const char *)copy, text.len,
	                                   JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, &error);

	assert_int_equal(json_scan_value(&scanner, &value), expected != NULL);
	if (expected != NULL)
		assert_int_equal(value.len, error.position);
	free(copy);
	return expected != NULL;
}

TEST(strings_end_and_fail_as_in_jansson)
{
	enum { STRINGS = 50000, PIECES = sizeof valid_pieces / sizeof valid_pieces[0] };
	struct prng prng = {0};
	unsigned valid = 0;

	for (unsigned i = 0; i < STRINGS; i++) {
		const size_t kinds = 1 + prng_next(&prng) % PIECES;
		AUTO_BUF text = buf_with_limit(SIZE_MAX);

		buf_u8(&text, '"');
		for (unsigned part = 0; part < 2; part++) {
			for (uint64_t left = prng_next(&prng) % 24; left > 0; left--)
				append_one_of(&text, &prng, valid_pieces, kinds);
			append_one_of(&text, &prng, endings,
			              i % 2 == 0 ? 1 : sizeof endings / sizeof endings[0]);
		}
		valid += compare_with_jansson(buf_view(&text));
	}
	assert_in_range(valid, STRINGS / 2, STRINGS * 3 / 4);
}
