/* How many clients a node notifies in each tick that their lists have changed, and which ones;
 * and how long they wait before they reconnect. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "auth/identity/caller.h"
#include "gateway/access/access.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/transport/listener.h"
#include "gateway/transport/response.h"
#include "lib/base/prng.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

enum { CLIENTS = 999, TEAM = 40, PER_TICK = 3 };

static struct gateway gateway;
static struct catalog *catalog;
static struct client {
	struct caller caller; /* the last TEAM clients hold the token; the others are anonymous */
	struct mcp_request request;
	struct response response;
	struct change_listener *listener;
	unsigned notified;
	int delay_ms; /* the last one that was sent without a notification */
} clients[CLIENTS];
static unsigned notified; /* during the latest call of tick() */
static bool is_busy;
static bool is_serving;
static int64_t now_us;

/* --- The environment, to which the linker redirects the gateway (--wrap) --------------------- */

int64_t __wrap_frontend_now_us(const struct frontend *f);
uint64_t __wrap_frontend_random(struct frontend *f);
bool __wrap_frontend_is_busy(const struct frontend *f);
bool __wrap_frontend_is_serving(const struct frontend *f);
void __wrap_frontend_log(struct frontend *f, enum log_level level, const char *format, ...);
void __wrap_catalog_changes_tick(struct gateway *gw);
void __wrap_response_start_sse(struct response *response);
void __wrap_response_send_event(struct response *response, const struct sse_event_id *position,
                                int retry_ms, struct bytes_view data);
void __wrap_request_write_event(struct mcp_request *request, struct bytes_view event,
                                struct bytes_view message);

void __wrap_request_write_event(struct mcp_request *request, struct bytes_view event,
                                struct bytes_view message)
{
	assert_int_equal(message.len, 0);
	assert_memory_equal(event.at, "retry: ", strlen("retry: "));
	CONTAINER_OF(request, struct client, request)->delay_ms =
	    (int)strtol((const char *)event.at + strlen("retry: "), NULL, 10);
}

int64_t __wrap_frontend_now_us(const struct frontend *f)
{
	(void)f;
	return now_us;
}

uint64_t __wrap_frontend_random(struct frontend *f)
{
	static struct prng generator;

	(void)f;
	return prng_next(&generator);
}

bool __wrap_frontend_is_busy(const struct frontend *f)
{
	(void)f;
	return is_busy;
}

bool __wrap_frontend_is_serving(const struct frontend *f)
{
	(void)f;
	return is_serving;
}

void __wrap_frontend_log(struct frontend *f, enum log_level level, const char *format, ...)
{
	(void)f;
	(void)level;
	(void)format;
}

void __wrap_catalog_changes_tick(struct gateway *gw)
{
	(void)gw;
}

void __wrap_response_start_sse(struct response *response)
{
	(void)response;
}

void __wrap_response_send_event(struct response *response, const struct sse_event_id *position,
                                int retry_ms, struct bytes_view data)
{
	(void)position;
	(void)retry_ms;
	if (memmem(data.at, data.len, "/tools/", strlen("/tools/")) == NULL)
		return;
	CONTAINER_OF(response, struct client, response)->notified++;
	notified++;
}

/* Grant one tool to the team and one to the others. */
static void apply(const char *for_team, const char *for_others)
{
	json_auto_t *file = json_pack("{s:[{s:b, s:[s], s:[s]}, {s:b, s:[s], s:[s]}]}", "rules",
	                              "token", true, "upstreams", "*", "tools", for_team,
	                              "anonymous", true, "upstreams", "*", "tools", for_others);

	assert_true(access_apply(&gateway, file, "test", true));
	assert_true(access_tick(&gateway));
	listeners_review_lists(&gateway);
}

/* Return the number of clients that were notified in n ticks. */
static unsigned tick(unsigned n)
{
	notified = 0;
	while (n-- > 0) {
		listeners_tick(&gateway);
		reconnections_tick(&gateway);
	}
	return notified;
}

static int setup(void **state)
{
	(void)state;
	is_busy = false;
	is_serving = true;
	now_us = 1;
	catalog = catalog_new();
	gateway.config.catalog = catalog;
	assert_int_equal(access_open(&gateway), ST_OK);
	listeners_new(&gateway);
	gateway_digests_open(&gateway);
	reconnections_new(&gateway);
	catalog_changes_new(&gateway, &listeners_observer);
	apply("a", "a");
	for (size_t i = 0; i < CLIENTS; i++) {
		struct client *client = &clients[i];

		*client =
		    (struct client){.caller.principal = i < CLIENTS - TEAM ? "anonymous" : "token",
		                    .request.caller = &client->caller,
		                    .response = {.gateway = &gateway, .request = &client->request}};
		client->request.gateway = &gateway;
		client->request.session.version = MCP_2025_11_25;
		client->request.session.id.bytes[6] = (uint8_t)(i >> 8);
		client->request.session.id.bytes[7] = (uint8_t)i;
		client->listener = change_listener_open(&client->response, NULL);
		listeners_tick(&gateway);
	}
	return 0;
}

