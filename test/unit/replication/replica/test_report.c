#include <stdio.h>
#include <string.h>

#include "replication/replica/report.h"
#include "testing.h"

/* Build a member report with more active alarms than the REPORT_ALARMS_MAX that it can describe in
 * full. */
static struct member_report report_with_excess_alarms(void)
{
	struct member_report r = {.software = "1.2.3",
	                          .uptime_ms = 1,
	                          .state_ms = 2,
	                          .sessions = 3,
	                          .clients = 4,
	                          .disk_free = 5,
	                          .disk_size = REPORT_UNKNOWN,
	                          .paused_ms = 7,
	                          .paused_ago_ms = 8,
	                          .stopping = 1,
	                          .draining = 1,
	                          .n_alarms = REPORT_ALARMS_MAX + 3};

	for (size_t i = 0; i < REPORT_ALARMS_MAX; i++) {
		struct report_alarm *a = &r.alarms[i];

		(void)snprintf(a->name, sizeof a->name, "alarm_%zu", i);
		memset(a->text, 'x', sizeof a->text - 1);
		a->age_ms = i;
	}
	return r;
}

TEST(report_round_trips)
{
	const struct member_report original = report_with_excess_alarms();
	struct member_report decoded;
	struct buf b;

	buf_init(&b, REPORT_BYTES_MAX);
	report_encode(&original, &b);
	assert_int_equal(buf_status(&b), ST_OK);
	assert_int_equal(report_decode(b.base, b.len, &decoded), ST_OK);
	assert_memory_equal(&decoded, &original, sizeof original);
	buf_close(&b);
}

TEST(decoder_accepts_extra_fields_and_rejects_truncation)
{
	const struct member_report original = report_with_excess_alarms();
	struct member_report decoded = {.sessions = 99};
	struct buf b;

	buf_init(&b, REPORT_BYTES_MAX);
	report_encode(&original, &b);
	for (size_t len = 0; len < b.len; len++)
		assert_int_equal(report_decode(b.base, len, &decoded), ST_MALFORMED);
	assert_int_equal(decoded.sessions, 99);
	buf_u64(&b, 1);
	assert_int_equal(report_decode(b.base, b.len, &decoded), ST_OK);
	b.base[0]++;
	assert_int_equal(report_decode(b.base, b.len, &decoded), ST_UNSUPPORTED);
	buf_close(&b);
}

TEST(decoder_keeps_every_setting_and_rejects_a_partial_list)
{
	struct member_report report = report_with_excess_alarms();
	AUTO_BUF b = buf_with_limit(REPORT_BYTES_MAX);
	size_t flag_at;

	report_encode(&report, &b);
	flag_at = b.len;
	buf_u8(&b, 1);
	buf_u32(&b, 5);
	buf_u8(&b, UINT8_MAX);
	for (uint32_t i = 1; i <= UINT8_MAX; i++)
		buf_u32(&b, i);
	assert_int_equal(buf_status(&b), ST_OK);
	assert_int_equal(report_decode(b.base, b.len, &report), ST_OK);
	assert_int_equal(report.working, 5);
	assert_int_equal(report.n_settings, UINT8_MAX);
	assert_int_equal(report.settings[report.n_settings - 1], UINT8_MAX);

	/* A report without settings ends after the flag. */
	assert_int_equal(report_decode(b.base, flag_at + 1, &report), ST_OK);
	assert_true(report.awaits_upstreams);
	assert_int_equal(report.n_settings, 0);

	for (size_t len = flag_at + 2; len < b.len; len++)
		assert_int_equal(report_decode(b.base, len, &report), ST_MALFORMED);
	buf_text16(&b, "a field from a later release");
	assert_int_equal(report_decode(b.base, b.len, &report), ST_OK);
	b.base[flag_at] = 2;
	assert_int_equal(report_decode(b.base, b.len, &report), ST_MALFORMED);
}
