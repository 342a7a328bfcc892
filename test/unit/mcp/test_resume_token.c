/* Tests for resume tokens (requestState). A token is valid only if this cluster issued it for the
 * same request. */
#include "mcp/resume_token.h"

#include <string.h>

#include "testing.h"

static const uint8_t key[PLACE_KEY_BYTES] = "ours";
static const struct place somewhere = {{1, 2, 0xfe}, UINT64_MAX, 7, 3};

TEST(a_place_comes_back)
{
	char text[PLACE_TEXT_MAX];
	struct place back;

	place_text(&somewhere, 42, key, text);
	assert_true(place_parse(text, 42, key, &back));
	assert_memory_equal(back.home, somewhere.home, sizeof back.home);
	assert_true(back.stream == UINT64_MAX && back.event == 7 && back.question == 3);
}

TEST(others_do_not_lead_anywhere)
{
	static const uint8_t other_key[PLACE_KEY_BYTES] = "theirs";
	char text[PLACE_TEXT_MAX];
	char long_text[PLACE_TEXT_MAX + 1];
	struct place back;

	place_text(&somewhere, 42, key, text);
	assert_false(place_parse(text, 43, key, &back));
	assert_false(place_parse(text, 42, other_key, &back));
	for (size_t i = 0; text[i] != '\0'; i++) {
		text[i] ^= 1;
		assert_false(place_parse(text, 42, key, &back));
		text[i] ^= 1;
	}
	memset(long_text, '.', PLACE_TEXT_MAX);
	long_text[PLACE_TEXT_MAX] = '\0';
	assert_false(place_parse(long_text, 42, key, &back));
	assert_false(place_parse("", 42, key, &back));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_place_comes_back),
	    cmocka_unit_test(others_do_not_lead_anywhere),
	};

	return RUN_TESTS(tests);
}