static void close_streams(void)
{
	for (size_t i = 0; i < CLIENTS; i++) {
		if (clients[i].listener != NULL)
			clients[i].response.source->run(clients[i].response.source);
		clients[i].listener = NULL;
	}
}

static int teardown(void **state)
{
	(void)state;
	close_streams();
	catalog_changes_free(gateway.changes);
	free(gateway.listeners);
	reconnections_free(&gateway);
	gateway_digests_close(&gateway);
	access_free(gateway.access);
	catalog_free(catalog);
	return 0;
}

TEST_FIXTURE(setup, teardown);

/* --- Tests ----------------------------------------------------------------------------------- */

TEST(only_clients_with_changed_grants_are_notified)
{
	apply("b", "a");
	assert_int_equal(tick(CLIENTS), TEAM);
	for (size_t i = CLIENTS - TEAM; i < CLIENTS; i++)
		assert_int_equal(clients[i].notified, 1);
}

TEST(change_for_everyone_is_spread_over_ticks)
{
	apply("b", "b");
	for (unsigned i = 0; i < CLIENTS / PER_TICK; i++)
		assert_int_equal(tick(1), PER_TICK);
	assert_int_equal(tick(CLIENTS), 0);
}

TEST(busy_node_notifies_fewer_clients)
{
	is_busy = true;
	apply("b", "b");
	assert_int_equal(tick(10), 10);
}

TEST(frequent_changes_starve_no_client)
{
	json_auto_t *change = json_pack("{s:s}", "list", "tools");

	for (unsigned i = 0; i < CLIENTS / PER_TICK; i++) {
		catalog_change_notify_local(&gateway, change);
		assert_int_equal(tick(1), PER_TICK);
	}
	for (size_t i = 0; i < CLIENTS; i++)
		assert_int_equal(clients[i].notified, 1);
}

TEST(reverted_change_still_notifies_clients)
{
	apply("b", "a");
	apply("a", "a");
	(void)tick(CLIENTS);
	assert_int_equal(clients[CLIENTS - 1].notified, 1);
}

TEST(event_id_has_no_version_until_the_client_is_notified)
{
	struct change_listener *listener = clients[0].listener;

	change_listener_invalidate_lists(listener, 1U << CATALOG_TOOL);
	assert_true(change_listener_event_id(listener).progress < 0);
	assert_int_equal(tick(1), 1);
	assert_true(change_listener_event_id(listener).progress >= 0);
}

/* Require that the delays of refused streams lie in this range, and reach both of its outer tenths.
 */
static void assert_delays_span(int from_ms, int to_ms)
{
	const int tenth_ms = (to_ms - from_ms) / 10;
	int shortest_ms = INT32_MAX;
	int longest_ms = 0;

	for (unsigned i = 0; i < 1000; i++) {
		const int delay_ms = reconnection_refusal_ms(&clients[0].request);

		shortest_ms = MIN(shortest_ms, delay_ms);
		longest_ms = MAX(longest_ms, delay_ms);
	}
	assert_in_range(shortest_ms, from_ms, from_ms + tenth_ms);
	assert_in_range(longest_ms, to_ms - tenth_ms, to_ms);
}

static void pass_seconds(int64_t seconds)
{
	now_us += seconds * 1000000;
	(void)tick(1);
}

static int take_delay_ms(size_t client)
{
	return idle_stream_take_delay_ms(&clients[client].listener->idle);
}

static void close_stream(size_t client)
{
	clients[client].response.source->run(clients[client].response.source);
	clients[client].listener = NULL;
}

static void report_busy(size_t client)
{
	const uint8_t message[9] = {BUSY_SESSIONS, [7] = (uint8_t)(client >> 8), (uint8_t)client};

	reconnections_on_peer_message(&gateway, 1, (struct bytes_view){message, sizeof message});
}

/* The first streams get their delays from a nearly empty node, and keep them. */
TEST(streams_return_at_60_per_second)
{
	for (size_t i = 0; i < CLIENTS; i++)
		assert_int_equal(take_delay_ms(i), 3900 + i / 6 * 100);
	close_stream(500);
	clients[500].listener = change_listener_open(&clients[500].response, NULL);
	assert_int_equal(take_delay_ms(500), 12200);
}

