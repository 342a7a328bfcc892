#include "auth/resource_server/jose.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include <cjose/cjose.h>
#include <openssl/err.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/base64.h"
#include "lib/base/json_text.h"

enum {
	RSA_BYTES_MIN = 2048 / 8, /* RFC 7518, 3.3 */
	RSA_BYTES_MAX = 8192 / 8, /* this and the next limit bound the cost of a verification */
	RSA_EXPONENT_BYTES_MAX = 4,
};

struct signature_key {
	cjose_jwk_t *jwk;
	json_t *kid;                            /* string, or NULL */
	const struct jose_algorithm *algorithm; /* NULL if the key does not name one */
	const char *curve;                      /* static; NULL for RSA */
	size_t signature_len;
};

struct jwks {
	size_t n;
	struct signature_key keys[];
};

const struct jose_algorithm *jose_find_algorithm(const char *name, size_t len)
{
	static const struct jose_algorithm algorithms[] = {
	    {"RS256", NULL},    {"RS384", NULL},    {"RS512", NULL},
	    {"PS256", NULL},    {"PS384", NULL},    {"PS512", NULL},
	    {"ES256", "P-256"}, {"ES384", "P-384"}, {"ES512", "P-521"},
	};

	for (size_t i = 0; i < ARRAY_LEN(algorithms); i++) {
		if (strlen(algorithms[i].name) == len && memcmp(algorithms[i].name, name, len) == 0)
			return &algorithms[i];
	}
	return NULL;
}

static bool is_base64url(const char *text, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		if (!isalnum((unsigned char)text[i]) && text[i] != '-' && text[i] != '_')
			return false;
	}
	return len > 0 && len % 4 != 1;
}

/* The result, which the caller closes, is empty if text is not base64url. */
static struct buf decode_base64url(const char *text, size_t len)
{
	struct buf bytes = buf_with_limit(SIZE_MAX);

	if (base64url_decode((struct bytes_view){(const uint8_t *)text, len}, &bytes) != ST_OK)
		buf_reset(&bytes);
	return bytes;
}

/* --- Keys ------------------------------------------------------------------------------------ */

