#include "lib/net/tls.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/address.h"
#include "lib/base/alloc.h"
#include "lib/net/tls_psk.h"

enum {
	FILE_COUNT = 3,
	FILE_BYTES_MAX = 4 << 20,
	CHAIN_BYTES_MAX = 32 * 1024, /* certificates accepted from a peer */
	/* Bytes read from the socket per call. Records without data could otherwise keep OpenSSL
	 * busy indefinitely. */
	RECEIVE_QUOTA = 64 * 1024,
	RECORD_BUFFER_BYTES = 17 * 1024,
	HANDSHAKE_BYTES = 40 * 1024,
	HANDSHAKE_TURNS_MAX = 32, /* of check_handshake(); each passes up to one full record */
	/* OpenSSL allocates up to 171 KiB for a ClientHello as soon as its header arrives. */
	CLIENT_HELLO_BYTES = 224 * 1024,
};

/* Key exchange with forward secrecy and AEAD only, as in TLS 1.3 (RFC 9325, 4.2). */
static const char tls12_ciphers[] = "ECDHE+AESGCM:ECDHE+CHACHA20";

/* Identifies the content of a file. */
struct file_version {
	uint64_t device;
	uint64_t inode;
	int64_t size;
	struct timespec changed;
};

struct tls_context {
	enum tls_role role;
	struct tls_files files;
	struct file_version loaded[FILE_COUNT];
	pthread_mutex_t lock; /* protects the following fields */
	SSL_CTX *current;
	struct tls_chain chain;
};

struct tls_stream {
	SSL *ssl;
	int fd;               /* or -1 if input and output are used */
	size_t receive_quota; /* bytes that the current call may still read from fd */
	struct bytes_view input;
	struct buf *output; /* where records are appended, or NULL to send them to fd */
	struct buf unsent;  /* records of the current write that fd has not accepted yet */
	size_t write_len;   /* its plaintext bytes not yet reported as sent; 0 if it is complete */
	bool established;
	bool has_input;
	bool eof;
	const char *error;  /* NULL while the stream is intact */
	struct tls_psk psk; /* unused with certificates */
};

/* --- Contexts -------------------------------------------------------------------------------- */

/* Return the cause of OpenSSL's latest failure and clear its error queue. */
static const char *take_library_error(void)
{
	const char *text = ERR_reason_error_string(ERR_peek_error());

	ERR_clear_error();
	return text != NULL ? text : "unknown error";
}

static bool fail_file(char error[TLS_ERROR_MAX], const char *path, const char *problem,
                      const char *cause)
{
	(void)snprintf(error, TLS_ERROR_MAX, "%.200s %s (%s)", path, problem, cause);
	return false;
}

bool tls_check_file(const char *path, char error[TLS_ERROR_MAX])
{
	struct stat info;

	if (stat(path, &info) != 0 || access(path, R_OK) != 0)
		return fail_file(error, path, "cannot be read", strerror(errno));
	if (!S_ISREG(info.st_mode) || info.st_size > FILE_BYTES_MAX)
		return fail_file(error, path, "cannot be read",
		                 "not a regular file of up to 4 MiB");
	return true;
}

/* Replaces OpenSSL's default, which prompts on the terminal. */
static int refuse_passphrase(char *ret, int cap, int writing, void *arg)
{
	(void)writing;
	(void)arg;
	if (cap > 0)
		ret[0] = '\0';
	return -1;
}

static bool load_files(SSL_CTX *ctx, const struct tls_files *f, char error[TLS_ERROR_MAX])
{
	if (!tls_check_file(f->cert, error) || !tls_check_file(f->key, error) ||
	    (f->ca != NULL && !tls_check_file(f->ca, error)))
		return false;
	SSL_CTX_set_default_passwd_cb(ctx, refuse_passphrase);
	if (SSL_CTX_use_certificate_chain_file(ctx, f->cert) != 1)
		return fail_file(error, f->cert, "is not a usable PEM certificate",
		                 take_library_error());
	if (SSL_CTX_use_PrivateKey_file(ctx, f->key, SSL_FILETYPE_PEM) != 1 ||
	    SSL_CTX_check_private_key(ctx) != 1)
		return fail_file(error, f->key,
		                 "is not the unencrypted PEM private key of the certificate",
		                 take_library_error());
	if (f->ca != NULL && SSL_CTX_load_verify_locations(ctx, f->ca, NULL) != 1)
		return fail_file(error, f->ca, "is not a PEM file of CA certificates",
		                 take_library_error());
	return true;
}

