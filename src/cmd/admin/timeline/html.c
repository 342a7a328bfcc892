/* The story as one page that needs nothing else: the same picture as a node's live page draws
 * (dashboard/lanes.js), and all events under it. */
#include <string.h>

#include "cmd/admin/timeline/incident.h"
#include "dashboard/web.h"

/* No text in it may end the script element that it stands in. */
static void put_data(struct buf *b, const struct buf *json)
{
	for (size_t i = 0; i < json->len; i++) {
		if (json->base[i] == '<')
			buf_printf(b, "\\u003c");
		else
			buf_u8(b, json->base[i]);
	}
}

void incident_html(const struct incident *s, struct buf *b)
{
	static const char place[] = "\"STORY\"";
	static const char name[] = "timeline.html";
	const struct web_file *page = web_file(name, sizeof name - 1);
	const char *at = strstr(page->text, place);
	struct buf json;

	buf_init(&json, b->max);
	incident_json(s, true, &json);
	buf_bytes(b, page->text, (size_t)(at - page->text));
	put_data(b, &json);
	buf_printf(b, "%s", at + sizeof place - 1);
	if (b->st == ST_OK)
		b->st = buf_status(&json);
	buf_close(&json);
}
