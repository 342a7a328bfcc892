/* Tests for the HTTP client against a scripted server: partial responses, connection failures and
 * at-most-once requests. */
#include "http/io/client.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <uv.h>

#include "testing.h"

enum { CONNECTIONS = 2 };

/* A scripted HTTP server. The nth request on each connection gets responses[n]; a NULL entry closes
 * the connection instead. */
struct server {
	int fd;
	char url[64];
	pthread_t threads[CONNECTIONS]; /* each serves one connection at a time */
	const char *const *answers;
	atomic_uint requests; /* number of requests received */
};

struct scene {
	uv_loop_t loop;
	struct http_client *client;
	char told[4096]; /* log of client callbacks, truncated to fit */
	unsigned over;
};

#define HELLO                                                                                  \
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
	struct server *s = arg;
	int fd;

	while ((fd = accept(s->fd, NULL, NULL)) >= 0) {
		for (size_t i = 0; read_request(fd); i++) {
			s->requests++;
			if (s->answers[i] == NULL)
				break;
			assert_int_equal(send(fd, s->answers[i], strlen(s->answers[i]), 0),
			                 strlen(s->answers[i]));
		}
		close(fd);
	}
	return NULL;
}

static void begin_server(struct server *s, const char *const *answers)
{
	struct sockaddr_in address = {.sin_family = AF_INET,
	                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof address;

	memset(s, 0, sizeof *s);
	s->answers = answers;
	s->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(s->fd, (struct sockaddr *)&address, sizeof address), 0);
	assert_int_equal(listen(s->fd, 8), 0);
	assert_int_equal(getsockname(s->fd, (struct sockaddr *)&address, &len), 0);
	(void)snprintf(s->url, sizeof s->url, "http://127.0.0.1:%u/", ntohs(address.sin_port));
	for (size_t i = 0; i < CONNECTIONS; i++)
		assert_int_equal(pthread_create(&s->threads[i], NULL, serve, s), 0);
}

static void end_server(struct server *s)
{
	(void)shutdown(s->fd, SHUT_RDWR);
	for (size_t i = 0; i < CONNECTIONS; i++)
		(void)pthread_join(s->threads[i], NULL);
	close(s->fd);
}

static void tell(struct scene *s, const char *text, size_t len)
{
	const size_t used = strlen(s->told);

	/* Keep only the first bytes of a long body. */
	(void)snprintf(s->told + used, sizeof s->told - used, "%.*s", len > 64 ? 64 : (int)len,
	               text);
}

static void on_head(void *arg, uint64_t exchange, const struct http_client_head *h)
{
	char text[128];

	(void)snprintf(text, sizeof text, "%u: %u %s %s\n", (unsigned)exchange, h->code, h->type,
	               h->session);
	tell(arg, text, sizeof text);
}

static void on_body(void *arg, uint64_t exchange, const void *bytes, size_t len)
{
	(void)exchange;
	tell(arg, bytes, len);
}

static void on_over(void *arg, uint64_t exchange, const char *failure, bool sent)
{
	struct scene *s = arg;
	char text[64];

	(void)snprintf(text, sizeof text, "\n%u: %s\n", (unsigned)exchange,
	               failure == NULL ? "done"
	               : sent          ? "broke"
	                               : "never sent");
	tell(s, text, sizeof text);
	s->over++;
}

static void begin(struct scene *s, bool shares)
{
	const struct http_client_config config = {.connect_ms = 1500, .shares = shares};
	const struct http_client_ops ops = {.head = on_head, .body = on_body, .over = on_over};

	memset(s, 0, sizeof *s);
	assert_int_equal(uv_loop_init(&s->loop), 0);
	assert_int_equal(http_client_open(&s->loop, &config, &ops, &s->client), ST_OK);
}

static void end(struct scene *s)
{
	http_client_close(s->client);
	(void)uv_run(&s->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&s->loop), 0);
}

static void ask(struct scene *s, uint64_t exchange, const char *url, bool once)
{
	const struct http_client_request request = {.exchange = exchange,
	                                            .arg = s,
	                                            .method = "GET",
	                                            .url = url,
	                                            .headers = "A: b\n",
	                                            .once = once};

	assert_int_equal(http_client_ask(s->client, &request), ST_OK);
}

static void run_until_over(struct scene *s, unsigned n)
{
	while (s->over < n)
		(void)uv_run(&s->loop, UV_RUN_ONCE);
}

TEST(a_response_is_told)
{
	static const char *const answers[] = {HELLO, NULL};
	struct server server;
	struct scene s;

	begin_server(&server, answers);
	begin(&s, false);
	ask(&s, 7, server.url, false);
	run_until_over(&s, 1);
	assert_string_equal(s.told, "7: 200 text/plain s\nhi\n7: done\n");
	end(&s);
	end_server(&server);
	assert_int_equal(server.requests, 1);
}

