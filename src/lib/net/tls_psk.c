#include "lib/net/tls_psk.h"

#include <openssl/core_names.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <string.h>

enum { KEY_LEN = 32 };

/* The output of HKDF. */
struct derived {
	uint8_t tag[TLS_PSK_TAG_LEN];
	uint8_t key[KEY_LEN];
};

/* A pre-shared key belongs to one hash function. Every implementation has this cipher suite. */
static const char suite_name[] = "TLS_AES_128_GCM_SHA256";
static const uint8_t suite_id[] = {0x13, 0x01};

/* OpenSSL only reads the parameters that it is given, but has no const variant of them. */
static OSSL_PARAM bytes_param(const char *name, const void *bytes, size_t len)
{
	const union {
		const void *from;
		void *to;
	} data = {bytes};

	return OSSL_PARAM_construct_octet_string(name, data.to, len);
}

static bool derive(const char *secret, const uint8_t salt[TLS_PSK_SALT_LEN], struct derived *ret)
{
	static const char label[] = "erlmcp link key 1";
	char digest[] = "SHA256";
	const OSSL_PARAM params[] = {
	    OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest, 0),
	    bytes_param(OSSL_KDF_PARAM_KEY, secret, strlen(secret)),
	    bytes_param(OSSL_KDF_PARAM_SALT, salt, TLS_PSK_SALT_LEN),
	    bytes_param(OSSL_KDF_PARAM_INFO, label, sizeof label - 1), OSSL_PARAM_construct_end()};
	EVP_KDF *hkdf = EVP_KDF_fetch(NULL, OSSL_KDF_NAME_HKDF, NULL);
	EVP_KDF_CTX *ctx = EVP_KDF_CTX_new(hkdf);
	const bool ok =
	    ctx != NULL && EVP_KDF_derive(ctx, (uint8_t *)ret, sizeof *ret, params) == 1;

	EVP_KDF_CTX_free(ctx);
	EVP_KDF_free(hkdf);
	return ok;
}

/* Wrap a key as OpenSSL expects it. Returns NULL on failure. */
static SSL_SESSION *new_session(SSL *ssl, const uint8_t key[KEY_LEN])
{
	const SSL_CIPHER *suite = SSL_CIPHER_find(ssl, suite_id);
	SSL_SESSION *session = SSL_SESSION_new();

	if (suite != NULL && session != NULL &&
	    SSL_SESSION_set1_master_key(session, key, KEY_LEN) == 1 &&
	    SSL_SESSION_set_cipher(session, suite) == 1 &&
	    SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1)
		return session;
	SSL_SESSION_free(session);
	return NULL;
}

/* The client's callback. It must repeat its answer after a HelloRetryRequest. */
static int offer_key(SSL *ssl, const EVP_MD *, const unsigned char **ret_identity, size_t *ret_len,
                     SSL_SESSION **ret)
{
	struct tls_psk *psk = SSL_get_app_data(ssl);
	struct derived derived;

	*ret = NULL;
	if (derive(psk->secrets[0], psk->identity, &derived)) {
		memcpy(psk->identity + TLS_PSK_SALT_LEN, derived.tag, sizeof derived.tag);
		*ret = new_session(ssl, derived.key);
	}
	OPENSSL_cleanse(&derived, sizeof derived);
	*ret_identity = psk->identity;
	*ret_len = sizeof psk->identity;
	return *ret != NULL;
}

/* The server's callback. Without a key, OpenSSL looks for a certificate, finds none, and sends the
 * alert handshake_failure. */
static int find_key(SSL *ssl, const unsigned char *identity, size_t len, SSL_SESSION **ret)
{
	struct tls_psk *psk = SSL_get_app_data(ssl);
	struct derived derived;
	bool found = false;
	bool ok = true;

	*ret = NULL;
	/* A ClientHello has room for a thousand identities, but only one is worth the time. */
	if (len != sizeof psk->identity || psk->is_mismatch)
		return 1;
	for (size_t i = 0; i < TLS_PSK_SECRETS_MAX && ok && !found; i++) {
		if (psk->secrets[i] == NULL || psk->secrets[i][0] == '\0')
			continue;
		ok = derive(psk->secrets[i], identity, &derived);
		found = ok && CRYPTO_memcmp(derived.tag, identity + TLS_PSK_SALT_LEN,
		                            sizeof derived.tag) == 0;
	}
	if (found)
		*ret = new_session(ssl, derived.key);
	OPENSSL_cleanse(&derived, sizeof derived);
	psk->is_mismatch = ok && !found;
	return psk->is_mismatch || *ret != NULL;
}

static void note_rejection(const SSL *ssl, int event, int alert)
{
	struct tls_psk *psk = SSL_get_app_data(ssl);

	if (event == SSL_CB_READ_ALERT && (alert & 0xff) == SSL_AD_HANDSHAKE_FAILURE)
		psk->is_mismatch = true;
}

/* It holds no secret, so all connections share it. A process that encrypts nothing never has it. */
static SSL_CTX *shared_context;

static void create_shared_context(void)
{
	SSL_CTX *ctx = SSL_CTX_new(TLS_method());

	if (ctx == NULL || SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) != 1 ||
	    SSL_CTX_set_max_proto_version(ctx, TLS1_3_VERSION) != 1 ||
	    SSL_CTX_set_ciphersuites(ctx, suite_name) != 1) {
		SSL_CTX_free(ctx);
		return;
	}
	(void)SSL_CTX_clear_options(ctx, SSL_OP_ALLOW_NO_DHE_KEX); /* openssl.cnf can set it */
	(void)SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET);
	(void)SSL_CTX_set_num_tickets(ctx, 0);
	(void)SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_psk_use_session_callback(ctx, offer_key);
	SSL_CTX_set_psk_find_session_callback(ctx, find_key);
	shared_context = ctx;
}

static int reject_certificate(int, X509_STORE_CTX *)
{
	return 0;
}

SSL *tls_psk_new_connection(struct tls_psk *psk, bool is_client)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	SSL *ssl;

	(void)pthread_once(&once, create_shared_context);
	if (shared_context == NULL || RAND_bytes(psk->identity, TLS_PSK_SALT_LEN) != 1)
		return NULL;
	ssl = SSL_new(shared_context);
	if (ssl == NULL || SSL_set_app_data(ssl, psk) != 1) {
		SSL_free(ssl);
		return NULL;
	}
	if (is_client) {
		/* A server can ignore the key, and present any certificate instead. */
		SSL_set_verify(ssl, SSL_VERIFY_PEER, reject_certificate);
		SSL_set_info_callback(ssl, note_rejection);
	}
	return ssl;
}
