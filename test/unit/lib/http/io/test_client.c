/* Tests for the HTTP client against a scripted server: partial responses, connection failures and
 * at-most-once requests. */
#include "lib/http/io/client.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <uv.h>

#include "lib/http/io/fetch.h"
#include "lib/net/limits.h"

#include "testing.h"

enum { CONNECTIONS = 2 };

/* A scripted HTTP server. The nth request on each connection gets responses[n]; a NULL entry closes
 * the connection instead. */
struct scripted_server {
	int fd;
	char url[64];
	pthread_t threads[CONNECTIONS]; /* each serves one connection at a time */
	const char *const *responses;
	atomic_uint requests; /* number of requests received */
};

struct fixture {
	uv_loop_t loop;
	struct http_client *client;
	char trace[4096]; /* log of client callbacks, truncated to fit */
	unsigned completed;
	unsigned completion_us; /* how long each completion blocks the loop */
};

#define OK_RESPONSE                                                                            \
	"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nMcp-Session-Id: s\r\nContent-Length: " \
	"2\r\n\r\nhi"

/* Read a request through the end of its headers. Returns false if the peer disconnected. */
static bool read_request(int fd)
{
	char text[4096] = "";
	size_t len = 0;

	while (strstr(text, "\r\n\r\n") == NULL) {
		const ssize_t n = recv(fd, text + len, sizeof text - 1 - len, 0);

		if (n <= 0)
			return false;
		len += (size_t)n;
	}
	return true;
}

static void *serve(void *arg)
{
	struct scripted_server *s = arg;
	int fd;

	while ((fd = accept(s->fd, NULL, NULL)) >= 0) {
		for (size_t i = 0; read_request(fd); i++) {
			s->requests++;
			if (s->responses[i] == NULL)
				break;
			assert_int_equal(send(fd, s->responses[i], strlen(s->responses[i]), 0),
			                 strlen(s->responses[i]));
		}
		close(fd);
	}
	return NULL;
}

static void start_listening(struct scripted_server *s, const char *const *responses)
{
	struct sockaddr_in address = {.sin_family = AF_INET,
	                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof address;

	memset(s, 0, sizeof *s);
	s->responses = responses;
	s->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(s->fd, (struct sockaddr *)&address, sizeof address), 0);
	assert_int_equal(listen(s->fd, 8), 0);
	assert_int_equal(getsockname(s->fd, (struct sockaddr *)&address, &len), 0);
	(void)snprintf(s->url, sizeof s->url, "http://127.0.0.1:%u/", ntohs(address.sin_port));
}

static void start_server(struct scripted_server *s, const char *const *responses)
{
	start_listening(s, responses);
	for (size_t i = 0; i < CONNECTIONS; i++)
		assert_int_equal(pthread_create(&s->threads[i], NULL, serve, s), 0);
}

static void stop_server(struct scripted_server *s)
{
	(void)shutdown(s->fd, SHUT_RDWR);
	for (size_t i = 0; i < CONNECTIONS; i++)
		(void)pthread_join(s->threads[i], NULL);
	close(s->fd);
}

static void trace_append(struct fixture *s, const char *text, size_t len)
{
	const size_t used = strlen(s->trace);

	/* Keep only the first bytes of a long body. */
	(void)snprintf(s->trace + used, sizeof s->trace - used, "%.*s", len > 64 ? 64 : (int)len,
	               text);
}

static void on_headers(void *arg, uint64_t request_id, const struct http_client_head *h)
{
	char text[128];

	(void)snprintf(text, sizeof text, "%u: %u %s %s\n", (unsigned)request_id, h->code, h->type,
	               h->session);
	trace_append(arg, text, sizeof text);
}

static void on_body(void *arg, uint64_t request_id, const void *bytes, size_t len)
{
	(void)request_id;
	trace_append(arg, bytes, len);
}

static void on_complete(void *arg, uint64_t request_id, const char *failure, bool sent)
{
	struct fixture *s = arg;
	char text[64];

	(void)snprintf(text, sizeof text, "\n%u: %s\n", (unsigned)request_id,
	               failure == NULL ? "done"
	               : sent          ? "broke"
	                               : "never sent");
	trace_append(s, text, sizeof text);
	s->completed++;
	(void)usleep(s->completion_us);
}

