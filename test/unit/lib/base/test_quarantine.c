#include "testing.h"

#include <string.h>

#include "lib/base/quarantine.h"

enum { MINUTE = 60000, WALL_AT_BOOT = 1000 * MINUTE };

#define ALICE "\"user\":\"alice\""
#define NOTES "\"upstream\":\"notes\""

static struct quarantine quarantine;

static struct quarantine_clock at(int ms)
{
	return (struct quarantine_clock){"boot", ms, WALL_AT_BOOT + ms};
}

static void crash(struct buf *history, int ms, const char *members)
{
	buf_printf(history, "\n{\"boot_id\":\"boot\",\"boot_ms\":%d,\"wall_ms\":%d,%s}\n", ms,
	           WALL_AT_BOOT + ms, members);
}

/* Like a node, this replaces the history with the part that still matters. */
static void start(struct buf *history, struct quarantine_clock now)
{
	memset(&quarantine, 0, sizeof quarantine);
	quarantine_load(&quarantine, buf_view(history), &now);
	buf_reset(history);
	quarantine_save(&quarantine, &now, history);
}

static void start_after_two_crashes(const char *first, const char *second,
                                    struct quarantine_clock now)
{
	AUTO_BUF history = buf_with_limit(SIZE_MAX);

	crash(&history, 0, first);
	crash(&history, MINUTE, second);
	start(&history, now);
}

static bool refuses_anything(void)
{
	AUTO_BUF list = buf_with_limit(SIZE_MAX);

	quarantine_describe(&quarantine, 0, &list);
	return list.len > 0;
}

TEST(second_crash_refuses_for_ten_minutes_across_restarts)
{
	AUTO_BUF history = buf_with_limit(SIZE_MAX);

	crash(&history, 0, ALICE);
	start(&history, at(1));
	assert_false(refuses_anything());
	crash(&history, 10 * MINUTE, ALICE);
	start(&history, at(19 * MINUTE));
	start(&history, at(20 * MINUTE - 1));
	assert_non_null(quarantine_check_user(&quarantine, "alice"));
	assert_null(quarantine_check_user(&quarantine, "bob"));
	assert_null(quarantine_check_user(&quarantine, NULL));
	assert_null(quarantine_check_upstream(&quarantine, "alice", NULL));
	quarantine_expire(&quarantine, INT64_C(20) * MINUTE);
	assert_false(refuses_anything());
	crash(&history, 20 * MINUTE + 1, ALICE);
	start(&history, at(21 * MINUTE));
	assert_false(refuses_anything());
	start(&history, at(41 * MINUTE));
	assert_int_equal(history.len, 0);
}

TEST(only_the_same_user_or_upstream_counts)
{
	static const char *const pairs[][2] = {
	    {ALICE, "\"user\":\"bob\""},
	    {ALICE, ALICE "," NOTES},
	    {NOTES, ALICE "," NOTES},
	    {NOTES, NOTES ",\"trial\":true"},
	    {"\"address\":\"192.0.2.1\"", "\"address\":\"192.0.2.1\""},
	};

	for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
		start_after_two_crashes(pairs[i][0], pairs[i][1], at(MINUTE));
		assert_false(refuses_anything());
	}
	start_after_two_crashes(ALICE, ALICE ",\"address\":\"192.0.2.1\"", at(MINUTE));
	assert_true(refuses_anything());
}

TEST(instance_is_refused_alone)
{
	start_after_two_crashes(ALICE "," NOTES, ALICE "," NOTES, at(MINUTE));
	assert_non_null(quarantine_check_upstream(&quarantine, "notes", "alice"));
	assert_null(quarantine_check_upstream(&quarantine, "notes", "bob"));
	assert_null(quarantine_check_upstream(&quarantine, "notes", NULL));
	assert_null(quarantine_check_upstream(&quarantine, "mail", "alice"));
	assert_null(quarantine_check_user(&quarantine, "alice"));
	start_after_two_crashes(NOTES, NOTES, at(MINUTE));
	assert_non_null(quarantine_check_upstream(&quarantine, "notes", "bob"));
}

TEST(wall_clock_matters_only_after_a_reboot)
{
	static const struct {
		struct quarantine_clock now;
		bool refuses;
	} cases[] = {
	    {{"boot", MINUTE, 0}, true},
	    {{"boot", MINUTE, WALL_AT_BOOT + WALL_AT_BOOT}, true},
	    {{"boot", MINUTE + QUARANTINE_DURATION_MS, WALL_AT_BOOT}, false},
	    {{"reboot", 1, WALL_AT_BOOT + 2 * MINUTE}, true},
	    {{"reboot", MINUTE, WALL_AT_BOOT + 11 * MINUTE}, false},
	    {{"reboot", MINUTE, 0}, false},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		start_after_two_crashes(ALICE, ALICE, cases[i].now);
		assert_int_equal(refuses_anything(), cases[i].refuses);
	}
}

TEST(lifting_forgets_the_crashes)
{
	const struct quarantine_clock now = at(MINUTE);
	AUTO_BUF history = buf_with_limit(SIZE_MAX);

	start_after_two_crashes(ALICE, ALICE, now);
	assert_false(quarantine_lift(&quarantine, "bob"));
	assert_false(quarantine_lift(&quarantine, ""));
	assert_true(quarantine_lift(&quarantine, "alice"));
	assert_false(refuses_anything());
	quarantine_save(&quarantine, &now, &history);
	assert_int_equal(history.len, 0);
}

TEST(damaged_lines_and_old_crashes_do_not_hide_new_ones)
{
	AUTO_BUF history = buf_with_limit(SIZE_MAX);

	for (int i = 0; i < 2 * QUARANTINE_CRASHES_MAX; i++)
		crash(&history, 0, "\"user\":7");
	buf_bytes(&history, "\0\xff\n[]\n", 6);
	buf_printf(&history, "{\"boot_id\":\"\",\"wall_ms\":-9223372036854775807," ALICE "}");
	crash(&history, 1, ALICE);
	buf_printf(&history, "{\"boot_id\":\"bo");
	crash(&history, 2, ALICE);
	start(&history, at(MINUTE));
	assert_non_null(quarantine_check_user(&quarantine, "alice"));
}

TEST(crash_without_a_suspect_does_not_get_an_earlier_one)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	start_after_two_crashes(ALICE, NOTES, at(2 * MINUTE));
	quarantine_describe_crash(&quarantine, WALL_AT_BOOT + 2 * MINUTE, &text);
	assert_int_equal(text.len, 0);
	quarantine_describe_crash(&quarantine, WALL_AT_BOOT + MINUTE, &text);
	assert_string_equal(
	    buf_text(&text),
	    "Suspect: upstream notes; if it recurs, remove it with `erlmcp-admin apply`. ");
}

static void handle_upstream_output(void)
{
	INPUT_SCOPE((struct input_source){.upstream = "notes"});

	input_scope_set_user("bob");
	assert_string_equal(input_scope_suspect()->user, "");
}

TEST(innermost_scope_is_the_suspect)
{
	const unsigned outer = input_scope_enter((struct input_source){.address = "192.0.2.1"});

	input_scope_set_user("alice");
	handle_upstream_output();
	assert_string_equal(input_scope_suspect()->user, "alice");
	assert_string_equal(input_scope_suspect()->upstream, "");
	for (int i = 0; i < INPUT_SCOPES_MAX; i++)
		(void)input_scope_enter((struct input_source){.user = "bob"});
	assert_null(input_scope_suspect());
	input_scope_leave(&outer);
	assert_null(input_scope_suspect());
}
