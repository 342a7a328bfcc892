/* Tests for the load balancer with backends that exit, reject requests or hang. Everything runs on
 * one event loop, and the tests wait for responses instead of relying on timing. */
#include "http_fixture.h"

#include "http/io/proxy.h"

enum {
	SERVERS = 2,
	MUCH = 128 << 20, /* exceeds the kernel's buffering of about 40 MB */
};

/* How a test backend handles a request. */
enum conduct { ANSWERS, REFUSES, KEEPS, STREAMS };

struct server {
	struct http_server *http; /* NULL after backend_kill() */
	enum conduct conduct;
	bool unready;
	unsigned asked;      /* requests received, excluding health checks */
	uint64_t connection; /* connection ID of the last request */
	size_t written;
	bool closed;
};

struct world {
	uv_loop_t loop;
	struct balancer *balancer;
	struct sockaddr_in address;
	struct server servers[SERVERS];
	unsigned serving;
};

static int64_t clock_us(void *arg)
{
	(void)arg;
	return (int64_t)(uv_hrtime() / 1000);
}

static void server_head(void *arg, uint64_t connection, const struct http_head *head,
                        struct http_terms *ret)
{
	(void)arg;
	(void)connection;
	(void)head;
	*ret = (struct http_terms){.body_max = 100, .is_long = true};
}

static void check(const struct server *s, uint64_t connection)
{
	const char *text = s->unready ? "not ready: no_majority\n" : "ready: ok\n";
	const struct http_answer a = {
	    s->unready ? 503 : 200, "text/plain", NULL, text, strlen(text), 0, false};

	http_server_answer(s->http, connection, &a);
}

/* Write to the response stream until its buffer is full, and end it after STREAM_BYTES. */
static void write_much(void *arg, uint64_t connection)
{
	static const char bytes[16384];
	struct server *s = arg;

	while (s->written < MUCH) {
		s->written += sizeof bytes;
		if (!http_server_write(s->http, connection, bytes, sizeof bytes))
			return;
	}
	http_server_end(s->http, connection);
}

static void server_request(void *arg, uint64_t connection, const struct http_request *request)
{
	const struct http_answer yes = {200, "text/plain", NULL, "yes\n", 4, 0, false};
	const struct http_answer no = {503, "text/plain", NULL, "no\n", 3, 0, false};
	const struct http_answer stream = {200, NULL, NULL, ": hi\n", 5, 0, false};
	struct server *s = arg;

	if (http_text_is(&request->head.path, "/readyz")) {
		check(s, connection);
		return;
	}
	s->asked++;
	s->connection = connection;
	if (s->conduct == ANSWERS || s->conduct == REFUSES)
		http_server_answer(s->http, connection, s->conduct == ANSWERS ? &yes : &no);
	if (s->conduct == STREAMS) {
		http_server_begin(s->http, connection, &stream);
		write_much(s, connection);
	}
}

static void on_server_closed(void *arg)
{
	((struct server *)arg)->closed = true;
}

static void server_die(struct world *w, struct server *s)
{
	http_server_close(s->http, on_server_closed, s);
	while (!s->closed)
		uv_run(&w->loop, UV_RUN_ONCE);
	http_server_free(s->http);
	s->http = NULL;
}

static void on_changed(void *arg, unsigned server, bool serves)
{
	struct world *w = arg;

	(void)server;
	w->serving += serves ? 1U : -1U;
}

static void world_open(struct world *w)
{
	const struct balancer_ops ops = {.arg = w, .changed = on_changed};
	struct balancer_config config = {.interface = "127.0.0.1", .n_servers = SERVERS};

	memset(w, 0, sizeof *w);
	assert_int_equal(uv_loop_init(&w->loop), 0);
	for (unsigned i = 0; i < SERVERS; i++) {
		struct server *s = &w->servers[i];
		const struct http_server_ops serve = {.arg = s,
		                                      .head = server_head,
		                                      .request = server_request,
		                                      .drained = write_much,
		                                      .now_us = clock_us};
		struct http_server_config http = {.interface = "127.0.0.1", .connections = KEPT};

		find_port(&config.servers[i].four);
		http.port = address_port(&config.servers[i]);
		assert_int_equal(http_server_open(&w->loop, &http, &serve, &s->http), ST_OK);
	}
	find_port(&w->address);
	config.port = ntohs(w->address.sin_port);
	assert_int_equal(balancer_open(&w->loop, &config, &ops, &w->balancer), ST_OK);
	while (w->serving < SERVERS)
		uv_run(&w->loop, UV_RUN_ONCE);
}

