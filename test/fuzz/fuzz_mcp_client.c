/* Fuzz the MCP client with arbitrary upstream output and timing. The client must send only
 * newline-delimited JSON, and every request must complete unless the upstream fails. */
#include <assert.h>
#include <string.h>

#include "lines.h"
#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"

enum { TIMEOUT_MS = 1000, REQUESTS_MAX = 64 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct fuzz_state {
	struct mcp_client *c;
	int64_t now_ms;
	uint64_t pending[REQUESTS_MAX]; /* IDs of requests that have not completed */
	size_t n;
	bool failed;
};

static void complete_request(struct fuzz_state *fs, uint64_t request)
{
	size_t i = 0;

	while (i < fs->n && fs->pending[i] != request)
		i++;
	assert(i < fs->n); /* only a pending request may complete, and only once */
	fs->pending[i] = fs->pending[--fs->n];
}

static void drain_events(struct fuzz_state *fs)
{
	struct mcp_client_event e;

	while (mcp_client_next_event(fs->c, &e)) {
		assert(!fs->failed || e.type == CLIENT_EV_SEND);
		if (e.type == CLIENT_EV_SEND)
			assert_json_lines(e.message->text);
		else if (e.type == CLIENT_EV_RESULT || e.type == CLIENT_EV_ERROR ||
		         e.type == CLIENT_EV_REQUEST_LOST)
			complete_request(fs, e.request);
		else if (e.type == CLIENT_EV_INPUT_REQUEST && e.request % 2 == 0)
			mcp_client_provide_input(fs->c, e.request, e.value);
		else if (e.type == CLIENT_EV_FAILED)
			fs->failed = true;
	}
}

/* The bits of variant select the kind of downstream client. */
static uint64_t call_with_task(struct fuzz_state *fs, size_t variant)
{
	const struct mcp_client_call call = {.method = "tools/call",
	                                     .generation = MCP_GENERATION_ANY,
	                                     .params = json_object(),
	                                     .deadline_ms = fs->now_ms + TIMEOUT_MS,
	                                     .task_options = json_object(),
	                                     .accepts_task = (variant & 1) != 0,
	                                     .session_based = (variant & 2) != 0};
	const uint64_t request = mcp_client_call(fs->c, &call);

	json_decref(call.task_options);
	return request;
}

/* Apply one input line. Its first letter selects a call ('c'), a call that may become a task ('k'),
 * a cancellation ('x') or a clock tick ('t'). Any other line is output from the upstream. */
static void apply_line(struct fuzz_state *fs, const char *line, size_t len)
{
	switch (line[0]) {
	case 'c':
		if (fs->n < REQUESTS_MAX)
			fs->pending[fs->n++] = mcp_client_request(
			    fs->c, "tools/call", json_object(), fs->now_ms + TIMEOUT_MS);
		break;
	case 'k':
		if (fs->n < REQUESTS_MAX)
			fs->pending[fs->n++] = call_with_task(fs, len);
		break;
	case 'x':
		if (fs->n > 0)
			mcp_client_cancel(fs->c, fs->pending[--fs->n]);
		break;
	case 't':
		fs->now_ms += TIMEOUT_MS / 4;
		mcp_client_tick(fs->c, fs->now_ms);
		break;
	default:
		mcp_client_feed_message(
		    fs->c, fs->now_ms,
		    &(struct mcp_incoming){.text = {(const uint8_t *)line, len}});
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct mcp_client_config config = {.accepts_input_requests = size % 2 == 0,
	                                         .roots = size % 3 != 0,
	                                         .timeout_ms = TIMEOUT_MS};
	struct fuzz_state fs = {0};

	fs.c = mcp_client_new(&config, 0);
	mcp_client_set_probe(fs.c, size % 5 == 0 ? MCP_PROBE_STDIO : MCP_PROBE_NEVER);
	drain_events(&fs);
	while (size > 0) {
		const uint8_t *end = memchr(data, '\n', size);
		const size_t len = end == NULL ? size : (size_t)(end - data);

		if (len > 0)
			apply_line(&fs, (const char *)data, len);
		drain_events(&fs);
		data += end == NULL ? len : len + 1;
		size -= end == NULL ? len : len + 1;
	}
	mcp_client_tick(fs.c, fs.now_ms + TIMEOUT_MS);
	drain_events(&fs);
	assert(fs.failed || fs.n == 0);
	mcp_client_free(fs.c);
	return 0;
}
