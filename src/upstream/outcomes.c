#include "upstream/outcomes.h"

#include <string.h>

#include "upstream/catalog.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/health.h"
#include "upstream/diagnostics/streak.h"

enum { NAME_SIZE = 256 };

void upstream_set_write_outcomes(const struct upstream_set *set, int64_t span_ms, struct buf *b)
{
	const int64_t now_ms = upstream_set_now_ms(set);

	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (up->removed || !streak_has_news(upstream_streak(up), now_ms, span_ms))
			continue;
		buf_text16(b, up->config->name);
		streak_encode(upstream_streak(up), now_ms, b);
	}
}

void upstream_set_merge_outcomes(struct upstream_set *set, uint64_t process,
                                 struct bytes_view message)
{
	struct cursor c = cursor_of(message.at, message.len);
	char name[NAME_SIZE];

	while (cursor_text16(&c, name, sizeof name) == ST_OK) {
		const struct upstream *up =
		    (const struct upstream *)upstream_set_find(set, name, strlen(name));

		if (!streak_merge(up == NULL ? NULL : upstream_streak(up), upstream_set_now_ms(set),
		                  process, &c))
			return;
	}
}