static void fixture_open_with(struct fixture *s, bool share_connections, int64_t connect_timeout_ms)
{
	const struct http_client_config config = {.connect_timeout_ms = connect_timeout_ms,
	                                          .multiplex = share_connections};
	const struct http_client_ops ops = {
	    .on_headers = on_headers, .on_body = on_body, .on_complete = on_complete};

	memset(s, 0, sizeof *s);
	assert_int_equal(uv_loop_init(&s->loop), 0);
	assert_int_equal(http_client_open(&s->loop, &config, &ops, &s->client), ST_OK);
}

static void fixture_open(struct fixture *s, bool share_connections)
{
	fixture_open_with(s, share_connections, 1500);
}

static void fixture_close(struct fixture *s)
{
	http_client_close(s->client);
	(void)uv_run(&s->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&s->loop), 0);
}

static void send_get(struct fixture *s, uint64_t request_id, const char *url, bool once)
{
	const struct http_client_request request = {.id = request_id,
	                                            .arg = s,
	                                            .method = "GET",
	                                            .url = url,
	                                            .headers = "A: b\n",
	                                            .at_most_once = once};

	assert_int_equal(http_client_send(s->client, &request), ST_OK);
}

static void run_until_completed(struct fixture *s, unsigned n)
{
	while (s->completed < n)
		(void)uv_run(&s->loop, UV_RUN_ONCE);
}

static void run_until_readable(struct fixture *s, int fd)
{
	while (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 1) == 0) {
		(void)uv_run(&s->loop, UV_RUN_NOWAIT);
		assert_int_equal(s->completed, 0);
	}
}

TEST(costly_responses_share_the_loop)
{
	enum { SERVERS = 8 };
	static const char *const responses[] = {OK_RESPONSE, NULL};
	struct scripted_server servers[SERVERS];
	int peers[SERVERS];
	struct fixture s;

	fixture_open(&s, false);
	for (unsigned i = 0; i < SERVERS; i++) {
		start_listening(&servers[i], responses);
		send_get(&s, i, servers[i].url, false);
	}
	for (unsigned i = 0; i < SERVERS; i++) {
		run_until_readable(&s, servers[i].fd);
		peers[i] = accept(servers[i].fd, NULL, NULL);
		run_until_readable(&s, peers[i]);
		assert_true(read_request(peers[i]));
	}
	for (unsigned i = 0; i < SERVERS; i++) {
		assert_true(send(peers[i], OK_RESPONSE, strlen(OK_RESPONSE), 0) > 0);
		close(peers[i]);
		close(servers[i].fd);
	}
	s.completion_us = 10000;
	(void)uv_run(&s.loop, UV_RUN_NOWAIT);
	assert_in_range(s.completed, 0, SERVERS - 1);
	run_until_completed(&s, SERVERS);
	fixture_close(&s);
}

TEST(response_is_delivered_to_callbacks)
{
	static const char *const responses[] = {OK_RESPONSE, NULL};
	struct scripted_server server;
	struct fixture s;

	start_server(&server, responses);
	fixture_open(&s, false);
	send_get(&s, 7, server.url, false);
	run_until_completed(&s, 1);
	assert_string_equal(s.trace, "7: 200 text/plain s\nhi\n7: done\n");
	fixture_close(&s);
	stop_server(&server);
	assert_int_equal(server.requests, 1);
}

/* Otherwise a pooled connection from an address that the host has lost would stay in use. */
TEST(pooled_connection_has_a_retransmission_limit)
{
	static const char *const responses[] = {OK_RESPONSE, NULL};
	struct scripted_server server;
	unsigned n_limited = 0;
	struct fixture s;

	start_server(&server, responses);
	fixture_open(&s, true);
	send_get(&s, 1, server.url, false);
	run_until_completed(&s, 1);
	for (int fd = 0; fd < 256; fd++) {
		int timeout_ms = 0;
		socklen_t len = sizeof timeout_ms;

		(void)getsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, &len);
		n_limited += timeout_ms == NET_CLIENT_USER_TIMEOUT_MS;
	}
	fixture_close(&s);
	stop_server(&server);
	assert_int_equal(n_limited, 1);
}

/* A request on a reused connection may be retried if that connection turns out to be closed (RFC
 * 9110, 9.2.2). This must not happen to at-most-once requests. */
TEST(at_most_once_request_uses_a_new_connection)
{
	static const char *const responses[] = {OK_RESPONSE, NULL};

	for (unsigned once = 0; once < 2; once++) {
		struct scripted_server server;
		struct fixture s;

		start_server(&server, responses);
		fixture_open(&s, false);
		send_get(&s, 1, server.url, false);
		run_until_completed(&s, 1);
		s.trace[0] = '\0';
		/* The server drops the second request on a connection, but responds on a new
		 * connection. */
		send_get(&s, 2, server.url, once);
		run_until_completed(&s, 2);
		assert_string_equal(s.trace, "2: 200 text/plain s\nhi\n2: done\n");
		fixture_close(&s);
		stop_server(&server);
		assert_int_equal(server.requests, once ? 2 : 3);
	}
}

