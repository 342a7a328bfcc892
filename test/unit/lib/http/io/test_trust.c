/* Tests for which servers and HTTPS proxies the HTTP client trusts, and for how many certificates
 * it parses. */
#include "lib/http/io/client.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <curl/curl.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <uv.h>

#include "testing.h"

enum { SERVER_THREADS = 8, BUNDLE_SIZE = 30, DAY_S = 86400 };

#define SERVER_NAMES "IP:127.0.0.1,DNS:mcp.example"
#define PROXIED_URL  "https://mcp.example/"

/* A certificate with its key. */
struct identity {
	EVP_PKEY *key;
	X509 *certificate;
};

/* The server is also an HTTPS proxy, which serves the other end of each tunnel itself. */
static struct {
	char directory[32];   /* the working directory */
	char hashed_path[32]; /* where OpenSSL looks for `ca` in the directory "certs" */
	struct identity ca, other_ca;
	SSL_CTX *server;   /* its certificate is from `ca` */
	SSL_CTX *tunneled; /* its certificate is from `other_ca` */
	int listener;
	char url[64];
	pthread_t threads[SERVER_THREADS]; /* each serves one connection at a time */
	atomic_uint connections;
	atomic_bool keep_alive;
	uv_loop_t loop;
	struct http_client *client;
	const struct http_guard *guard;
	uint64_t now_ms;
	bool complete;
	char failure[512];
} f;

static thread_local unsigned certificates_created;

uint64_t __wrap_uv_now(const uv_loop_t *loop);
curl_version_info_data *__wrap_curl_version_info(CURLversion version);

uint64_t __wrap_uv_now(const uv_loop_t *loop)
{
	(void)loop;
	return f.now_ms;
}

curl_version_info_data *__wrap_curl_version_info(CURLversion version)
{
	static curl_version_info_data defaults = {.cainfo = "system.pem", .capath = "certs"};

	(void)version;
	return &defaults;
}

static void count_certificate(void *parent, void *value, CRYPTO_EX_DATA *data, int index,
                              long number, void *arg)
{
	(void)parent;
	(void)value;
	(void)data;
	(void)index;
	(void)number;
	(void)arg;
	certificates_created++;
}

/* --- Certificates ---------------------------------------------------------------------------- */

/* Without an issuer it is self-signed, and without hosts it is a CA. */
static struct identity issue(const char *name, const struct identity *issuer, const char *hosts,
                             long valid_s)
{
	const struct identity made = {EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256"), X509_new()};
	const struct identity *signer = issuer == NULL ? &made : issuer;
	X509 *cert = made.certificate;
	X509_EXTENSION *extension =
	    hosts == NULL ? X509V3_EXT_conf_nid(NULL, NULL, NID_basic_constraints, "CA:TRUE")
	                  : X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, hosts);

	assert_true(X509_set_version(cert, X509_VERSION_3));
	assert_true(X509_NAME_add_entry_by_txt(X509_get_subject_name(cert), "CN", MBSTRING_ASC,
	                                       (const uint8_t *)name, -1, -1, 0));
	assert_true(X509_set_issuer_name(cert, X509_get_subject_name(signer->certificate)));
	assert_non_null(X509_gmtime_adj(X509_getm_notBefore(cert), -2L * DAY_S));
	assert_non_null(X509_gmtime_adj(X509_getm_notAfter(cert), valid_s));
	assert_true(X509_add_ext(cert, extension, -1));
	assert_true(X509_set_pubkey(cert, made.key));
	assert_true(X509_sign(cert, signer->key, EVP_sha256()) > 0);
	X509_EXTENSION_free(extension);
	return made;
}

static void identity_free(struct identity identity)
{
	X509_free(identity.certificate);
	EVP_PKEY_free(identity.key);
}

/* Takes ownership of identity. */
static void present(SSL_CTX *server, struct identity identity)
{
	assert_true(SSL_CTX_use_cert_and_key(server, identity.certificate, identity.key, NULL, 1));
	identity_free(identity);
}

static void append_ca(const char *path, const struct identity *ca)
{
	FILE *file = fopen(path, "ae");

	assert_non_null(file);
	assert_true(PEM_write_X509_AUX(file, ca->certificate));
	assert_int_equal(fclose(file), 0);
}

static void write_ca(const char *path, const struct identity *ca)
{
	(void)unlink(path);
	append_ca(path, ca);
}

static void write_bundle(const char *path)
{
	for (unsigned i = 0; i < BUNDLE_SIZE; i++)
		append_ca(path, &f.other_ca);
	append_ca(path, &f.ca);
}

/* --- Server ---------------------------------------------------------------------------------- */

