/* How many listening streams a stopping node ends in each tick. */
#include "gateway/frontend/internal.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

enum { STREAMS = 36, TICK_US = 100000 };

static struct frontend frontend;
static struct frontend_client streams[STREAMS];
static unsigned ended;
static int64_t now_us;
static int64_t queue_delay_us;
static bool has_deferred_moves;
static bool is_accepting;
static bool may_pace;

/* The linker redirects the HTTP server and the node to these (--wrap). There are no requests. */
int64_t __wrap_frontend_now_us(const struct frontend *f);
int64_t __wrap_http_server_queue_delay_us(const struct http_server *server);
void __wrap_http_server_each_long_running(struct http_server *server,
                                          void (*visit)(void *, uint64_t, int64_t), void *arg);
void __wrap_http_server_disconnect_all(struct http_server *server);
void __wrap_frontend_end_stream(struct frontend *f, uint64_t connection);
void __wrap_frontend_notify_node(struct frontend *f, enum node_request_type type,
                                 const void *payload, size_t len);
void __wrap_frontend_reply(struct frontend_request *request, enum status st, const void *reply);
void __wrap_http_server_stop_accepting(struct http_server *server);
void __wrap_http_server_close_idle(struct http_server *server);
bool __wrap_http_server_expects_request(const struct http_server *server, int64_t since_us);

void __wrap_frontend_reply(struct frontend_request *request, enum status st, const void *reply)
{
	(void)request;
	(void)st;
	(void)reply;
}

void __wrap_http_server_stop_accepting(struct http_server *server)
{
	(void)server;
	is_accepting = false;
}

void __wrap_http_server_close_idle(struct http_server *server)
{
	(void)server;
}

bool __wrap_http_server_expects_request(const struct http_server *server, int64_t since_us)
{
	(void)server;
	(void)since_us;
	return false;
}

int64_t __wrap_frontend_now_us(const struct frontend *f)
{
	(void)f;
	return now_us;
}

int64_t __wrap_http_server_queue_delay_us(const struct http_server *server)
{
	(void)server;
	return queue_delay_us;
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

static void count_work(void *arg, struct drain_status *status)
{
	(void)arg;
	status->has_deferred_moves = has_deferred_moves;
}

static void start_node(void)
{
	static const struct frontend_service_ops ops = {.count_work = count_work};

	memset(&frontend, 0, sizeof frontend);
	memset(streams, 0, sizeof streams);
	frontend.config.services[frontend.n_services++].ops = &ops;
	for (size_t i = 0; i < FRONTEND_BUCKETS; i++)
		queue_init(&frontend.clients[i]);
	now_us = queue_delay_us = 0;
	has_deferred_moves = false;
	is_accepting = may_pace = true;
	open_streams();
}

/* These two return the number of streams that have ended. */
static unsigned request_stop(int64_t deadline_ms)
{
	const struct drain_request wanted = {DRAIN_STOPPING, deadline_ms * 1000, may_pace};
	struct frontend_request request = {.frontend = &frontend, .payload = (const void *)&wanted};

	ended = 0;
	drain_on_request(&request);
	return ended;
}

static unsigned tick(void)
{
	ended = 0;
	now_us += TICK_US;
	drain_tick(&frontend);
	return ended;
}

TEST(streams_end_in_batches)
{
	start_node();
	assert_int_equal(request_stop(60000), 10);
	assert_int_equal(request_stop(60000), 0); /* the node repeats it every 10 ms */
	assert_int_equal(tick(), 10);
	assert_int_equal(tick(), 10);
	assert_int_equal(frontend.drain.status.phase, DRAIN_STOPPING);
	assert_int_equal(tick(), 6);
	assert_int_equal(frontend.drain.status.phase, DRAIN_CLOSED);
}

TEST(all_streams_end_before_the_deadline)
{
	start_node();
	assert_int_equal(request_stop(1200), STREAMS / 2);
	assert_int_equal(tick(), STREAMS / 2);
}

TEST(a_node_without_peers_ends_all_streams_at_once)
{
	start_node();
	may_pace = false;
	assert_int_equal(request_stop(60000), STREAMS);
}

TEST(clients_that_come_back_do_not_keep_the_node)
{
	start_node();
	(void)request_stop(60000);
	for (int i = 0; i < 3; i++) {
		open_streams();
		(void)tick();
	}
	assert_int_equal(frontend.drain.status.phase, DRAIN_CLOSED);
}

/* HAProxy would cut all remaining streams if its next health check were refused. */
TEST(a_waiting_handshake_does_not_close_the_listener)
{
	start_node();
	queue_delay_us = 1;
	assert_int_equal(request_stop(60000), 10);
	assert_true(is_accepting);
}

TEST(instances_get_their_turn_until_the_deadline)
{
	start_node();
	has_deferred_moves = true;
	(void)request_stop(3000);
	for (int i = 0; i < 19; i++)
		(void)tick();
	assert_int_equal(frontend.drain.status.phase, DRAIN_STOPPING);
	(void)tick();
	assert_int_equal(frontend.drain.status.phase, DRAIN_CLOSED);
}
