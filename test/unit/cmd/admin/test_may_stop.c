/* Tests for deciding from a node's status whether a member can be stopped safely. */
#include "cmd/admin/may_stop.h"

#include <string.h>

#include "testing.h"

#define MEMBER(name, more)                                                                         \
	"{\"name\":\"" name "\",\"voter\":true,\"heard\":true,\"hears_us\":true,\"storing\":true," \
	"\"state\":\"serving\",\"lag\":0,\"last_contact_ms\":5,\"report\":{\"stopping\":"          \
	"false}" more "}"

/* Assert the decision and reason for stopping a, given its status report with members b and c and
 * the given edges, all as JSON. If a key is duplicated, the last value wins. */
static void assert_decision_with_edges(const char *b, const char *c, const char *edges,
                                       enum may_stop_result expected, const char *reason)
{
	struct buf json;
	struct buf output;
	json_t *status;

	buf_init(&json, 65536);
	buf_init(&output, 65536);
	/* A node that is not ready for clients, as while draining, can still check the quorum. */
	buf_printf(&json,
	           "{\"state\":\"serving\",\"serving\":false,\"needed\":2,\"change\":null,"
	           "\"members\":[" MEMBER("a", ",\"self\":true") ",%s,%s],\"edges\":[%s]}",
	           b, c, edges);
	status = json_loads(buf_text(&json), 0, NULL);
	assert_non_null(status);
	assert_int_equal(may_stop_evaluate(status, "a", &output), expected);
	assert_string_equal(buf_text(&output), reason);
	json_decref(status);
	buf_close(&json);
	buf_close(&output);
}

static void assert_decision(const char *b, const char *c, enum may_stop_result expected,
                            const char *reason)
{
	assert_decision_with_edges(b, c, "", expected, reason);
}

TEST(only_node_connecting_the_others_may_not_stop)
{
	assert_decision_with_edges(
	    MEMBER("b", ""), MEMBER("c", ""), "{\"from\":\"b\",\"to\":\"c\",\"up\":false}",
	    MAY_STOP_NO,
	    "without a 1 of 3 voters would serve, 2 are needed; b and c cannot reach each other");
	assert_decision_with_edges(MEMBER("b", ""), MEMBER("c", ",\"heard\":false"),
	                           "{\"from\":\"c\",\"to\":\"b\",\"up\":true}", MAY_STOP_NO,
	                           "this node cannot check the quorum; c is unreachable from here, "
	                           "but reachable from b: run may-stop there");
}

TEST(one_of_three_may_stop_and_a_second_may_not)
{
	assert_decision(MEMBER("b", ""), MEMBER("c", ""), MAY_STOP_YES,
	                "without a 2 of 3 voters would serve, 2 are needed");
	assert_decision(MEMBER("b", ""), MEMBER("c", ",\"heard\":false"), MAY_STOP_NO,
	                "without a 1 of 3 voters would serve, 2 are needed; c is unreachable");
}

/* With two voters, any stop causes an outage, so waiting 30 seconds first would not help. */
TEST(stop_does_not_wait_if_it_can_never_be_safe)
{
	assert_decision(MEMBER("b", ""), MEMBER("c", ",\"voter\":false"), MAY_STOP_NEVER,
	                "without a 1 of 2 voters would serve, 2 are needed");
}

TEST(unhealthy_member_does_not_count_toward_quorum)
{
	static const char *const cases[][2] = {
	    {MEMBER("c", ",\"storing\":false"), "cannot write to its disk"},
	    {MEMBER("c", ",\"state\":\"syncing\""), "has not caught up yet"},
	    {MEMBER("c", ",\"lag\":257"), "has not caught up yet"},
	    {MEMBER("c", ",\"hears_us\":false"), "is not receiving this node's heartbeats"},
	    {MEMBER("c", ",\"report\":{\"stopping\":true}"), "is stopping"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		char reason[128] = "without a 1 of 3 voters would serve, 2 are needed; c ";

		strcat(reason, cases[i][1]);
		assert_decision(MEMBER("b", ""), cases[i][0], MAY_STOP_NO, reason);
	}
}

TEST(stop_waits_for_member_with_late_heartbeat)
{
	assert_decision(MEMBER("b", ""), MEMBER("c", ",\"last_contact_ms\":180"), MAY_STOP_RETRY,
	                "without a 2 of 3 voters would serve, 2 are needed");
}

TEST(non_serving_node_allows_only_standby_to_stop)
{
	json_t *status = json_loads(
	    "{\"state\":\"fenced\",\"why\":\"1 "
	    "reachable\",\"members\":[{\"name\":\"a\",\"voter\":true},{\"name\":\"b\"}]}",
	    0, NULL);
	struct buf output;

	buf_init(&output, 4096);
	assert_int_equal(may_stop_evaluate(status, "b", &output), MAY_STOP_YES);
	buf_reset(&output);
	assert_int_equal(may_stop_evaluate(status, "a", &output), MAY_STOP_NO);
	assert_string_equal(buf_text(&output), "this node is not serving and cannot check the "
	                                       "quorum; run may-stop on another node: 1 reachable");
	json_decref(status);
	buf_close(&output);
}

TEST(last_report_of_dead_member_holds_nothing_back)
{
	static const char format[] = "{\"state\":\"serving\",\"needed\":2,\"members\":[" MEMBER(
	    "a", ",\"heard\":%s") "," MEMBER("b", "") "," MEMBER("c", ",\"report\":{\"awaits_"
	                                                              "upstreams\":true}") "]}";

	for (int heard = 0; heard <= 1; heard++) {
		AUTO_BUF json = buf_with_limit(4096);
		AUTO_BUF output = buf_with_limit(4096);
		json_auto_t *status = NULL;

		buf_printf(&json, format, heard ? "true" : "false");
		status = json_loads(buf_text(&json), 0, NULL);
		assert_int_equal(may_stop_evaluate(status, "a", &output),
		                 heard ? MAY_STOP_NO : MAY_STOP_YES);
	}
}

TEST(joining_node_does_not_judge_others)
{
	static const char *const reachable_and_dead[] = {"b", "c"};
	json_auto_t *status = json_loads(
	    "{\"node\":\"a\",\"state\":\"forming\",\"members\":[{\"name\":\"b\"}]}", 0, NULL);

	for (size_t i = 0; i < 2; i++) {
		AUTO_BUF output = buf_with_limit(4096);

		assert_int_equal(may_stop_evaluate(status, reachable_and_dead[i], &output),
		                 MAY_STOP_NO);
		assert_string_equal(
		    buf_text(&output),
		    "this node has not joined a cluster yet: `cluster status` shows why");
	}
}

TEST(unknown_node_may_stop_only_if_local)
{
	json_t *status = json_loads("{\"node\":\"a\",\"members\":[]}", 0, NULL);
	struct buf output;

	buf_init(&output, 4096);
	assert_int_equal(may_stop_evaluate(status, "a", &output), MAY_STOP_YES);
	assert_int_equal(may_stop_evaluate(status, "b", &output), MAY_STOP_NO);
	json_decref(status);
	buf_close(&output);
}
