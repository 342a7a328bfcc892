#include "auth/vault/personal_secret.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include <openssl/crypto.h>
#include <openssl/sha.h>

enum { DIGEST_SIZE = 2 * SHA256_DIGEST_LENGTH + 1 };

const struct table personal_secrets_table = {
    .name = "personal_secrets", .rows_max = 20000, .bytes_max = 16 << 20};

#define BINDING(user, upstream, destination) \
	KEYRING_BINDING("personal secret", user, upstream, destination)

static void digest_text(const char *text, char ret[DIGEST_SIZE])
{
	uint8_t hash[SHA256_DIGEST_LENGTH];

	if (SHA256((const uint8_t *)text, strlen(text), hash) == NULL)
		abort(); /* any substitute would be shared between users */
	for (size_t i = 0; i < sizeof hash; i++)
		(void)snprintf(ret + 2 * i, 3, "%02x", hash[i]);
}

static const char *member(const json_t *record, const char *name)
{
	return json_string_value(json_object_get(record, name));
}

#define BINDING_OF(record) \
	BINDING(member(record, "user"), member(record, "upstream"), member(record, "destination"))

void personal_secret_key(const char *user, const char *upstream, char ret[PERSONAL_SECRET_KEY_SIZE])
{
	char digest[DIGEST_SIZE];

	digest_text(user, digest);
	(void)snprintf(ret, PERSONAL_SECRET_KEY_SIZE, "%s/%.128s", digest, upstream);
}

/* Append record to out, with plain as its secret. Takes ownership of record, which may be NULL. */
static enum status write_sealed(const struct keyring *keyring, json_t *record,
                                struct bytes_view plain, struct buf *out)
{
	char *text = NULL;
	struct buf sealed;
	enum status st;

	buf_init(&sealed, SIZE_MAX);
	st = record == NULL ? ST_NOMEM : keyring_seal(keyring, BINDING_OF(record), plain, &sealed);
	if (st == ST_OK &&
	    json_object_set_new(record, "sealed", json_string(buf_text(&sealed))) == 0)
		text = json_dumps(record, JSON_COMPACT);
	if (text != NULL)
		buf_bytes(out, text, strlen(text));
	if (st == ST_OK)
		st = text == NULL ? ST_NOMEM : buf_status(out);
	free(text);
	buf_close(&sealed);
	json_decref(record);
	return st;
}

enum status personal_secret_encode(const struct keyring *keyring,
                                   const struct personal_secret_name *name, const char *secret,
                                   int64_t now_ms, struct buf *out)
{
	struct bytes_view plain = {(const uint8_t *)secret + strspn(secret, " \t\r\n"), 0};
	char destination[DIGEST_SIZE];

	plain.len = strlen((const char *)plain.at);
	while (plain.len > 0 && isspace(plain.at[plain.len - 1]))
		plain.len--;
	if (plain.len == 0 || plain.len > PERSONAL_SECRET_MAX)
		return ST_INVALID;
	for (size_t i = 0; i < plain.len; i++) {
		if (plain.at[i] < ' ' || plain.at[i] > '~')
			return ST_INVALID;
	}
	digest_text(name->destination, destination);
	return write_sealed(keyring,
	                    json_pack("{s:s, s:s, s:s, s:I}", "user", name->user, "upstream",
	                              name->upstream, "destination", destination, "updated_ms",
	                              (json_int_t)now_ms),
	                    plain, out);
}

json_t *personal_secret_parse(struct bytes_view value)
{
	json_t *record = json_loadb((const char *)value.at, value.len, 0, NULL);

	if (json_unpack_ex(record, NULL, JSON_VALIDATE_ONLY, "{s:s, s:s, s:s, s:I, s:s}", "user",
	                   "upstream", "destination", "updated_ms", "sealed") == 0)
		return record;
	json_decref(record);
	return NULL;
}

struct bytes_view personal_secret_sealed(const json_t *record)
{
	return (struct bytes_view){(const uint8_t *)member(record, "sealed"),
	                           json_string_length(json_object_get(record, "sealed"))};
}

enum status personal_secret_open(const struct keyring *keyring,
                                 const struct personal_secret_name *name, const json_t *record,
                                 struct buf *out)
{
	char destination[DIGEST_SIZE];

	if (record == NULL)
		return ST_MALFORMED;
	digest_text(name->destination, destination);
	if (strcmp(member(record, "destination"), destination) != 0)
		return ST_REFUSED;
	return keyring_unseal(keyring, BINDING(name->user, name->upstream, destination),
	                      personal_secret_sealed(record), out);
}

enum status personal_secret_reseal(const struct keyring *keyring, json_t *record, struct buf *out)
{
	struct buf plain;
	enum status st;

	buf_init(&plain, PERSONAL_SECRET_MAX);
	st = keyring_unseal(keyring, BINDING_OF(record), personal_secret_sealed(record), &plain);
	if (st == ST_OK) {
		st = write_sealed(keyring, json_copy(record), buf_view(&plain), out);
		OPENSSL_cleanse(plain.base, plain.len);
	}
	buf_close(&plain);
	return st;
}
