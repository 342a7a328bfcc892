#include "node/feature/upstream_oauth/link.h"

#include <string.h>

#include <curl/curl.h>
#include <openssl/crypto.h>

#include "lib/base/base64.h"
#include "lib/web/form.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/sign_in.h"

enum { TAG_BYTES = 15, TAG_SIZE = TAG_BYTES / 3 * 4 + 1 };

static bool compute_tag(const struct connect_link *link, size_t key, char ret[TAG_SIZE])
{
	uint8_t hash[KEYRING_KEY_SIZE];
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	bool computed;

	if (keyring_derive(secrets_keyring(), key,
	                   KEYRING_BINDING("connect link", link->user, link->upstream, link->scope),
	                   hash) != ST_OK)
		return false;
	base64url_encode(&text, hash, TAG_BYTES);
	computed = buf_text(&text) != NULL;
	if (computed)
		memcpy(ret, buf_text(&text), TAG_SIZE);
	return computed;
}

void connect_link_write(const struct connect_link *link, struct buf *url)
{
	char tag[TAG_SIZE];

	if (secrets_keyring() == NULL || !compute_tag(link, secrets_keyring()->sealing, tag))
		return;
	buf_printf(url, "%s" CONNECT_PATH, sign_in_base_url());
	form_append_query(url, "upstream", link->upstream);
	form_append_query(url, "scope", link->scope[0] == '\0' ? NULL : link->scope);
	form_append_query(url, "for", tag);
}

bool connect_link_matches(const struct connect_link *link, const char *tag)
{
	char expected[TAG_SIZE];

	for (size_t key = 0; secrets_keyring() != NULL && key < secrets_keyring()->n_keys; key++) {
		if (strlen(tag) == TAG_SIZE - 1 && compute_tag(link, key, expected) &&
		    CRYPTO_memcmp(tag, expected, TAG_SIZE) == 0)
			return true;
	}
	return false;
}

void connect_write_url(const char *path, const char *upstream, struct buf *url)
{
	char *name = curl_easy_escape(NULL, upstream, 0);

	buf_printf(url, "%s%s%s", sign_in_base_url(), path, name != NULL ? name : "");
	curl_free(name);
}
