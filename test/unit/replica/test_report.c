#include <stdio.h>
#include <string.h>

#include "replica/report.h"
#include "testing.h"

/* Build a member report with more active alarms than the REPORT_ALARMS_MAX that it can describe in
 * full. */
static struct member_report troubled(void)
{
	struct member_report r = {.software = "1.2.3",
	                          .uptime_ms = 1,
	                          .state_ms = 2,
	                          .sessions = 3,
	                          .clients = 4,
	                          .disk_free = 5,
	                          .disk_size = REPORT_UNKNOWN,
	                          .paused_ms = 7,
	                          .paused_ago = 8,
	                          .stopping = 1,
	                          .n_alarms = REPORT_ALARMS_MAX + 3};

	for (size_t i = 0; i < REPORT_ALARMS_MAX; i++) {
		struct report_alarm *a = &r.alarms[i];

		(void)snprintf(a->word, sizeof a->word, "alarm_%zu", i);
		memset(a->text, 'x', sizeof a->text - 1);
		a->age_ms = i;
	}
	return r;
}

TEST(what_is_said_is_heard)
{
	const struct member_report said = troubled();
	struct member_report heard;
	struct buf b;

	buf_init(&b, REPORT_BYTES_MAX);
	report_encode(&said, &b);
	assert_int_equal(buf_status(&b), ST_OK);
	assert_int_equal(report_decode(b.base, b.len, &heard), ST_OK);
	assert_memory_equal(&heard, &said, sizeof said);
	buf_close(&b);
}

TEST(a_later_release_may_add_and_nobody_may_leave_out)
{
	const struct member_report said = troubled();
	struct member_report heard = {.sessions = 99};
	struct buf b;

	buf_init(&b, REPORT_BYTES_MAX);
	report_encode(&said, &b);
	for (size_t len = 0; len < b.len; len++)
		assert_int_equal(report_decode(b.base, len, &heard), ST_MALFORMED);
	assert_int_equal(heard.sessions, 99);
	buf_u64(&b, 1);
	assert_int_equal(report_decode(b.base, b.len, &heard), ST_OK);
	b.base[0]++;
	assert_int_equal(report_decode(b.base, b.len, &heard), ST_UNSUPPORTED);
	buf_close(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(what_is_said_is_heard),
	    cmocka_unit_test(a_later_release_may_add_and_nobody_may_leave_out),
	};

	return RUN_TESTS(tests);
}
