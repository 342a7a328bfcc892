#include <string.h>

#include "node/cli/status.h"
#include "testing.h"

#define ALARM "{\"text\":\"disk full: free some space\",\"since_ms\":88000}"

/* Status of a cluster in which n3 is unreachable, and n1 and n2 report the same disk alarm. */
static const char degraded[] =
    "{\"version\":1,\"node\":\"erlmcp@n1\",\"state\":\"degraded\",\"side\":\"majority\","
    "\"serving\":true,\"reachable\":2,\"needed\":2,\"leader\":\"erlmcp@n2\","
    "\"why\":\"erlmcp@n3 is lost\",\"state_age_ms\":4200.1,\"countdown_left_ms\":null,"
    "\"quorum\":{\"configured\":3,\"size\":3,\"mismatch\":false,\"warning\":null},"
    "\"raft\":{\"term\":5,\"commit\":120,\"stored\":121,\"applied\":120,\"lease_left_ms\":180.3},"
    "\"store\":{\"sessions\":42,\"index\":120,\"digest\":\"00ff00ff00ff00ff\"},"
    "\"software\":\"1.0.0\",\"wall_ms\":100000,\"members\":["
    "{\"name\":\"erlmcp@n1\",\"role\":\"follower\",\"self\":true,\"heard\":true,"
    "\"state\":\"degraded\",\"last_contact_ms\":null,\"lag\":0,\"stored\":121,"
    "\"wall_offset_ms\":0.0,\"report\":{\"software\":\"1.0.0\",\"sessions\":42,"
    "\"disk_free_bytes\":75000000000,\"n_alarms\":0,\"alarms\":[]}},"
    "{\"name\":\"erlmcp@n2\",\"role\":\"leader\",\"self\":false,\"heard\":true,"
    "\"state\":\"degraded\",\"last_contact_ms\":12.5,\"lag\":2,\"stored\":119,"
    "\"wall_offset_ms\":-1499.7,\"report\":{\"software\":\"1.0.1\",\"sessions\":41,"
    "\"disk_free_bytes\":1200000,\"n_alarms\":2,\"alarms\":[" ALARM
    ",{\"text\":\"wall clock: set it\",\"since_ms\":99000}]}},"
    "{\"name\":\"erlmcp@n3\",\"role\":\"follower\",\"self\":false,\"heard\":false,"
    "\"state\":\"serving\",\"last_contact_ms\":4210,\"lag\":17,\"stored\":3,"
    "\"report\":{\"software\":\"1.0.0\",\"sessions\":40,\"n_alarms\":1,\"alarms\":["
    "{\"text\":\"of old\",\"since_ms\":1}]}}],"
    "\"edges\":["
    "{\"from\":\"erlmcp@n1\",\"to\":\"erlmcp@n2\",\"up\":true,\"age_ms\":5000},"
    "{\"from\":\"erlmcp@n2\",\"to\":\"erlmcp@n1\",\"up\":true,\"age_ms\":5000},"
    "{\"from\":\"erlmcp@n3\",\"to\":\"erlmcp@n1\",\"up\":false,\"age_ms\":4200},"
    "{\"from\":\"erlmcp@n1\",\"to\":\"erlmcp@n3\",\"up\":null,\"age_ms\":null}],"
    "\"disagreements\":[],\"alarms\":[" ALARM "]}\n";

static enum status render(const char *json, bool color, bool verbose, struct buf *b)
{
	struct buf in;
	enum status st;

	buf_init(&in, 65536);
	buf_init(b, 65536);
	buf_bytes(&in, json, strlen(json));
	st = cli_status_render(&in, color, verbose, b);
	buf_close(&in);
	return st;
}