TEST(few_streams_start_to_return_at_once)
{
	for (size_t i = 150; i < CLIENTS; i++)
		close_stream(i);
	assert_int_equal(take_delay_ms(0), 400);
	assert_int_equal(take_delay_ms(149), 2800);
}

TEST(late_start_is_taken_back_from_the_first_stream)
{
	assert_int_equal(take_delay_ms(0), 3900);
	report_busy(0);
	assert_int_equal(clients[0].delay_ms, 400);
}

TEST(lists_wait_while_many_streams_return)
{
	apply("b", "b");
	for (size_t i = 0; i < 120; i++) {
		close_stream(i);
		clients[i].listener = change_listener_open(&clients[i].response, NULL);
		if (i % 6 == 5)
			assert_int_equal(tick(1), 1);
	}
	(void)tick(10);
	assert_int_equal(tick(1), PER_TICK);
}

TEST(delay_shrinks_when_other_streams_have_gone)
{
	for (size_t i = 0; i < CLIENTS - 1; i++)
		close_stream(i);
	pass_seconds(15);
	assert_int_equal(clients[CLIENTS - 1].delay_ms, 400);
}

TEST(long_delay_returns_only_after_the_last_call)
{
	for (unsigned i = 0; i < 30; i++) {
		report_busy(600);
		pass_seconds(1);
	}
	assert_int_equal(clients[600].delay_ms, 0);
	assert_int_equal(take_delay_ms(600), 400);
	assert_int_equal(reconnection_refusal_ms(&clients[600].request), 400);
	assert_int_equal(take_delay_ms(601), 13900);
	pass_seconds(8);
	assert_int_equal(clients[600].delay_ms, 13900);
}

TEST(long_delay_that_crossed_a_report_is_taken_back)
{
	assert_int_equal(take_delay_ms(600), 13900);
	report_busy(600);
	assert_int_equal(clients[600].delay_ms, 400);
}

TEST(refused_streams_are_spread_by_the_last_count_before_the_outage)
{
	(void)tick(1);
	is_serving = false;
	close_streams();
	(void)tick(1);
	assert_delays_span(400, 17000);
}

TEST(delay_is_at_most_a_minute)
{
	enum { MORE = 9000 };
	struct response *responses = calloc(MORE, sizeof *responses);
	unsigned per_second[61] = {0};

	for (size_t i = 0; i < MORE; i++) {
		responses[i] = clients[0].response;
		(void)change_listener_open(&responses[i], NULL);
	}
	(void)tick(1);
	for (size_t i = 0; i < MORE; i++) {
		struct change_listener *listener =
		    CONTAINER_OF(responses[i].source, struct change_listener, cleanup);
		const int delay_ms = idle_stream_take_delay_ms(&listener->idle);

		assert_in_range(delay_ms, 400, 60000);
		assert_in_range(++per_second[delay_ms / 1000], 1, 180);
	}
	assert_delays_span(400, 60000);
	is_serving = false;
	now_us += 60000000;
	assert_delays_span(10000, 60000);
	for (size_t i = 0; i < MORE; i++)
		responses[i].source->run(responses[i].source);
	free(responses);
}

TEST(delay_grows_with_an_outage_and_ends_with_it)
{
	close_streams();
	pass_seconds(3600);
	is_serving = false;
	assert_delays_span(400, 400);
	pass_seconds(2);
	assert_delays_span(1000, 2500);
	pass_seconds(18);
	assert_delays_span(10000, 25000);
	pass_seconds(400 * 86400);
	assert_delays_span(10000, 25000);
	is_serving = true;
	assert_delays_span(400, 400);
	pass_seconds(1);
	is_serving = false;
	assert_delays_span(400, 400);
}

TEST(outage_of_a_node_that_never_served_counts_from_its_start)
{
	close_streams();
	is_serving = false;
	pass_seconds(3600); /* the clock of a host that has been up for long */
	assert_delays_span(400, 400);
	pass_seconds(20);
	assert_delays_span(10000, 25000);
}

TEST_WITH(version_round_trips_through_an_event_id, NULL, NULL)
{
	const struct list_version sent = {UINT32_MAX, (UINT64_C(1) << 40) - 1};
	struct sse_event_id id = {.progress = list_version_encode(sent)};
	struct list_version received;
	char text[SSE_EVENT_ID_MAX];

	sse_event_id_format(&id, "", text);
	assert_true(sse_event_id_parse(text, strlen(text), &id));
	assert_true(list_version_decode(id.progress, sent.position + 1000, &received));
	assert_int_equal(received.digest, sent.digest);
	assert_int_equal(received.position, sent.position);
	assert_false(list_version_decode(id.progress, 7, &received));
	assert_false(list_version_decode(-1, 7, &received));
	assert_false(list_version_decode(1e300, 7, &received));
}
