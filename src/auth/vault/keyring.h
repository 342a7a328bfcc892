/* The keys of secrets_key_file, and authenticated encryption with them. No I/O.
 *
 * One key seals, and all of them unseal. A sealed value is base64url text, so it fits in a cookie,
 * a URL or JSON. It consists of the key's ID, a random salt, and the AES-256-GCM ciphertext and
 * tag. Its AES key is the HMAC of the salt and the binding, so no AES key is used twice, however
 * many values anonymous clients have sealed. */
#ifndef AUTH_VAULT_KEYRING_H
#define AUTH_VAULT_KEYRING_H

#include "lib/base/buf.h"

enum {
	KEYRING_KEYS_MAX = 16,
	KEYRING_KEY_SIZE = 32,         /* bytes of a key, and of the result of keyring_derive() */
	KEYRING_ID_LEN = 8,            /* characters of a key's ID, which starts a sealed value */
	KEYRING_PLAIN_MAX = 64 * 1024, /* bytes that can be sealed as text */
	KEYRING_OVERHEAD = 48,         /* bytes that keyring_seal_binary() adds */
};

/* The length of the text that seals len bytes. */
#define KEYRING_SEALED_LEN(len) (KEYRING_ID_LEN + (((len) + 40) * 4 + 2) / 3)

/* What a value is for and belongs to, as a NULL-terminated list of strings. The first names the
 * purpose, as in KEYRING_BINDING("grant", user, url). It is not stored: a value unseals only with
 * the same list. A NULL argument would end the list early, so pass "" instead. */
#define KEYRING_BINDING(...) ((const char *const[]){__VA_ARGS__, NULL})

struct keyring_key {
	uint8_t bytes[KEYRING_KEY_SIZE];
	char id[KEYRING_ID_LEN + 1]; /* a public fingerprint */
};

/* Owns no memory, and may be copied. */
struct keyring {
	struct keyring_key keys[KEYRING_KEYS_MAX]; /* oldest first */
	size_t n_keys;
	size_t sealing; /* index of the key that seals; keyring_parse() selects the last */
	char lost[KEYRING_KEYS_MAX][KEYRING_ID_LEN];
	size_t n_lost;
};

/* Parse a key file: a line per key with 43 base64url characters, oldest first. The line
 * "lost ID" declares that a key is gone for good. Empty lines and those that start with "#" are
 * ignored. Returns ST_OK, or ST_MALFORMED with a static description in *ret_cause. */
CHECKED enum status keyring_parse(struct bytes_view text, struct keyring *ret,
                                  const char **ret_cause);

/* Append the line of a new random key to out. Returns ST_OK, ST_IO or the error of out. */
CHECKED enum status keyring_generate(struct buf *out);

/* Return the index of the key whose ID starts text, such as a sealed value, or -1. */
int keyring_find(const struct keyring *keyring, struct bytes_view text);

/* Return whether text starts with the ID of a key that the file declares lost. */
bool keyring_is_lost(const struct keyring *keyring, struct bytes_view text);

/* Encrypt plain and append the sealed value to out. Returns ST_OK, ST_UNSUPPORTED if keyring is
 * NULL, ST_LIMIT if plain is too long, ST_NOMEM or the error of out. */
CHECKED enum status keyring_seal(const struct keyring *keyring, const char *const *binding,
                                 struct bytes_view plain, struct buf *out);

/* Decrypt a sealed value, which may be hostile, and append its plaintext to out. Returns:
 *
 *   ST_OK
 *   ST_MALFORMED    it is forged or damaged, or has another binding.
 *   ST_UNSUPPORTED  keyring is NULL or lacks the key. A stored value must be kept, because the key
 *                   may return.
 *
 * or ST_NOMEM or the error of out. Nothing is appended on failure. */
CHECKED enum status keyring_unseal(const struct keyring *keyring, const char *const *binding,
                                   struct bytes_view sealed, struct buf *out);

/* Like keyring_seal() and keyring_unseal(), but without base64url or a limit on the length. The
 * input must not point into out. */
CHECKED enum status keyring_seal_binary(const struct keyring *keyring, const char *const *binding,
                                        struct bytes_view plain, struct buf *out);
CHECKED enum status keyring_unseal_binary(const struct keyring *keyring, const char *const *binding,
                                          struct bytes_view sealed, struct buf *out);

/* Compute a keyed hash of binding with the key at index, which is below n_keys. Create values with
 * keyring->sealing, and check them against every key, so that they survive a rotation. Returns
 * ST_OK or ST_NOMEM. */
CHECKED enum status keyring_derive(const struct keyring *keyring, size_t index,
                                   const char *const *binding, uint8_t ret[KEYRING_KEY_SIZE]);

#endif