static int64_t unix_time(const ASN1_TIME *at)
{
	struct tm parts;

	return ASN1_TIME_to_tm(at, &parts) == 1 ? (int64_t)timegm(&parts) : 0;
}

static void add_period(struct tls_chain *chain, const X509 *certificate)
{
	struct validity period = {unix_time(X509_get0_notBefore(certificate)) * 1000,
	                          unix_time(X509_get0_notAfter(certificate)) * 1000};

	for (size_t i = 0; i < chain->len; i++) {
		const struct validity other = chain->periods[i];

		if (period.start_ms == other.start_ms && period.end_ms == other.end_ms)
			return;
		if (period.end_ms < other.end_ms) {
			chain->periods[i] = period;
			period = other;
		}
	}
	if (chain->len < TLS_CHAIN_MAX)
		chain->periods[chain->len++] = period;
}

static void add_periods(struct tls_chain *chain, const STACK_OF(X509) * certificates)
{
	for (int i = 0; i < sk_X509_num(certificates); i++)
		add_period(chain, sk_X509_value(certificates, i));
}

/* Some chains keep an expired cross-signed certificate for old clients. If it ended before the leaf
 * began, no client that checks dates has relied on it. The leaf's own issuer is always needed. */
static void add_unless_obsolete(struct tls_chain *chain, const X509 *leaf, const X509 *certificate)
{
	if (unix_time(X509_get0_notAfter(certificate)) >= unix_time(X509_get0_notBefore(leaf)) ||
	    X509_NAME_cmp(X509_get_subject_name(certificate), X509_get_issuer_name(leaf)) == 0)
		add_period(chain, certificate);
}

bool tls_chain_read(const char *path, struct tls_chain *ret, char error[TLS_ERROR_MAX])
{
	struct tls_chain chain = {0};
	X509 *leaf = NULL;
	X509 *certificate;
	bool reached_end;
	BIO *file;

	if (!tls_check_file(path, error))
		return false;
	ERR_clear_error();
	file = BIO_new_file(path, "re");
	if (file == NULL)
		return fail_file(error, path, "cannot be read", take_library_error());
	while ((certificate = PEM_read_bio_X509(file, NULL, refuse_passphrase, NULL)) != NULL) {
		if (leaf == NULL) {
			leaf = certificate;
			add_period(&chain, leaf);
		} else {
			add_unless_obsolete(&chain, leaf, certificate);
			X509_free(certificate);
		}
	}
	X509_free(leaf);
	reached_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
	(void)BIO_free(file);
	if (chain.len == 0 || !reached_end)
		return fail_file(error, path, "is not a usable PEM certificate",
		                 take_library_error());
	ERR_clear_error();
	*ret = chain;
	return true;
}

/* Verify our own certificate as a peer would. Returns X509_V_OK or the reason for a rejection. */
static int verify_own_chain(SSL_CTX *ctx, STACK_OF(X509) * intermediates, int purpose,
                            struct tls_chain *chain)
{
	X509_STORE_CTX *check = X509_STORE_CTX_new();
	int result = X509_V_ERR_OUT_OF_MEM;

	if (check != NULL &&
	    X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(ctx), SSL_CTX_get0_certificate(ctx),
	                        intermediates) == 1 &&
	    X509_STORE_CTX_set_purpose(check, purpose) == 1) {
		(void)X509_verify_cert(check);
		result = X509_STORE_CTX_get_error(check);
		add_periods(chain, X509_STORE_CTX_get0_chain(check));
	}
	X509_STORE_CTX_free(check);
	return result;
}

static bool check_certificate(const struct tls_context *context, SSL_CTX *ctx,
                              struct tls_chain *chain, char error[TLS_ERROR_MAX])
{
	const X509 *own = SSL_CTX_get0_certificate(ctx);
	const char *path = context->files.cert;
	STACK_OF(X509) *intermediates = NULL;
	int result;