static bool is_text(const json_t *value, const char *text)
{
	return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

/* Some providers pad key parameters, although RFC 7515 forbids it. */
static struct buf decode_parameter(const json_t *jwk, const char *name)
{
	const char *text = json_opt_str(jwk, name);

	return decode_base64url(text, text == NULL ? 0 : strcspn(text, "="));
}

static void import_rsa(const json_t *jwk, struct signature_key *key)
{
	AUTO_BUF n = decode_parameter(jwk, "n");
	AUTO_BUF e = decode_parameter(jwk, "e");
	uint32_t exponent = 0;
	size_t zeros = 0;

	while (zeros < n.len && n.base[zeros] == 0)
		zeros++;
	for (size_t i = 0; i < e.len && e.len <= RSA_EXPONENT_BYTES_MAX; i++)
		exponent = exponent << 8 | e.base[i];
	key->signature_len = n.len - zeros;
	if (key->signature_len >= RSA_BYTES_MIN && key->signature_len <= RSA_BYTES_MAX &&
	    exponent >= 3 && exponent % 2 == 1)
		key->jwk =
		    cjose_jwk_create_RSA_spec(&(cjose_jwk_rsa_keyspec){.n = n.base + zeros,
		                                                       .nlen = key->signature_len,
		                                                       .e = e.base,
		                                                       .elen = e.len},
		                              NULL);
}

static void import_ec(const json_t *jwk, struct signature_key *key)
{
	static const struct {
		const char *name;
		cjose_jwk_ec_curve id;
		size_t bytes;
	} curves[] = {{"P-256", CJOSE_JWK_EC_P_256, 32},
	              {"P-384", CJOSE_JWK_EC_P_384, 48},
	              {"P-521", CJOSE_JWK_EC_P_521, 66}};
	AUTO_BUF x = decode_parameter(jwk, "x");
	AUTO_BUF y = decode_parameter(jwk, "y");

	for (size_t i = 0; i < ARRAY_LEN(curves); i++) {
		if (!is_text(json_object_get(jwk, "crv"), curves[i].name) || x.len == 0 ||
		    y.len == 0 || x.len > curves[i].bytes || y.len > curves[i].bytes)
			continue;
		key->curve = curves[i].name;
		key->signature_len = 2 * curves[i].bytes;
		key->jwk = cjose_jwk_create_EC_spec(&(cjose_jwk_ec_keyspec){.crv = curves[i].id,
		                                                            .x = x.base,
		                                                            .xlen = x.len,
		                                                            .y = y.base,
		                                                            .ylen = y.len},
		                                    NULL);
	}
}

/* RFC 7517, 4.2 and 4.3. Anyone can sign with a key whose private part "d" has been published. */
static bool is_verification_key(const json_t *jwk)
{
	const json_t *use = json_object_get(jwk, "use");
	const json_t *operations = json_object_get(jwk, "key_ops");
	bool verifies = operations == NULL;

	for (size_t i = 0; i < json_array_size(operations); i++)
		verifies = verifies || is_text(json_array_get(operations, i), "verify");
	return verifies && (use == NULL || is_text(use, "sig")) &&
	       json_object_get(jwk, "d") == NULL;
}

static bool import_key(const json_t *jwk, struct signature_key *ret)
{
	const json_t *alg = json_object_get(jwk, "alg");
	json_t *kid = json_object_get(jwk, "kid");

	*ret = (struct signature_key){
	    .algorithm = jose_find_algorithm(json_string_value(alg), json_string_length(alg))};
	if (!is_verification_key(jwk))
		return false;
	if (alg != NULL && ret->algorithm == NULL)
		return false;
	if (kid != NULL && !json_is_string(kid))
		return false;
	if (is_text(json_object_get(jwk, "kty"), "RSA"))
		import_rsa(jwk, ret);
	else if (is_text(json_object_get(jwk, "kty"), "EC"))
		import_ec(jwk, ret);
	if (ret->jwk == NULL)
		return false;
	ret->kid = json_incref(kid);
	return true;
}

enum status jwks_import(const json_t *document, struct jwks **ret)
{
	const json_t *keys = json_object_get(document, "keys");
	struct jwks *set;

	if (!json_is_array(keys))
		return ST_MALFORMED;
	set = xcalloc(1, sizeof *set + json_array_size(keys) * sizeof set->keys[0]);
	for (size_t i = 0; i < json_array_size(keys); i++) {
		if (import_key(json_array_get(keys, i), &set->keys[set->n]))
			set->n++;
	}
	ERR_clear_error(); /* TLS connections on this thread would inherit the errors */
	*ret = set;
	return ST_OK;
}

void jwks_free(struct jwks *set)
{
	for (size_t i = 0; set != NULL && i < set->n; i++) {
		(void)cjose_jwk_release(set->keys[i].jwk);
		json_decref(set->keys[i].kid);
	}
	free(set);
}

size_t jwks_count(const struct jwks *set)
{
	return set == NULL ? 0 : set->n;
}

/* --- Signatures ------------------------------------------------------------------------------ */

static json_t *decode_object(const char *text, size_t len)
{
	AUTO_BUF json = decode_base64url(text, len);
	json_t *value = json.len == 0
	                    ? NULL
	                    : json_loadb((const char *)json.base, json.len,
	                                 JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, NULL);

	if (json_is_object(value))
		return value;
	json_decref(value);
	return NULL;
}

bool jws_decode(struct bytes_view text, struct jws *ret)
{
	const char *header = (const char *)text.at;
	const char *first_dot;
	const char *last_dot;
	size_t signature_len;

	*ret = (struct jws){.text = text};
	if (text.len == 0 || text.len > JWS_BYTES_MAX)
		return false;
	first_dot = memchr(header, '.', text.len);
	last_dot = memrchr(header, '.', text.len);
	if (first_dot == NULL || first_dot == last_dot)
		return false;
	signature_len = (size_t)(header + text.len - last_dot - 1);
	if (!is_base64url(last_dot + 1, signature_len)) /* cjose decodes the signature */
		return false;
	ret->signature_len = signature_len * 3 / 4;
	ret->header = decode_object(header, (size_t)(first_dot - header));
	ret->claims = decode_object(first_dot + 1, (size_t)(last_dot - first_dot - 1));
	return ret->header != NULL && ret->claims != NULL;
}

void jws_close(struct jws *jws)
{
	json_decref(jws->header);
	json_decref(jws->claims);
}

static bool is_key_for(const struct signature_key *key, const struct jose_algorithm *algorithm)
{
	if (key->algorithm != NULL && key->algorithm != algorithm)
		return false;
	if (key->curve == NULL || algorithm->curve == NULL)
		return key->curve == algorithm->curve;
	return strcmp(key->curve, algorithm->curve) == 0;
}

static bool is_signed_by(const struct jws *jws, const struct signature_key *key)
{
	cjose_jws_t *imported;
	bool valid;

	if (jws->signature_len != key->signature_len)
		return false;
	imported = cjose_jws_import((const char *)jws->text.at, jws->text.len, NULL);
	valid = imported != NULL && cjose_jws_verify(imported, key->jwk, NULL);
	cjose_jws_release(imported);
	ERR_clear_error();
	return valid;
}

enum jws_verdict jws_verify(const struct jws *jws, const struct jose_algorithm *algorithm,
                            const struct jwks *set)
{
	const json_t *kid = json_object_get(jws->header, "kid");
	const struct signature_key *key = NULL;
	size_t candidates = 0;
	bool named = false;

	for (size_t i = 0; i < jwks_count(set); i++) {
		if (kid != NULL && !json_equal(kid, set->keys[i].kid))
			continue;
		named = kid != NULL;
		if (is_key_for(&set->keys[i], algorithm) && candidates++ == 0)
			key = &set->keys[i];
	}
	/* One token costs at most one verification. */
	if (key != NULL && (named || candidates == 1) && is_signed_by(jws, key))
		return JWS_VALID;
	return named ? JWS_BAD_SIGNATURE : JWS_UNKNOWN_KEY;
}
