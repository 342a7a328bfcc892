/* Tests for TLS with a shared secret. */
#include "lib/net/tls_psk.h"

#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <string.h>

#include "testing.h"

enum { TURNS = 8 };

struct pair {
	struct tls_psk client_psk;
	struct tls_psk server_psk;
	SSL *client;
	SSL *server;
};

static void open_pair(struct pair *p, const char *client, const char *server, const char *other)
{
	*p = (struct pair){.client_psk.secrets = {client}, .server_psk.secrets = {server, other}};
	p->client = tls_psk_new_connection(&p->client_psk, true);
	p->server = tls_psk_new_connection(&p->server_psk, false);
	assert_non_null(p->client);
	assert_non_null(p->server);
}

static void close_pair(struct pair *p)
{
	SSL_free(p->client);
	SSL_free(p->server);
}

/* Return whether either side completes the handshake. */
static bool shake_hands(struct pair *p)
{
	BIO *client_end;
	BIO *server_end;

	assert_int_equal(BIO_new_bio_pair(&client_end, 0, &server_end, 0), 1);
	SSL_set_bio(p->client, client_end, client_end);
	SSL_set_bio(p->server, server_end, server_end);
	SSL_set_connect_state(p->client);
	SSL_set_accept_state(p->server);
	for (unsigned turn = 0; turn < TURNS; turn++)
		(void)SSL_do_handshake(turn % 2 == 0 ? p->client : p->server);
	return SSL_is_init_finished(p->client) || SSL_is_init_finished(p->server);
}

TEST(handshake_has_an_ephemeral_key_and_no_tickets)
{
	EVP_PKEY *ephemeral = NULL;
	struct pair p;

	open_pair(&p, "secret", "secret", NULL);
	assert_true(shake_hands(&p));
	assert_true(SSL_is_init_finished(p.server));
	assert_int_equal(SSL_version(p.client), TLS1_3_VERSION);
	assert_int_equal(SSL_get_peer_tmp_key(p.client, &ephemeral), 1);
	assert_int_equal(SSL_get_early_data_status(p.client), SSL_EARLY_DATA_NOT_SENT);
	assert_int_equal(BIO_pending(SSL_get_rbio(p.client)), 0);
	EVP_PKEY_free(ephemeral);
	close_pair(&p);
}

TEST(server_accepts_its_other_secret_also_after_a_retry)
{
	char other_group[] = "P-384";
	struct pair p;

	open_pair(&p, "old", "new", "old");
	assert_int_equal(SSL_set1_groups_list(p.server, other_group), 1);
	assert_true(shake_hands(&p));
	assert_true(SSL_is_init_finished(p.server));
	close_pair(&p);
}

TEST(both_sides_recognize_a_wrong_secret)
{
	struct pair p;

	open_pair(&p, "wrong", "new", "old");
	assert_false(shake_hands(&p));
	assert_true(p.client_psk.is_mismatch);
	assert_true(p.server_psk.is_mismatch);
	close_pair(&p);
}

TEST(empty_secret_is_not_accepted)
{
	struct pair p;

	open_pair(&p, "", "secret", "");
	assert_false(shake_hands(&p));
	close_pair(&p);
}

TEST(identity_differs_on_every_connection)
{
	struct pair pairs[2];

	for (size_t i = 0; i < 2; i++) {
		open_pair(&pairs[i], "secret", "secret", NULL);
		assert_true(shake_hands(&pairs[i]));
		close_pair(&pairs[i]);
	}
	assert_memory_not_equal(pairs[0].client_psk.identity + TLS_PSK_SALT_LEN,
	                        pairs[1].client_psk.identity + TLS_PSK_SALT_LEN, TLS_PSK_TAG_LEN);
}

TEST(client_rejects_a_certificate_in_place_of_the_key)
{
	EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
	X509 *certificate = X509_new();
	struct pair p;

	assert_non_null(X509_gmtime_adj(X509_getm_notBefore(certificate), -3600));
	assert_non_null(X509_gmtime_adj(X509_getm_notAfter(certificate), 3600));
	assert_true(X509_set_pubkey(certificate, key) && X509_sign(certificate, key, NULL) > 0);
	open_pair(&p, "secret", "unknown", NULL);
	assert_int_equal(SSL_use_cert_and_key(p.server, certificate, key, NULL, 1), 1);
	assert_false(shake_hands(&p));
	assert_int_not_equal(SSL_get_verify_result(p.client), X509_V_OK);
	close_pair(&p);
	X509_free(certificate);
	EVP_PKEY_free(key);
}
