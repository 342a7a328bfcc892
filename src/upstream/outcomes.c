#include "upstream/outcomes.h"

#include <string.h>

#include "upstream/catalog.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/call_history.h"
#include "upstream/diagnostics/health.h"

enum { NAME_SIZE = 256, STALLS_MARK = 255 };

static void write_stalls(const struct upstream_set *set, struct buf *b)
{
	bool is_first = true;

	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (up->removed || upstream_stalled_calls(up) == 0)
			continue;
		if (is_first) {
			buf_text16(b, "");
			buf_u8(b, STALLS_MARK);
		}
		is_first = false;
		buf_text16(b, up->config->name);
		buf_u32(b, upstream_stalled_calls(up));
	}
}

void upstream_set_write_outcomes(const struct upstream_set *set, int64_t span_ms, struct buf *b)
{
	const int64_t now_ms = upstream_set_now_ms(set);

	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (up->removed || !call_history_has_news(upstream_history(up), now_ms, span_ms))
			continue;
		buf_text16(b, up->config->name);
		call_history_encode(upstream_history(up), now_ms, b);
	}
	write_stalls(set, b);
}

static struct call_history *find_history(struct upstream_set *set, const char *name)
{
	const struct upstream *up =
	    (const struct upstream *)upstream_set_find(set, name, strlen(name));

	return up == NULL ? NULL : upstream_history(up);
}

static void merge_stalls(struct upstream_set *set, uint64_t process, struct cursor *c)
{
	char name[NAME_SIZE];
	uint32_t calls;
	uint8_t mark;

	if (cursor_u8(c, &mark) != ST_OK || mark != STALLS_MARK)
		return;
	while (cursor_text16(c, name, sizeof name) == ST_OK && cursor_u32(c, &calls) == ST_OK) {
		struct call_history *history = find_history(set, name);

		if (history != NULL)
			call_history_set_peer_stalls(history, upstream_set_now_ms(set), process,
			                             calls);
	}
}

void upstream_set_merge_outcomes(struct upstream_set *set, uint64_t process,
                                 struct bytes_view message)
{
	struct cursor c = cursor_of(message.at, message.len);
	char name[NAME_SIZE];

	while (cursor_text16(&c, name, sizeof name) == ST_OK) {
		if (name[0] == '\0') {
			merge_stalls(set, process, &c);
			return;
		}
		if (!call_history_merge(find_history(set, name), upstream_set_now_ms(set), process,
		                        &c))
			return;
	}
}
