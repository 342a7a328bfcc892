/* Tests that all JSON writers escape and sanitize strings consistently. */
#include "base/json_text.h"

#include <string.h>

#include "base/printable.h"
#include "base/utf8.h"
#include "testing.h"

/* Assert that both json_text() and printable_json() produce a JSON string that jansson decodes as
 * `expected`. */
static void assert_meant(const char *text, const char *meant)
{
	json_t *j = json_text(text);
	struct buf b;

	assert_non_null(j);
	assert_string_equal(json_string_value(j), meant);
	json_decref(j);
	buf_init(&b, 1000);
	printable_json(&b, text);
	j = json_loadb((const char *)b.base, b.len, JSON_DECODE_ANY, NULL);
	assert_non_null(j);
	assert_string_equal(json_string_value(j), meant);
	json_decref(j);
	buf_close(&b);
}

static void assert_written(const char *text, const char *json)
{
	struct buf b;

	buf_init(&b, 1000);
	printable_json(&b, text);
	assert_string_equal(buf_text(&b), json);
	buf_close(&b);
}

TEST(text_stays_what_it_is)
{
	assert_meant("", "");
	assert_meant("a \"b\" \\ c/d", "a \"b\" \\ c/d");
	assert_meant("\x01\x1f\n\t\r\b\x7f", "\x01\x1f\n\t\r\b\x7f");
	assert_meant("Gr\xc3\xbc\xc3\x9f \xf0\x9f\x90\x99", "Gr\xc3\xbc\xc3\x9f \xf0\x9f\x90\x99");
	assert_meant("\xe2\x80\xa8\xe2\x80\xa9\xc2\x9b", "\xe2\x80\xa8\xe2\x80\xa9\xc2\x9b");
}

TEST(each_byte_that_is_no_utf8_is_replaced)
{
	assert_meant("\xff", UTF8_REPLACEMENT);
	assert_meant("a\xc3", "a" UTF8_REPLACEMENT);
	assert_meant("\xc0\x80", UTF8_REPLACEMENT UTF8_REPLACEMENT);
	/* A surrogate, and a code point above U+10FFFF. */
	assert_meant("\xed\xa0\x80z", UTF8_REPLACEMENT UTF8_REPLACEMENT UTF8_REPLACEMENT "z");
	assert_meant("\xf4\x90\x80\x80",
	             UTF8_REPLACEMENT UTF8_REPLACEMENT UTF8_REPLACEMENT UTF8_REPLACEMENT);
	assert_meant("\xc3\xbc\xbc", "\xc3\xbc" UTF8_REPLACEMENT);
}

TEST(a_line_of_a_log_moves_no_cursor)
{
	assert_written("\x1b[2J\n\"\\", "\"\\u001b[2J\\n\\\"\\\\\"");
	assert_written("\xe2\x80\xa8\xc2\x9b\x7f", "\"\\u2028\\u009b\\u007f\"");
}

TEST(a_document_is_one_line_and_a_lack_of_memory_is_told)
{
	struct buf b;

	buf_init(&b, 1000);
	json_line(&b, json_pack("{s:i, s:[b, f]}", "a", 1, "b", 1, 0.3));
	assert_int_equal(buf_status(&b), ST_OK);
	assert_string_equal(buf_text(&b), "{\"a\":1,\"b\":[true,0.3]}\n");
	json_line(&b, NULL);
	assert_int_equal(buf_status(&b), ST_NOMEM);
	buf_close(&b);
	buf_init(&b, 4);
	json_line(&b, json_pack("[s]", "longer"));
	assert_int_equal(buf_status(&b), ST_LIMIT);
	buf_close(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(text_stays_what_it_is),
	    cmocka_unit_test(each_byte_that_is_no_utf8_is_replaced),
	    cmocka_unit_test(a_line_of_a_log_moves_no_cursor),
	    cmocka_unit_test(a_document_is_one_line_and_a_lack_of_memory_is_told),
	};

	return RUN_TESTS(tests);
}
