/* TLS 1.2 and 1.3 with OpenSSL, for the HTTP port and for Erlang distribution.
 *
 * A context holds the certificates and can reload them. A stream is one connection. It keeps the
 * certificates with which it was created, and belongs to one thread. A stream can also use a
 * shared secret instead of a context. */
#ifndef LIB_NET_TLS_H
#define LIB_NET_TLS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"
#include "lib/base/validity.h"

struct tls_context;
struct tls_stream;

enum {
	TLS_ERROR_MAX = 400,        /* buffer size for an error message */
	TLS_RECORD_MAX = 16 * 1024, /* plaintext bytes per record (RFC 8446, 5.1) */
	/* Plaintext bytes per send(): four records that fit in 64 KiB with their overhead. */
	TLS_SEND_MAX = 4 * TLS_RECORD_MAX - 256,
	TLS_RECORD_ALERT = 21, /* content types: the first byte of a record */
	TLS_RECORD_HANDSHAKE = 22,
	TLS_CHAIN_MAX = 16, /* certificates in a struct tls_chain */
};

/* Return whether path is a readable regular file of up to 4 MiB. Call it before OpenSSL opens a
 * certificate or key, because it would block on a FIFO. On failure, stores the path and the cause
 * in error. */
bool tls_check_file(const char *path, char error[TLS_ERROR_MAX]);

/* The validity periods of a certificate and its issuers, ordered by their ends. Of a longer chain,
 * it has those that end first. */
struct tls_chain {
	size_t len;
	struct validity periods[TLS_CHAIN_MAX];
};

/* Read the periods of all certificates in a PEM file, without verifying them. Returns false with a
 * message in error if the file cannot be read, has none, or has a damaged one. Blocks on file I/O.
 */
bool tls_chain_read(const char *path, struct tls_chain *ret, char error[TLS_ERROR_MAX]);

/* What a context is used for. */
enum tls_role {
	TLS_HTTP_SERVER, /* requests no client certificate, and issues session tickets */
	TLS_PEER,        /* accepts and opens mutually authenticated connections */
	TLS_CLIENT,      /* only opens them */
};

/* Paths of PEM files, and the name that the certificate must list. */
struct tls_files {
	const char *cert; /* the certificate, followed by any intermediate certificates */
	const char *key;  /* its unencrypted private key */
	const char *ca;   /* trusted CA certificates; NULL for TLS_HTTP_SERVER */
	const char *host; /* TLS_PEER only: the host name or address that peers connect to */
};

/* Load the files, whose paths are borrowed. Returns ST_NOMEM, or ST_INVALID with a message in error
 * if a file cannot be read, the key does not match, or the certificate is not currently valid or
 * was not issued by the CA. A TLS_PEER must also complete a handshake with itself as files->host.
 * Every certificate in the CA file is a trust anchor, even if it is an intermediate. */
CHECKED enum status tls_context_open(enum tls_role role, const struct tls_files *files,
                                     struct tls_context **ret, char error[TLS_ERROR_MAX]);
/* Free a context, which may be NULL. Its streams remain usable. */
void tls_context_free(struct tls_context *context);

/* Reload the files if one of them has changed or been replaced, following symbolic links. Returns
 * ST_OK after a reload and ST_AGAIN if nothing has changed. Otherwise fails like
 * tls_context_open(), keeps the previous certificates and tries again on the next call.
 *
 * Blocks on file I/O. One thread at a time may call it, while others use the context. */
CHECKED enum status tls_context_reload(struct tls_context *context, char error[TLS_ERROR_MAX]);
/* Return the context's own chain, including its CA. It is never empty. */
struct tls_chain tls_context_chain(struct tls_context *context);

/* Create the server side of a connection that reads and writes the nonblocking socket fd, which it
 * does not own. Returns NULL if out of memory. */
struct tls_stream *tls_stream_on_socket(struct tls_context *context, int fd);
/* Create a connection that performs no I/O: it reads what tls_stream_feed() supplies and appends
 * its records to output, which is borrowed. It is the client side if host is not NULL, and the
 * server's certificate must then list that DNS name or IP address. Returns NULL if out of memory.
 */
struct tls_stream *tls_stream_on_buffers(struct tls_context *context, const char *host,
                                         struct buf *output);
/* Likewise, but both ends prove a shared secret instead of certificates, as tls_psk.h describes. A
 * server also accepts other_secret, unless that is NULL or "". Both are borrowed. */
struct tls_stream *tls_stream_with_secret(const char *secret, const char *other_secret,
                                          bool is_client, struct buf *output);
/* Free a stream without notifying the peer. Accepts NULL. */
void tls_stream_free(struct tls_stream *t);

/* Supply received bytes to a stream without a socket. They are borrowed until tls_stream_read() or
 * tls_stream_handshake() returns an error, including ST_AGAIN. */
void tls_stream_feed(struct tls_stream *t, const uint8_t *bytes, size_t len);

/* Advance the handshake. Returns ST_OK once it is complete, ST_AGAIN if it needs input or
 * tls_stream_wants_write(), and otherwise fails like tls_stream_read(). */
CHECKED enum status tls_stream_handshake(struct tls_stream *t);
/* Decrypt up to cap bytes into ret. Returns ST_OK with a nonzero length in *ret_len, ST_AGAIN if
 * more input is needed, ST_CLOSED at the end of the input, or ST_IO; see tls_stream_error(). */
CHECKED enum status tls_stream_read(struct tls_stream *t, uint8_t *ret, size_t cap,
                                    size_t *ret_len);
/* Encrypt len bytes, at least one, and append their records to the output of a stream without a
 * socket. Returns false on failure, including a full output buffer. */
CHECKED bool tls_stream_encrypt(struct tls_stream *t, const uint8_t *bytes, size_t len);
/* Encrypt up to TLS_SEND_MAX of the len bytes, at least one, and send them on the stream's socket.
 * Returns ST_OK with the nonzero number of bytes taken in *ret_len, ST_AGAIN if the socket is full,
 * or ST_IO. The next call must start with the bytes that were not taken. */
CHECKED enum status tls_stream_send(struct tls_stream *t, const uint8_t *bytes, size_t len,
                                    size_t *ret_len);
/* Send close_notify if the stream is intact and that does not block. */
void tls_stream_shutdown(struct tls_stream *t);

/* Return true if the handshake has completed. */
bool tls_stream_is_established(const struct tls_stream *t);
/* Return true if the handshake waits for the socket to become writable. */
bool tls_stream_wants_write(const struct tls_stream *t);
/* Return true if tls_stream_read() may succeed although the socket is not readable. */
bool tls_stream_has_input(const struct tls_stream *t);
/* Return an estimate of the bytes that an unfinished handshake and incomplete records hold. It is 0
 * for an idle connection. */
size_t tls_stream_memory_usage(const struct tls_stream *t);
/* Return a static description of the latest failure, such as "certificate has expired". */
const char *tls_stream_error(const struct tls_stream *t);
/* Return true if the handshake of tls_stream_with_secret() has failed because the secrets differ.
 * The peer is not authenticated then, so this is only a diagnosis. */
bool tls_stream_secrets_differ(const struct tls_stream *t);
/* Derive len bytes that only the two ends of an established stream can compute (RFC 5705). Returns
 * false on failure. */
bool tls_stream_export(const struct tls_stream *t, const char *label, uint8_t *ret, size_t len);

#endif
