/* Tests for the load balancer with backends that exit, reject requests or hang. Everything runs on
 * one event loop, and the tests wait for responses instead of relying on timing. */
#include "http_fixture.h"

#include "lib/http/io/proxy.h"

enum {
	BACKENDS = 2,
	STREAM_BYTES = 128 << 20, /* exceeds the kernel's buffering of about 40 MB */
};

/* How a test backend handles a request. */
enum backend_mode { MODE_RESPOND, MODE_REJECT, MODE_FENCED, MODE_HANG, MODE_STREAM };

struct test_backend {
	struct http_server *http; /* NULL after backend_kill() */
	enum backend_mode mode;
	bool unready;
	unsigned requests;   /* requests received, excluding health checks */
	uint64_t connection; /* connection ID of the last request */
	char mark[16];       /* its Erlmcp-Attempt */
	size_t written;
	bool closed;
};

struct proxy_fixture {
	uv_loop_t loop;
	struct http_proxy *balancer;
	struct sockaddr_in address;
	struct test_backend backends[BACKENDS];
	unsigned serving;
};

static int64_t clock_us(void *arg)
{
	(void)arg;
	return (int64_t)(uv_hrtime() / 1000);
}

static void backend_on_headers(void *arg, uint64_t connection, const struct http_head *head,
                               struct http_request_limits *ret)
{
	(void)arg;
	(void)connection;
	(void)head;
	*ret = (struct http_request_limits){.body_max = 100, .long_running = true};
}

static void respond_to_health_check(const struct test_backend *s, uint64_t connection)
{
	const char *text = s->unready ? "not ready: no_majority\n" : "ready: ok\n";
	const struct http_response a = {.code = s->unready ? 503 : 200,
	                                .content_type = "text/plain",
	                                .body = text,
	                                .len = strlen(text)};

	http_server_respond(s->http, connection, &a);
}

/* Write to the response stream until its buffer is full, and end it after STREAM_BYTES. */
static void fill_stream(void *arg, uint64_t connection)
{
	static const char bytes[16384];
	struct test_backend *s = arg;

	while (s->written < STREAM_BYTES) {
		s->written += sizeof bytes;
		if (!http_server_write(s->http, connection, bytes, sizeof bytes))
			return;
	}
	http_server_end_stream(s->http, connection);
}

static void backend_on_request(void *arg, uint64_t connection, const struct http_request *request)
{
	const struct http_response ok = {
	    .code = 200, .content_type = "text/plain", .body = "yes\n", .len = 4};
	const struct http_response unavailable = {
	    .code = 503, .content_type = "text/plain", .body = "no\n", .len = 3};
	const struct http_response stream = {.code = 200, .body = ": hi\n", .len = 5};
	const struct http_field not_dispatched[] = {{"Erlmcp-Dispatched", "no"}, {NULL, NULL}};
	const struct http_response fenced = {.code = 503, .headers = not_dispatched};
	const struct http_text *mark = http_header(&request->head, "Erlmcp-Attempt");
	struct test_backend *s = arg;

	if (http_text_equals(&request->head.path, "/readyz")) {
		respond_to_health_check(s, connection);
		return;
	}
	s->requests++;
	s->connection = connection;
	(void)snprintf(s->mark, sizeof s->mark, "%.*s", (int)mark->len, mark->at);
	if (s->mode == MODE_FENCED)
		http_server_respond(s->http, connection, &fenced);
	if (s->mode == MODE_RESPOND || s->mode == MODE_REJECT)
		http_server_respond(s->http, connection,
		                    s->mode == MODE_RESPOND ? &ok : &unavailable);
	if (s->mode == MODE_STREAM) {
		http_server_begin_stream(s->http, connection, &stream);
		fill_stream(s, connection);
	}
}

static void backend_on_closed(void *arg)
{
	((struct test_backend *)arg)->closed = true;
}

static void backend_kill(struct proxy_fixture *w, struct test_backend *s)
{
	http_server_close(s->http, backend_on_closed, s);
	while (!s->closed)
		uv_run(&w->loop, UV_RUN_ONCE);
	http_server_free(s->http);
	s->http = NULL;
}

static void on_health_change(void *arg, unsigned server, bool serves)
{
	struct proxy_fixture *w = arg;

	(void)server;
	w->serving += serves ? 1U : -1U;
}

