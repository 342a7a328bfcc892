/* Fuzz the MCP client with arbitrary upstream output and timing. The client must send only
 * newline-delimited JSON, and every request must complete unless the upstream fails. */
#include <assert.h>
#include <string.h>

#include "lines.h"
#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"

enum { PATIENCE_MS = 1000, REQUESTS_MAX = 64 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct world {
	struct mcp_client *c;
	int64_t now_ms;
	uint64_t waiting[REQUESTS_MAX]; /* IDs of requests that have not completed */
	size_t n;
	bool failed;
};

static void end_request(struct world *w, uint64_t request)
{
	size_t i = 0;

	while (i < w->n && w->waiting[i] != request)
		i++;
	assert(i < w->n); /* only a pending request may complete, and only once */
	w->waiting[i] = w->waiting[--w->n];
}

static void look(struct world *w)
{
	struct mcp_client_event e;

	while (mcp_client_next(w->c, &e)) {
		assert(!w->failed || e.type == MCP_SERVER_IS_TOLD);
		if (e.type == MCP_SERVER_IS_TOLD)
			check_lines(e.text);
		else if (e.type == MCP_SERVER_ANSWERS || e.type == MCP_SERVER_REFUSES)
			end_request(w, e.request);
		else if (e.type == MCP_SERVER_ASKS && e.request % 2 == 0)
			mcp_client_answer(w->c, e.request, e.value);
		else if (e.type == MCP_SERVER_FAILED)
			w->failed = true;
	}
}

/* Apply one input line. Its first letter selects a call ('c'), a cancellation ('x') or a clock tick
 * ('t'). Any other line is output from the upstream. */
static void happen(struct world *w, const char *line, size_t len)
{
	switch (line[0]) {
	case 'c':
		if (w->n < REQUESTS_MAX)
			w->waiting[w->n++] = mcp_client_request(w->c, "tools/call", json_object(),
			                                        w->now_ms + PATIENCE_MS);
		break;
	case 'x':
		if (w->n > 0)
			mcp_client_cancel(w->c, w->waiting[--w->n]);
		break;
	case 't':
		w->now_ms += PATIENCE_MS / 4;
		mcp_client_tick(w->c, w->now_ms);
		break;
	default:
		mcp_client_line(w->c, w->now_ms, line, len);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct mcp_client_config config = {
	    .asks = size % 2 == 0, .roots = size % 3 != 0, .patience_ms = PATIENCE_MS};
	struct world w = {0};

	if (mcp_client_new(&config, 0, &w.c) != ST_OK)
		return 0;
	look(&w);
	while (size > 0) {
		const uint8_t *end = memchr(data, '\n', size);
		const size_t len = end == NULL ? size : (size_t)(end - data);

		if (len > 0)
			happen(&w, (const char *)data, len);
		look(&w);
		data += end == NULL ? len : len + 1;
		size -= end == NULL ? len : len + 1;
	}
	mcp_client_tick(w.c, w.now_ms + PATIENCE_MS);
	look(&w);
	assert(w.failed || w.n == 0);
	mcp_client_free(w.c);
	return 0;
}