TEST(degraded_cluster_has_expected_output)
{
	struct buf b;

	assert_int_equal(render(degraded, false, true, &b), ST_OK);
	assert_string_equal(
	    buf_text(&b), "erlmcp@n1: degraded for 4.2 s\n"
	                  "  erlmcp@n3 is lost\n"
	                  "ALARM disk full: free some space\n"
	                  "      for 12.0 s, at erlmcp@n1 and 1 more\n"
	                  "ALARM wall clock: set it\n"
	                  "      for 1.0 s, at erlmcp@n2\n"
	                  "\n"
	                  "Quorum   2 reachable, 2 needed; 3 voters, quorum size 3; majority\n"
	                  "Leader   erlmcp@n2, term 5; lease left: 180 ms\n"
	                  "Log      stored 121, committed 120, applied 120\n"
	                  "State    42 MCP sessions, index 120, digest 00ff00ff00ff00ff\n"
	                  "Version  1.0.0, but 1.0.1 on erlmcp@n2\n"
	                  "\n"
	                  "   Member    Role      State        Stored Lag   Disk   Clock Sessions\n"
	                  " 1*erlmcp@n1 follower  serving         121   0  75 GB       -       42\n"
	                  " 2!erlmcp@n2 leader    serving         119   2 1.2 MB    -1 s       41\n"
	                  " 3 erlmcp@n3 voter     lost 4.2 s        -   -      -       -        -\n"
	                  "\n"
	                  "Connectivity: row N shows which members are reachable from member N\n"
	                  "     1   2   3\n"
	                  " 1   .  ok CUT\n"
	                  " 2  ok   .   ?\n"
	                  " 3   ?   ?   .\n"
	                  "   seen from erlmcp@n1: erlmcp@n3 has been unreachable for 4.2 s\n");
	buf_close(&b);
}

static const char partitioned[] =
    "{\"node\":\"erlmcp@n1\",\"state\":\"fenced\",\"why\":\"1 reachable\",\"state_age_ms\":4200.1,"
    "\"countdown_left_ms\":0,\"raft\":{\"term\":5,\"lease_left_ms\":0.0},\"members\":["
    "{\"name\":\"erlmcp@n1\",\"role\":\"candidate\",\"self\":true,\"heard\":true,"
    "\"state\":\"fenced\",\"last_contact_ms\":null,\"rtt_us\":null,\"lag\":0},"
    "{\"name\":\"erlmcp@n2\",\"role\":\"follower\",\"self\":false,\"heard\":false,"
    "\"state\":\"serving\",\"last_contact_ms\":4210,\"rtt_us\":400,\"lag\":0},"
    "{\"name\":\"erlmcp@n3\",\"role\":\"follower\",\"self\":false,\"heard\":false,"
    "\"state\":null,\"last_contact_ms\":null,\"rtt_us\":null,\"lag\":null}]}";

/* A partitioned node cannot know whether n2 has become leader or what has been committed since. */
TEST(partitioned_node_omits_stale_peer_state)
{
	struct buf b;

	assert_int_equal(render(partitioned, false, false, &b), ST_OK);
	assert_string_equal(
	    buf_text(&b),
	    "erlmcp@n1: fenced for 4.2 s\n"
	    "  1 reachable\n"
	    "  node keeps running but remains fenced (FORCE_SHUTDOWN=false)\n"
	    "\n"
	    "   Member    Role      State        Stored Lag   Disk   Clock Sessions\n"
	    " 1*erlmcp@n1 candidate fenced            -   -      -       -        -\n"
	    " 2 erlmcp@n2 voter     lost 4.2 s        -   -      -       -        -\n"
	    " 3 erlmcp@n3 voter     never seen        -   -      -       -        -\n");
	buf_close(&b);
}

/* The Docker runbooks' names fit in 80 columns. Those of Kubernetes make the table wider. */
TEST(each_member_has_one_line)
{
	static const char *const names[] = {"erlmcp@erlmcp_node1",
	                                    "erlmcp@erlmcp-0.erlmcp.prod.svc.cluster.local"};
	char status[256];
	char row[160];
	struct buf b;

	for (size_t i = 0; i < 2; i++) {
		(void)snprintf(status, sizeof status,
		               "{\"state\":\"serving\",\"members\":[{\"name\":\"%s\",\"self\":true,"
		               "\"role\":\"leader\",\"state\":\"serving\",\"stored\":7}]}",
		               names[i]);
		(void)snprintf(row, sizeof row,
		               " 1*%s leader    serving           7   -      -       -        -\n",
		               names[i]);
		assert_int_equal(render(status, false, false, &b), ST_OK);
		assert_non_null(strstr(buf_text(&b), row));
		assert_true(i > 0 || strcspn(strstr(buf_text(&b), " 1*"), "\n") <= 80);
		buf_close(&b);
	}
}