static void proxy_fixture_open_with(struct proxy_fixture *w, unsigned retry_timeout_ms)
{
	const struct http_proxy_ops ops = {.arg = w, .on_health_change = on_health_change};
	struct http_proxy_config config = {.interface = "127.0.0.1",
	                                   .unavailable_text = "fallback",
	                                   .retry_timeout_ms = retry_timeout_ms,
	                                   .n_backends = BACKENDS};

	memset(w, 0, sizeof *w);
	assert_int_equal(uv_loop_init(&w->loop), 0);
	for (unsigned i = 0; i < BACKENDS; i++) {
		struct test_backend *s = &w->backends[i];
		const struct http_server_ops serve = {.arg = s,
		                                      .on_headers = backend_on_headers,
		                                      .on_request = backend_on_request,
		                                      .on_drain = fill_stream,
		                                      .now_us = clock_us};
		struct http_server_config http = {.interface = "127.0.0.1",
		                                  .max_connections = PROTECTED_SLOTS};

		find_free_port(&config.backends[i].v4);
		http.port = address_port(&config.backends[i]);
		assert_int_equal(http_server_open(&w->loop, &http, &serve, &s->http), ST_OK);
	}
	find_free_port(&w->address);
	config.port = ntohs(w->address.sin_port);
	assert_int_equal(http_proxy_open(&w->loop, &config, &ops, &w->balancer), ST_OK);
	while (w->serving < BACKENDS)
		uv_run(&w->loop, UV_RUN_ONCE);
}

static void proxy_fixture_open(struct proxy_fixture *w)
{
	proxy_fixture_open_with(w, HTTP_PROXY_RETRY_TIMEOUT_MS);
}

static void proxy_fixture_close(struct proxy_fixture *w)
{
	http_proxy_close(w->balancer);
	for (unsigned i = 0; i < BACKENDS; i++) {
		if (w->backends[i].http != NULL)
			backend_kill(w, &w->backends[i]);
	}
	assert_int_equal(uv_run(&w->loop, UV_RUN_DEFAULT), 0);
	http_proxy_free(w->balancer);
	assert_int_equal(uv_loop_close(&w->loop), 0);
}

static int send_text(const struct proxy_fixture *w, const char *text)
{
	const int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_int_equal(connect(fd, (const struct sockaddr *)&w->address, sizeof w->address), 0);
	assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
	return fd;
}

static int send_request(const struct proxy_fixture *w)
{
	return send_text(w, get_request);
}

/* Read fd until EOF and close it. Stores the first cap - 1 bytes in text, NUL-terminated, and
 * returns the total number of bytes read. */
static size_t read_until_eof(struct proxy_fixture *w, int fd, char *text, size_t cap)
{
	static char bytes[65536];
	size_t len = 0;
	ssize_t n;

	memset(text, 0, cap);
	while ((n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT)) != 0) {
		if (n > 0 && len < cap - 1)
			memcpy(text + len, bytes,
			       (size_t)n < cap - 1 - len ? (size_t)n : cap - 1 - len);
		if (n > 0)
			len += (size_t)n;
		else
			uv_run(&w->loop, UV_RUN_ONCE);
	}
	close(fd);
	return len;
}

/* Run the loop until a backend has received a request, and return that backend. The next request
 * would go to the other one. */