static bool read_request(BIO *stream, char *text, size_t size)
{
	for (size_t len = 0; len + 1 < size && BIO_read(stream, text + len, 1) == 1; len++) {
		text[len + 1] = '\0';
		if (strstr(text, "\r\n\r\n") != NULL)
			return true;
	}
	return false;
}

static void serve_connection(int fd)
{
	BIO *stream = BIO_push(BIO_new_ssl(f.server, 0), BIO_new_socket(fd, BIO_CLOSE));
	char request[1024];

	f.connections++;
	(void)BIO_set_tcp_ndelay(fd, 1);
	while (read_request(stream, request, sizeof request)) {
		if (strncmp(request, "CONNECT", strlen("CONNECT")) == 0) {
			(void)BIO_puts(stream, "HTTP/1.1 200 OK\r\n\r\n");
			stream = BIO_push(BIO_new_ssl(f.tunneled, 0), stream);
		} else {
			(void)BIO_printf(stream, "HTTP/1.1 204 OK\r\nConnection: %s\r\n\r\n",
			                 f.keep_alive ? "keep-alive" : "close");
		}
	}
	BIO_free_all(stream);
}

static void *serve(void *arg)
{
	int fd;

	while ((fd = accept(f.listener, NULL, NULL)) >= 0)
		serve_connection(fd);
	return arg;
}

static void start_server(void)
{
	struct sockaddr_in address = {.sin_family = AF_INET,
	                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof address;

	f.server = SSL_CTX_new(TLS_server_method());
	f.tunneled = SSL_CTX_new(TLS_server_method());
	present(f.server, issue("server", &f.ca, SERVER_NAMES, DAY_S));
	present(f.tunneled, issue("tunneled", &f.other_ca, SERVER_NAMES, DAY_S));
	f.listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(f.listener, (struct sockaddr *)&address, sizeof address), 0);
	assert_int_equal(listen(f.listener, SERVER_THREADS), 0);
	assert_int_equal(getsockname(f.listener, (struct sockaddr *)&address, &len), 0);
	(void)snprintf(f.url, sizeof f.url, "https://127.0.0.1:%u/", ntohs(address.sin_port));
	for (size_t i = 0; i < SERVER_THREADS; i++)
		assert_int_equal(pthread_create(&f.threads[i], NULL, serve, NULL), 0);
}

/* --- Client ---------------------------------------------------------------------------------- */

static void on_headers(void *arg, uint64_t request_id, const struct http_client_head *head)
{
	(void)arg;
	(void)request_id;
	(void)head;
}

static void on_complete(void *arg, uint64_t request_id, const char *failure, bool sent)
{
	(void)arg;
	(void)request_id;
	(void)sent;
	(void)snprintf(f.failure, sizeof f.failure, "%s", failure == NULL ? "" : failure);
	f.complete = true;
}

static void open_client(const char *ca_file)
{
	const struct http_client_config config = {.multiplex = true, .ca_file = ca_file};
	const struct http_client_ops ops = {.on_headers = on_headers, .on_complete = on_complete};

	http_client_close(f.client);
	assert_int_equal(http_client_open(&f.loop, &config, &ops, &f.client), ST_OK);
}

/* Send a request a second after the last one. Returns the failure, or "". */
static const char *get(const char *url, const char *ca_file)
{
	const struct http_client_request request = {.id = 1,
	                                            .arg = &f,
	                                            .method = "GET",
	                                            .url = url,
	                                            .headers = "",
	                                            .timeout_ms = 60000,
	                                            .ca_file = ca_file,
	                                            .guard = f.guard};

	f.now_ms += 1000;
	f.complete = false;
	assert_int_equal(http_client_send(f.client, &request), ST_OK);
	while (!f.complete)
		(void)uv_run(&f.loop, UV_RUN_ONCE);
	return f.failure;
}

/* Return part if text contains it, or else all of text, for the report of a failed assertion. */
static const char *excerpt(const char *text, const char *part)
{
	return strstr(text, part) != NULL ? part : text;
}

#define assert_trusted(url, ca_file) assert_string_equal(get(url, ca_file), "")
#define assert_fails(url, ca_file, cause) \
	assert_string_equal(excerpt(get(url, ca_file), cause), cause)
#define assert_untrusted(url, ca_file) assert_fails(url, ca_file, "unable to get local issuer")

static void assert_parsed_once(const char *url, const char *ca_file)
{
	const unsigned connections = f.connections;

	certificates_created = 0;
	assert_trusted(url, ca_file);
	assert_true(certificates_created > BUNDLE_SIZE);
	certificates_created = 0;
	assert_trusted(url, ca_file);
	assert_in_range(certificates_created, 0, BUNDLE_SIZE - 1);
	assert_int_equal(f.connections, connections + 2);
}

