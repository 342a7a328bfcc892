/* Fuzz the parsers for MCP messages, SSE event IDs, resume tokens, API keys, journal events and
 * limit errors. */
#include <assert.h>
#include <string.h>

#include "auth/identity/api_key.h"
#include "gateway/call/journal.h"
#include "mcp/jsonrpc.h"
#include "mcp/resume_token.h"
#include "mcp/schema.h"
#include "mcp/skim.h"
#include "mcp/sse.h"
#include "upstream/provider/limit_error.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void fuzz_message(const uint8_t *data, size_t size)
{
	char reason[SCHEMA_REASON_MAX];
	struct rpc_message m;
	const char *rule;
	AUTO_ERROR error = {0};
	json_t *value = rpc_parse(data, size, &error);
	struct schema *s;
	struct buf b;

	json_decref(rpc_parse_envelope(data, size));
	json_decref(rpc_skim((struct bytes_view){data, size}));
	if (value == NULL)
		return;
	buf_init(&b, SIZE_MAX);
	if (rpc_decode(value, &m, &rule) == ST_OK && m.id != NULL)
		rpc_put_result(&b, m.id, (struct bytes_view){(const uint8_t *)"{}", 2});
	buf_close(&b);
	/* Validate the input's "value" member against its "schema" member. */
	if (schema_new(json_object_get(value, "schema"), &s, reason) == ST_OK) {
		if (json_object_get(value, "value") != NULL)
			(void)schema_validate(s, json_object_get(value, "value"), reason);
		schema_free(s);
	}
	json_decref(value);
}

static void fuzz_event_id(const uint8_t *data, size_t size)
{
	struct sse_event_id parsed;
	struct sse_event_id p;
	char id[SSE_EVENT_ID_MAX];

	if (!sse_event_id_parse((const char *)data, size, &p))
		return;
	sse_event_id_format(&p, "1", id);
	assert(sse_event_id_parse(id, strlen(id), &parsed));
	assert(parsed.stream == p.stream && parsed.number == p.number &&
	       parsed.progress == p.progress);
}

static void fuzz_journal_event(const uint8_t *data, size_t size)
{
	const struct bytes_view bytes = {data, size};
	struct journal r = {.started = false};
	struct journal_event e;
	struct buf b;

	if (journal_event_decode(bytes, &e) != ST_OK)
		return;
	(void)journal_apply(&r, &e);
	buf_init(&b, SIZE_MAX);
	journal_event_encode(&b, &e);
	assert(b.len == size && memcmp(b.base, data, size) == 0);
	buf_close(&b);
}

/* Check that forged resume tokens, and valid tokens with a modified byte, are rejected. */
static void fuzz_resume_token(const uint8_t *data, size_t size)
{
	static const uint8_t key[RESUME_TOKEN_KEY_BYTES] = {1};
	struct resume_token p = {.stream = size, .event = 1};
	char text[RESUME_TOKEN_TEXT_MAX];
	struct resume_token parsed;

	if (size < 2)
		return;
	memcpy(text, data, size < sizeof text ? size : sizeof text);
	text[size < sizeof text ? size : sizeof text - 1] = '\0';
	assert(!resume_token_parse(text, 0, key, &parsed));
	resume_token_format(&p, data[0], key, text);
	assert(resume_token_parse(text, data[0], key, &parsed) && parsed.stream == size);
	text[data[1] % strlen(text)] ^= 1;
	assert(!resume_token_parse(text, data[0], key, &parsed));
}

/* Check that a key matches its record, but not with one bit changed. */
static void fuzz_api_key(const uint8_t *data, size_t size)
{
	char hash[API_KEY_HASH_SIZE];
	char key[API_KEY_SIZE] = "";
	char id[API_KEY_ID_SIZE];
	json_t *record;

	json_decref(api_key_record_parse((struct bytes_view){data, size}, hash));
	if (!api_key_parse((const char *)data, size, id))
		return;
	memcpy(key, data, size);
	record = api_key_record_new(key, &(struct user_identity){.user = "u", .key_id = id}, 0);
	memcpy(hash, json_string_value(json_object_get(record, "sha256")), sizeof hash);
	assert(api_key_matches(key, size, hash));
	key[data[size - 1] % size] ^= 1;
	assert(!api_key_matches(key, size, hash));
	json_decref(record);
}

/* Check that a limit error has a usable Retry-After delay, and survives being sent again. */
static void fuzz_limit_error(const uint8_t *data, size_t size)
{
	struct limit_rejection first;
	struct limit_rejection second;
	json_t *error = limit_error_parse((struct bytes_view){data, size}, &first);
	struct buf b;

	if (error == NULL)
		return;
	assert(first.limit > PRINCIPAL_LIMIT_NONE && first.limit < PRINCIPAL_LIMITS);
	assert(first.retry_ms > 0 && first.retry_ms <= 3600 * 1000);
	json_decref(error);
	error = limit_error_new(first, EFFECT_NONE, NULL, NULL);
	buf_init(&b, SIZE_MAX);
	rpc_put_error_object(&b, NULL, error);
	json_decref(error);
	error = limit_error_parse(buf_view(&b), &second);
	assert(error != NULL && second.limit == first.limit && second.retry_ms == first.retry_ms);
	json_decref(error);
	buf_close(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	fuzz_limit_error(data, size);
	fuzz_api_key(data, size);
	fuzz_resume_token(data, size);
	fuzz_message(data, size);
	fuzz_event_id(data, size);
	fuzz_journal_event(data, size);
	return 0;
}
