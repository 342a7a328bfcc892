/* How many listening streams a stopping node ends in each tick. */
#include "gateway/frontend/internal.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

enum { STREAMS = 70, SECOND_US = 1000000 };

static struct frontend frontend;
static struct frontend_client streams[STREAMS];
static unsigned ended;

/* The linker redirects the HTTP server and the node to these (--wrap). There are no requests. */
int64_t __wrap_frontend_now_us(const struct frontend *f);
int64_t __wrap_http_server_queue_delay_us(const struct http_server *server);
void __wrap_http_server_each_long_running(struct http_server *server,
                                          void (*visit)(void *, uint64_t, int64_t), void *arg);
void __wrap_http_server_disconnect_all(struct http_server *server);
void __wrap_frontend_end_stream(struct frontend *f, uint64_t connection);
void __wrap_frontend_notify_node(struct frontend *f, enum node_request_type type,
                                 const void *payload, size_t len);

int64_t __wrap_frontend_now_us(const struct frontend *f)
{
	(void)f;
	return SECOND_US;
}

int64_t __wrap_http_server_queue_delay_us(const struct http_server *server)
{
	(void)server;
	return 0;
}

void __wrap_http_server_each_long_running(struct http_server *server,
                                          void (*visit)(void *, uint64_t, int64_t), void *arg)
{
	(void)server;
	for (size_t i = 0; i < STREAMS; i++) {
		if (streams[i].listening)
			visit(arg, i, 0);
	}
}

void __wrap_http_server_disconnect_all(struct http_server *server)
{
	(void)server;
}

void __wrap_frontend_end_stream(struct frontend *f, uint64_t connection)
{
	(void)f;
	streams[connection].listening = false;
	ended++;
}

void __wrap_frontend_notify_node(struct frontend *f, enum node_request_type type,
                                 const void *payload, size_t len)
{
	(void)f;
	(void)type;
	(void)payload;
	(void)len;
}

static void on_disconnect(struct frontend_client *client)
{
	(void)client;
}

static void open_streams(void)
{
	for (size_t i = 0; i < STREAMS; i++) {
		if (streams[i].listening)
			continue;
		streams[i] =
		    (struct frontend_client){.listening = true, .on_disconnect = on_disconnect};
		frontend_attach(&frontend, &streams[i], i);
	}
}

static void start_stopping(int64_t deadline_s)
{
	frontend.drain = (struct frontend_drain){
	    .status = {.phase = DRAIN_STOPPING, .deadline_us = deadline_s * SECOND_US}};
	for (size_t i = 0; i < FRONTEND_BUCKETS; i++)
		queue_init(&frontend.clients[i]);
	open_streams();
}

static unsigned tick(void)
{
	ended = 0;
	drain_tick(&frontend);
	return ended;
}

TEST(streams_end_in_batches)
{
	start_stopping(60);
	assert_int_equal(tick(), 30);
	assert_int_equal(tick(), 30);
	assert_int_equal(frontend.drain.status.phase, DRAIN_STOPPING);
	assert_int_equal(tick(), 10);
	assert_int_equal(frontend.drain.status.phase, DRAIN_CLOSED);
}

TEST(all_streams_end_before_the_deadline)
{
	start_stopping(1);
	assert_int_equal(tick(), STREAMS);
}

TEST(clients_that_come_back_do_not_keep_the_node)
{
	start_stopping(60);
	for (int i = 0; i < 3 && frontend.drain.status.phase != DRAIN_CLOSED; i++) {
		open_streams();
		(void)tick();
	}
	assert_int_equal(frontend.drain.status.phase, DRAIN_CLOSED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(streams_end_in_batches),
	    cmocka_unit_test(all_streams_end_before_the_deadline),
	    cmocka_unit_test(clients_that_come_back_do_not_keep_the_node),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
