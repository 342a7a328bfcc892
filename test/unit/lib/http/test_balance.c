#include "testing.h"

#include <string.h>

#include "conn_fixture.h"
#include "lib/http/balance.h"

static const struct {
	const char *response;
	bool ready;
} checks[] = {
    {"HTTP/1.1 200 OK\r\nA: b\r\n\r\nready: ok: all is well\n", true},
    {"HTTP/1.1 503 Service Unavailable\r\n\r\nnot ready: no_leader: an election\n", true},
    {"HTTP/1.1 503 Service Unavailable\r\n\r\nnot ready: syncing: behind\n", true},
    {"HTTP/1.1 503 Service Unavailable\r\n\r\nnot ready: no_majority: cut off\n", false},
    {"HTTP/1.1 404 Not Found\r\n\r\nalready gone\n", false},
    {"", false},
};

TEST(backend_waiting_for_leader_counts_as_ready)
{
	for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++)
		assert_int_equal(balance_is_ready(checks[i].response, strlen(checks[i].response)),
		                 checks[i].ready);
	assert_false(balance_is_ready(NULL, 0));
}

TEST(ready_backends_are_selected_round_robin)
{
	struct balance b = {.n_servers = 3, .healthy = {true, false, true}};

	for (unsigned i = 0; i < 4; i++) {
		uint32_t tried = 0;

		assert_int_equal(balance_next_server(&b, &tried), i % 2 == 0 ? 2 : 0);
	}
}

TEST(each_backend_is_tried_once_before_backoff)
{
	struct balance b = {.n_servers = 3, .healthy = {true, true, true}};
	uint32_t tried = 0;

	assert_int_equal(balance_next_server(&b, &tried), 1);
	assert_int_equal(balance_next_server(&b, &tried), 2);
	b.healthy[0] = false;
	assert_int_equal(balance_next_server(&b, &tried), b.n_servers);
	assert_int_equal(balance_next_server(&b, &tried), 1);
}

TEST(all_backends_are_tried_when_none_is_ready)
{
	struct balance b = {.n_servers = 2};
	uint32_t tried = 0;

	assert_int_equal(balance_next_server(&b, &tried), 1);
	assert_int_equal(balance_next_server(&b, &tried), 0);
	assert_int_equal(balance_next_server(&b, &tried), 2);
}

TEST(only_503_is_retried_on_another_backend)
{
	assert_true(balance_should_retry("HTTP/1.1 503 Service", 20));
	assert_false(balance_should_retry("HTTP/1.1 500 Intern", 19));
	assert_false(balance_should_retry("HTTP/1.1 50", 11));
}

static const struct {
	const char *sent;
	const char *want;
} requests[] = {
    {"GET /mcp?a=b HTTP/1.1\r\n" HOST "Connection: keep-alive\r\nA: b\r\n\r\n",
     "GET /mcp?a=b HTTP/1.1\r\nHost: a\r\nA: b\r\nIdempotency-Key: \"k\"\r\n"
     "Erlmcp-Attempt: first\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"},
    {"POST /mcp HTTP/1.1\r\n" HOST "idempotency-key: \"mine\"\r\nTransfer-Encoding: chunked\r\n\r\n"
     "2\r\nhi\r\n0\r\n\r\n",
     "POST /mcp HTTP/1.1\r\nHost: a\r\nidempotency-key: \"mine\"\r\nErlmcp-Attempt: unknown\r\n"
     "Content-Length: 2\r\nConnection: close\r\n\r\nhi"},
    {"PUT / HTTP/1.0\r\n" HOST "Content-Length: 1\r\n\r\nx",
     "PUT / HTTP/1.0\r\nHost: a\r\nIdempotency-Key: \"k\"\r\nErlmcp-Attempt: first\r\n"
     "Content-Length: 1\r\nConnection: close\r\n\r\nx"},
};

TEST(forwarded_request_has_connection_close_and_idempotency_key)
{
	for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
		const struct http_request *r;
		struct conn_fixture s;
		struct buf b;

		conn_fixture_open(&s);
		buf_init(&b, 4096);
		http_conn_feed(&s.c, 0, (const uint8_t *)requests[i].sent,
		               strlen(requests[i].sent));
		r = next_request(&s);
		assert_non_null(r);
		balance_encode_request(&b, r, "k");
		assert_string_equal(buf_text(&b), requests[i].want);
		buf_close(&b);
		conn_fixture_close(&s);
	}
}

static bool keeps_requests(const char *body, unsigned *stalled_checks)
{
	char response[128];
	const int len = snprintf(response, sizeof response, "HTTP/1.1 503 x\r\n\r\n%s", body);

	return balance_keeps_requests(response, (size_t)len, stalled_checks);
}

TEST(requests_stay_during_a_drain_or_a_short_stall)
{
	static const char stalled[] = "not ready: standing_still: for 300 ms";
	unsigned stalls = 0;

	assert_true(keeps_requests("not ready: draining", &stalls));
	assert_false(keeps_requests("not ready: fenced", &stalls));
	for (unsigned round = 0; round < 2; round++) {
		for (unsigned i = 1; i <= 2 * BALANCE_STALLED_CHECKS_MAX; i++)
			assert_int_equal(keeps_requests(stalled, &stalls),
			                 i < BALANCE_STALLED_CHECKS_MAX);
		assert_true(keeps_requests("ready", &stalls));
	}
}
