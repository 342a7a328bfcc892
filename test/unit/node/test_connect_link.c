/* The tag of a link with which a user connects an account. */
#include <string.h>

#include "auth/vault/keyring.h"
#include "node/feature/upstream_oauth/link.h"

#include "testing.h"

const struct keyring *__wrap_secrets_keyring(void);
const char *__wrap_sign_in_base_url(void);

const struct keyring *__wrap_secrets_keyring(void)
{
	static const struct keyring keyring = {.keys = {{{1}, "test-key"}}, .n_keys = 1};

	return &keyring;
}

const char *__wrap_sign_in_base_url(void)
{
	return "https://gw";
}

TEST(link_is_bound_to_its_user_upstream_and_scope)
{
	static const struct connect_link link = {"alice", "notes", "read"};
	static const struct connect_link others[] = {
	    {"bob", "notes", "read"}, {"alice", "other", "read"}, {"alice", "notes", "write"}};
	AUTO_BUF url = buf_with_limit(SIZE_MAX);
	const char *tag;

	connect_link_write(&link, &url);
	tag = strrchr(buf_text(&url), '=') + 1;
	assert_true(connect_link_matches(&link, tag));
	for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
		assert_false(connect_link_matches(&others[i], tag));
}