/* With connection sharing, an at-most-once request reuses a connection too. If that connection
 * closes, the request fails without a retry. */
TEST(at_most_once_request_on_shared_connection_is_not_retried)
{
	static const char *const responses[] = {OK_RESPONSE, NULL};

	for (unsigned once = 0; once < 2; once++) {
		struct fixture s;
		struct http_client_request post = {
		    .id = 2,
		    .arg = &s,
		    .method = "POST",
		    .headers = "",
		    .body = {(const uint8_t *)"text", 4},
		    .at_most_once = once,
		};
		struct scripted_server server;

		start_server(&server, responses);
		post.url = server.url;
		fixture_open(&s, true);
		send_get(&s, 1, server.url, false);
		run_until_completed(&s, 1);
		s.trace[0] = '\0';
		assert_int_equal(http_client_send(s.client, &post), ST_OK);
		run_until_completed(&s, 2);
		assert_string_equal(s.trace,
		                    once ? "\n2: broke\n" : "2: 200 text/plain s\nhi\n2: done\n");
		fixture_close(&s);
		stop_server(&server);
		assert_int_equal(server.requests, once ? 2 : 3);
	}
}

static void stop_loop(struct http_fetch *fetch)
{
	(void)fetch;
	uv_stop(uv_default_loop());
}

static void fetch_and_wait(struct http_fetch *fetch, const struct http_client_request *request)
{
	struct http_pool *pool;

	assert_int_equal(http_pool_open(uv_default_loop(), &pool), ST_OK);
	assert_int_equal(http_fetch_start(fetch, pool, request, 1, stop_loop), ST_OK);
	(void)uv_run(uv_default_loop(), UV_RUN_DEFAULT);
	http_pool_close(pool);
	(void)uv_run(uv_default_loop(), UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(uv_default_loop()), 0);
}

TEST(fetch_keeps_every_challenge_or_names_the_limit)
{
	for (int len = 4000; len <= 9000; len += 5000) {
		AUTO_BUF response = buf_with_limit(SIZE_MAX);
		const char *responses[] = {NULL, NULL};
		struct http_client_request request = {.method = "GET", .headers = ""};
		struct http_fetch fetch = {.code = 0};
		struct scripted_server server;

		buf_printf(&response,
		           "HTTP/1.1 401 No\r\nWWW-Authenticate: Basic\r\nRetry-After: 7\r\n"
		           "WWW-Authenticate: Bearer scope=%0*d\r\nContent-Length: 0\r\n\r\n",
		           len, 1);
		responses[0] = buf_text(&response);
		start_server(&server, responses);
		request.url = server.url;
		fetch_and_wait(&fetch, &request);
		assert_int_equal(fetch.retry_after_ms, 7000);
		assert_int_equal(strlen(fetch.challenge),
		                 len == 4000 ? strlen("Basic, Bearer scope=") + 4000 : 0);
		assert_string_equal(
		    fetch.failure,
		    len == 4000 ? ""
		                : "the WWW-Authenticate header has 9020 bytes; the limit is 8191");
		http_fetch_close(&fetch);
		stop_server(&server);
	}
}

TEST(request_does_not_wait_for_an_unanswered_one)
{
	enum { POLLS_MAX = 20000, POLL_US = 1000 };
	static const char *const responses[] = {"", NULL};
	struct scripted_server server;
	struct fixture s;

	start_server(&server, responses);
	fixture_open(&s, true);
	send_get(&s, 1, server.url, false);
	send_get(&s, 2, server.url, false);
	for (unsigned i = 0; i < POLLS_MAX && server.requests < 2; i++) {
		(void)uv_run(&s.loop, UV_RUN_NOWAIT);
		(void)usleep(POLL_US);
	}
	fixture_close(&s);
	stop_server(&server);
	assert_int_equal(server.requests, 2);
}

