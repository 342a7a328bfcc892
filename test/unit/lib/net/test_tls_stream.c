/* Tests for sending over TLS on a socket that fills up. Handshakes and certificates are covered by
 * test/gateway/test_tls.py. */
#include "lib/net/tls.h"

#include <errno.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "testing.h"

enum { MESSAGE_BYTES = 3 * TLS_SEND_MAX + 1000, STEPS_MAX = 10000 };

/* A server on a socket, and a client whose bytes the test carries to and from the other end. */
struct fixture {
	struct tls_stream *server;
	struct tls_stream *client;
	int server_fd;
	int client_fd;
	struct buf client_output;
	struct buf received; /* plaintext that the client has decrypted */
	uint8_t message[MESSAGE_BYTES];
};

/* Write a key and its self-signed certificate for localhost to fd, and close it. */
static void write_certificate(int fd)
{
	EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
	X509 *cert = X509_new();
	X509_NAME *name = X509_get_subject_name(cert);
	FILE *file = fdopen(fd, "w");

	assert_true(X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC,
	                                       (const uint8_t *)"localhost", -1, -1, 0));
	assert_true(X509_set_issuer_name(cert, name));
	assert_non_null(X509_gmtime_adj(X509_getm_notBefore(cert), -3600));
	assert_non_null(X509_gmtime_adj(X509_getm_notAfter(cert), 3600));
	assert_true(X509_set_pubkey(cert, key) && X509_sign(cert, key, NULL) > 0);
	assert_true(PEM_write_X509(file, cert));
	assert_true(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL));
	assert_int_equal(fclose(file), 0);
	X509_free(cert);
	EVP_PKEY_free(key);
}

/* Let the client process everything in its socket, and send its output. Returns ST_AGAIN unless the
 * stream has ended or failed. */
static enum status run_client(struct fixture *f)
{
	uint8_t input[4096];
	uint8_t plain[TLS_RECORD_MAX];
	enum status st;
	size_t len;
	ssize_t n;

	do {
		n = recv(f->client_fd, input, sizeof input, 0);
		tls_stream_feed(f->client, input, n < 0 ? 0 : (size_t)n);
		while ((st = tls_stream_read(f->client, plain, sizeof plain, &len)) == ST_OK)
			buf_bytes(&f->received, plain, len);
	} while (n > 0 && st == ST_AGAIN);
	if (f->client_output.len > 0)
		assert_int_equal(write(f->client_fd, f->client_output.base, f->client_output.len),
		                 f->client_output.len);
	buf_reset(&f->client_output);
	return st;
}

static int connect_streams(void **state)
{
	char path[] = "/tmp/erlmcp-test-tls-XXXXXX";
	struct fixture *f = calloc(1, sizeof *f);
	struct tls_context *context;
	char error[TLS_ERROR_MAX];
	int fds[2];

	write_certificate(mkstemp(path));
	assert_int_equal(tls_context_open(TLS_PEER,
	                                  &(struct tls_files){path, path, path, "localhost"},
	                                  &context, error),
	                 ST_OK);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
	f->server_fd = fds[0];
	f->client_fd = fds[1];
	buf_init(&f->client_output, SIZE_MAX);
	buf_init(&f->received, SIZE_MAX);
	f->server = tls_stream_on_socket(context, f->server_fd);
	f->client = tls_stream_on_buffers(context, "localhost", &f->client_output);
	tls_context_free(context);
	for (int i = 0; i < STEPS_MAX && tls_stream_handshake(f->server) == ST_AGAIN; i++)
		assert_int_equal(run_client(f), ST_AGAIN);
	assert_true(tls_stream_is_established(f->server));
	for (size_t i = 0; i < MESSAGE_BYTES; i++)
		f->message[i] = (uint8_t)(i % 251);
	*state = f;
	return 0;
}

static int close_streams(void **state)
{
	struct fixture *f = *state;

	tls_stream_free(f->server);
	tls_stream_free(f->client);
	close(f->server_fd);
	close(f->client_fd);
	buf_close(&f->client_output);
	buf_close(&f->received);
	free(f);
	return 0;
}

TEST_FIXTURE(connect_streams, close_streams);

static void set_send_buffer(const struct fixture *f, int bytes)
{
	assert_int_equal(setsockopt(f->server_fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes), 0);
}

/* Send the message from offset `sent` up to `end`, or until the socket is full. Returns the new
 * offset. */
static size_t send_until_full(struct fixture *f, size_t sent, size_t end)
{
	while (sent < end) {
		size_t n = 0;
		const enum status st =
		    tls_stream_send(f->server, f->message + sent, end - sent, &n);

		if (st == ST_AGAIN)
			break;
		assert_int_equal(st, ST_OK);
		assert_in_range(n, 1, end - sent);
		sent += n;
	}
	return sent;
}