/* A request on a reused connection may be retried if that connection turns out to be closed (RFC
 * 9110, 9.2.2). This must not happen to at-most-once requests. */
TEST(what_must_be_sent_once_is_sent_once)
{
	static const char *const answers[] = {HELLO, NULL};

	for (unsigned once = 0; once < 2; once++) {
		struct server server;
		struct scene s;

		begin_server(&server, answers);
		begin(&s, false);
		ask(&s, 1, server.url, false);
		run_until_over(&s, 1);
		s.told[0] = '\0';
		/* The server drops the second request on a connection, but responds on a new
		 * connection. */
		ask(&s, 2, server.url, once);
		run_until_over(&s, 2);
		assert_string_equal(s.told, "2: 200 text/plain s\nhi\n2: done\n");
		end(&s);
		end_server(&server);
		assert_int_equal(server.requests, once ? 2 : 3);
	}
}

/* With connection sharing, an at-most-once request reuses a connection too. If that connection
 * closes, the request fails without a retry. */
TEST(what_shares_a_connection_is_sent_once_too)
{
	static const char *const answers[] = {HELLO, NULL};

	for (unsigned once = 0; once < 2; once++) {
		struct scene s;
		struct http_client_request post = {
		    .exchange = 2,
		    .arg = &s,
		    .method = "POST",
		    .headers = "",
		    .body = {(const uint8_t *)"text", 4},
		    .once = once,
		};
		struct server server;

		begin_server(&server, answers);
		post.url = server.url;
		begin(&s, true);
		ask(&s, 1, server.url, false);
		run_until_over(&s, 1);
		s.told[0] = '\0';
		assert_int_equal(http_client_ask(s.client, &post), ST_OK);
		run_until_over(&s, 2);
		assert_string_equal(s.told,
		                    once ? "\n2: broke\n" : "2: 200 text/plain s\nhi\n2: done\n");
		end(&s);
		end_server(&server);
		assert_int_equal(server.requests, once ? 2 : 3);
	}
}

TEST(who_finishes_says_his_last_words)
{
	static const char *const answers[] = {HELLO, NULL};
	struct server server;
	struct scene s;
	struct http_client_request last = {
	    .exchange = 1, .arg = &s, .method = "DELETE", .headers = "", .time_ms = 10000};

	begin_server(&server, answers);
	last.url = server.url;
	begin(&s, false);
	assert_int_equal(http_client_ask(s.client, &last), ST_OK);
	http_client_finish(s.client);
	(void)uv_run(&s.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&s.loop), 0);
	end_server(&server);
	assert_int_equal(server.requests, 1);
	assert_string_equal(s.told, "");
}

TEST(who_hears_of_a_failure_knows_whether_anything_was_sent)
{
	static const char *const answers[] = {NULL};
	struct server server;
	struct scene s;

	begin_server(&server, answers);
	begin(&s, false);
	ask(&s, 1, server.url, true);
	run_until_over(&s, 1);
	end_server(&server);
	ask(&s, 2, server.url, true);
	run_until_over(&s, 2);
	assert_string_equal(s.told, "\n1: broke\n\n2: never sent\n");
	end(&s);
}

TEST(a_long_response_waits_while_it_is_paused)
{
	enum { LONG = 8 << 20 };
	static char text[LONG + 128];
	static const char *const answers[] = {text, NULL};
	const int head =
	    snprintf(text, sizeof text, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", LONG);
	struct server server;
	struct scene s;

	memset(text + head, 'x', LONG);
	begin_server(&server, answers);
	begin(&s, false);
	http_client_pause(s.client, NULL, true);
	ask(&s, 1, server.url, false);
	ask(&s, 2, "http://127.0.0.1:1/", false);
	run_until_over(&s, 1);
	assert_non_null(strstr(s.told, "2: never sent"));
	http_client_pause(s.client, NULL, false);
	run_until_over(&s, 2);
	assert_non_null(strstr(s.told, "1: done"));
	end(&s);
	end_server(&server);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_response_is_told),
	    cmocka_unit_test(what_must_be_sent_once_is_sent_once),
	    cmocka_unit_test(what_shares_a_connection_is_sent_once_too),
	    cmocka_unit_test(who_finishes_says_his_last_words),
	    cmocka_unit_test(who_hears_of_a_failure_knows_whether_anything_was_sent),
	    cmocka_unit_test(a_long_response_waits_while_it_is_paused),
	};

	return RUN_TESTS(tests);
}
