/* Tests for merging the flight recorders of several nodes into one timeline, even if their clocks
 * differ by hours. */
#include "cmd/admin/timeline/incident.h"

#include <stdio.h>
#include <string.h>

#include "cmd/admin/timeline/downtime.h"
#include "testing.h"

static void add_recording(struct incident *s, const char *name, const char *text)
{
	struct buf b;

	buf_init(&b, 1 << 20);
	buf_bytes(&b, text, strlen(text));
	assert_true(incident_add_events(s, &b, name, INCIDENT_FILE) >= 0);
	buf_close(&b);
}

/* Assert the sequence of visible events, each formatted as "<node> <event> ". */
static void assert_event_order(struct incident *s, const char *expected)
{
	struct buf b;

	buf_init(&b, 65536);
	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];

		if (!incident_event_is_visible(s, e))
			continue;
		buf_printf(&b, "%s %s ", s->nodes[e->node].name, incident_event_str(e, "event"));
	}
	assert_string_equal(buf_text(&b), expected);
	buf_close(&b);
}

/* Clock measurement from a's heartbeats: b's monotonic clock is one hour ahead, to within 2 ms. */
TEST(clocks_hours_apart_are_aligned)
{
	struct incident s;

	incident_init(&s);
	add_recording(
	    &s, "a",
	    "{\"event\":\"clock\",\"boot_us\":1000000,\"wall_ms\":500000000,\"peer\":\"b\","
	    "\"offset_us\":3600000000,\"error_us\":2000}\n"
	    "{\"event\":\"one\",\"boot_us\":1100000,\"wall_ms\":500000100}\n"
	    "{\"event\":\"three\",\"boot_us\":1300000,\"wall_ms\":500000300}\n");
	add_recording(&s, "b",
	              "{\"event\":\"two\",\"boot_us\":3601200000,\"wall_ms\":413600200}\n"
	              "{\"event\":\"four\",\"boot_us\":3601400000,\"wall_ms\":413600400}\n");
	assert_int_equal(incident_sort(&s), ST_OK);
	assert_event_order(&s, "a one b two a three b four ");
	assert_int_equal(s.events[2].at_us, 1200000);
	assert_in_range(s.events[2].error_us, 2000, 2200);
	assert_int_equal(incident_wall_ms(&s, s.events[2].at_us), 500000200);
	incident_close(&s);
}

TEST(unmeasured_offset_falls_back_to_wall_clock)
{
	struct incident s;

	incident_init(&s);
	add_recording(&s, "a", "{\"event\":\"one\",\"boot_us\":100,\"wall_ms\":500000000}\n");
	add_recording(&s, "b", "{\"event\":\"two\",\"boot_us\":50,\"wall_ms\":500000001}\n");
	assert_int_equal(incident_sort(&s), ST_OK);
	assert_event_order(&s, "a one b two ");
	assert_int_equal(s.events[0].error_us, 0);
	assert_int_equal(s.events[1].error_us, -1);
	incident_close(&s);
}

/* A reboot resets the monotonic clock, so earlier events are placed by wall clock time. */
TEST(reboot_preserves_event_order)
{
	struct incident s;

	incident_init(&s);
	add_recording(
	    &s, "a",
	    "{\"event\":\"before\",\"boot_us\":900000000,\"wall_ms\":500000000}\n"
	    "{\"event\":\"start\",\"boot_us\":5000000,\"wall_ms\":500060000,\"node\":\"a\"}\n"
	    "{\"event\":\"after\",\"boot_us\":6000000,\"wall_ms\":500061000}\n"
	    "{\"event\":\"cut short by a cra");
	assert_int_equal(incident_sort(&s), ST_OK);
	assert_event_order(&s, "a before a start a after ");
	assert_int_equal(incident_wall_ms(&s, s.events[0].at_us), 500000000);
	incident_close(&s);
}

static const char takeover_a[] =
    "{\"event\":\"clock\",\"boot_us\":1000000,\"wall_ms\":500000000,\"peer\":\"b\","
    "\"offset_us\":3600000000,\"error_us\":2000}\n"
    "{\"event\":\"leader\",\"boot_us\":1100000,\"wall_ms\":500000100,\"peer\":\"a\",\"term\":6}\n"
    "{\"event\":\"member\",\"boot_us\":1900000,\"wall_ms\":500000900,\"peer\":\"b\",\"up\":0,"
    "\"why\":\"<silent> & \\\"gone\\\"\"}\n"
    "{\"event\":\"state\",\"boot_us\":2000000,\"wall_ms\":500001000,\"from\":\"degraded\","
    "\"to\":\"fenced\",\"voters\":3,\"leader\":\"a\",\"leader_term\":6,\"why\":\"too few\"}\n";
static const char takeover_b[] =
    "{\"event\":\"leader\",\"boot_us\":3602080000,\"wall_ms\":2,\"peer\":\"b\",\"term\":7}\n";

