#include "auth/vault/personal_secret.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"

enum { DIGEST_SIZE = 2 * SHA256_DIGEST_LENGTH + 1 };

#define BINDING(user, upstream, destination) \
	KEYRING_BINDING("personal secret", user, upstream, destination)

static void digest_text(const char *text, char ret[DIGEST_SIZE])
{
	uint8_t hash[SHA256_DIGEST_LENGTH];

	if (SHA256((const uint8_t *)text, strlen(text), hash) == NULL)
		abort(); /* any substitute would be shared between users */
	hex_encode(hash, sizeof hash, ret);
}

#define BINDING_OF(record)                                                      \
	BINDING(json_opt_str(record, "user"), json_opt_str(record, "upstream"), \
	        json_opt_str(record, "destination"))

#define PROOF_BINDING(record)                                                       \
	KEYRING_BINDING("unversioned command", json_opt_str(record, "destination"), \
	                json_opt_str(record, "unversioned"))

static bool has_digest(const json_t *record, const char *name, const char *text)
{
	char digest[DIGEST_SIZE];

	if (text == NULL || json_opt_str(record, name) == NULL)
		return false;
	digest_text(text, digest);
	return strcmp(json_opt_str(record, name), digest) == 0;
}

static enum status check_proof(const struct keyring *keyring, const json_t *record)
{
	const char *proof = json_opt_str(record, "proof");
	enum status st = ST_MALFORMED;
	AUTO_BUF empty = buf_with_limit(PERSONAL_SECRET_MAX);

	if (proof != NULL)
		st = keyring_unseal(keyring, PROOF_BINDING(record), text_view(proof), &empty);
	return st;
}

static void wipe(struct buf *plain)
{
	if (plain->len > 0)
		OPENSSL_cleanse(plain->base, plain->len);
	buf_close(plain);
}

void personal_secret_key(const char *user, const char *upstream, char ret[PERSONAL_SECRET_KEY_SIZE])
{
	char digest[DIGEST_SIZE];

	digest_text(user, digest);
	(void)snprintf(ret, PERSONAL_SECRET_KEY_SIZE, "%s/%.128s", digest, upstream);
}

static enum status seal_member(const struct keyring *keyring, const char *const *binding,
                               struct bytes_view plain, json_t *record, const char *name)
{
	AUTO_BUF sealed = buf_with_limit(SIZE_MAX);
	enum status st = keyring_seal(keyring, binding, plain, &sealed);

	if (st == ST_OK && json_object_set_new(record, name, json_string(buf_text(&sealed))) != 0)
		st = ST_NOMEM;
	return st;
}

/* Append record to out, with plain as its secret. Takes ownership of record, which may be NULL. */
static enum status write_sealed(const struct keyring *keyring, json_t *record,
                                struct bytes_view plain, struct buf *out)
{
	enum status st = seal_member(keyring, BINDING_OF(record), plain, record, "sealed");

	if (st == ST_OK && json_opt_str(record, "unversioned") != NULL)
		st = seal_member(keyring, PROOF_BINDING(record), (struct bytes_view){plain.at, 0},
		                 record, "proof");
	if (st == ST_OK)
		json_write(out, json_incref(record));
	json_decref(record);
	return st == ST_OK ? buf_status(out) : st;
}

enum status personal_secret_set(json_t *values, const char *name, const char *secret)
{
	const char *start = secret + strspn(secret, " \t\r\n");
	size_t len = strlen(start);

	while (len > 0 && isspace((unsigned char)start[len - 1]))
		len--;
	if (len == 0)
		return ST_INVALID;
	for (size_t i = 0; i < len; i++) {
		if (start[i] < ' ' || start[i] > '~')
			return ST_INVALID;
	}
	return json_object_set_new(values, name, json_stringn(start, len)) == 0 ? ST_OK : ST_NOMEM;
}

enum status personal_secret_encode(const struct keyring *keyring,
                                   const struct personal_secret_name *name, const json_t *values,
                                   int64_t now_ms, struct buf *out)
{
	const char *lone =
	    json_object_size(values) == 1 ? json_opt_str(values, PERSONAL_SECRET_DEFAULT) : NULL;
	char plain[PERSONAL_SECRET_MAX + 1] = "\n";
	const size_t len =
	    lone != NULL ? (size_t)snprintf(plain, sizeof plain, "%s", lone)
	                 : 1 + json_dumpb(values, plain + 1, PERSONAL_SECRET_MAX, JSON_COMPACT);
	char destination[DIGEST_SIZE];
	char unversioned[DIGEST_SIZE];
	enum status st = ST_INVALID;

	digest_text(name->destination, destination);
	if (name->unversioned != NULL)
		digest_text(name->unversioned, unversioned);
	if (len <= PERSONAL_SECRET_MAX && (lone != NULL || len > 1))
		st = write_sealed(keyring,
		                  json_pack("{s:s, s:s, s:s, s:s*, s:I}", "user", name->user,
		                            "upstream", name->upstream, "destination", destination,
		                            "unversioned",
		                            name->unversioned != NULL ? unversioned : NULL,
		                            "updated_ms", (json_int_t)now_ms),
		                  (struct bytes_view){(const uint8_t *)plain, len}, out);
	OPENSSL_cleanse(plain, sizeof plain);
	return st;
}

json_t *personal_secret_parse(struct bytes_view value)
{
	json_t *record = json_parse(value);

	if (json_unpack_ex(record, NULL, JSON_VALIDATE_ONLY, "{s:s, s:s, s:s, s:I, s:s}", "user",
	                   "upstream", "destination", "updated_ms", "sealed") == 0)
		return record;
	json_decref(record);
	return NULL;
}

struct bytes_view personal_secret_sealed(const json_t *record)
{
	return (struct bytes_view){(const uint8_t *)json_opt_str(record, "sealed"),
	                           json_string_length(json_object_get(record, "sealed"))};
}

enum status personal_secret_open(const struct keyring *keyring,
                                 const struct personal_secret_name *name, const json_t *record,
                                 json_t **ret)
{
	enum status st = record == NULL ? ST_MALFORMED : ST_OK;
	struct buf plain = buf_with_limit(PERSONAL_SECRET_MAX);

	*ret = NULL;
	if (st == ST_OK && !has_digest(record, "destination", name->destination))
		st = has_digest(record, "unversioned", name->unversioned)
		         ? check_proof(keyring, record)
		         : ST_REFUSED;
	if (st == ST_OK)
		st = keyring_unseal(
		    keyring,
		    BINDING(name->user, name->upstream, json_opt_str(record, "destination")),
		    personal_secret_sealed(record), &plain);
	if (plain.len > 0)
		*ret = plain.base[0] == '\n'
		           ? json_loads(buf_text(&plain), 0, NULL)
		           : json_pack("{s:s}", PERSONAL_SECRET_DEFAULT, buf_text(&plain));
	wipe(&plain);
	return st == ST_OK && *ret == NULL ? ST_NOMEM : st;
}

enum status personal_secret_reseal(const struct keyring *keyring, json_t *record, struct buf *out)
{
	struct buf plain = buf_with_limit(PERSONAL_SECRET_MAX);
	enum status st =
	    keyring_unseal(keyring, BINDING_OF(record), personal_secret_sealed(record), &plain);

	if (st == ST_OK) {
		json_t *copy = json_copy(record);

		if (check_proof(keyring, record) != ST_OK)
			(void)json_object_del(copy, "unversioned");
		st = write_sealed(keyring, copy, buf_view(&plain), out);
	}
	wipe(&plain);
	return st;
}
