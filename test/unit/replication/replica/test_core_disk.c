/* Tests for the disk space alarm, which is raised on a node that is out of space and on a leader
 * that rejects writes. */
#include <string.h>

#include "core_fixture.h"
#include "testing.h"

static void report_disk_after(struct core_fixture *o, unsigned after_ms, bool majority_full,
                              bool local_low)
{
	o->now_us += (int64_t)after_ms * MS;
	core_update_disk_alarm(o->core, majority_full, local_low);
}

TEST(exhausted_reserve_raises_an_alarm_on_any_node)
{
	struct core_fixture o;

	(void)core_fixture_open(&o);
	report_disk_after(&o, 0, false, true);
	report_disk_after(&o, 4900, false, true);
	assert_int_equal(o.alarms, 0);
	report_disk_after(&o, 100, false, true);
	assert_int_equal(o.alarms, 1);
	assert_non_null(strstr(o.alarm, "disk full: this node has no space in reserve"));
	assert_int_equal(core_disk_space(o.core), CORE_DISK_LOW);
	report_disk_after(&o, 100, false, true);
	assert_int_equal(o.alarms, 1);
	report_disk_after(&o, 100, false, false);
	assert_int_equal(core_disk_space(o.core), CORE_DISK_OK);
	assert_string_equal(o.cleared_alarm, "disk full");
	core_fixture_close(&o);
}

TEST(briefly_exhausted_reserve_raises_no_alarm)
{
	struct core_fixture o;

	(void)core_fixture_open(&o);
	for (unsigned i = 0; i < 5; i++) {
		report_disk_after(&o, 3000, false, true);
		report_disk_after(&o, 1500, false, true);
		report_disk_after(&o, 10, false, false);
	}
	/* Back-to-back snapshots briefly exhaust the reserve on a majority of the members. */
	for (unsigned i = 0; i < 20; i++) {
		report_disk_after(&o, 10, true, true);
		report_disk_after(&o, 100, true, true);
		report_disk_after(&o, 10, false, false);
	}
	assert_int_equal(o.alarms, 0);
	core_fixture_close(&o);
}

TEST(full_majority_alarm_replaces_local_alarm_within_a_second)
{
	struct core_fixture o;

	(void)core_fixture_open(&o);
	report_disk_after(&o, 0, true, true);
	report_disk_after(&o, 1000, true, true);
	assert_int_equal(o.alarms, 1);
	assert_non_null(strstr(o.alarm, "disk full: a majority of the members"));
	assert_int_equal(core_disk_space(o.core), CORE_DISK_FULL);
	/* Once another node is the leader, the alarm reports only the local shortage. */
	report_disk_after(&o, 6000, false, true);
	assert_int_equal(o.alarms, 2);
	assert_non_null(strstr(o.alarm, "disk full: this node has no space in reserve"));
	assert_string_equal(o.cleared_alarm, "disk full");
	report_disk_after(&o, 10, true, true);
	report_disk_after(&o, 1000, true, true);
	assert_int_equal(o.alarms, 3);
	assert_int_equal(core_disk_space(o.core), CORE_DISK_FULL);
	core_fixture_close(&o);
}

/* A read counts as session activity even while writes are failing. */
TEST(failed_session_touch_is_retried)
{
	const struct session_attrs with_ttl = {.ttl_ms = 60000};
	const struct session_id id = make_id(99);
	struct core_fixture o;

	(void)core_fixture_open(&o);
	assert_int_equal(create(o.core->store, 99, &with_ttl).result, RESULT_OK);
	core_touch(o.core, &id);
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(o.core->housekeeping.n_touched, 1);
		o.now_us += HOUSEKEEPING_TOUCH_US;
		core_housekeeping_step(o.core, o.now_us);
		assert_int_equal(o.core->housekeeping.n_touched, 0);
		requests_run_callbacks(&o.core->requests); /* fails because there is no leader */
	}
	core_fixture_close(&o);
}