/* A rejected member is running, so it must not be shown as unreachable or partitioned. */
TEST(rejected_member_is_not_shown_as_unreachable)
{
	static const char status[] =
	    "{\"state\":\"degraded\",\"members\":["
	    "{\"name\":\"erlmcp@n1\",\"role\":\"leader\",\"self\":true,\"state\":\"degraded\"},"
	    "{\"name\":\"erlmcp@n2\",\"role\":\"follower\",\"refused\":\"wrong_cookie\","
	    "\"last_contact_ms\":4210}],\"edges\":["
	    "{\"from\":\"erlmcp@n2\",\"to\":\"erlmcp@n1\",\"up\":false,\"age_ms\":4200}]}";
	struct buf b;

	assert_int_equal(render(status, false, true, &b), ST_OK);
	assert_non_null(strstr(buf_text(&b), " 2 erlmcp@n2 voter     refused "));
	assert_non_null(strstr(buf_text(&b), " 1   . REF\n"));
	assert_non_null(strstr(
	    buf_text(&b), "erlmcp@n2 is running, but the connection is rejected: wrong cookie"));
	assert_null(strstr(buf_text(&b), "has been unreachable"));
	buf_close(&b);
}

TEST(summary_omits_connectivity_matrix)
{
	struct buf b;

	assert_int_equal(render(degraded, false, false, &b), ST_OK);
	assert_non_null(strstr(buf_text(&b), "erlmcp@n1: degraded for 4.2 s\n"));
	assert_null(strstr(buf_text(&b), "Connectivity"));
	assert_null(strstr(buf_text(&b), "\x1b"));
	buf_close(&b);
}

TEST(color_is_used_when_enabled)
{
	struct buf b;

	assert_int_equal(render(degraded, true, false, &b), ST_OK);
	assert_non_null(strstr(buf_text(&b), "\x1b[33;1mdegraded\x1b[0m"));
	buf_close(&b);
}

TEST(malformed_status_is_rejected)
{
	static const char *const bad[] = {
	    "", "[]", "{}", "{\"state\":3}", "{\"state\":\"serving\"", "null"};
	struct buf b;

	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		assert_int_equal(render(bad[i], false, true, &b), ST_MALFORMED);
		buf_close(&b);
	}
}

TEST(long_text_wraps_at_80_columns)
{
	char text[600] = "{\"node\":\"a@b\",\"state\":\"fenced\",\"why\":\"";
	const char *line;
	struct buf b;

	for (int i = 0; i < 30; i++)
		strcat(text, "fourteen bytes ");
	strcat(text, "\"}");
	assert_int_equal(render(text, false, false, &b), ST_OK);
	line = buf_text(&b);
	for (const char *end; (end = strchr(line, '\n')) != NULL; line = end + 1)
		assert_true(end - line <= 80);
	buf_close(&b);
}

/* A node that runs a different version may omit fields that the CLI expects. */
TEST(missing_fields_are_shown_as_unknown)
{
	struct buf b;

	assert_int_equal(render("{\"state\":\"fenced\",\"members\":[{},{}]}", false, true, &b),
	                 ST_OK);
	assert_non_null(strstr(buf_text(&b), "fenced"));
	buf_close(&b);
}

TEST(alarms_that_a_report_omits_are_mentioned)
{
	static const char status[] =
	    "{\"state\":\"serving\",\"members\":[{\"name\":\"erlmcp@n2\",\"heard\":true,"
	    "\"report\":{\"n_alarms\":2,\"alarms\":[" ALARM "]}}]}";
	struct buf b;

	assert_int_equal(render(status, false, false, &b), ST_OK);
	assert_non_null(strstr(
	    buf_text(&b), "ALARM disk full: free some space\n"
	                  "On erlmcp@n2, there are more alarms than the 1 listed; continue with\n"
	                  "`erlmcp-admin status` on that node\n"));
	buf_close(&b);
}