TEST(text_fits_80_columns)
{
	struct incident s;
	struct buf b;
	size_t column = 0;

	incident_init(&s);
	add_recording(&s, "a", takeover_a);
	add_recording(&s, "b", takeover_b);
	assert_int_equal(incident_sort(&s), ST_OK);
	buf_init(&b, 1 << 20);
	incident_format_text(&s, false, &b);
	assert_non_null(buf_text(&b));
	assert_non_null(strstr(buf_text(&b), "is elected LEADER in term 7"));
	for (const char *c = buf_text(&b); *c != '\0'; c++) {
		column = *c == '\n' ? 0 : column + 1;
		assert_true(column <= 80);
	}
	buf_close(&b);
	incident_close(&s);
}

/* Timestamp fields for an event s seconds into the recording, on a clock shared by all nodes. */
#define AT(s)                  "\"boot_us\":" #s "000000,\"wall_ms\":" #s "000"
#define EVENT(s, name, fields) "{\"event\":\"" name "\"," AT(s) "," fields "}\n"
#define START(s)               EVENT(s, "start", "\"boot\":1")
#define STATE(s, from, to)     EVENT(s, "state", "\"from\":\"" from "\",\"to\":\"" to "\"")
#define LOSES(s, peer)         EVENT(s, "member", "\"peer\":\"" peer "\",\"up\":0")
#define PAUSED(s, seconds)     EVENT(s, "paused", "\"span_us\":" #seconds "000000")
#define FENCED(s)              STATE(s, "serving", "fenced")
#define SERVES(s)              STATE(s, "syncing", "serving")

/* Node a is queried at second 100, for the time since second 5. */
TEST(downtime_counts_each_moment_once)
{
	static const struct {
		const char *own;
		const char *peer;
		int64_t seconds;
		bool ongoing;
	} cases[] = {
	    {START(1) SERVES(2) STATE(10, "serving", "degraded"), LOSES(10, "a"), 0, false},
	    {FENCED(10) SERVES(18) FENCED(30) SERVES(31), "", 9, false},
	    {FENCED(10) PAUSED(14, 1) SERVES(18), "", 8, false},
	    {PAUSED(14, 4) FENCED(14) SERVES(15), "", 5, false},
	    {FENCED(2) SERVES(8), "", 3, false},
	    {SERVES(8), "", 3, false},
	    {EVENT(10, "stop", "\"exit_code\":0") START(20) SERVES(21), "", 11, false},
	    {START(1) SERVES(2) START(20) SERVES(21), LOSES(10, "a"), 11, false},
	    {FENCED(90), "", 10, true},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct downtime downtime;
		struct incident s;

		incident_init(&s);
		add_recording(&s, "a", cases[i].own);
		add_recording(&s, "b", cases[i].peer);
		s.nodes[0].source = INCIDENT_LIVE;
		s.nodes[0].boot_us = 100000000;
		s.since_ms = 5000;
		assert_int_equal(incident_sort(&s), ST_OK);
		downtime = downtime_of_node(&s, 0);
		assert_int_equal(downtime.total_us, cases[i].seconds * 1000000);
		assert_int_equal(downtime.ongoing, cases[i].ongoing);
		incident_close(&s);
	}
}

TEST(truncated_record_does_not_corrupt_next_record)
{
	struct incident s;

	incident_init(&s);
	add_recording(&s, "a",
	              START(1) "\n{\"event\":\"state\",\"bo" EVENT(2, "alarm", "\"up\":0"));
	assert_int_equal(incident_sort(&s), ST_OK);
	assert_event_order(&s, "a start a alarm ");
	incident_close(&s);
}

/* This matches the numbering in `cluster status`. */
TEST(nodes_are_numbered_by_name)
{
	struct incident s;

	incident_init(&s);
	add_recording(&s, "b", "{\"event\":\"one\",\"boot_us\":100,\"wall_ms\":500000000}\n");
	add_recording(&s, "a", "{\"event\":\"two\",\"boot_us\":50,\"wall_ms\":500000001}\n");
	assert_int_equal(incident_sort(&s), ST_OK);
	assert_string_equal(s.nodes[0].name, "a");
	assert_event_order(&s, "b one a two ");
	assert_int_equal(s.reference, 1);
	incident_close(&s);
}

TEST(dry_run_shutdown_is_described_as_dry_run)
{
	struct incident s;
	struct buf b;

	incident_init(&s);
	buf_init(&b, 4096);
	add_recording(
	    &s, "a",
	    "{\"event\":\"shutdown\",\"boot_us\":1,\"wall_ms\":1,\"force\":0,\"why\":\"x\"}\n"
	    "{\"event\":\"shutdown\",\"boot_us\":2,\"wall_ms\":2,\"force\":1,\"why\":\"x\"}\n");
	assert_int_equal(incident_sort(&s), ST_OK);
	incident_describe_event(&s, &s.events[0], &b);
	assert_string_equal(buf_text(&b), "would shut down, if FORCE_SHUTDOWN were true: x");
	buf_reset(&b);
	incident_describe_event(&s, &s.events[1], &b);
	assert_string_equal(buf_text(&b), "shuts down: x");
	buf_close(&b);
	incident_close(&s);
}
