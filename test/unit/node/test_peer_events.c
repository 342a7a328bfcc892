/* Tests for what the status page keeps of another member's flight recorder. */
#include "lib/base/json_text.h"
#include "node/status/peer_events.h"
#include "testing.h"

#define NOW(ms)               "{\"node\":\"n2\",\"wall_ms\":" #ms "}\n"
#define EVENT(kind, peer, ms) "{\"event\":\"" kind "\",\"peer\":\"" peer "\",\"wall_ms\":" #ms "}\n"

static void assert_times(const struct peer_events *events, const char *expected)
{
	AUTO_BUF times = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < json_array_size(events->list); i++)
		buf_printf(&times, "%lld ",
		           json_get_int(json_array_get(events->list, i), "wall_ms"));
	assert_string_equal(buf_text(&times), expected);
}

TEST(old_events_leave_only_the_last_of_each_kind_and_peer)
{
	struct peer_events events = {0};

	peer_events_add(&events, text_view(NOW(10) EVENT("seen", "a", 1) EVENT("seen", "b", 2)
	                                       EVENT("clock", "a", 3) "torn\n" EVENT("seen", "a", 4)
	                                           EVENT("seen", "a", 10)));
	assert_times(&events, "1 2 4 ");
	assert_int_equal(events.until_ms, 10);
	peer_events_add(&events, text_view(NOW(3600005) EVENT("seen", "a", 10)));
	assert_times(&events, "2 4 10 ");
	peer_events_add(&events, text_view("no clock\n" EVENT("seen", "a", 11)));
	peer_events_add(&events, (struct bytes_view){NULL, 0});
	assert_times(&events, "2 4 10 ");
	assert_int_equal(events.until_ms, 3600005);
	json_decref(events.list);
}

TEST(only_the_latest_events_are_kept)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	struct peer_events events = {0};

	buf_printf(&text, NOW(5000));
	for (int ms = 0; ms < 2000; ms++)
		buf_printf(&text, "{\"event\":\"state\",\"wall_ms\":%d}\n", ms);
	peer_events_add(&events, buf_view(&text));
	assert_int_equal(json_array_size(events.list), PEER_EVENTS_MAX);
	assert_int_equal(json_get_int(json_array_get(events.list, 0), "wall_ms"),
	                 2000 - PEER_EVENTS_MAX);
	json_decref(events.list);
}
