/* Tests for deciding from a node's status whether a member can be stopped safely. */
#include "cmd/admin/may_stop.h"

#include <string.h>

#include "testing.h"

#define MEMBER(name, more)                                                                         \
	"{\"name\":\"" name "\",\"voter\":true,\"heard\":true,\"hears_us\":true,\"storing\":true," \
	"\"state\":\"serving\",\"lag\":0,\"last_contact_ms\":5,\"said\":{\"stopping\":false}" more \
	"}"

/* Assert the decision and reason for stopping a, given its status report with members b and c and
 * the given edges, all as JSON. If a key is duplicated, the last value wins. */
static void check_edges(const char *b, const char *c, const char *cut,
                        enum may_stop_verdict verdict, const char *why)
{
	struct buf json;
	struct buf said;
	json_t *status;

	buf_init(&json, 65536);
	buf_init(&said, 65536);
	buf_printf(&json,
	           "{\"serving\":true,\"needed\":2,\"change\":null,\"members\":[" MEMBER(
	               "a", ",\"self\":true") ",%s,%s],\"edges\":[%s]}",
	           b, c, cut);
	status = json_loads(buf_text(&json), 0, NULL);
	assert_non_null(status);
	assert_int_equal(may_stop_judge(status, "a", &said), verdict);
	assert_string_equal(buf_text(&said), why);
	json_decref(status);
	buf_close(&json);
	buf_close(&said);
}

static void check(const char *b, const char *c, enum may_stop_verdict verdict, const char *why)
{
	check_edges(b, c, "", verdict, why);
}

TEST(who_alone_connects_the_others_may_not)
{
	check_edges(
	    MEMBER("b", ""), MEMBER("c", ""), "{\"from\":\"b\",\"to\":\"c\",\"up\":false}",
	    MAY_STOP_NO,
	    "without a 1 of 3 voters would serve, 2 are needed; b and c do not hear each other");
	check_edges(MEMBER("b", ""), MEMBER("c", ",\"heard\":false"),
	            "{\"from\":\"c\",\"to\":\"b\",\"up\":true}", MAY_STOP_NO,
	            "this node cannot tell; c is not heard here, but at b: ask there");
}

TEST(one_of_three_may_stop_and_a_second_may_not)
{
	check(MEMBER("b", ""), MEMBER("c", ""), MAY_STOP_YES,
	      "without a 2 of 3 voters would serve, 2 are needed");
	check(MEMBER("b", ""), MEMBER("c", ",\"heard\":false"), MAY_STOP_NO,
	      "without a 1 of 3 voters would serve, 2 are needed; c is not heard");
}

/* With two voters, any stop causes an outage, so waiting 30 seconds first would not help. */
TEST(where_all_others_are_sound_and_too_few_nobody_waits)
{
	check(MEMBER("b", ""), MEMBER("c", ",\"voter\":false"), MAY_STOP_NEVER,
	      "without a 1 of 2 voters would serve, 2 are needed");
}

TEST(who_is_there_and_does_not_carry_the_service_does_not_count)
{
	static const char *const troubles[][2] = {
	    {MEMBER("c", ",\"storing\":false"), "stores nothing"},
	    {MEMBER("c", ",\"state\":\"syncing\""), "is not in step yet"},
	    {MEMBER("c", ",\"lag\":257"), "is not in step yet"},
	    {MEMBER("c", ",\"hears_us\":false"), "does not hear this node"},
	    {MEMBER("c", ",\"said\":{\"stopping\":true}"), "is stopping"}};

	for (size_t i = 0; i < sizeof troubles / sizeof troubles[0]; i++) {
		char why[128] = "without a 1 of 3 voters would serve, 2 are needed; c ";

		strcat(why, troubles[i][1]);
		check(MEMBER("b", ""), troubles[i][0], MAY_STOP_NO, why);
	}
}

TEST(who_may_be_dying_is_waited_for)
{
	check(MEMBER("b", ""), MEMBER("c", ",\"last_contact_ms\":180"), MAY_STOP_SOON,
	      "without a 2 of 3 voters would serve, 2 are needed");
}

TEST(a_standby_may_always_stop_and_nobody_while_all_is_dark)
{
	json_t *status = json_loads("{\"serving\":false,\"why\":\"1 in sight\",\"members\":["
	                            "{\"name\":\"a\",\"voter\":true},{\"name\":\"b\"}]}",
	                            0, NULL);
	struct buf said;

	buf_init(&said, 4096);
	assert_int_equal(may_stop_judge(status, "b", &said), MAY_STOP_YES);
	buf_reset(&said);
	assert_int_equal(may_stop_judge(status, "a", &said), MAY_STOP_NO);
	assert_string_equal(
	    buf_text(&said),
	    "this node does not serve now, and cannot tell; ask another one: 1 in sight");
	json_decref(status);
	buf_close(&said);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(who_alone_connects_the_others_may_not),
	    cmocka_unit_test(one_of_three_may_stop_and_a_second_may_not),
	    cmocka_unit_test(where_all_others_are_sound_and_too_few_nobody_waits),
	    cmocka_unit_test(who_is_there_and_does_not_carry_the_service_does_not_count),
	    cmocka_unit_test(who_may_be_dying_is_waited_for),
	    cmocka_unit_test(a_standby_may_always_stop_and_nobody_while_all_is_dark),
	};

	return RUN_TESTS(tests);
}
