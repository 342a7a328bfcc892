#include "erlang/dist/backoff.h"
#include "lib/base/prng.h"
#include "testing.h"

TEST(backoff_starts_within_50_ms_and_is_capped)
{
	struct prng prng = {42};
	struct dial_backoff d;
	int64_t now = 1000;

	dial_backoff_init(&d, now);
	assert_int_equal(d.next_attempt_ms, now);
	dial_backoff_on_failure(&d, now, prng_next(&prng));
	assert_in_range(d.next_attempt_ms - now, DIAL_BACKOFF_INITIAL_MS / 2,
	                DIAL_BACKOFF_INITIAL_MS);
	for (int i = 0; i < 1000; i++) {
		now = d.next_attempt_ms;
		dial_backoff_on_failure(&d, now, prng_next(&prng));
		assert_in_range(d.next_attempt_ms - now, 1, DIAL_BACKOFF_MAX_MS);
	}
	assert_in_range(d.next_attempt_ms - now, DIAL_BACKOFF_MAX_MS / 2, DIAL_BACKOFF_MAX_MS);
}

TEST(peer_activity_resets_backoff)
{
	struct dial_backoff d;

	dial_backoff_init(&d, 0);
	for (int i = 0; i < 10; i++)
		dial_backoff_on_failure(&d, 0, 7);
	dial_backoff_reset(&d, 500);
	assert_int_equal(d.next_attempt_ms, 500);
	dial_backoff_on_failure(&d, 500, 7);
	assert_in_range(d.next_attempt_ms - 500, 1, DIAL_BACKOFF_INITIAL_MS);
}

TEST(connect_timeout_scales_with_rtt_within_bounds)
{
	assert_int_equal(dial_timeout_ms(-1, 0), DIAL_TIMEOUT_MAX_MS);
	assert_int_equal(dial_timeout_ms(0, 0), DIAL_TIMEOUT_MIN_MS);
	assert_int_equal(dial_timeout_ms(20, 0), 210);
	assert_int_equal(dial_timeout_ms(100, 0), DIAL_TIMEOUT_MAX_MS);
	assert_int_equal(dial_timeout_ms(250, 0), DIAL_TIMEOUT_DISTANT_MS);
	/* a path that was fast may have become slow */
	assert_int_equal(dial_timeout_ms(0, DIAL_DISTANT_PERIOD - 1), DIAL_TIMEOUT_DISTANT_MS);
	assert_int_equal(dial_timeout_ms(0, DIAL_DISTANT_PERIOD), DIAL_TIMEOUT_MIN_MS);
}