	if (X509_cmp_current_time(X509_get0_notAfter(own)) <= 0)
		return fail_file(error, path, "has expired", "renew it");
	if (X509_cmp_current_time(X509_get0_notBefore(own)) >= 0)
		return fail_file(error, path, "is not valid yet", "check this host's clock");
	add_period(chain, own);
	(void)SSL_CTX_get0_chain_certs(ctx, &intermediates);
	if (context->role == TLS_HTTP_SERVER) {
		for (int i = 0; i < sk_X509_num(intermediates); i++)
			add_unless_obsolete(chain, own, sk_X509_value(intermediates, i));
		return true;
	}
	result = verify_own_chain(ctx, intermediates, X509_PURPOSE_SSL_CLIENT, chain);
	if (result == X509_V_OK && context->role == TLS_PEER)
		result = verify_own_chain(ctx, intermediates, X509_PURPOSE_SSL_SERVER, chain);
	return result == X509_V_OK ||
	       fail_file(error, path,
	                 "must be issued by the configured CA and allow serverAuth and clientAuth",
	                 X509_verify_cert_error_string(result));
}

static bool expect_host(SSL *ssl, const char *host)
{
	union address address;
	char name[256];

	if (address_parse(host, 0, &address))
		return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1;
	(void)snprintf(name, sizeof name, "%s", host);
	return SSL_set1_host(ssl, host) == 1 && SSL_set_tlsext_host_name(ssl, name) == 1;
}

/* Run a handshake between two connected ends. Returns NULL or the reason for its failure. */
static const char *run_handshake(SSL *client, SSL *server)
{
	SSL_set_connect_state(client);
	SSL_set_accept_state(server);
	for (unsigned turn = 0; turn < HANDSHAKE_TURNS_MAX; turn++) {
		SSL *side = turn % 2 == 0 ? client : server;
		const int code = SSL_get_error(side, SSL_do_handshake(side));

		if (SSL_get_verify_result(side) != X509_V_OK)
			return X509_verify_cert_error_string(SSL_get_verify_result(side));
		if (code == SSL_ERROR_SSL)
			break;
		if (SSL_is_init_finished(client) && SSL_is_init_finished(server))
			return NULL;
	}
	return take_library_error();
}

/* Connect to ourselves in memory. That applies every check that a peer does, including those of the
 * name, the strength of keys and signatures, and the size of the chain. */
static bool check_handshake(SSL_CTX *ctx, const struct tls_files *files, char error[TLS_ERROR_MAX])
{
	const char *cause = "cannot set up TLS for this host name";
	SSL *client = SSL_new(ctx);
	SSL *server = SSL_new(ctx);
	BIO *client_end;
	BIO *server_end;

	if (client != NULL && server != NULL && expect_host(client, files->host) &&
	    BIO_new_bio_pair(&client_end, 0, &server_end, 0) == 1) {
		SSL_set_bio(client, client_end, client_end);
		SSL_set_bio(server, server_end, server_end);
		cause = run_handshake(client, server);
	}
	SSL_free(client);
	SSL_free(server);
	ERR_clear_error();
	if (cause != NULL)
		(void)snprintf(error, TLS_ERROR_MAX,
		               "%.160s would be rejected by peers that connect to %.100s (%.80s)",
		               files->cert, files->host, cause);
	return cause == NULL;
}

static SSL_CTX *new_library_context(enum tls_role role)
{
	SSL_CTX *ctx = SSL_CTX_new(TLS_method());

	if (ctx == NULL ||
	    (SSL_CTX_get_min_proto_version(ctx) < TLS1_2_VERSION &&
	     SSL_CTX_set_min_proto_version(ctx, TLS1_2_VERSION) != 1) ||
	    SSL_CTX_set_cipher_list(ctx, tls12_ciphers) != 1) {
		SSL_CTX_free(ctx);
		return NULL;
	}
	(void)SSL_CTX_set_options(ctx, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
	/* Many clients omit close_notify. Both protocols delimit their messages, so truncation
	 * cannot go unnoticed. */
	(void)SSL_CTX_set_options(ctx, SSL_OP_IGNORE_UNEXPECTED_EOF);
	(void)SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
	(void)SSL_CTX_set_max_cert_list(ctx, CHAIN_BYTES_MAX);
	/* Clients resume with tickets, which cost the server no memory. */
	(void)SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
	(void)SSL_CTX_set_num_tickets(ctx, role == TLS_HTTP_SERVER ? 1 : 0);
	if (role == TLS_HTTP_SERVER) {
		(void)SSL_CTX_set_read_ahead(ctx, 1);
		return ctx;
	}
	/* Without resumption, every connection is verified against the current CA. */
	(void)SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET);
	SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
	/* Trusting the root of an intermediate CA would admit everything else below that root. */
	(void)X509_STORE_set_flags(SSL_CTX_get_cert_store(ctx), X509_V_FLAG_PARTIAL_CHAIN);
	return ctx;
}

