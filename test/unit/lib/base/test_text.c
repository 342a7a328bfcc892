/* Tests for the search in text. */
#include "lib/base/text.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/prng.h"
#include "testing.h"

/* With three letters, most candidates differ from the word only in the middle. */
TEST(words_are_found_as_by_memmem)
{
	static const char *const words[] = {"\377", "ab", "a\377\377a", "abbaab",
	                                    "bbbbbbbbbbbbbbbbba"};
	struct prng prng = {0};

	for (unsigned i = 0; i < 20000; i++) {
		const char *word = words[i % (sizeof words / sizeof words[0])];
		const size_t len = 1 + prng_next(&prng) % 100;
		const size_t planted = prng_next(&prng) % len;
		uint8_t *text = xmalloc(len);

		for (size_t at = 0; at < len; at++)
			text[at] = (uint8_t) "ab\xff"[prng_next(&prng) % 3];
		for (size_t at = 0; word[at] != '\0' && planted + at < len; at++)
			text[planted + at] = (uint8_t)word[at];
		assert_ptr_equal(text_find((struct bytes_view){text, len}, word),
		                 memmem(text, len, word, strlen(word)));
		free(text);
	}
}

TEST(word_is_found_anywhere_after_long_runs_without_its_first_byte)
{
	static const char word[] = "\"uri\"";
	uint8_t text[6000];
	const struct bytes_view all = {text, sizeof text};

	for (size_t planted = 0; planted <= sizeof text - strlen(word); planted++) {
		memset(text, 'A', sizeof text);
		text[planted / 3] = '"';
		assert_null(text_find(all, word));
		memcpy(text + planted, word, sizeof word - 1);
		assert_ptr_equal(text_find(all, word), text + planted);
	}
}

TEST(empty_text_has_no_word)
{
	assert_null(text_find((struct bytes_view){NULL, 0}, "a"));
}
