#include "gateway/transport/restart.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/transport/response.h"
#include "lib/base/base64.h"
#include "mcp/jsonrpc.h"
#include "upstream/provider/context.h"

enum {
	OWNER_DIGITS = 16,
	PREFIX_LEN = 2 + OWNER_DIGITS + 1, /* r-OWNER- */
	LIMITED_RETRY_MS = 1000,
};

static void put_priming_event(struct buf *b, const struct restart *restart, int retry_ms,
                              uint32_t suffix)
{
	buf_printf(b, "id: r-%016" PRIx64 "-", restart->owner);
	base64_encode(b, restart->body.base, restart->body.len);
	buf_printf(b, "_%" PRIx32 "\n", suffix);
	sse_append_event(b, NULL, retry_ms, (struct bytes_view){NULL, 0});
}

bool restart_put_event(struct buf *b, json_t *request, uint64_t owner, uint32_t suffix)
{
	struct restart restart = {.owner = owner};
	json_auto_t *message = json_copy(request);
	bool ok;

	(void)json_object_del(message, GATEWAY_CONTEXT_KEY);
	(void)json_object_del(message, MCP_IDEMPOTENCY_KEY);
	buf_init(&restart.body, SIZE_MAX);
	rpc_put_value(&restart.body, message);
	buf_bytes(&restart.body, "  ", (3 - restart.body.len % 3) % 3); /* avoids Base64 padding */
	put_priming_event(b, &restart, SSE_RETRY_MS, suffix);
	ok = buf_status(&restart.body) == ST_OK && buf_status(b) == ST_OK;
	buf_close(&restart.body);
	return ok;
}

bool restart_parse(const struct http_head *head, struct restart *ret)
{
	const struct http_text *id = http_header(head, "last-event-id");
	char owner[OWNER_DIGITS + 1] = "";
	const char *suffix;
	struct bytes_view digits;
	size_t len;

	if (id == NULL || id->len <= PREFIX_LEN || memcmp(id->at, "r-", 2) != 0)
		return false;
	suffix = memchr(id->at + PREFIX_LEN, '_', id->len - PREFIX_LEN);
	len = suffix == NULL ? 0 : (size_t)(suffix - id->at) - PREFIX_LEN;
	if (len == 0 || len % 4 != 0)
		return false;
	memcpy(owner, id->at + 2, OWNER_DIGITS);
	ret->owner = strtoull(owner, NULL, 16);
	buf_init(&ret->body, SIZE_MAX);
	digits = (struct bytes_view){(const uint8_t *)id->at + PREFIX_LEN, len};
	ret->active = base64_decode(digits, &ret->body) == ST_OK;
	return ret->active;
}

/* A client gives up after an HTTP error, and forgets its last event ID with each new stream. */
bool restart_put_response(struct buf *b, const struct restart *restart,
                          const struct http_response *response, uint32_t suffix)
{
	char id[SSE_EVENT_ID_MAX];

	if (response->code == 200) {
		sse_event_id_format(&final_event_id, "", id);
		sse_append_event(b, id, -1, (struct bytes_view){response->body, response->len});
	} else if (response->code == 429 || response->code == 503) {
		put_priming_event(
		    b, restart, response->code == 429 ? LIMITED_RETRY_MS : UNAVAILABLE_RETRY_MIN_MS,
		    suffix);
	}
	return b->len > 0 && buf_status(b) == ST_OK;
}