static void world_close(struct world *w)
{
	balancer_close(w->balancer);
	for (unsigned i = 0; i < SERVERS; i++) {
		if (w->servers[i].http != NULL)
			server_die(w, &w->servers[i]);
	}
	assert_int_equal(uv_run(&w->loop, UV_RUN_DEFAULT), 0);
	balancer_free(w->balancer);
	assert_int_equal(uv_loop_close(&w->loop), 0);
}

static int ask(const struct world *w)
{
	const int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_int_equal(connect(fd, (const struct sockaddr *)&w->address, sizeof w->address), 0);
	assert_int_equal(send(fd, get, sizeof get - 1, MSG_NOSIGNAL), sizeof get - 1);
	return fd;
}

/* Read fd until EOF and close it. Stores the first cap - 1 bytes in text, NUL-terminated, and
 * returns the total number of bytes read. */
static size_t hear(struct world *w, int fd, char *text, size_t cap)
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
static struct server *asked(struct world *w)
{
	while (w->servers[0].asked + w->servers[1].asked == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
	return &w->servers[w->servers[0].asked > 0 ? 0 : 1];
}

static void assert_answered(struct world *w, int fd)
{
	char text[512];

	(void)hear(w, fd, text, sizeof text);
	assert_non_null(strstr(text, "HTTP/1.1 200 OK\r\n"));
	assert_non_null(strstr(text, "Connection: close\r\n"));
	assert_non_null(strstr(text, "\r\n\r\nyes\n"));
}

static void conduct(struct world *w, enum conduct conduct)
{
	for (unsigned i = 0; i < SERVERS; i++)
		w->servers[i].conduct = conduct;
}

TEST(a_request_whose_server_dies_is_answered_by_another)
{
	struct server *s;
	struct world w;
	int fd;

	world_open(&w);
	conduct(&w, KEEPS);
	fd = ask(&w);
	s = asked(&w);
	conduct(&w, ANSWERS);
	server_die(&w, s);
	assert_answered(&w, fd);
	assert_int_equal(w.servers[0].asked + w.servers[1].asked, 2);
	world_close(&w);
}

TEST(who_fails_its_check_loses_its_requests)
{
	struct server *s;
	struct world w;
	int fd;

	world_open(&w);
	conduct(&w, KEEPS);
	fd = ask(&w);
	s = asked(&w);
	conduct(&w, ANSWERS);
	s->unready = true;
	assert_answered(&w, fd);
	assert_int_equal(w.serving, SERVERS - 1);
	world_close(&w);
}

TEST(a_request_that_all_refuse_waits_until_one_does_not)
{
	struct world w;
	int fd;

	world_open(&w);
	conduct(&w, REFUSES);
	fd = ask(&w);
	while (w.servers[0].asked < 2 || w.servers[1].asked < 2)
		uv_run(&w.loop, UV_RUN_ONCE);
	conduct(&w, ANSWERS);
	assert_answered(&w, fd);
	world_close(&w);
}

TEST(an_answer_comes_no_faster_than_its_client_takes_it)
{
	const struct server *s;
	struct world w;
	size_t written;
	char text[16];
	int fd;

	world_open(&w);
	conduct(&w, STREAMS);
	fd = ask(&w);
	s = asked(&w);
	/* Run until backpressure stops the stream and only health checks remain active. */
	do {
		written = s->written;
		for (unsigned i = 0; i < 20; i++)
			uv_run(&w.loop, UV_RUN_ONCE);
	} while (s->written > written);
	assert_true(s->written < MUCH);
	assert_true(hear(&w, fd, text, sizeof text) > MUCH);
	world_close(&w);
}

TEST(who_leaves_is_not_worked_for)
{
	struct world w;
	int fd;

	world_open(&w);
	conduct(&w, KEEPS);
	fd = ask(&w);
	(void)asked(&w);
	close(fd);
	conduct(&w, ANSWERS);
	assert_answered(&w, ask(&w));
	assert_int_equal(w.servers[0].asked, 1);
	assert_int_equal(w.servers[1].asked, 1);
	world_close(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_request_whose_server_dies_is_answered_by_another),
	    cmocka_unit_test(who_fails_its_check_loses_its_requests),
	    cmocka_unit_test(a_request_that_all_refuse_waits_until_one_does_not),
	    cmocka_unit_test(an_answer_comes_no_faster_than_its_client_takes_it),
	    cmocka_unit_test(who_leaves_is_not_worked_for),
	};

	return RUN_TESTS(tests);
}