static struct test_backend *await_request(struct proxy_fixture *w)
{
	while (w->backends[0].requests + w->backends[1].requests == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
	return &w->backends[w->backends[0].requests > 0 ? 0 : 1];
}

static void assert_ok_response(struct proxy_fixture *w, int fd)
{
	char text[512];

	(void)read_until_eof(w, fd, text, sizeof text);
	assert_non_null(strstr(text, "HTTP/1.1 200 OK\r\n"));
	assert_non_null(strstr(text, "Connection: close\r\n"));
	assert_non_null(strstr(text, "\r\n\r\nyes\n"));
}

static void set_backend_mode(struct proxy_fixture *w, enum backend_mode mode)
{
	for (unsigned i = 0; i < BACKENDS; i++)
		w->backends[i].mode = mode;
}

TEST(request_fails_over_when_its_backend_dies)
{
	struct test_backend *s;
	struct proxy_fixture w;
	int fd;

	proxy_fixture_open(&w);
	set_backend_mode(&w, MODE_HANG);
	fd = send_request(&w);
	s = await_request(&w);
	set_backend_mode(&w, MODE_RESPOND);
	backend_kill(&w, s);
	assert_ok_response(&w, fd);
	assert_int_equal(w.backends[0].requests + w.backends[1].requests, 2);
	assert_string_equal(w.backends[1].mark, "first");
	assert_string_equal(w.backends[0].mark, "again");
	proxy_fixture_close(&w);
}

TEST(request_fails_over_when_its_backend_becomes_unready)
{
	struct test_backend *s;
	struct proxy_fixture w;
	int fd;

	proxy_fixture_open(&w);
	set_backend_mode(&w, MODE_HANG);
	fd = send_request(&w);
	s = await_request(&w);
	set_backend_mode(&w, MODE_RESPOND);
	s->unready = true;
	assert_ok_response(&w, fd);
	assert_int_equal(w.serving, BACKENDS - 1);
	proxy_fixture_close(&w);
}

TEST(rejected_request_is_retried_until_a_backend_accepts)
{
	struct proxy_fixture w;
	int fd;

	proxy_fixture_open(&w);
	set_backend_mode(&w, MODE_REJECT);
	fd = send_request(&w);
	while (w.backends[0].requests < 2 || w.backends[1].requests < 2)
		uv_run(&w.loop, UV_RUN_ONCE);
	set_backend_mode(&w, MODE_RESPOND);
	assert_ok_response(&w, fd);
	proxy_fixture_close(&w);
}

TEST(marks_respect_what_the_client_says)
{
	static const struct {
		const char *headers;
		const char *mark;
	} cases[] = {
	    {"", "first"},
	    {"Idempotency-Key: k\r\n", "unknown"},
	    {"Idempotency-Key: k\r\nerlmcp-attempt: first\r\n", "first"},
	    {"Erlmcp-Attempt: direct\r\n", "first"},
	    {"Erlmcp-Attempt: direct\r\nX-Forwarded-For: ::1\r\n", "unknown"},
	    {"Erlmcp-Attempt: unknown\r\n", "unknown"},
	    {"Erlmcp-Attempt: x\r\n", "again"},
	    {"Erlmcp-Attempt: again\r\nErlmcp-Attempt: first\r\n", "again"},
	};
	struct proxy_fixture w;
	char text[256];

	proxy_fixture_open(&w);
	w.backends[1].mode = MODE_REJECT; /* each request starts there */
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)snprintf(text, sizeof text, "GET / HTTP/1.1\r\nHost: a\r\n%s\r\n",
		               cases[i].headers);
		assert_ok_response(&w, send_text(&w, text));
		assert_string_equal(w.backends[1].mark, cases[i].mark);
		assert_string_equal(w.backends[0].mark, "again");
	}
	proxy_fixture_close(&w);
}

TEST(fenced_or_dead_backend_is_not_an_attempt)
{
	struct proxy_fixture w;

	proxy_fixture_open(&w);
	w.backends[1].mode = MODE_FENCED;
	assert_ok_response(&w, send_request(&w));
	assert_int_equal(w.backends[1].requests, 1);
	assert_string_equal(w.backends[0].mark, "first");
	backend_kill(&w, &w.backends[1]);
	assert_ok_response(&w, send_request(&w));
	assert_string_equal(w.backends[0].mark, "first");
	proxy_fixture_close(&w);
}

TEST(last_rejection_is_passed_on_unless_a_later_attempt_was_lost)
{
	struct proxy_fixture w;
	char text[512];
	int fd;

	proxy_fixture_open_with(&w, 0);
	w.backends[1].mode = MODE_REJECT;
	w.backends[0].mode = MODE_HANG;
	fd = send_text(&w, "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
	while (w.backends[0].requests == 0)
		uv_run(&w.loop, UV_RUN_ONCE);
	backend_kill(&w, &w.backends[0]);
	(void)read_until_eof(&w, fd, text, sizeof text);
	assert_non_null(strstr(text, "\r\n\r\nfallback"));
	(void)read_until_eof(&w, send_request(&w), text, sizeof text);
	assert_non_null(strstr(text, "HTTP/1.1 503"));
	assert_non_null(strstr(text, "\r\n\r\nno\n"));
	proxy_fixture_close(&w);
}

TEST(slow_client_applies_backpressure_to_the_backend)
{
	const struct test_backend *s;
	struct proxy_fixture w;
	size_t written;
	char text[16];
	int fd;

	proxy_fixture_open(&w);
	set_backend_mode(&w, MODE_STREAM);
	fd = send_request(&w);
	s = await_request(&w);
	/* Run until backpressure stops the stream and only health checks remain active. */
	do {
		written = s->written;
		for (unsigned i = 0; i < 20; i++)
			uv_run(&w.loop, UV_RUN_ONCE);
	} while (s->written > written);
	assert_true(s->written < STREAM_BYTES);
	assert_true(read_until_eof(&w, fd, text, sizeof text) > STREAM_BYTES);
	proxy_fixture_close(&w);
}

TEST(request_of_disconnected_client_is_not_retried)
{
	struct proxy_fixture w;
	int fd;

	proxy_fixture_open(&w);
	set_backend_mode(&w, MODE_HANG);
	fd = send_request(&w);
	(void)await_request(&w);
	close(fd);
	set_backend_mode(&w, MODE_RESPOND);
	assert_ok_response(&w, send_request(&w));
	assert_int_equal(w.backends[0].requests, 1);
	assert_int_equal(w.backends[1].requests, 1);
	proxy_fixture_close(&w);
}
