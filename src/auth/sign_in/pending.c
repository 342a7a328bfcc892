#include "auth/sign_in/pending.h"

#include <openssl/rand.h>

#include "lib/base/base64.h"
#include "lib/web/cookie.h"

enum { HEADER_SIZE = 8 + 1 + sizeof(struct sign_in_secrets) }; /* expiry, for_client, secrets */

static_assert(KEYRING_SEALED_LEN(HEADER_SIZE + SIGN_IN_DATA_MAX) <= COOKIE_VALUE_MAX,
              "a pending sign-in must fit in a cookie");

static bool generate_secret(char ret[OIDC_SECRET_SIZE])
{
	uint8_t random[32];
	AUTO_BUF text = buf_with_limit(OIDC_SECRET_SIZE);
	bool generated = RAND_bytes(random, sizeof random) == 1;

	base64url_encode(&text, random, generated ? sizeof random : 0);
	generated = generated && buf_text(&text) != NULL;
	if (generated)
		memcpy(ret, text.base, OIDC_SECRET_SIZE);
	return generated;
}

enum status pending_sign_in_seal(struct pending_sign_in *pending, const struct keyring *keyring,
                                 int64_t now_ms, struct buf *out)
{
	struct sign_in_secrets *secrets = &pending->secrets;
	AUTO_BUF plain = buf_with_limit(HEADER_SIZE + SIGN_IN_DATA_MAX);
	enum status st;

	if (!generate_secret(secrets->state) || !generate_secret(secrets->nonce) ||
	    !generate_secret(secrets->verifier))
		return ST_IO;
	buf_u64(&plain, (uint64_t)(now_ms + PENDING_LIFETIME_MS));
	buf_u8(&plain, pending->for_client);
	buf_bytes(&plain, secrets, sizeof *secrets);
	buf_bytes(&plain, pending->data, pending->len);
	st = buf_status(&plain);
	if (st == ST_OK)
		st = keyring_seal(keyring, KEYRING_BINDING("sign-in"), buf_view(&plain), out);
	return st;
}

enum status pending_sign_in_open(const char *cookie, const struct keyring *keyring, int64_t now_ms,
                                 struct pending_sign_in *ret)
{
	const struct bytes_view sealed = text_view(cookie);
	uint64_t expires_ms;
	AUTO_BUF plain = buf_with_limit(HEADER_SIZE + SIGN_IN_DATA_MAX);
	enum status st = keyring_unseal(keyring, KEYRING_BINDING("sign-in"), sealed, &plain);

	if (st == ST_OK && plain.len < HEADER_SIZE)
		st = ST_MALFORMED;
	if (st == ST_OK) {
		memcpy(&expires_ms, plain.base, sizeof expires_ms);
		ret->for_client = plain.base[8] != 0;
		memcpy(&ret->secrets, plain.base + 9, sizeof ret->secrets);
		ret->len = plain.len - HEADER_SIZE;
		memcpy(ret->data, plain.base + HEADER_SIZE, ret->len);
		st = now_ms < (int64_t)be64toh(expires_ms) ? ST_OK : ST_TIMEOUT;
	}
	return st;
}