TEST(one_send_carries_several_records)
{
	struct fixture *f = *state;
	size_t n;

	set_send_buffer(f, 2 * TLS_SEND_MAX);
	assert_int_equal(tls_stream_send(f->server, f->message, MESSAGE_BYTES, &n), ST_OK);
	assert_int_equal(n, TLS_SEND_MAX);
	assert_int_equal(tls_stream_memory_usage(f->server), 0);
	assert_int_equal(run_client(f), ST_AGAIN);
	assert_int_equal(f->received.len, TLS_SEND_MAX);
}

/* The send timeout of an HTTP connection relies on progress being reported. */
TEST(slow_reader_receives_every_byte_once)
{
	struct fixture *f = *state;
	size_t sent;

	set_send_buffer(f, 4096);
	sent = send_until_full(f, 0, MESSAGE_BYTES);
	assert_in_range(sent, 1, TLS_RECORD_MAX);
	assert_true(tls_stream_memory_usage(f->server) >= TLS_SEND_MAX - sent);
	for (int i = 0; i < STEPS_MAX && sent < MESSAGE_BYTES; i++) {
		assert_int_equal(run_client(f), ST_AGAIN);
		sent = send_until_full(f, sent, MESSAGE_BYTES);
	}
	assert_int_equal(tls_stream_memory_usage(f->server), 0);
	tls_stream_shutdown(f->server);
	assert_int_equal(run_client(f), ST_CLOSED);
	assert_int_equal(f->received.len, MESSAGE_BYTES);
	assert_memory_equal(f->received.base, f->message, MESSAGE_BYTES);
}

/* A record is longer than its plaintext, so the socket can accept more bytes than the caller has
 * and still not the whole record. */
TEST(last_byte_is_taken_only_when_its_record_is_sent)
{
	struct fixture *f = *state;
	size_t capacity;

	set_send_buffer(f, 4096);
	capacity = send_until_full(f, 0, TLS_RECORD_MAX);
	for (size_t sent = capacity; sent < TLS_RECORD_MAX;) {
		assert_int_equal(run_client(f), ST_AGAIN);
		sent = send_until_full(f, sent, TLS_RECORD_MAX);
	}
	assert_int_equal(run_client(f), ST_AGAIN);
	buf_reset(&f->received);

	assert_int_equal(send_until_full(f, 0, capacity), capacity - 1);
	assert_int_equal(run_client(f), ST_AGAIN);
	assert_int_equal(send_until_full(f, capacity - 1, capacity), capacity);
	assert_int_equal(run_client(f), ST_AGAIN);
	assert_int_equal(f->received.len, capacity);
}

TEST(alert_does_not_interrupt_a_record)
{
	static const uint8_t oversized_record[] = {23, 3, 3, 0xff, 0xff};
	struct fixture *f = *state;
	uint8_t byte;
	size_t n;

	set_send_buffer(f, 4096);
	(void)send_until_full(f, 0, MESSAGE_BYTES);
	assert_int_equal(run_client(f), ST_AGAIN);
	tls_stream_shutdown(f->server);
	assert_int_equal(write(f->client_fd, oversized_record, sizeof oversized_record),
	                 sizeof oversized_record);
	assert_int_equal(tls_stream_read(f->server, &byte, 1, &n), ST_IO);
	assert_int_equal(tls_stream_send(f->server, f->message, MESSAGE_BYTES, &n), ST_IO);
	assert_int_equal(recv(f->client_fd, &byte, 1, 0), -1);
	assert_int_equal(errno, EAGAIN);
}

TEST(send_to_closed_socket_fails)
{
	struct fixture *f = *state;
	size_t n;

	assert_int_equal(shutdown(f->client_fd, SHUT_RDWR), 0);
	assert_int_equal(tls_stream_send(f->server, f->message, 1, &n), ST_IO);
	assert_string_equal(tls_stream_error(f->server), "connection lost");
}

TEST(client_that_omits_close_notify_still_receives_its_response)
{
	struct fixture *f = *state;
	uint8_t plain[TLS_RECORD_MAX];
	size_t len;

	assert_int_equal(shutdown(f->client_fd, SHUT_WR), 0);
	assert_int_equal(tls_stream_read(f->server, plain, sizeof plain, &len), ST_CLOSED);
	assert_int_equal(tls_stream_read(f->server, plain, sizeof plain, &len), ST_CLOSED);
	assert_int_equal(send_until_full(f, 0, 100), 100);
	tls_stream_shutdown(f->server);
	assert_int_equal(run_client(f), ST_CLOSED);
	assert_int_equal(f->received.len, 100);
}
