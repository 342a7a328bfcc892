#include "auth/identity/signer.h"

#include <string.h>

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/rand.h>

#include "lib/base/base64.h"
#include "lib/base/json_text.h"

enum { TOKEN_ID_SIZE = 16, DER_SIGNATURE_MAX = 72 };

/* --- Keys ------------------------------------------------------------------------------------ */

/* Reduce twice as many bits as needed, so that the result has no bias (FIPS 186-5, A.2.1). */
static bool derive_scalar(const struct keyring *keyring, size_t index, const EC_GROUP *curve,
                          BIGNUM *ret)
{
	BIGNUM *range = BN_dup(EC_GROUP_get0_order(curve));
	BN_CTX *context = BN_CTX_secure_new();
	uint8_t seed[2 * KEYRING_KEY_SIZE];
	bool ok;

	BN_set_flags(ret, BN_FLG_CONSTTIME);
	ok = range != NULL && context != NULL &&
	     keyring_derive(keyring, index, KEYRING_BINDING("identity key", "1"), seed) == ST_OK &&
	     keyring_derive(keyring, index, KEYRING_BINDING("identity key", "2"),
	                    seed + KEYRING_KEY_SIZE) == ST_OK &&
	     BN_bin2bn(seed, sizeof seed, ret) != NULL && BN_sub_word(range, 1) == 1 &&
	     BN_mod(ret, ret, range, context) == 1 && BN_add_word(ret, 1) == 1;
	OPENSSL_cleanse(seed, sizeof seed);
	BN_CTX_free(context);
	BN_free(range);
	return ok;
}

/* Set key->pair from the private scalar and key->point. It stays NULL on failure. */
static void import_pair(struct identity_key *key, const BIGNUM *scalar)
{
	EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, "EC", NULL);
	OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
	OSSL_PARAM *params = NULL;

	if (context != NULL && builder != NULL &&
	    OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, "P-256", 0) == 1 &&
	    OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_PRIV_KEY, scalar) == 1 &&
	    OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, key->point,
	                                     sizeof key->point) == 1)
		params = OSSL_PARAM_BLD_to_param(builder);
	if (params != NULL && EVP_PKEY_fromdata_init(context) == 1 &&
	    EVP_PKEY_fromdata(context, &key->pair, EVP_PKEY_KEYPAIR, params) != 1) {
		EVP_PKEY_free(key->pair);
		key->pair = NULL;
	}
	OSSL_PARAM_free(params);
	OSSL_PARAM_BLD_free(builder);
	EVP_PKEY_CTX_free(context);
}

static void derive_pair(struct identity_key *key, const struct keyring *keyring, size_t index)
{
	EC_GROUP *curve = EC_GROUP_new_by_curve_name(NID_X9_62_prime256v1);
	EC_POINT *point = curve == NULL ? NULL : EC_POINT_new(curve);
	BIGNUM *scalar = BN_secure_new();

	if (point != NULL && scalar != NULL && derive_scalar(keyring, index, curve, scalar) &&
	    EC_POINT_mul(curve, point, scalar, NULL, NULL, NULL) == 1 &&
	    EC_POINT_point2oct(curve, point, POINT_CONVERSION_UNCOMPRESSED, key->point,
	                       sizeof key->point, NULL) == sizeof key->point)
		import_pair(key, scalar);
	BN_clear_free(scalar);
	EC_POINT_free(point);
	EC_GROUP_free(curve);
}

/* Return the key at index with its pair and point, or NULL if out of memory. */
static const struct identity_key *load_key(struct identity_signer *signer,
                                           const struct keyring *keyring, size_t index)
{
	struct identity_key *key = &signer->keys[index];

	if (key->pair == NULL)
		derive_pair(key, keyring, index);
	return key->pair != NULL ? key : NULL;
}

/* Move the key with this ID out of signer, or return a new one. */
static struct identity_key take_key(struct identity_signer *signer, const char *id)
{
	struct identity_key key = {.signs_from_ms = INT64_MAX};

	memcpy(key.id, id, sizeof key.id);
	for (size_t i = 0; i < signer->n_keys; i++) {
		if (strcmp(signer->keys[i].id, id) == 0) {
			key = signer->keys[i];
			signer->keys[i] = (struct identity_key){.pair = NULL};
			break;
		}
	}
	return key;
}

void identity_signer_update(struct identity_signer *signer, const struct keyring *keyring,
                            int64_t now_ms)
{
	struct identity_signer next = {.n_keys = keyring->n_keys};

	for (size_t i = 0; i < keyring->n_keys; i++)
		next.keys[i] = take_key(signer, keyring->keys[i].id);
	/* A key starts to seal when every node has it, and therefore publishes it. */
	if (next.keys[keyring->sealing].signs_from_ms == INT64_MAX)
		next.keys[keyring->sealing].signs_from_ms = now_ms + IDENTITY_KEY_DELAY_MS;
	identity_signer_close(signer);
	*signer = next;
}

void identity_signer_close(struct identity_signer *signer)
{
	for (size_t i = 0; i < signer->n_keys; i++)
		EVP_PKEY_free(signer->keys[i].pair);
	signer->n_keys = 0;
}