static void get_versions(const struct tls_files *files, struct file_version ret[FILE_COUNT])
{
	const char *const paths[FILE_COUNT] = {files->cert, files->key, files->ca};
	struct stat info;

	memset(ret, 0, FILE_COUNT * sizeof *ret);
	for (size_t i = 0; i < FILE_COUNT; i++) {
		if (paths[i] != NULL && stat(paths[i], &info) == 0)
			ret[i] = (struct file_version){info.st_dev, info.st_ino, info.st_size,
			                               info.st_ctim};
	}
}

enum status tls_context_reload(struct tls_context *context, char error[TLS_ERROR_MAX])
{
	struct file_version versions[FILE_COUNT];
	SSL_CTX *previous = context->current;
	struct tls_chain chain = {0};
	SSL_CTX *ctx;

	/* Taken before reading, so that a concurrent change causes another reload. */
	get_versions(&context->files, versions);
	if (previous != NULL && memcmp(versions, context->loaded, sizeof versions) == 0)
		return ST_AGAIN;
	ERR_clear_error();
	ctx = new_library_context(context->role);
	if (ctx == NULL) {
		(void)snprintf(error, TLS_ERROR_MAX, "OpenSSL failed: %s", take_library_error());
		return ST_NOMEM;
	}
	if (!load_files(ctx, &context->files, error) ||
	    !check_certificate(context, ctx, &chain, error) ||
	    (context->role == TLS_PEER && !check_handshake(ctx, &context->files, error))) {
		SSL_CTX_free(ctx);
		return ST_INVALID;
	}
	memcpy(context->loaded, versions, sizeof versions);
	(void)pthread_mutex_lock(&context->lock);
	context->current = ctx;
	context->chain = chain;
	(void)pthread_mutex_unlock(&context->lock);
	SSL_CTX_free(previous); /* each stream holds its own reference */
	return ST_OK;
}

enum status tls_context_open(enum tls_role role, const struct tls_files *files,
                             struct tls_context **ret, char error[TLS_ERROR_MAX])
{
	struct tls_context *context = xmalloc(sizeof *context);
	enum status st;

	*context =
	    (struct tls_context){.role = role, .files = *files, .lock = PTHREAD_MUTEX_INITIALIZER};
	st = tls_context_reload(context, error);
	if (st == ST_OK)
		*ret = context;
	else
		free(context);
	return st;
}

void tls_context_free(struct tls_context *context)
{
	if (context == NULL)
		return;
	SSL_CTX_free(context->current);
	free(context);
}

struct tls_chain tls_context_chain(struct tls_context *context)
{
	struct tls_chain chain;

	(void)pthread_mutex_lock(&context->lock);
	chain = context->chain;
	(void)pthread_mutex_unlock(&context->lock);
	return chain;
}

/* --- Transport ------------------------------------------------------------------------------- */

static int receive_from_socket(struct tls_stream *t, BIO *bio, char *ret, size_t cap)
{
	ssize_t n;

	if (t->receive_quota == 0) {
		BIO_set_retry_read(bio);
		return -1;
	}
	n = recv(t->fd, ret, cap, 0);
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		BIO_set_retry_read(bio);
	t->eof = n == 0;
	/* After a short read, the socket is empty. */
	t->receive_quota = n == (ssize_t)cap && cap < t->receive_quota ? t->receive_quota - cap : 0;
	return (int)n;
}

static int transport_read(BIO *bio, char *ret, int cap)
{
	struct tls_stream *t = BIO_get_data(bio);
	const size_t n = t->input.len < (size_t)cap ? t->input.len : (size_t)cap;

	BIO_clear_retry_flags(bio);
	if (t->fd >= 0)
		return receive_from_socket(t, bio, ret, (size_t)cap);
	if (n == 0) {
		BIO_set_retry_read(bio);
		return -1;
	}
	memcpy(ret, t->input.at, n);
	t->input = (struct bytes_view){t->input.at + n, t->input.len - n};
	return (int)n;
}

