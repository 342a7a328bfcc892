#include "testing.h"

#include "lib/base/validity.h"

#define HOUR_MS  3600000LL
#define DAY_MS   (24 * HOUR_MS)
#define START_MS (20000 * DAY_MS)

static int64_t left_at_warning_ms(int64_t lifetime_ms, int64_t notice_ms)
{
	const struct validity period = {START_MS, START_MS + lifetime_ms};

	return period.end_ms - validity_warning_ms(period, notice_ms);
}

TEST(short_period_warns_in_its_last_quarter)
{
	assert_int_equal(left_at_warning_ms(DAY_MS, 21 * DAY_MS), 6 * HOUR_MS);
	assert_int_equal(left_at_warning_ms(6 * DAY_MS, 21 * DAY_MS), 36 * HOUR_MS);
	assert_int_equal(left_at_warning_ms(45 * DAY_MS, 21 * DAY_MS), 270 * HOUR_MS);
}

TEST(long_period_gets_the_full_notice)
{
	assert_int_equal(left_at_warning_ms(90 * DAY_MS, 21 * DAY_MS), 21 * DAY_MS);
	assert_int_equal(left_at_warning_ms(3650 * DAY_MS, 21 * DAY_MS), 21 * DAY_MS);
}

TEST(warning_never_follows_the_end)
{
	assert_int_equal(left_at_warning_ms(DAY_MS, 0), 0);
	assert_int_equal(left_at_warning_ms(-DAY_MS, 21 * DAY_MS), 0);
}
