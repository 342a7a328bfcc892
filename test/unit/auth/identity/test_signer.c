/* The choice of the key that signs. test/auth/test_signed_identity.py verifies the tokens. */
#include <stdint.h>
#include <string.h>

#include "lib/base/base64.h"
#include "testing.h"

#include "auth/identity/signer.h"

#define ISSUER "https://mcp.example.com"

static const struct keyring two_keys = {.keys = {{{1}, "old-key1"}, {{2}, "new-key2"}},
                                        .n_keys = 2};

static void assert_signs_with(struct identity_signer *signer, const struct keyring *keyring,
                              int64_t now_ms, const char *key_id)
{
	json_auto_t *groups = json_array();
	const struct identity_claims claims = {ISSUER, "https://upstream", "alice", groups, 0};
	AUTO_BUF header = buf_with_limit(SIZE_MAX);
	AUTO_BUF token = buf_with_limit(SIZE_MAX);
	size_t len;

	assert_int_equal(identity_signer_sign(signer, keyring, now_ms, &claims, &token), ST_OK);
	assert_memory_equal(token.base, IDENTITY_TOKEN_PREFIX, strlen(IDENTITY_TOKEN_PREFIX));
	len = strcspn(buf_text(&token), ".");
	assert_int_equal(base64url_decode((struct bytes_view){token.base, len}, &header), ST_OK);
	assert_non_null(strstr(buf_text(&header), key_id));
}

TEST(test_delay_starts_when_all_nodes_have_the_key)
{
	const int64_t sealed_ms = (int64_t)2 * IDENTITY_KEY_DELAY_MS;
	struct identity_signer signer = {0};
	struct keyring keyring = two_keys;

	assert_signs_with(&signer, &keyring, 0, "old-key1");
	assert_signs_with(&signer, &keyring, sealed_ms, "old-key1");
	keyring.sealing = 1;
	identity_signer_update(&signer, &keyring, sealed_ms);
	assert_signs_with(&signer, &keyring, sealed_ms + IDENTITY_KEY_DELAY_MS - 1, "old-key1");
	assert_signs_with(&signer, &keyring, sealed_ms + IDENTITY_KEY_DELAY_MS, "new-key2");
	identity_signer_close(&signer);
}

TEST(test_no_user_can_pose_as_the_gateway)
{
	json_auto_t *groups = json_array();
	const struct identity_claims claims = {ISSUER, "https://upstream", ISSUER, groups, 0};
	AUTO_BUF token = buf_with_limit(SIZE_MAX);
	struct identity_signer signer = {0};

	assert_int_equal(identity_signer_sign(&signer, &two_keys, 0, &claims, &token), ST_REFUSED);
	identity_signer_close(&signer);
}