TEST(long_name_of_a_limit_is_set_apart)
{
	static const char status[] =
	    "{\"state\":\"serving\",\"limits\":["
	    "{\"name\":\"principal_state_bytes\",\"limit\":9,\"refused\":1}]}";
	struct buf b;

	assert_int_equal(render(status, false, true, &b), ST_OK);
	assert_non_null(strstr(buf_text(&b), "   principal_state_bytes at most 9;"));
	buf_close(&b);
}

TEST(limits_are_shown_when_nearly_reached_or_exceeded)
{
	static const char status[] =
	    "{\"state\":\"serving\",\"limits\":["
	    "{\"name\":\"sessions\",\"in_use\":80,\"limit\":100,\"refused\":0},"
	    "{\"name\":\"tasks\",\"in_use\":81,\"limit\":100,\"refused\":0},"
	    "{\"name\":\"key_bytes\",\"in_use\":null,\"limit\":256,\"refused\":0},"
	    "{\"name\":\"value_bytes\",\"in_use\":null,\"limit\":65536,\"refused\":2}]}";
	static const char shown[] =
	    "\nLimits\n"
	    "   tasks               81 of 100 in use\n"
	    "   value_bytes         at most 65536; rejected or closed since startup: 2\n";
	struct buf b;

	assert_int_equal(render(status, false, true, &b), ST_OK);
	assert_non_null(strstr(buf_text(&b), shown));
	assert_null(strstr(buf_text(&b), "key_bytes"));
	buf_close(&b);
	assert_int_equal(render("{\"state\":\"serving\",\"limits\":[]}", false, true, &b), ST_OK);
	assert_null(strstr(buf_text(&b), "Limits"));
	buf_close(&b);
}

TEST(dead_member_is_not_shown_as_partitioned)
{
	static const char status[] =
	    "{\"state\":\"degraded\",\"members\":[{\"name\":\"a\",\"self\":true},"
	    "{\"name\":\"b\",\"dead\":true,\"last_contact_ms\":4210}],\"edges\":["
	    "{\"from\":\"b\",\"to\":\"a\",\"up\":false,\"age_ms\":4200}]}";
	struct buf b;

	assert_int_equal(render(status, false, true, &b), ST_OK);
	assert_non_null(strstr(buf_text(&b), " 1   . OFF\n"));
	assert_non_null(strstr(buf_text(&b), "OFF: b is dead"));
	assert_null(strstr(buf_text(&b), "has been unreachable"));
	buf_close(&b);
}

#define DOWN(text) "{\"word\":\"upstream_down\",\"text\":\"upstream down: " text "\"}"

TEST(one_failure_of_an_upstream_is_one_alarm)
{
	/* clang-format off */
	static const char status[] =
	    "{\"node\":\"n1\",\"state\":\"serving\",\"alarms\":["
	    DOWN("db1: 10:02:59 exited after 8181 ms") ",{\"text\":\"link: cut: n2\"}],"
	    "\"members\":[{\"name\":\"n2\",\"heard\":true,\"report\":{\"alarms\":["
	    DOWN("db1: 10:03:00 exited after 7 ms") ","
	    DOWN("db2: 10:03:00 exited after 7 ms") ","
	    DOWN("db1: HTTP 401") "," DOWN("db1: HTTP 503") "," DOWN("db1: HTTP 401") ","
	    DOWN("db1: status 12") "," DOWN("db1: status 1") ","
	    DOWN("db1: no such program") ",{\"text\":\"link: cut: n1\"}]}}]}";
	/* clang-format on */
	struct buf b;

	assert_int_equal(render(status, false, false, &b), ST_OK);
	assert_non_null(strstr(buf_text(&b),
	                       "ALARM upstream down: db1: 10:02:59 exited after 8181 ms\n"
	                       "ALARM link: cut: n2\n"
	                       "ALARM upstream down: db2: 10:03:00 exited after 7 ms\n"
	                       "ALARM upstream down: db1: HTTP 401\n"
	                       "ALARM upstream down: db1: HTTP 503\n"
	                       "ALARM upstream down: db1: status 12\n"
	                       "ALARM upstream down: db1: status 1\n"
	                       "ALARM upstream down: db1: no such program\n"
	                       "ALARM link: cut: n1\n"));
	buf_close(&b);
}
