#include "auth/vault/keyring.h"

#include <ctype.h>
#include <limits.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include "lib/base/base64.h"

enum { SALT_SIZE = 24, TAG_SIZE = 16, NONCE_SIZE = 12, ID_SIZE = 6 };

/* Separates the uses of a key. */
enum domain { DOMAIN_ID = 1, DOMAIN_SEAL, DOMAIN_DERIVE };

static void wipe(struct buf *b)
{
	if (b->base != NULL)
		OPENSSL_cleanse(b->base, b->cap);
	buf_close(b);
}

/* salt has SALT_SIZE bytes for DOMAIN_SEAL, and is otherwise NULL. */
static enum status hash_binding(const struct keyring_key *key, enum domain domain,
                                const uint8_t *salt, const char *const *binding,
                                uint8_t ret[KEYRING_KEY_SIZE])
{
	struct buf input = buf_with_limit(SIZE_MAX);
	bool ok;

	buf_u8(&input, (uint8_t)domain);
	if (salt != NULL)
		buf_bytes(&input, salt, SALT_SIZE);
	for (; *binding != NULL; binding++)
		buf_bytes(&input, *binding, strlen(*binding) + 1);
	ok = buf_status(&input) == ST_OK && HMAC(EVP_sha256(), key->bytes, KEYRING_KEY_SIZE,
	                                         input.base, input.len, ret, NULL) != NULL;
	wipe(&input);
	return ok ? ST_OK : ST_NOMEM;
}

static bool parse_key(struct bytes_view line, struct keyring_key *ret)
{
	uint8_t digest[KEYRING_KEY_SIZE];
	struct buf b = buf_with_limit(KEYRING_KEY_SIZE);
	bool ok = base64url_decode(line, &b) == ST_OK && b.len == KEYRING_KEY_SIZE;

	if (ok) {
		memcpy(ret->bytes, b.base, KEYRING_KEY_SIZE);
		ok = hash_binding(ret, DOMAIN_ID, NULL, KEYRING_BINDING(""), digest) == ST_OK;
	}
	if (ok) {
		buf_reset(&b);
		base64url_encode(&b, digest, ID_SIZE);
		memcpy(ret->id, b.base, KEYRING_ID_LEN);
	}
	wipe(&b);
	return ok;
}

enum status keyring_parse(struct bytes_view text, struct keyring *ret, const char **ret_cause)
{
	static const char lost[] = "lost ";
	struct keyring keyring = {0};
	const char *cause = NULL;

	for (size_t at = 0; cause == NULL && at < text.len;) {
		const uint8_t *end = memchr(text.at + at, '\n', text.len - at);
		struct bytes_view line = {text.at + at, end == NULL ? text.len - at
		                                                    : (size_t)(end - text.at) - at};

		at += line.len + 1;
		while (line.len > 0 && isspace(line.at[line.len - 1]))
			line.len--;
		if (line.len == 0 || line.at[0] == '#')
			continue;
		if (keyring.n_keys + keyring.n_lost == KEYRING_KEYS_MAX)
			cause = "it has more than 16 keys";
		else if (line.len == strlen(lost) + KEYRING_ID_LEN &&
		         memcmp(line.at, lost, strlen(lost)) == 0)
			memcpy(keyring.lost[keyring.n_lost++], line.at + strlen(lost),
			       KEYRING_ID_LEN);
		else if (!parse_key(line, &keyring.keys[keyring.n_keys++]))
			cause = "a line is not a key of 43 base64url characters";
	}
	if (cause == NULL && keyring.n_keys == 0)
		cause = "it has no key";
	if (cause == NULL) {
		keyring.sealing = keyring.n_keys - 1;
		*ret = keyring;
	}
	OPENSSL_cleanse(&keyring, sizeof keyring);
	*ret_cause = cause;
	return cause == NULL ? ST_OK : ST_MALFORMED;
}

enum status keyring_generate(struct buf *out)
{
	uint8_t key[KEYRING_KEY_SIZE];

	if (RAND_priv_bytes(key, sizeof key) != 1)
		return ST_IO;
	base64url_encode(out, key, sizeof key);
	buf_u8(out, '\n');
	OPENSSL_cleanse(key, sizeof key);
	return buf_status(out);
}

int keyring_find(const struct keyring *keyring, struct bytes_view text)
{
	for (size_t i = 0; keyring != NULL && text.len >= KEYRING_ID_LEN && i < keyring->n_keys;
	     i++) {
		if (memcmp(keyring->keys[i].id, text.at, KEYRING_ID_LEN) == 0)
			return (int)i;
	}
	return -1;
}

bool keyring_is_lost(const struct keyring *keyring, struct bytes_view text)
{
	for (size_t i = 0; text.len >= KEYRING_ID_LEN && i < keyring->n_lost; i++) {
		if (memcmp(keyring->lost[i], text.at, KEYRING_ID_LEN) == 0)
			return true;
	}
	return false;
}

/* Encrypt or decrypt `in` to out, which has the same length. Encryption writes the tag after out,
 * and decryption checks the one after `in`. */
