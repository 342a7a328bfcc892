/* Tests for resume tokens (requestState). A token is valid only if this cluster issued it for the
 * same request. */
#include "mcp/resume_token.h"

#include <string.h>

#include <openssl/evp.h>

#include "testing.h"

static const uint8_t key[RESUME_TOKEN_KEY_BYTES] = "ours";
static const struct resume_token sample_token = {{1, 2, 0xfe}, UINT64_MAX, 7, 3};

TEST(token_round_trips)
{
	char text[RESUME_TOKEN_TEXT_MAX];
	struct resume_token parsed;

	resume_token_format(&sample_token, 42, key, text);
	assert_true(resume_token_parse(text, 42, key, &parsed));
	assert_memory_equal(parsed.session, sample_token.session, sizeof parsed.session);
	assert_true(parsed.stream == UINT64_MAX && parsed.event == 7 && parsed.input_request == 3);
}

TEST(foreign_or_tampered_token_is_rejected)
{
	static const uint8_t other_key[RESUME_TOKEN_KEY_BYTES] = "theirs";
	char text[RESUME_TOKEN_TEXT_MAX];
	char long_text[RESUME_TOKEN_TEXT_MAX + 1];
	struct resume_token parsed;

	resume_token_format(&sample_token, 42, key, text);
	assert_false(resume_token_parse(text, 43, key, &parsed));
	assert_false(resume_token_parse(text, 42, other_key, &parsed));
	for (size_t i = 0; text[i] != '\0'; i++) {
		text[i] ^= 1;
		assert_false(resume_token_parse(text, 42, key, &parsed));
		text[i] ^= 1;
	}
	memset(long_text, '.', RESUME_TOKEN_TEXT_MAX);
	long_text[RESUME_TOKEN_TEXT_MAX] = '\0';
	assert_false(resume_token_parse(long_text, 42, key, &parsed));
	assert_false(resume_token_parse("", 42, key, &parsed));
}

TEST(zero_mac_is_rejected_when_hmac_fails)
{
	char text[RESUME_TOKEN_TEXT_MAX];
	char unsigned_text[RESUME_TOKEN_TEXT_MAX];
	struct resume_token parsed;

	resume_token_format(&sample_token, 42, key, text);
	memset(text + strlen(text) - 32, '0', 32);
	assert_true(EVP_set_default_properties(NULL, "provider=missing"));
	assert_false(resume_token_parse(text, 42, key, &parsed));
	resume_token_format(&sample_token, 42, key, unsigned_text);
	assert_true(EVP_set_default_properties(NULL, ""));
	assert_false(resume_token_parse(unsigned_text, 42, key, &parsed));
}
