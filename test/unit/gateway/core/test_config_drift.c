/* Tests for the comparison of configuration digests between nodes. */
#include "testing.h"

#include "gateway/core/config_drift.h"

enum { SECOND = 1000000, GRACE = 120 * SECOND, PEER = 7 };

static const uint8_t same[CONFIG_DIGEST_BYTES] = {1};
static const uint8_t other[CONFIG_DIGEST_BYTES] = {2};

/* Report a difference once per second, and return whether it is overdue at the end. */
static bool differ(struct config_drift *d, int64_t from_us, int64_t until_us)
{
	bool overdue = false;

	for (int64_t now_us = from_us; now_us <= until_us; now_us += SECOND) {
		assert_true(config_drift_record(d, PEER, other, now_us));
		overdue = config_drift_is_overdue(d, now_us);
	}
	return overdue;
}

static void agreement_restarts_the_grace_period(void **state)
{
	struct config_drift d = {.grace_us = GRACE, .digest = {1}};

	(void)state;
	assert_false(differ(&d, 0, GRACE - SECOND));
	assert_true(differ(&d, GRACE, GRACE));
	assert_false(config_drift_record(&d, PEER, same, GRACE));
	assert_false(config_drift_is_overdue(&d, GRACE));
	assert_false(differ(&d, GRACE + SECOND, GRACE + GRACE));
}

static void silent_peer_is_not_compared(void **state)
{
	struct config_drift d = {.grace_us = GRACE, .digest = {1}};

	(void)state;
	assert_true(differ(&d, 0, GRACE));
	assert_false(config_drift_is_overdue(&d, GRACE + GRACE));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(agreement_restarts_the_grace_period),
	    cmocka_unit_test(silent_peer_is_not_compared),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
