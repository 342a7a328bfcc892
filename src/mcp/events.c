#include "mcp/events.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/payload.h"

static bool can_be_polled(const json_t *event)
{
	json_auto_t *opaque = payload_member(event, "delivery");
	json_auto_t *modes = payload_expand(opaque, 1);

	return json_has_str(modes, "poll");
}

json_t *events_limit_to_polling(const char *method, json_t *result)
{
	json_auto_t *opaque = NULL;
	json_auto_t *events = NULL;
	const json_t *event;
	json_t *kept;
	size_t i;

	if (strcmp(method, "events/list") != 0)
		return json_incref(result);
	opaque = payload_member(result, "events");
	events = payload_expand(opaque, 1);
	if (!json_is_array(events))
		return json_incref(result);
	kept = json_array();
	json_array_foreach (events, i, event) {
		if (can_be_polled(event))
			(void)json_array_append_new(
			    kept, payload_patched(event, json_pack("{s:[s]}", "delivery", "poll")));
	}
	return payload_patched(result, json_pack("{s:o}", "events", kept));
}