static int transport_write(BIO *bio, const char *bytes, int len)
{
	struct tls_stream *t = BIO_get_data(bio);
	ssize_t n;

	BIO_clear_retry_flags(bio);
	if (t->output != NULL) {
		buf_bytes(t->output, bytes, (size_t)len);
		return buf_status(t->output) == ST_OK ? len : -1;
	}
	if (t->write_len > 0) { /* an alert must not interrupt a record */
		BIO_set_retry_write(bio);
		return -1;
	}
	n = send(t->fd, bytes, (size_t)len, MSG_NOSIGNAL);
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		BIO_set_retry_write(bio);
	return (int)n;
}

static long transport_control(BIO *bio, int command, long number, void *pointer)
{
	const struct tls_stream *t = BIO_get_data(bio);

	(void)number;
	(void)pointer;
	if (command == BIO_CTRL_EOF)
		return t->eof;
	return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *transport_method;

static void create_transport_method(void)
{
	transport_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "erlmcp");
	if (transport_method == NULL)
		return;
	(void)BIO_meth_set_read(transport_method, transport_read);
	(void)BIO_meth_set_write(transport_method, transport_write);
	(void)BIO_meth_set_ctrl(transport_method, transport_control);
}

/* --- Streams --------------------------------------------------------------------------------- */

/* Connect t->ssl, which is NULL if it could not be created, to the stream's input and output.
 * Returns t, or frees it and returns NULL. */
static struct tls_stream *attach_transport(struct tls_stream *t, bool is_client)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	BIO *bio = NULL;

	(void)pthread_once(&once, create_transport_method);
	if (t->ssl != NULL && transport_method != NULL)
		bio = BIO_new(transport_method);
	if (bio == NULL) {
		tls_stream_free(t);
		return NULL;
	}
	BIO_set_data(bio, t);
	BIO_set_init(bio, 1);
	SSL_set_bio(t->ssl, bio, bio);
	if (is_client)
		SSL_set_connect_state(t->ssl);
	else
		SSL_set_accept_state(t->ssl);
	return t;
}

static struct tls_stream *stream_new(struct tls_context *context, int fd, struct buf *output,
                                     bool is_client)
{
	struct tls_stream *t = xmalloc(sizeof *t);

	*t = (struct tls_stream){.fd = fd, .output = output};
	(void)pthread_mutex_lock(&context->lock);
	t->ssl = SSL_new(context->current);
	(void)pthread_mutex_unlock(&context->lock);
	return attach_transport(t, is_client);
}

struct tls_stream *tls_stream_on_socket(struct tls_context *context, int fd)
{
	return stream_new(context, fd, NULL, false);
}

struct tls_stream *tls_stream_on_buffers(struct tls_context *context, const char *host,
                                         struct buf *output)
{
	struct tls_stream *t = stream_new(context, -1, output, host != NULL);

	if (t == NULL || host == NULL || expect_host(t->ssl, host))
		return t;
	tls_stream_free(t);
	return NULL;
}

struct tls_stream *tls_stream_with_secret(const char *secret, const char *other_secret,
                                          bool is_client, struct buf *output)
{
	struct tls_stream *t = xmalloc(sizeof *t);

	*t = (struct tls_stream){.fd = -1, .output = output, .psk.secrets = {secret, other_secret}};
	t->ssl = tls_psk_new_connection(&t->psk, is_client);
	return attach_transport(t, is_client);
}

void tls_stream_free(struct tls_stream *t)
{
	if (t == NULL)
		return;
	SSL_free(t->ssl);
	buf_close(&t->unsent);
	free(t);
}

void tls_stream_feed(struct tls_stream *t, const uint8_t *bytes, size_t len)
{
	t->input = (struct bytes_view){bytes, len};
}

/* Prepare for an OpenSSL call. Returns false if the stream has failed. */
static bool begin_operation(struct tls_stream *t)
{
	/* SSL_get_error() requires an empty queue, and other libraries share it. */
	if (ERR_peek_error() != 0)
		ERR_clear_error();
	t->receive_quota = RECEIVE_QUOTA;
	return t->error == NULL;
}

/* Convert the result of an unsuccessful OpenSSL call. */
static enum status failure_status(struct tls_stream *t, int result)
{
	const int code = SSL_get_error(t->ssl, result);
	const long verified = SSL_get_verify_result(t->ssl);

	if (code == SSL_ERROR_WANT_READ || code == SSL_ERROR_WANT_WRITE)
		return ST_AGAIN;
	if (code == SSL_ERROR_ZERO_RETURN)
		return ST_CLOSED;
	t->error = code == SSL_ERROR_SYSCALL ? "connection lost" : take_library_error();
	if (verified != X509_V_OK)
		t->error = X509_verify_cert_error_string(verified);
	return ST_IO;
}