enum status identity_signer_write_jwks(struct identity_signer *signer,
                                       const struct keyring *keyring, int64_t now_ms,
                                       struct buf *out)
{
	identity_signer_update(signer, keyring, now_ms);
	buf_printf(out, "{\"keys\":[");
	for (size_t i = 0; i < signer->n_keys; i++) {
		const struct identity_key *key = load_key(signer, keyring, i);

		if (key == NULL)
			return ST_NOMEM;
		buf_printf(out,
		           "%s{\"kty\":\"EC\",\"crv\":\"P-256\",\"use\":\"sig\",\"alg\":\"ES256\","
		           "\"kid\":\"%s%s\",\"x\":\"",
		           i == 0 ? "" : ",", IDENTITY_KEY_ID_PREFIX, key->id);
		base64url_encode(out, key->point + 1, IDENTITY_COORDINATE_SIZE);
		buf_printf(out, "\",\"y\":\"");
		base64url_encode(out, key->point + 1 + IDENTITY_COORDINATE_SIZE,
		                 IDENTITY_COORDINATE_SIZE);
		buf_printf(out, "\"}");
	}
	buf_printf(out, "]}\n");
	return buf_status(out);
}

/* --- Tokens ---------------------------------------------------------------------------------- */

/* The order of the members determines IDENTITY_TOKEN_PREFIX. */
static bool append_header(struct buf *token, const struct identity_key *key)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	buf_printf(&text, "{\"alg\":\"ES256\",\"typ\":\"at+jwt\",\"kid\":\"%s%s\"}",
	           IDENTITY_KEY_ID_PREFIX, key->id);
	base64url_encode(token, text.base, text.len);
	return buf_status(&text) == ST_OK;
}

/* Without a user, the subject is the client (RFC 9068, 2.2). */
static bool append_claims(struct buf *token, const struct identity_claims *claims)
{
	const json_int_t issued_s = claims->wall_ms / 1000;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	AUTO_BUF id = buf_with_limit(SIZE_MAX);
	uint8_t random[TOKEN_ID_SIZE];
	json_t *object;

	if (RAND_bytes(random, sizeof random) != 1)
		return false;
	base64url_encode(&id, random, sizeof random);
	object =
	    json_pack("{s:s, s:s, s:s, s:O, s:s, s:I, s:I, s:s}", "iss", claims->issuer, "aud",
	              claims->audience, "sub", claims->user != NULL ? claims->user : claims->issuer,
	              "groups", claims->groups, "client_id", claims->issuer, "iat", issued_s, "exp",
	              issued_s + IDENTITY_TOKEN_LIFETIME_S, "jti", buf_text(&id));
	if (object == NULL)
		return false;
	json_write(&text, object);
	buf_u8(token, '.');
	base64url_encode(token, text.base, text.len);
	return buf_status(&text) == ST_OK;
}

/* OpenSSL returns DER, but JWS needs R and S with a fixed length (RFC 7518, 3.4). */
static bool append_signature(struct buf *token, const struct identity_key *key)
{
	enum { HALF = IDENTITY_COORDINATE_SIZE };
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	ECDSA_SIG *signature = NULL;
	uint8_t der[DER_SIGNATURE_MAX];
	const uint8_t *at = der;
	size_t len = sizeof der;
	uint8_t raw[2 * HALF];
	bool ok;

	if (context != NULL && buf_status(token) == ST_OK &&
	    EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, key->pair) == 1 &&
	    EVP_DigestSign(context, der, &len, token->base, token->len) == 1)
		signature = d2i_ECDSA_SIG(NULL, &at, (long)len);
	ok = signature != NULL && BN_bn2binpad(ECDSA_SIG_get0_r(signature), raw, HALF) == HALF &&
	     BN_bn2binpad(ECDSA_SIG_get0_s(signature), raw + HALF, HALF) == HALF;
	if (ok) {
		buf_u8(token, '.');
		base64url_encode(token, raw, sizeof raw);
	}
	ECDSA_SIG_free(signature);
	EVP_MD_CTX_free(context);
	return ok && buf_status(token) == ST_OK;
}

enum status identity_signer_sign(struct identity_signer *signer, const struct keyring *keyring,
                                 int64_t now_ms, const struct identity_claims *claims,
                                 struct buf *out)
{
	AUTO_BUF token = buf_with_limit(SIZE_MAX);
	const struct identity_key *key;
	size_t index = keyring->sealing;

	if (claims->user != NULL && strcmp(claims->user, claims->issuer) == 0)
		return ST_REFUSED;
	identity_signer_update(signer, keyring, now_ms);
	while (index > 0 && now_ms < signer->keys[index].signs_from_ms)
		index--;
	key = load_key(signer, keyring, index);
	if (key == NULL || !append_header(&token, key) || !append_claims(&token, claims) ||
	    !append_signature(&token, key))
		return ST_NOMEM;
	buf_bytes(out, token.base, token.len);
	return buf_status(out) == ST_OK ? ST_OK : ST_NOMEM;
}
