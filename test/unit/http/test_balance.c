#include "testing.h"

#include <string.h>

#include "conn_fixture.h"
#include "http/balance.h"

static const struct {
	const char *answer;
	bool ready;
} checks[] = {
    {"HTTP/1.1 200 OK\r\nA: b\r\n\r\nready: ok: all is well\n", true},
    {"HTTP/1.1 503 Service Unavailable\r\n\r\nnot ready: no_leader: an election\n", true},
    {"HTTP/1.1 503 Service Unavailable\r\n\r\nnot ready: syncing: behind\n", true},
    {"HTTP/1.1 503 Service Unavailable\r\n\r\nnot ready: no_majority: cut off\n", false},
    {"HTTP/1.1 404 Not Found\r\n\r\nalready gone\n", false},
    {"", false},
};

TEST(who_waits_for_a_leader_is_ready)
{
	for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++)
		assert_int_equal(balance_is_ready(checks[i].answer, strlen(checks[i].answer)),
		                 checks[i].ready);
	assert_false(balance_is_ready(NULL, 0));
}

TEST(requests_go_in_turns_to_those_who_serve)
{
	struct balance b = {.n = 3, .serves = {true, false, true}};

	for (unsigned i = 0; i < 4; i++) {
		uint32_t tried = 0;

		assert_int_equal(balance_next(&b, &tried), i % 2 == 0 ? 2 : 0);
	}
}

TEST(a_request_goes_to_each_server_once_before_it_rests)
{
	struct balance b = {.n = 3, .serves = {true, true, true}};
	uint32_t tried = 0;

	assert_int_equal(balance_next(&b, &tried), 1);
	assert_int_equal(balance_next(&b, &tried), 2);
	b.serves[0] = false;
	assert_int_equal(balance_next(&b, &tried), b.n);
	assert_int_equal(balance_next(&b, &tried), 1);
}

TEST(when_nobody_serves_anybody_may)
{
	struct balance b = {.n = 2};
	uint32_t tried = 0;

	assert_int_equal(balance_next(&b, &tried), 1);
	assert_int_equal(balance_next(&b, &tried), 0);
	assert_int_equal(balance_next(&b, &tried), 2);
}

TEST(only_a_503_is_tried_elsewhere)
{
	assert_true(balance_is_refusal("HTTP/1.1 503 Service", 20));
	assert_false(balance_is_refusal("HTTP/1.1 500 Intern", 19));
	assert_false(balance_is_refusal("HTTP/1.1 50", 11));
}

static const struct {
	const char *sent;
	const char *want;
} requests[] = {
    {"GET /mcp?a=b HTTP/1.1\r\n" HOST "Connection: keep-alive\r\nA: b\r\n\r\n",
     "GET /mcp?a=b HTTP/1.1\r\nHost: a\r\nA: b\r\nIdempotency-Key: \"k\"\r\n"
     "Content-Length: 0\r\nConnection: close\r\n\r\n"},
    {"POST /mcp HTTP/1.1\r\n" HOST "idempotency-key: \"mine\"\r\nTransfer-Encoding: chunked\r\n\r\n"
     "2\r\nhi\r\n0\r\n\r\n",
     "POST /mcp HTTP/1.1\r\nHost: a\r\nidempotency-key: \"mine\"\r\nContent-Length: 2\r\n"
     "Connection: close\r\n\r\nhi"},
    {"PUT / HTTP/1.0\r\n" HOST "Content-Length: 1\r\n\r\nx",
     "PUT / HTTP/1.0\r\nHost: a\r\nIdempotency-Key: \"k\"\r\nContent-Length: 1\r\n"
     "Connection: close\r\n\r\nx"},
};

TEST(a_server_gets_the_request_alone_on_its_connection_and_with_a_key)
{
	for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
		const struct http_request *r;
		struct scene s;
		struct buf b;

		scene_open(&s);
		buf_init(&b, 4096);
		http_conn_take(&s.c, 0, (const uint8_t *)requests[i].sent,
		               strlen(requests[i].sent));
		r = next_request(&s);
		assert_non_null(r);
		balance_request_put(&b, r, "k");
		assert_string_equal(buf_text(&b), requests[i].want);
		buf_close(&b);
		scene_close(&s);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(who_waits_for_a_leader_is_ready),
	    cmocka_unit_test(requests_go_in_turns_to_those_who_serve),
	    cmocka_unit_test(a_request_goes_to_each_server_once_before_it_rests),
	    cmocka_unit_test(when_nobody_serves_anybody_may),
	    cmocka_unit_test(only_a_503_is_tried_elsewhere),
	    cmocka_unit_test(a_server_gets_the_request_alone_on_its_connection_and_with_a_key),
	};

	return RUN_TESTS(tests);
}