/* The server closes a connection instead of responding to its second request. */
TEST(streams_of_a_busy_client_have_connections_of_their_own)
{
	enum { WAITING = 70 };
	static const char *const responses[] = {OK_RESPONSE, NULL};
	struct scripted_server silent;
	struct scripted_server server;
	struct fixture s;

	start_listening(&silent, NULL);
	start_server(&server, responses);
	fixture_open_with(&s, true, 600000);
	send_get(&s, 1, server.url, false);
	run_until_completed(&s, 1);
	for (uint64_t i = 0; i < WAITING; i++)
		send_get(&s, 100 + i, silent.url, false);
	send_get(&s, 2, server.url, false);
	run_until_completed(&s, 2);
	assert_non_null(strstr(s.trace, "hi\n2: done\n"));
	fixture_close(&s);
	stop_server(&server);
	close(silent.fd);
	assert_int_equal(server.requests, 2);
}

TEST(graceful_close_sends_pending_request_without_callbacks)
{
	static const char *const responses[] = {OK_RESPONSE, NULL};
	struct scripted_server server;
	struct fixture s;
	struct http_client_request last = {
	    .id = 1, .arg = &s, .method = "DELETE", .headers = "", .timeout_ms = 10000};

	start_server(&server, responses);
	last.url = server.url;
	fixture_open(&s, false);
	assert_int_equal(http_client_send(s.client, &last), ST_OK);
	http_client_close_gracefully(s.client);
	(void)uv_run(&s.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&s.loop), 0);
	stop_server(&server);
	assert_int_equal(server.requests, 1);
	assert_string_equal(s.trace, "");
}

TEST(failure_reports_whether_the_request_was_sent)
{
	static const char *const responses[] = {NULL};
	struct scripted_server server;
	struct fixture s;

	start_server(&server, responses);
	fixture_open(&s, false);
	send_get(&s, 1, server.url, true);
	run_until_completed(&s, 1);
	stop_server(&server);
	send_get(&s, 2, server.url, true);
	run_until_completed(&s, 2);
	assert_string_equal(s.trace, "\n1: broke\n\n2: never sent\n");
	fixture_close(&s);
}

TEST(large_response_waits_while_paused)
{
	enum { LONG = 8 << 20 };
	static char text[LONG + 128];
	static const char *const responses[] = {text, NULL};
	const int head =
	    snprintf(text, sizeof text, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", LONG);
	struct scripted_server server;
	struct fixture s;

	memset(text + head, 'x', LONG);
	start_server(&server, responses);
	fixture_open(&s, false);
	http_client_pause(s.client, NULL, true);
	send_get(&s, 1, server.url, false);
	send_get(&s, 2, "http://127.0.0.1:1/", false);
	run_until_completed(&s, 1);
	assert_non_null(strstr(s.trace, "2: never sent"));
	http_client_pause(s.client, NULL, false);
	run_until_completed(&s, 2);
	assert_non_null(strstr(s.trace, "1: done"));
	fixture_close(&s);
	stop_server(&server);
}

TEST(host_name_starting_with_127_uses_the_proxy)
{
	static const char *const responses[] = {OK_RESPONSE, NULL};
	struct scripted_server proxy;
	struct fixture s;

	start_server(&proxy, responses);
	assert_int_equal(setenv("http_proxy", proxy.url, 1), 0);
	assert_int_equal(setenv("no_proxy", "other.invalid", 1), 0);
	fixture_open(&s, false);
	send_get(&s, 1, "http://127.example.invalid/", false);
	run_until_completed(&s, 1);
	fixture_close(&s);
	stop_server(&proxy);
	assert_int_equal(unsetenv("http_proxy"), 0);
	assert_int_equal(unsetenv("no_proxy"), 0);
	assert_int_equal(proxy.requests, 1);
}

TEST(invalid_url_is_not_requested)
{
	static const char *const responses[] = {OK_RESPONSE, NULL};
	struct scripted_server server;
	struct fixture s;
	char url[128];

	start_server(&server, responses);
	(void)snprintf(url, sizeof url, "%s%%2e/mcp", server.url);
	fixture_open(&s, false);
	send_get(&s, 1, url, false);
	run_until_completed(&s, 1);
	fixture_close(&s);
	stop_server(&server);
	assert_int_equal(server.requests, 0);
	assert_string_equal(s.trace, "\n1: never sent\n");
}

/* --- Replicas behind one name ---------------------------------------------------------------- */

#define REPLICATED_HOST "replicas.test"
#define HEALTHY_ADDRESS "127.0.0.1"
#define FAULTY_ADDRESS  "127.0.77.2" /* no other test occupies its ports */

static const char *_Atomic published[2]; /* the addresses of REPLICATED_HOST, or NULL */
static atomic_uint lookups;

/* Replaces the C library's function for libcurl. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
__attribute__((visibility("default"))) int getaddrinfo(const char *name, const char *service,
                                                       const struct addrinfo *hints,
                                                       struct addrinfo **ret)
{
	int (*resolve)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
	void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
	int error;

	memcpy((void *)&resolve, (const void *)&symbol, sizeof resolve);
	if (strcmp(name, REPLICATED_HOST) != 0)
		return resolve(name, service, hints, ret);
	lookups++;
	error = resolve(published[0], service, hints, ret);
	if (error == 0 && published[1] != NULL)
		error = resolve(published[1], service, hints, &(*ret)->ai_next);
	return error;
}

struct replicas {
	struct fixture fixture;
	struct scripted_server healthy;
	int faulty; /* a listening socket with the same port, which the test serves itself */
	char url[64];
};

