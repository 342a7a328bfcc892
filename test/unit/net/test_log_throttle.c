/* Tests that unauthenticated peers cannot flood the log. They run in virtual time. */
#include <stdio.h>
#include <string.h>

#include "net/log_throttle.h"
#include "testing.h"

static const char cookie[] = "wrong cookie";

/* Simulate n rejected handshakes, 1 ms apart, each with a unique node name and spread over the
 * given number of addresses. Returns how many would be logged. */
static unsigned flood(struct refusals *r, unsigned n, unsigned addresses)
{
	unsigned told = 0;
	uint64_t left_out;

	for (unsigned i = 0; i < n; i++) {
		char name[32];
		char address[32];

		(void)snprintf(name, sizeof name, "n%u@a", i);
		(void)snprintf(address, sizeof address, "10.0.0.%u", i % addresses);
		told += refusals_tell(r, i, name, address, cookie, &left_out);
	}
	return told;
}

TEST(an_address_is_told_of_a_few_times)
{
	struct refusals r = {0};

	assert_int_equal(flood(&r, REFUSALS_MS, 1), REFUSALS_PER_ADDRESS);
}

TEST(all_together_are_told_of_some_more_times)
{
	struct refusals r = {0};

	assert_int_equal(flood(&r, REFUSALS_MS, 200), REFUSALS_KEPT);
}

TEST(another_host_with_a_wrong_cookie_is_told_during_the_flood)
{
	struct refusals r = {0};
	uint64_t left_out = 0;

	(void)flood(&r, 5000, 1);
	assert_true(refusals_tell(&r, 5000, "b@b", "10.0.1.1", cookie, &left_out));
	assert_int_equal(left_out, 5000 - REFUSALS_PER_ADDRESS);
	assert_false(refusals_tell(&r, 5001, "b@b", "10.0.1.1", cookie, &left_out));
	assert_true(refusals_tell(&r, 5000 + REFUSALS_MS, "b@b", "10.0.1.1", cookie, &left_out));
	assert_int_equal(left_out, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(an_address_is_told_of_a_few_times),
	    cmocka_unit_test(all_together_are_told_of_some_more_times),
	    cmocka_unit_test(another_host_with_a_wrong_cookie_is_told_during_the_flood),
	};

	return RUN_TESTS(tests);
}
