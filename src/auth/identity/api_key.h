/* API keys, and the records that represent them in the replicated state.
 *
 * A key has the form erlmcp_ID_SECRET, in lowercase hexadecimal. The prefix lets secret scanners
 * recognize it, and the ID is public. The secret has 256 random bits, so a plain SHA-256 hash of
 * the key cannot be reversed by guessing. A record is a JSON object with the members of an identity
 * (auth/identity/user.h), "created_ms", and that hash as "sha256".
 *
 * The hash of a suspended key is written with the letters g to v in place of the hexadecimal
 * digits. The record keeps its form and size, but code that knows nothing of suspension, including
 * that of an earlier release, matches no key to it. */
#ifndef AUTH_IDENTITY_API_KEY_H
#define AUTH_IDENTITY_API_KEY_H

#include "auth/identity/user.h"
#include "lib/base/buf.h"
#include "lib/base/validity.h"

#define API_KEY_PREFIX "erlmcp_"

/* Why a suspended key is rejected, for its holder. */
#define API_KEY_SUSPENDED_REASON                                                           \
	"the API key is suspended, because the cluster was restored or recovered: ask an " \
	"operator "                                                                        \
	"to reinstate it"

/* The longest warning before a key expires. */
#define API_KEY_NOTICE_MS (14 * 86400000LL)

enum {
	API_KEY_RANDOM_WORDS = 5, /* one for the ID and four for the secret */
	API_KEY_ID_SIZE = 13,     /* the following sizes include the NUL */
	API_KEY_HASH_SIZE = 65,
	API_KEY_SIZE = sizeof API_KEY_PREFIX - 1 + API_KEY_ID_SIZE + 64 + 1,
	API_KEY_USER_MAX = 59, /* so that "user:NAME" fits in a principal */
};

/* Build a key and its public ID from unpredictable values. */
void api_key_format(const uint64_t random[API_KEY_RANDOM_WORDS], char ret_key[API_KEY_SIZE],
                    char ret_id[API_KEY_ID_SIZE]);

/* Extract the public ID of a key. Returns false if text does not have the form of a key. */
bool api_key_parse(const char *text, size_t len, char ret_id[API_KEY_ID_SIZE]);

/* Return the record of a key as a new reference. created_ms is Unix time. Returns NULL if the
 * identity is invalid or api_key_hash() fails. */
json_t *api_key_record_new(const char *key, const struct user_identity *identity,
                           int64_t created_ms);

/* Parse a stored record into the identity that it grants, as a new reference, and the key's hash.
 * Returns NULL if the record is malformed. */
json_t *api_key_record_parse(struct bytes_view record, char ret_hash[API_KEY_HASH_SIZE]);

/* Append to ret a stored record as it is while the key is, or is not, suspended. Returns ST_OK,
 * ST_EXISTS if it is so already, ST_INVALID if it is malformed, or the error of ret. */
CHECKED enum status api_key_record_set_suspended(struct bytes_view record, bool suspended,
                                                 struct buf *ret);

/* Return whether the hash from a record, which may be NULL, is that of a suspended key. */
bool api_key_is_suspended(const char *hash);

/* Like api_key_matches(), for the hash of a suspended key. */
bool api_key_matches_suspended(const char *text, size_t len, const char hash[API_KEY_HASH_SIZE]);

/* Return the Unix time in milliseconds from which a key should have been replaced. period.end_ms is
 * 0 if it never expires. Returns INT64_MAX for such a key, and for one that lives no longer than
 * API_KEY_NOTICE_MS, which is meant to run out. */
int64_t api_key_warning_ms(struct validity period);

/* Store the hash of a key, or of a similar secret, in ret. Returns false if OpenSSL fails. */
bool api_key_hash(const char *text, size_t len, char ret[API_KEY_HASH_SIZE]);

/* Return whether text is the key with the given hash. Takes constant time for a given length. */
bool api_key_matches(const char *text, size_t len, const char hash[API_KEY_HASH_SIZE]);

#endif
