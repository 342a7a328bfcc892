/* Tests that all JSON writers escape and sanitize strings consistently. */
#include "lib/base/json_text.h"

#include <string.h>

#include "lib/base/printable.h"
#include "lib/base/utf8.h"
#include "testing.h"

/* Assert that both json_text() and printable_json() produce a JSON string that jansson decodes as
 * `expected`. */
static void assert_decodes_as(const char *text, const char *expected)
{
	json_t *j = json_text(text);
	struct buf b;

	assert_non_null(j);
	assert_string_equal(json_string_value(j), expected);
	json_decref(j);
	buf_init(&b, 1000);
	printable_json(&b, text);
	j = json_loadb((const char *)b.base, b.len, JSON_DECODE_ANY, NULL);
	assert_non_null(j);
	assert_string_equal(json_string_value(j), expected);
	json_decref(j);
	buf_close(&b);
}

static void assert_encodes_as(const char *text, const char *json)
{
	struct buf b;

	buf_init(&b, 1000);
	printable_json(&b, text);
	assert_string_equal(buf_text(&b), json);
	buf_close(&b);
}

TEST(invisible_characters_are_escaped)
{
	static const char text[] = "\u00e9\u200b\u3164\ufe0f\U000e0041";
	AUTO_BUF shown = buf_with_limit(SIZE_MAX);
	AUTO_BUF ascii = buf_with_limit(SIZE_MAX);

	printable_text(&shown, text);
	assert_string_equal(buf_text(&shown), "\u00e9\\u200b\\u3164\\ufe0f\\udb40\\udc41");
	printable_ascii(&ascii, text);
	assert_string_equal(buf_text(&ascii), "\\u00e9\\u200b\\u3164\\ufe0f\\udb40\\udc41");
	assert_decodes_as(text, text);
}

TEST(quoted_message_has_spaces_for_line_breaks)
{
	AUTO_BUF shown = buf_with_limit(SIZE_MAX);

	printable_one_line(&shown, "no database:\r\n\tC:\\new \x1b[2J\n");
	assert_string_equal(buf_text(&shown), "no database: C:\\new \\x1b[2J");
}

TEST(valid_utf8_is_preserved)
{
	assert_decodes_as("", "");
	assert_decodes_as("a \"b\" \\ c/d", "a \"b\" \\ c/d");
	assert_decodes_as("\x01\x1f\n\t\r\b\x7f", "\x01\x1f\n\t\r\b\x7f");
	assert_decodes_as("Gr\xc3\xbc\xc3\x9f \xf0\x9f\x90\x99",
	                  "Gr\xc3\xbc\xc3\x9f \xf0\x9f\x90\x99");
	assert_decodes_as("\xe2\x80\xa8\xe2\x80\xa9\xc2\x9b", "\xe2\x80\xa8\xe2\x80\xa9\xc2\x9b");
}

TEST(invalid_utf8_bytes_are_replaced)
{
	assert_decodes_as("\xff", UTF8_REPLACEMENT);
	assert_decodes_as("a\xc3", "a" UTF8_REPLACEMENT);
	assert_decodes_as("\xc0\x80", UTF8_REPLACEMENT UTF8_REPLACEMENT);
	/* A surrogate, and a code point above U+10FFFF. */
	assert_decodes_as("\xed\xa0\x80z", UTF8_REPLACEMENT UTF8_REPLACEMENT UTF8_REPLACEMENT "z");
	assert_decodes_as("\xf4\x90\x80\x80",
	                  UTF8_REPLACEMENT UTF8_REPLACEMENT UTF8_REPLACEMENT UTF8_REPLACEMENT);
	assert_decodes_as("\xc3\xbc\xbc", "\xc3\xbc" UTF8_REPLACEMENT);
}

TEST(control_characters_are_escaped)
{
	assert_encodes_as("\x1b[2J\n\"\\", "\"\\u001b[2J\\n\\\"\\\\\"");
	assert_encodes_as("\xe2\x80\xa8\xc2\x9b\x7f", "\"\\u2028\\u009b\\u007f\"");
}

TEST(document_is_one_line_and_errors_are_reported)
{
	struct buf b;

	buf_init(&b, 1000);
	json_write_line(&b, json_pack("{s:i, s:[b, f]}", "a", 1, "b", 1, 0.3));
	assert_int_equal(buf_status(&b), ST_OK);
	assert_string_equal(buf_text(&b), "{\"a\":1,\"b\":[true,0.3]}\n");
	json_write_line(&b, NULL);
	assert_int_equal(buf_status(&b), ST_NOMEM);
	buf_close(&b);
	buf_init(&b, 4);
	json_write_line(&b, json_pack("[s]", "longer"));
	assert_int_equal(buf_status(&b), ST_LIMIT);
	buf_close(&b);
}
