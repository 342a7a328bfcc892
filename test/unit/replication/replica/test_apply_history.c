#include "replication/replica/apply_history.h"

#include <string.h>

#include "testing.h"

enum { SECOND = 1000000 };

static struct apply_history history;

/* Reset the history and record ten 100-byte entries per second, from time 0 through `seconds`,
 * starting at index 1000. */
static void fill_history(unsigned seconds)
{
	memset(&history, 0, sizeof history);
	for (unsigned i = 0; i <= 10 * seconds; i++)
		apply_history_record(&history, 1000 + i, UINT64_C(100) * i,
		                     (int64_t)i * SECOND / 10);
}

TEST(lag_is_reported_in_bytes_and_time)
{
	fill_history(60);
	assert_int_equal(apply_history_bytes(&history, 1500, 1600), 10000);
	assert_int_equal(apply_history_bytes(&history, 1503, 1504), 100);
	assert_int_equal(apply_history_bytes(&history, 1600, 1600), 0);
	assert_int_equal(apply_history_lag_us(&history, 1600, 61 * SECOND), 0);
	assert_in_range(apply_history_lag_us(&history, 1500, 60 * SECOND), 9600000, 10000000);
	assert_in_range(apply_history_lag_us(&history, 1599, 60 * SECOND), 0, 200000);
}

TEST(lag_time_grows_without_new_writes)
{
	fill_history(10);
	assert_in_range(apply_history_lag_us(&history, 1099, 3600LL * SECOND), 3589000000LL,
	                3591000000LL);
	assert_int_equal(apply_history_lag_us(&history, 1100, 3600LL * SECOND), 0);
}

TEST(lag_outside_the_history_is_estimated)
{
	fill_history(10);
	assert_int_equal(apply_history_bytes(&history, 900, 1000), 10000);
	assert_int_equal(apply_history_bytes(&history, 1100, 1110), 1000);
	assert_int_equal(apply_history_lag_us(&history, 1, 20 * SECOND), 20 * SECOND);
}

TEST(new_samples_evict_old_ones)
{
	fill_history(APPLY_HISTORY_SAMPLES);
	assert_int_equal(apply_history_bytes(&history, 1000 + 10 * APPLY_HISTORY_SAMPLES - 50,
	                                     1000 + 10 * APPLY_HISTORY_SAMPLES),
	                 5000);
	assert_int_equal(history.n, APPLY_HISTORY_SAMPLES);
}

TEST(rate_covers_only_recent_seconds)
{
	fill_history(60);
	assert_true(apply_history_rate(&history, "a") == 0);
	for (unsigned i = 0; i < 20; i++) {
		apply_history_record_member(&history, "a", i < 10 ? 1000 : 1000 + 20 * (i - 10),
		                            (int64_t)i * SECOND);
		apply_history_record_member(&history, "b", 1600, (int64_t)i * SECOND);
	}
	assert_true(apply_history_rate(&history, "a") > 1990 &&
	            apply_history_rate(&history, "a") < 2010);
	assert_true(apply_history_rate(&history, "b") == 0);
	assert_true(apply_history_rate(&history, "nobody") == 0);
}

TEST(snapshot_install_resets_the_history)
{
	fill_history(10);
	apply_history_record(&history, 5000, 0, 20 * SECOND);
	assert_int_equal(history.n, 1);
	assert_int_equal(apply_history_bytes(&history, 1000, 5000), 0);
	assert_int_equal(apply_history_lag_us(&history, 4999, 21 * SECOND), SECOND);
}

TEST(member_slots_are_reused_when_full)
{
	char name[4] = "m00";

	memset(&history, 0, sizeof history);
	apply_history_record(&history, 1, 0, 0);
	apply_history_record(&history, 1001, 1000, SECOND);
	for (unsigned i = 0; i < 2 * MEMBERS_MAX; i++) {
		name[1] = (char)('0' + i / 10);
		name[2] = (char)('0' + i % 10);
		apply_history_record_member(&history, name, 1, (int64_t)i * SECOND);
		apply_history_record_member(&history, name, 501, (int64_t)(i + 1) * SECOND);
		assert_true(apply_history_rate(&history, name) > 499 &&
		            apply_history_rate(&history, name) < 501);
	}
}
