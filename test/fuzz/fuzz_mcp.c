/* Fuzz the parsers for MCP messages, SSE event IDs, resume tokens and journal events. */
#include <assert.h>
#include <string.h>

#include "mcp/journal.h"
#include "mcp/jsonrpc.h"
#include "mcp/resume_token.h"
#include "mcp/schema.h"
#include "mcp/sse.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_message(const uint8_t *data, size_t size)
{
	char why[SCHEMA_WHY_MAX];
	struct rpc_message m;
	const char *rule;
	json_t *value = rpc_parse(data, size, why);
	struct schema *s;
	struct buf b;

	json_decref(rpc_parse_envelope(data, size));
	if (value == NULL)
		return;
	buf_init(&b, SIZE_MAX);
	if (rpc_read(value, &m, &rule) == ST_OK && m.id != NULL)
		rpc_put_result(&b, m.id, (struct bytes_view){(const uint8_t *)"{}", 2});
	buf_close(&b);
	/* Validate the input's "value" member against its "schema" member. */
	if (schema_new(json_object_get(value, "schema"), &s, why) == ST_OK) {
		if (json_object_get(value, "value") != NULL)
			(void)schema_check(s, json_object_get(value, "value"), why);
		schema_free(s);
	}
	json_decref(value);
}

static void read_id(const uint8_t *data, size_t size)
{
	struct event_place back;
	struct event_place p;
	char id[EVENT_ID_MAX];

	if (!event_id_parse((const char *)data, size, &p))
		return;
	event_id(&p, "1", id);
	assert(event_id_parse(id, strlen(id), &back));
	assert(back.stream == p.stream && back.number == p.number && back.progress == p.progress);
}

static void read_record(const uint8_t *data, size_t size)
{
	const struct bytes_view bytes = {data, size};
	struct record r = {.begun = false};
	struct record_event e;
	struct buf b;

	if (record_read(bytes, &e) != ST_OK)
		return;
	(void)record_take(&r, &e);
	buf_init(&b, SIZE_MAX);
	record_put(&b, &e);
	assert(b.len == size && memcmp(b.base, data, size) == 0);
	buf_close(&b);
}

/* Check that forged resume tokens, and valid tokens with a modified byte, are rejected. */
static void read_place(const uint8_t *data, size_t size)
{
	static const uint8_t key[PLACE_KEY_BYTES] = {1};
	struct place p = {.stream = size, .event = 1};
	char text[PLACE_TEXT_MAX];
	struct place back;

	if (size < 2)
		return;
	memcpy(text, data, size < sizeof text ? size : sizeof text);
	text[size < sizeof text ? size : sizeof text - 1] = '\0';
	assert(!place_parse(text, 0, key, &back));
	place_text(&p, data[0], key, text);
	assert(place_parse(text, data[0], key, &back) && back.stream == size);
	text[data[1] % strlen(text)] ^= 1;
	assert(!place_parse(text, data[0], key, &back));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	read_place(data, size);
	read_message(data, size);
	read_id(data, size);
	read_record(data, size);
	return 0;
}