static enum status transform(const struct keyring_key *key, const char *const *binding,
                             const uint8_t *salt, struct bytes_view in, uint8_t *out, int encrypt)
{
	static const uint8_t nonce[NONCE_SIZE]; /* each AES key encrypts one value */
	EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
	uint8_t aes_key[KEYRING_KEY_SIZE];
	enum status st = ST_NOMEM;
	uint8_t tag[TAG_SIZE];
	int len;
	bool ok;

	if (!encrypt)
		memcpy(tag, in.at + in.len, TAG_SIZE);
	ok = cipher != NULL && in.len <= INT_MAX &&
	     hash_binding(key, DOMAIN_SEAL, salt, binding, aes_key) == ST_OK &&
	     EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), NULL, aes_key, nonce, encrypt) == 1;
	if (ok && in.len > 0)
		ok = EVP_CipherUpdate(cipher, out, &len, in.at, (int)in.len) == 1;
	if (ok && !encrypt)
		ok = EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, TAG_SIZE, tag) == 1;
	if (ok)
		st = EVP_CipherFinal_ex(cipher, tag, &len) == 1 ? ST_OK : ST_MALFORMED;
	if (st == ST_OK && encrypt &&
	    EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, TAG_SIZE, out + in.len) != 1)
		st = ST_NOMEM;
	EVP_CIPHER_CTX_free(cipher);
	OPENSSL_cleanse(aes_key, sizeof aes_key);
	return st;
}

enum status keyring_seal_binary(const struct keyring *keyring, const char *const *binding,
                                struct bytes_view plain, struct buf *out)
{
	const size_t start = out->len;
	enum status st = ST_NOMEM;
	uint8_t *salt;

	if (keyring == NULL)
		return ST_UNSUPPORTED;
	buf_bytes(out, keyring->keys[keyring->sealing].id, KEYRING_ID_LEN);
	salt = buf_extend(out, SALT_SIZE + plain.len + TAG_SIZE);
	if (salt == NULL)
		st = buf_status(out);
	else if (RAND_bytes(salt, SALT_SIZE) == 1)
		st = transform(&keyring->keys[keyring->sealing], binding, salt, plain,
		               salt + SALT_SIZE, 1);
	if (st != ST_OK)
		out->len = start;
	return st;
}

enum status keyring_unseal_binary(const struct keyring *keyring, const char *const *binding,
                                  struct bytes_view sealed, struct buf *out)
{
	const int index = keyring_find(keyring, sealed);
	struct bytes_view text;
	uint8_t *plain;
	enum status st;

	if (sealed.len < KEYRING_OVERHEAD)
		return ST_MALFORMED;
	if (index < 0)
		return ST_UNSUPPORTED;
	text = (struct bytes_view){sealed.at + KEYRING_ID_LEN + SALT_SIZE,
	                           sealed.len - KEYRING_OVERHEAD};
	plain = text.len == 0 ? NULL : buf_extend(out, text.len);
	if (buf_status(out) != ST_OK)
		return buf_status(out);
	st = transform(&keyring->keys[index], binding, sealed.at + KEYRING_ID_LEN, text, plain, 0);
	if (st != ST_OK && plain != NULL) {
		OPENSSL_cleanse(plain, text.len);
		out->len -= text.len;
	}
	return st;
}

enum status keyring_seal(const struct keyring *keyring, const char *const *binding,
                         struct bytes_view plain, struct buf *out)
{
	AUTO_BUF box = buf_with_limit(SIZE_MAX);
	enum status st;

	if (keyring != NULL && plain.len > KEYRING_PLAIN_MAX)
		return ST_LIMIT;
	st = keyring_seal_binary(keyring, binding, plain, &box);
	if (st == ST_OK) {
		buf_bytes(out, box.base, KEYRING_ID_LEN);
		base64url_encode(out, box.base + KEYRING_ID_LEN, box.len - KEYRING_ID_LEN);
		st = buf_status(out);
	}
	return st;
}

enum status keyring_unseal(const struct keyring *keyring, const char *const *binding,
                           struct bytes_view sealed, struct buf *out)
{
	AUTO_BUF box = buf_with_limit(SIZE_MAX);
	enum status st;

	if (sealed.len < KEYRING_SEALED_LEN(0) ||
	    sealed.len > KEYRING_SEALED_LEN(KEYRING_PLAIN_MAX))
		return ST_MALFORMED;
	if (keyring_find(keyring, sealed) < 0)
		return ST_UNSUPPORTED;
	buf_bytes(&box, sealed.at, KEYRING_ID_LEN);
	st = base64url_decode(
	    (struct bytes_view){sealed.at + KEYRING_ID_LEN, sealed.len - KEYRING_ID_LEN}, &box);
	if (st == ST_OK)
		st = keyring_unseal_binary(keyring, binding, buf_view(&box), out);
	return st;
}

enum status keyring_derive(const struct keyring *keyring, size_t index, const char *const *binding,
                           uint8_t ret[KEYRING_KEY_SIZE])
{
	return hash_binding(&keyring->keys[index], DOMAIN_DERIVE, NULL, binding, ret);
}
