#include "node/status/peer_events.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/json_text.h"

enum {
	HOUR_MS = 3600000,
	PARSED_MAX = 1000, /* lines; bounds the main loop's pause for the first response */
};

/* Clock readings are most of a quiet node's events, and the page does not use them. */
static bool is_clock_event(struct bytes_view line)
{
	static const char start[] = "{\"event\":\"clock\"";

	return line.len >= sizeof start - 1 && memcmp(line.at, start, sizeof start - 1) == 0;
}

/* Return a new array of the events in lines that precede until_ms, latest first. */
static json_t *parse_latest(struct bytes_view lines, int64_t until_ms)
{
	json_t *latest = json_array();

	for (size_t parsed = 0; lines.len > 0 && parsed < PARSED_MAX;) {
		const uint8_t *before = memrchr(lines.at, '\n', lines.len - 1);
		const size_t start = before == NULL ? 0 : (size_t)(before - lines.at) + 1;
		const struct bytes_view line = {lines.at + start, lines.len - start};
		json_auto_t *event = is_clock_event(line) ? NULL : json_parse(line);

		lines.len = start;
		parsed += event != NULL;
		if (json_opt_str(event, "event") != NULL &&
		    json_get_int(event, "wall_ms") < until_ms)
			(void)json_array_append(latest, event);
	}
	return latest;
}

/* Return a new array, oldest first. Of the events before from_ms, it has only the last one of each
 * kind and peer. */
static json_t *select_events(const json_t *latest_first, int64_t from_ms)
{
	json_auto_t *earlier_kinds = json_object();
	json_t *selected = json_array();
	json_t *event;
	size_t i;

	json_array_foreach (latest_first, i, event) {
		char kind[512];

		(void)snprintf(kind, sizeof kind, "%.64s %.256s", json_get_str(event, "event"),
		               json_get_str(event, "peer"));
		if (json_array_size(selected) == PEER_EVENTS_MAX)
			break;
		if (json_object_get(earlier_kinds, kind) != NULL)
			continue;
		if (json_get_int(event, "wall_ms") < from_ms)
			(void)json_object_set_new_nocheck(earlier_kinds, kind, json_true());
		(void)json_array_insert(selected, 0, event);
	}
	return selected;
}

void peer_events_add(struct peer_events *events, struct bytes_view text)
{
	const uint8_t *end = text.len == 0 ? NULL : memchr(text.at, '\n', text.len);
	const size_t header_len = end == NULL ? 0 : (size_t)(end - text.at) + 1;
	json_auto_t *header =
	    end == NULL ? NULL : json_parse((struct bytes_view){text.at, header_len});
	const int64_t now_ms = json_get_int(header, "wall_ms");
	json_auto_t *all = NULL;

	if (now_ms <= 0)
		return;
	all =
	    parse_latest((struct bytes_view){text.at + header_len, text.len - header_len}, now_ms);
	for (size_t i = json_array_size(events->list); i-- > 0;)
		(void)json_array_append(all, json_array_get(events->list, i));
	json_decref(events->list);
	events->list = select_events(all, now_ms - HOUR_MS);
	events->until_ms = now_ms;
}
