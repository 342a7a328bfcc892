/* Tests that unauthenticated peers cannot flood the log. They run in virtual time. */
#include <stdio.h>
#include <string.h>

#include "lib/net/log_throttle.h"
#include "testing.h"

static const char cookie[] = "wrong cookie";

/* Simulate n rejected handshakes, 1 ms apart, each with a unique node name and spread over the
 * given number of addresses. Returns how many would be logged. */
static unsigned flood(struct log_throttle *r, unsigned n, unsigned addresses)
{
	unsigned logged = 0;
	uint64_t suppressed;

	for (unsigned i = 0; i < n; i++) {
		char name[32];
		char address[32];

		(void)snprintf(name, sizeof name, "n%u@a", i);
		(void)snprintf(address, sizeof address, "10.0.0.%u", i % addresses);
		logged += log_throttle_allow(r, i, name, address, cookie, &suppressed);
	}
	return logged;
}

TEST(log_lines_are_limited_per_address)
{
	struct log_throttle r = {0};

	assert_int_equal(flood(&r, LOG_THROTTLE_WINDOW_MS, 1), LOG_THROTTLE_MAX_PER_ADDRESS);
}

TEST(log_lines_are_limited_in_total)
{
	struct log_throttle r = {0};

	assert_int_equal(flood(&r, LOG_THROTTLE_WINDOW_MS, 200), LOG_THROTTLE_MAX);
}

TEST(rejection_of_another_host_is_logged_during_a_flood)
{
	struct log_throttle r = {0};
	uint64_t suppressed = 0;

	(void)flood(&r, 5000, 1);
	assert_true(log_throttle_allow(&r, 5000, "b@b", "10.0.1.1", cookie, &suppressed));
	assert_int_equal(suppressed, 5000 - LOG_THROTTLE_MAX_PER_ADDRESS);
	assert_false(log_throttle_allow(&r, 5001, "b@b", "10.0.1.1", cookie, &suppressed));
	assert_true(log_throttle_allow(&r, 5000 + LOG_THROTTLE_WINDOW_MS, "b@b", "10.0.1.1", cookie,
	                               &suppressed));
	assert_int_equal(suppressed, 0);
}