/* Initially, the system does not trust the server. */
static int set_up(void **state)
{
	static const char *const variables[] = {
	    "SSL_CERT_FILE", "SSL_CERT_DIR", "http_proxy", "HTTP_PROXY", "https_proxy",
	    "HTTPS_PROXY",   "all_proxy",    "ALL_PROXY",  "no_proxy",   "NO_PROXY"};

	(void)state;
	for (size_t i = 0; i < sizeof variables / sizeof variables[0]; i++)
		(void)unsetenv(variables[i]);
	memset(&f, 0, sizeof f);
	(void)snprintf(f.directory, sizeof f.directory, "/tmp/test_trust.XXXXXX");
	assert_non_null(mkdtemp(f.directory));
	assert_int_equal(chdir(f.directory), 0);
	assert_int_equal(mkdir("certs", 0700), 0);
	f.ca = issue("CA", NULL, NULL, DAY_S);
	f.other_ca = issue("other CA", NULL, NULL, DAY_S);
	(void)snprintf(f.hashed_path, sizeof f.hashed_path, "certs/%08lx.0",
	               X509_subject_name_hash(f.ca.certificate));
	write_ca("system.pem", &f.other_ca);
	write_ca("other.pem", &f.other_ca);
	write_ca("ca.pem", &f.ca);
	start_server();
	assert_int_equal(uv_loop_init(&f.loop), 0);
	open_client(NULL);
	return 0;
}

static int tear_down(void **state)
{
	const char *const paths[] = {"system.pem", "other.pem", "ca.pem", f.hashed_path, "certs"};

	(void)state;
	http_client_close(f.client);
	(void)uv_run(&f.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&f.loop), 0);
	(void)shutdown(f.listener, SHUT_RDWR);
	for (size_t i = 0; i < SERVER_THREADS; i++)
		(void)pthread_join(f.threads[i], NULL);
	close(f.listener);
	SSL_CTX_free(f.server);
	SSL_CTX_free(f.tunneled);
	identity_free(f.ca);
	identity_free(f.other_ca);
	for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
		(void)remove(paths[i]);
	assert_int_equal(chdir("/"), 0);
	return rmdir(f.directory);
}

TEST_FIXTURE(set_up, tear_down);

/* --- Tests ----------------------------------------------------------------------------------- */

TEST(system_bundle_is_parsed_once)
{
	write_bundle("system.pem");
	assert_parsed_once(f.url, NULL);
}

TEST(named_bundle_is_parsed_once)
{
	write_bundle("ca.pem");
	assert_parsed_once(f.url, "ca.pem");
	open_client("ca.pem");
	assert_parsed_once(f.url, NULL);
	(void)setenv("SSL_CERT_FILE", "ca.pem", 1);
	open_client(NULL);
	assert_parsed_once(f.url, NULL);
}

TEST(bundle_for_a_proxy_is_parsed_once)
{
	const struct http_guard guard = {.proxy = f.url};
	static const char *const routes[][2] = {{"http_proxy", "http://mcp.example/"},
	                                        {"HTTPS_PROXY", PROXIED_URL},
	                                        {"ALL_PROXY", PROXIED_URL}};

	write_bundle("system.pem");
	for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
		(void)setenv(routes[i][0], f.url, 1);
		assert_parsed_once(routes[i][1], "other.pem");
		(void)unsetenv(routes[i][0]);
		open_client(NULL);
	}
	f.guard = &guard;
	assert_parsed_once(PROXIED_URL, NULL);
}

TEST(one_url_with_different_cas_shares_no_session_or_connection)
{
	for (int keep_alive = 0; keep_alive <= 1; keep_alive++) {
		f.keep_alive = keep_alive;
		assert_trusted(f.url, "ca.pem");
		assert_untrusted(f.url, "other.pem");
		assert_untrusted(f.url, NULL);
	}
}

TEST(unchanged_contents_keep_the_connection)
{
	f.keep_alive = true;
	assert_trusted(f.url, "ca.pem");
	write_ca("ca.pem", &f.ca);
	assert_trusted(f.url, "ca.pem");
	assert_int_equal(f.connections, 1);
}

TEST(named_file_replaces_the_system_bundle)
{
	write_ca("system.pem", &f.ca);
	assert_trusted(f.url, NULL);
	assert_untrusted(f.url, "other.pem");
	open_client("other.pem");
	assert_untrusted(f.url, NULL);
	(void)setenv("SSL_CERT_FILE", "other.pem", 1);
	open_client(NULL);
	assert_untrusted(f.url, NULL);
}

