/* Fuzz the stdio bridge with arbitrary client input, node responses and timing. The bridge must
 * write only newline-delimited JSON to the client and must eventually terminate. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lines.h"
#include "mcp/bridge/bridge.h"
#include "mcp/jsonrpc.h"

enum { ITERATIONS_MAX = 10000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Process all pending actions and store the ID of the latest HTTP request in *last. Returns true if
 * the bridge has terminated. */
static bool drain_actions(struct bridge *b, uint64_t *last)
{
	struct bridge_action a;

	for (int i = 0; i < ITERATIONS_MAX; i++) {
		if (!bridge_next_action(b, &a))
			return false;
		if (a.type == BRIDGE_OUTPUT)
			assert_json_lines(a.text);
		else if (a.type == BRIDGE_HTTP_SEND)
			*last = a.http_id;
		else if (a.type == BRIDGE_EXIT)
			return true;
	}
	abort(); /* the bridge produces actions endlessly */
}

/* Apply one input event: an opcode letter, followed by its arguments up to the next 0xff byte. */
static void apply_event(struct bridge *b, int64_t *now_ms, uint64_t last, struct bytes_view event)
{
	static const unsigned codes[] = {200, 202, 400, 404, 405, 502, 503};
	const uint8_t opcode = event.at[0];
	const uint8_t param = event.len > 1 ? event.at[1] : 0;
	const struct mcp_http_headers head = {.status_code = codes[param % 7],
	                                      .content_type =
	                                          param >= 128 ? "text/event-stream" : "",
	                                      .session_id = "s",
	                                      .location = ""};

	switch (opcode) {
	case 'h':
		bridge_on_headers(b, *now_ms, last, &head);
		break;
	case 'b':
		bridge_on_body(b, *now_ms, last, event.at + 1, event.len - 1);
		break;
	case 'o':
		bridge_on_complete(b, *now_ms, last, param % 2 == 0 ? NULL : "broken",
		                   param % 3 == 0);
		break;
	case 't':
		*now_ms += (int64_t)10 * param;
		bridge_tick(b, *now_ms);
		break;
	case 'e':
		bridge_on_input_eof(b, *now_ms, true);
		break;
	default:
		bridge_on_input(b, *now_ms, event.at, event.len);
		bridge_on_input(b, *now_ms, "\n", 1);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const urls[] = {"http://a/mcp", "http://b/mcp"};
	const struct bridge_config config = {.urls = urls, .n_urls = 2, .token = ""};
	struct bridge *b;
	int64_t now_ms = 0;
	uint64_t last = 0;
	bool finished = false;

	if (bridge_new(&config, now_ms, &b) != ST_OK)
		return 0;
	while (size > 0 && !finished) {
		const uint8_t *end = memchr(data, 0xff, size);
		const size_t len = end == NULL ? size : (size_t)(end - data);

		if (len > 0)
			apply_event(b, &now_ms, last, (struct bytes_view){data, len});
		finished = drain_actions(b, &last);
		data += end == NULL ? len : len + 1;
		size -= end == NULL ? len : len + 1;
	}
	/* In any state, the bridge must terminate in bounded time after the end of input. */
	bridge_on_input_eof(b, now_ms, true);
	for (int i = 0; i < ITERATIONS_MAX && !finished; i++) {
		now_ms += bridge_tick_ms(b);
		bridge_tick(b, now_ms);
		finished = drain_actions(b, &last);
	}
	assert(finished);
	bridge_free(b);
	return 0;
}