enum status tls_stream_handshake(struct tls_stream *t)
{
	int result;

	if (!begin_operation(t))
		return ST_IO;
	result = SSL_do_handshake(t->ssl);
	if (result != 1)
		return failure_status(t, result);
	t->established = true;
	t->has_input = SSL_has_pending(t->ssl) == 1;
	return ST_OK;
}

enum status tls_stream_read(struct tls_stream *t, uint8_t *ret, size_t cap, size_t *ret_len)
{
	enum status st;

	t->has_input = false;
	if (!begin_operation(t))
		return ST_IO;
	if (SSL_read_ex(t->ssl, ret, cap, ret_len) == 1) {
		t->has_input = SSL_has_pending(t->ssl) == 1;
		return ST_OK;
	}
	st = failure_status(t, 0);
	if (st != ST_AGAIN || !SSL_want_write(t->ssl))
		return st;
	t->error = "the peer requested a key update but does not read";
	return ST_IO;
}

bool tls_stream_encrypt(struct tls_stream *t, const uint8_t *bytes, size_t len)
{
	size_t written;

	if (!begin_operation(t))
		return false;
	if (SSL_write_ex(t->ssl, bytes, len, &written) == 1)
		return true;
	if (failure_status(t, 0) != ST_IO)
		t->error = "cannot encrypt";
	return false;
}

/* Collect the records of one write, because a send() for each would cost more than encrypting. */
static bool begin_write(struct tls_stream *t, const uint8_t *bytes, size_t len)
{
	bool ok;

	buf_init(&t->unsent, SIZE_MAX);
	t->write_len = len < TLS_SEND_MAX ? len : TLS_SEND_MAX;
	t->output = &t->unsent;
	ok = tls_stream_encrypt(t, bytes, t->write_len);
	t->output = NULL;
	return ok;
}

enum status tls_stream_send(struct tls_stream *t, const uint8_t *bytes, size_t len, size_t *ret_len)
{
	size_t taken;
	ssize_t n;

	if (t->error != NULL || (t->write_len == 0 && !begin_write(t, bytes, len)))
		return ST_IO;
	n = send(t->fd, t->unsent.base, t->unsent.len, MSG_NOSIGNAL);
	if (n < 0 && errno != EAGAIN && errno != EINTR) {
		t->error = "connection lost";
		return ST_IO;
	}
	taken = n < 0 ? 0 : (size_t)n;
	buf_consume(&t->unsent, taken);
	if (t->unsent.len == 0) {
		buf_close(&t->unsent);
		taken = t->write_len;
	} else if (taken >= t->write_len) {
		taken = t->write_len - 1; /* the caller must return for the remaining ciphertext */
	}
	if (taken == 0)
		return ST_AGAIN;
	t->write_len -= taken;
	*ret_len = taken;
	return ST_OK;
}

void tls_stream_shutdown(struct tls_stream *t)
{
	if (!t->established || t->write_len > 0 || !begin_operation(t) ||
	    (SSL_get_shutdown(t->ssl) & SSL_SENT_SHUTDOWN) != 0)
		return;
	(void)SSL_shutdown(t->ssl);
	ERR_clear_error();
}

bool tls_stream_is_established(const struct tls_stream *t)
{
	return t->established;
}

bool tls_stream_wants_write(const struct tls_stream *t)
{
	return SSL_want_write(t->ssl);
}

bool tls_stream_has_input(const struct tls_stream *t)
{
	return t->has_input;
}

size_t tls_stream_memory_usage(const struct tls_stream *t)
{
	if (!t->established)
		return SSL_get_state(t->ssl) == TLS_ST_SR_CLNT_HELLO ? CLIENT_HELLO_BYTES
		                                                     : HANDSHAKE_BYTES;
	return (size_t)SSL_has_pending(t->ssl) * RECORD_BUFFER_BYTES + t->unsent.cap;
}

const char *tls_stream_error(const struct tls_stream *t)
{
	return t->error != NULL ? t->error : "connection closed by peer";
}

bool tls_stream_secrets_differ(const struct tls_stream *t)
{
	return !t->established && t->psk.is_mismatch;
}

bool tls_stream_export(const struct tls_stream *t, const char *label, uint8_t *ret, size_t len)
{
	return SSL_export_keying_material(t->ssl, ret, len, label, strlen(label), NULL, 0, 0) == 1;
}
