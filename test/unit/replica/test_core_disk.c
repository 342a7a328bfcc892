/* Tests for the disk space alarm, which is raised on a node that is out of space and on a leader
 * that rejects writes. */
#include <string.h>

#include "core_fixture.h"
#include "testing.h"

static void look(struct one *o, unsigned after_ms, bool majority_full, bool own_short)
{
	o->now_us += (int64_t)after_ms * MS;
	core_note_disk(o->core, majority_full, own_short);
}

TEST(a_node_without_space_in_reserve_says_so_whoever_leads)
{
	struct one o;

	(void)open_one(&o);
	look(&o, 0, false, true);
	look(&o, 4900, false, true);
	assert_int_equal(o.alarms, 0);
	look(&o, 100, false, true);
	assert_int_equal(o.alarms, 1);
	assert_non_null(strstr(o.alarm, "disk full: this node has no space in reserve"));
	assert_int_equal(core_disk_space(o.core), CORE_DISK_SHORT);
	look(&o, 100, false, true);
	assert_int_equal(o.alarms, 1);
	look(&o, 100, false, false);
	assert_int_equal(core_disk_space(o.core), CORE_DISK_ENOUGH);
	assert_string_equal(o.ended, "disk full");
	close_one(&o);
}

TEST(a_reserve_that_many_writes_used_up_for_a_moment_is_no_alarm)
{
	struct one o;

	(void)open_one(&o);
	for (unsigned i = 0; i < 5; i++) {
		look(&o, 3000, false, true);
		look(&o, 1500, false, true);
		look(&o, 10, false, false);
	}
	/* Back-to-back snapshots briefly exhaust the reserve on a majority of the members. */
	for (unsigned i = 0; i < 20; i++) {
		look(&o, 10, true, true);
		look(&o, 100, true, true);
		look(&o, 10, false, false);
	}
	assert_int_equal(o.alarms, 0);
	close_one(&o);
}

TEST(a_full_majority_is_told_within_a_second_and_instead)
{
	struct one o;

	(void)open_one(&o);
	look(&o, 0, true, true);
	look(&o, 1000, true, true);
	assert_int_equal(o.alarms, 1);
	assert_non_null(strstr(o.alarm, "disk full: a majority of the members"));
	assert_int_equal(core_disk_space(o.core), CORE_DISK_FULL);
	/* Once another node is the leader, the alarm reports only the local shortage. */
	look(&o, 6000, false, true);
	assert_int_equal(o.alarms, 2);
	assert_non_null(strstr(o.alarm, "disk full: this node has no space in reserve"));
	assert_string_equal(o.ended, "disk full");
	look(&o, 10, true, true);
	look(&o, 1000, true, true);
	assert_int_equal(o.alarms, 3);
	assert_int_equal(core_disk_space(o.core), CORE_DISK_FULL);
	close_one(&o);
}

/* A read counts as session activity even while writes are failing. */
TEST(a_use_that_could_not_be_written_down_is_told_again)
{
	const struct session_attrs mortal = {.ttl_ms = 60000};
	const struct session_id id = id_of(99);
	struct one o;

	(void)open_one(&o);
	assert_int_equal(create(o.core->store, 99, &mortal).result, RESULT_OK);
	core_used(o.core, &id);
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(o.core->housekeeping.n_used, 1);
		o.now_us += HOUSEKEEPING_TOUCH_US;
		core_housekeeping(o.core, o.now_us);
		assert_int_equal(o.core->housekeeping.n_used, 0);
		requests_deliver(&o.core->requests); /* fails because there is no leader */
	}
	close_one(&o);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_node_without_space_in_reserve_says_so_whoever_leads),
	    cmocka_unit_test(a_reserve_that_many_writes_used_up_for_a_moment_is_no_alarm),
	    cmocka_unit_test(a_full_majority_is_told_within_a_second_and_instead),
	    cmocka_unit_test(a_use_that_could_not_be_written_down_is_told_again),
	};

	return RUN_TESTS(tests);
}