static void replicas_open(struct replicas *r)
{
	static const char *const responses[] = {OK_RESPONSE, NULL};
	struct sockaddr_in address = {0};
	socklen_t len = sizeof address;

	assert_int_equal(setenv("no_proxy", REPLICATED_HOST, 1), 0);
	fixture_open_with(&r->fixture, false, 4000);
	start_server(&r->healthy, responses);
	assert_int_equal(getsockname(r->healthy.fd, (struct sockaddr *)&address, &len), 0);
	address.sin_addr.s_addr = inet_addr(FAULTY_ADDRESS);
	r->faulty = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(setsockopt(r->faulty, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)),
	                 0);
	assert_int_equal(bind(r->faulty, (struct sockaddr *)&address, len), 0);
	assert_int_equal(listen(r->faulty, 8), 0);
	(void)snprintf(r->url, sizeof r->url, "http://" REPLICATED_HOST ":%u/",
	               ntohs(address.sin_port));
	published[0] = FAULTY_ADDRESS;
	published[1] = NULL;
	lookups = 0;
}

static void replicas_close(struct replicas *r)
{
	fixture_close(&r->fixture);
	stop_server(&r->healthy);
	close(r->faulty);
	assert_int_equal(unsetenv("no_proxy"), 0);
}

/* Require a TTL that no packet has. A socket filter would need privileges on recent kernels. */
static void drop_packets(int fd)
{
	const int ttl = 255;

	assert_int_equal(setsockopt(fd, IPPROTO_IP, IP_MINTTL, &ttl, sizeof ttl), 0);
}

/* Send a request on a new connection, and return the faulty replica's end once it has arrived. */
static int reach_faulty_replica(struct replicas *r)
{
	int fd;

	r->fixture.completed = 0;
	send_get(&r->fixture, 1, r->url, true);
	run_until_readable(&r->fixture, r->faulty);
	fd = accept(r->faulty, NULL, NULL);
	run_until_readable(&r->fixture, fd);
	assert_true(read_request(fd));
	return fd;
}

static void assert_reaches_healthy_replica(struct replicas *r, bool once)
{
	send_get(&r->fixture, 2, r->url, once);
	run_until_completed(&r->fixture, r->fixture.completed + 1);
	assert_non_null(strstr(r->fixture.trace, "2: done"));
	assert_int_equal(r->healthy.requests, 1);
}

TEST(silent_address_is_skipped)
{
	struct replicas r;

	replicas_open(&r);
	published[1] = HEALTHY_ADDRESS;
	drop_packets(r.faulty);
	assert_reaches_healthy_replica(&r, true);
	replicas_close(&r);
}

TEST(name_is_looked_up_again_only_after_a_failed_connection)
{
	struct replicas r;

	replicas_open(&r);
	for (int i = 0; i < 2; i++) {
		close(reach_faulty_replica(&r));
		published[0] = HEALTHY_ADDRESS;
		run_until_completed(&r.fixture, 1);
	}
	assert_string_equal(r.fixture.trace, "\n1: broke\n\n1: broke\n");
	assert_int_equal(lookups, 1);
	assert_int_equal(shutdown(r.faulty, SHUT_RDWR), 0);
	assert_reaches_healthy_replica(&r, true);
	assert_int_equal(lookups, 2);
	replicas_close(&r);
}

TEST(repeatable_request_leaves_a_silent_connection)
{
	struct replicas r;
	int fd;

	replicas_open(&r);
	fd = reach_faulty_replica(&r);
	assert_int_equal(send(fd, OK_RESPONSE, strlen(OK_RESPONSE), 0), strlen(OK_RESPONSE));
	run_until_completed(&r.fixture, 1);
	drop_packets(fd);
	assert_int_equal(shutdown(r.faulty, SHUT_RDWR), 0);
	published[0] = HEALTHY_ADDRESS;
	assert_reaches_healthy_replica(&r, false);
	close(fd);
	replicas_close(&r);
}
