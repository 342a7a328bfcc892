#include "auth/identity/api_key.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"

enum { ID_OFFSET = sizeof API_KEY_PREFIX - 1, SEPARATOR_OFFSET = ID_OFFSET + API_KEY_ID_SIZE - 1 };

void api_key_format(const uint64_t random[API_KEY_RANDOM_WORDS], char ret_key[API_KEY_SIZE],
                    char ret_id[API_KEY_ID_SIZE])
{
	(void)snprintf(ret_id, API_KEY_ID_SIZE, "%012" PRIx64, random[0] >> 16);
	(void)snprintf(ret_key, API_KEY_SIZE,
	               API_KEY_PREFIX "%.12s_%016" PRIx64 "%016" PRIx64 "%016" PRIx64 "%016" PRIx64,
	               ret_id, random[1], random[2], random[3], random[4]);
}

static bool is_hex_digit(char c)
{
	return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
}

bool api_key_parse(const char *text, size_t len, char ret_id[API_KEY_ID_SIZE])
{
	if (len != API_KEY_SIZE - 1 || memcmp(text, API_KEY_PREFIX, ID_OFFSET) != 0)
		return false;
	if (text[SEPARATOR_OFFSET] != '_')
		return false;
	for (size_t i = ID_OFFSET; i < len; i++) {
		if (i != SEPARATOR_OFFSET && !is_hex_digit(text[i]))
			return false;
	}
	memcpy(ret_id, text + ID_OFFSET, API_KEY_ID_SIZE - 1);
	ret_id[API_KEY_ID_SIZE - 1] = '\0';
	return true;
}

/* Fetched once, because looking up the algorithm costs more than hashing a key. */
static EVP_MD *sha256;

static void fetch_sha256(void)
{
	sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
}

bool api_key_hash(const char *text, size_t len, char ret[API_KEY_HASH_SIZE])
{
	static CRYPTO_ONCE once = CRYPTO_ONCE_STATIC_INIT;
	uint8_t digest[SHA256_DIGEST_LENGTH];

	if (CRYPTO_THREAD_run_once(&once, fetch_sha256) != 1 || sha256 == NULL ||
	    EVP_Digest(text, len, digest, NULL, sha256, NULL) != 1)
		return false;
	hex_encode(digest, sizeof digest, ret);
	return true;
}

json_t *api_key_record_new(const char *key, const struct user_identity *identity,
                           int64_t created_ms)
{
	json_t *record = user_identity_encode(identity);
	char hash[API_KEY_HASH_SIZE];

	if (record != NULL && api_key_hash(key, strlen(key), hash) &&
	    json_object_set_new(record, "created_ms", json_integer(created_ms)) == 0 &&
	    json_object_set_new(record, "sha256", json_string(hash)) == 0)
		return record;
	json_decref(record);
	return NULL;
}

json_t *api_key_record_parse(struct bytes_view record, char ret_hash[API_KEY_HASH_SIZE])
{
	json_auto_t *parsed = json_parse(record);
	const json_t *hash = json_object_get(parsed, "sha256");
	const struct user_identity decoded = user_identity_decode(parsed);
	json_t *identity = NULL;

	if (json_string_length(hash) == API_KEY_HASH_SIZE - 1 && decoded.key_id != NULL &&
	    decoded.user != NULL && strlen(decoded.user) < API_KEY_USER_MAX) {
		memcpy(ret_hash, json_string_value(hash), API_KEY_HASH_SIZE);
		identity = user_identity_encode(&decoded);
	}
	return identity;
}

static const char active_digits[] = "0123456789abcdef";
static const char suspended_digits[] = "ghijklmnopqrstuv";

/* Returns false unless hash is complete and has only the digits in `from`. */
static bool translate_hash(const char *hash, const char *from, const char *to,
                           char ret[API_KEY_HASH_SIZE])
{
	if (strlen(hash) != API_KEY_HASH_SIZE - 1 || hash[strspn(hash, from)] != '\0')
		return false;
	for (size_t i = 0; i < API_KEY_HASH_SIZE - 1; i++)
		ret[i] = to[strchr(from, hash[i]) - from];
	ret[API_KEY_HASH_SIZE - 1] = '\0';
	return true;
}

bool api_key_is_suspended(const char *hash)
{
	return hash != NULL && strspn(hash, suspended_digits) == API_KEY_HASH_SIZE - 1;
}

enum status api_key_record_set_suspended(struct bytes_view record, bool suspended, struct buf *ret)
{
	json_auto_t *parsed = json_parse(record);
	const char *hash = json_get_str(parsed, "sha256");
	const char *from = suspended ? active_digits : suspended_digits;
	const char *to = suspended ? suspended_digits : active_digits;
	char translated[API_KEY_HASH_SIZE];
	char *text;

	if (strspn(hash, to) == API_KEY_HASH_SIZE - 1)
		return ST_EXISTS;
	if (!translate_hash(hash, from, to, translated))
		return ST_INVALID;
	(void)json_object_set_new(parsed, "sha256", json_string(translated));
	text = json_dumps(parsed, JSON_COMPACT);
	if (text == NULL)
		return ST_NOMEM;
	buf_bytes(ret, text, strlen(text));
	free(text);
	return buf_status(ret);
}

bool api_key_matches_suspended(const char *text, size_t len, const char hash[API_KEY_HASH_SIZE])
{
	char active[API_KEY_HASH_SIZE];

	return translate_hash(hash, suspended_digits, active_digits, active) &&
	       api_key_matches(text, len, active);
}

int64_t api_key_warning_ms(struct validity period)
{
	if (period.end_ms <= 0 || period.end_ms - API_KEY_NOTICE_MS <= period.start_ms)
		return INT64_MAX;
	return validity_warning_ms(period, API_KEY_NOTICE_MS);
}

bool api_key_matches(const char *text, size_t len, const char hash[API_KEY_HASH_SIZE])
{
	char actual[API_KEY_HASH_SIZE];

	return api_key_hash(text, len, actual) && CRYPTO_memcmp(actual, hash, sizeof actual) == 0;
}