TEST(ca_that_is_only_in_the_directory_is_trusted)
{
	assert_untrusted(f.url, NULL);
	write_ca(f.hashed_path, &f.ca);
	assert_trusted(f.url, NULL);
	/* A request's own file excludes the directory. */
	assert_untrusted(f.url, "system.pem");
	(void)setenv("SSL_CERT_DIR", "none", 1);
	open_client(NULL);
	assert_untrusted(f.url, NULL);
	(void)setenv("SSL_CERT_DIR", "none:certs", 1);
	open_client("other.pem");
	assert_trusted(f.url, NULL);
}

TEST(ca_removed_from_the_directory_fails_the_next_full_handshake)
{
	assert_true(SSL_CTX_set_num_tickets(f.server, 0));
	write_ca(f.hashed_path, &f.ca);
	assert_trusted(f.url, NULL);
	assert_int_equal(unlink(f.hashed_path), 0);
	assert_untrusted(f.url, NULL);
}

TEST(ca_removed_from_a_file_loses_its_sessions_and_connections)
{
	for (int keep_alive = 0; keep_alive <= 1; keep_alive++) {
		f.keep_alive = keep_alive;
		append_ca("system.pem", &f.ca);
		append_ca("other.pem", &f.ca);
		assert_trusted(f.url, NULL);
		assert_trusted(f.url, "other.pem");
		write_ca("system.pem", &f.other_ca);
		write_ca("other.pem", &f.other_ca);
		assert_untrusted(f.url, "other.pem");
		assert_untrusted(f.url, NULL);
	}
}

TEST(damaged_or_missing_file_trusts_nobody)
{
	assert_trusted(f.url, "ca.pem");
	assert_int_equal(unlink("ca.pem"), 0);
	assert_fails(f.url, "ca.pem", "ca.pem cannot be read");
	write_ca("ca.pem", &f.ca);
	assert_trusted(f.url, "ca.pem");
	assert_int_equal(truncate("ca.pem", 100), 0);
	assert_fails(f.url, "ca.pem", "ca.pem is not a PEM file");
	write_ca("ca.pem", &f.ca);
	assert_trusted(f.url, "ca.pem");
}

TEST(proxy_and_server_do_not_share_cas)
{
	(void)setenv("HTTPS_PROXY", f.url, 1);
	append_ca("other.pem", &f.ca);
	assert_untrusted(PROXIED_URL, "other.pem");
	append_ca("system.pem", &f.ca);
	assert_trusted(PROXIED_URL, "other.pem");
	/* Inside a TLS tunnel, libcurl loses the reason for a failed handshake. */
	assert_fails(PROXIED_URL, "ca.pem", "connect");
}

TEST(proxy_whose_ca_was_removed_loses_its_sessions_and_connections)
{
	(void)setenv("HTTPS_PROXY", f.url, 1);
	for (int keep_alive = 0; keep_alive <= 1; keep_alive++) {
		f.keep_alive = keep_alive;
		write_ca("system.pem", &f.ca);
		assert_trusted(PROXIED_URL, "other.pem");
		write_ca("system.pem", &f.other_ca);
		assert_untrusted(PROXIED_URL, "other.pem");
	}
}

TEST(any_certificate_of_the_chain_can_be_the_anchor)
{
	const struct identity intermediate = issue("intermediate", &f.ca, NULL, DAY_S);
	const struct identity leaf = issue("server", &intermediate, SERVER_NAMES, DAY_S);

	write_ca("system.pem", &intermediate);
	write_ca("other.pem", &leaf);
	present(f.server, leaf);
	assert_true(SSL_CTX_add1_chain_cert(f.server, intermediate.certificate));
	identity_free(intermediate);
	assert_trusted(f.url, "ca.pem");
	assert_trusted(f.url, NULL);
	assert_trusted(f.url, "other.pem");
}

TEST(invalid_certificates_are_rejected)
{
	const struct identity impostor = issue("CA", NULL, NULL, DAY_S);

	present(f.server, issue("server", &impostor, SERVER_NAMES, DAY_S));
	identity_free(impostor);
	assert_string_not_equal(get(f.url, "ca.pem"), ""); /* the text depends on the version */
	present(f.server, issue("server", &f.ca, SERVER_NAMES, -DAY_S));
	assert_fails(f.url, "ca.pem", "expired");
	present(f.server, issue("server", &f.ca, "DNS:other.example", DAY_S));
	assert_fails(f.url, "ca.pem", "subject name");
}

TEST(distrust_in_the_file_overrides_the_directory)
{
	write_ca(f.hashed_path, &f.ca);
	assert_true(X509_add1_reject_object(f.ca.certificate, OBJ_nid2obj(NID_server_auth)));
	write_ca("system.pem", &f.ca);
	assert_fails(f.url, NULL, "rejected");
}

BEFORE_ALL_TESTS()
{
	(void)signal(SIGPIPE, SIG_IGN);
	(void)X509_get_ex_new_index(0, NULL, count_certificate, NULL, NULL);
}
