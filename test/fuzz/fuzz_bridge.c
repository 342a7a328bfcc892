/* A bridge between a client and nodes that say anything at any time: the client hears JSON, a
 * message a line, and it comes to an end. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "bridge/bridge.h"
#include "lines.h"
#include "mcp/jsonrpc.h"

enum { TURNS_MAX = 10000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* True: it is over. last: the exchange that was begun last. */
static bool act(struct bridge *b, uint64_t *last)
{
	struct bridge_action a;

	for (int i = 0; i < TURNS_MAX; i++) {
		if (!bridge_next(b, &a))
			return false;
		if (a.type == BRIDGE_SAY)
			check_lines(a.text);
		else if (a.type == BRIDGE_ASK)
			*last = a.exchange;
		else if (a.type == BRIDGE_END)
			return true;
	}
	abort(); /* it asks for ever */
}

/* What happens: a letter, then for some of them bytes up to the next 0xff. */
static void happen(struct bridge *b, int64_t *now_ms, uint64_t last, struct bytes_view event)
{
	static const unsigned codes[] = {200, 202, 400, 404, 405, 502, 503};
	const uint8_t what = event.at[0];
	const uint8_t how = event.len > 1 ? event.at[1] : 0;
	const struct bridge_head head = {
	    .code = codes[how % 7], .streams = how >= 128, .session = "s"};

	switch (what) {
	case 'h':
		bridge_head(b, *now_ms, last, &head);
		break;
	case 'b':
		bridge_body(b, *now_ms, last, event.at + 1, event.len - 1);
		break;
	case 'o':
		bridge_over(b, *now_ms, last, how % 2 == 0 ? NULL : "broken", how % 3 == 0);
		break;
	case 't':
		*now_ms += (int64_t)10 * how;
		bridge_tick(b, *now_ms);
		break;
	case 'e':
		bridge_input_ended(b, *now_ms, true);
		break;
	default:
		bridge_input(b, *now_ms, event.at, event.len);
		bridge_input(b, *now_ms, "\n", 1);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const urls[] = {"http://a/mcp", "http://b/mcp"};
	const struct bridge_config config = {.urls = urls, .n_urls = 2, .token = ""};
	struct bridge *b;
	int64_t now_ms = 0;
	uint64_t last = 0;
	bool over = false;

	if (bridge_new(&config, now_ms, &b) != ST_OK)
		return 0;
	while (size > 0 && !over) {
		const uint8_t *end = memchr(data, 0xff, size);
		const size_t len = end == NULL ? size : (size_t)(end - data);

		if (len > 0)
			happen(b, &now_ms, last, (struct bytes_view){data, len});
		over = act(b, &last);
		data += end == NULL ? len : len + 1;
		size -= end == NULL ? len : len + 1;
	}
	/* Whatever it was: after its time it is over. */
	bridge_input_ended(b, now_ms, true);
	for (int i = 0; i < TURNS_MAX && !over; i++) {
		now_ms += bridge_tick_ms(b);
		bridge_tick(b, now_ms);
		over = act(b, &last);
	}
	assert(over);
	bridge_free(b);
	return 0;
}
