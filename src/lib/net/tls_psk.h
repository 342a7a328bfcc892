/* TLS 1.3 between two programs that share a secret, without certificates. Private to tls.c.
 *
 * The client picks a random salt, and HKDF-SHA256 turns the secret and that salt into a tag and an
 * external pre-shared key (RFC 8446, 4.2.11). The key's identity is the salt followed by the tag.
 * It tells a server with several secrets which one to use, and differs on every connection.
 *
 * Each handshake includes an ephemeral key exchange (psk_dhe_ke), so learning the secret does not
 * reveal recorded traffic. There are no tickets and no early data. Whoever records a handshake can
 * test guesses of the secret, so it must be random. */
#ifndef LIB_NET_TLS_PSK_H
#define LIB_NET_TLS_PSK_H

#include <openssl/types.h>
#include <stdint.h>

enum { TLS_PSK_SECRETS_MAX = 2, TLS_PSK_SALT_LEN = 16, TLS_PSK_TAG_LEN = 16 };

/* The secrets of one connection, and what its handshake has found. */
struct tls_psk {
	/* Borrowed, and NULL or "" if absent. A client uses the first, and a server accepts any. */
	const char *secrets[TLS_PSK_SECRETS_MAX];
	uint8_t identity[TLS_PSK_SALT_LEN + TLS_PSK_TAG_LEN]; /* that a client sends */
	bool is_mismatch;                                     /* the peer has another secret */
};

/* Create one side of a connection, which borrows psk. Returns NULL if OpenSSL fails. */
SSL *tls_psk_new_connection(struct tls_psk *psk, bool is_client);

#endif
