/* Fuzz the JSON scanner and the opaque values against Jansson, an independent parser. */
#include <assert.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/apps.h"
#include "mcp/capabilities.h"
#include "mcp/jsonrpc.h"
#include "mcp/outline.h"
#include "mcp/skill.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static json_t *jansson_load(struct bytes_view text, size_t flags, json_error_t *ret_error)
{
	return json_loadb(text.len == 0 ? "" : (const char *)text.at, text.len,
	                  JSON_DECODE_ANY | JSON_ALLOW_NUL | flags, ret_error);
}

/* Return true if Jansson stopped at one of its own limits, so that validity is unknown. */
static bool is_jansson_limit(const json_error_t *error)
{
	const enum json_error_code code = json_error_code(error);

	return code == json_error_numeric_overflow || code == json_error_null_byte_in_key ||
	       code == json_error_stack_overflow || strstr(error->text, "invalid Unicode") != NULL;
}

/* Check that value is written as one line that Jansson reads as expected. Releases value. */
static void check_written(json_t *value, const json_t *expected)
{
	json_t *reread;
	struct buf b;

	buf_init(&b, SIZE_MAX);
	payload_write(&b, value);
	assert(buf_status(&b) == ST_OK);
	assert(memchr(b.base, '\n', b.len) == NULL && memchr(b.base, '\r', b.len) == NULL);
	reread = jansson_load(buf_view(&b), 0, NULL);
	assert(json_equal(reread, expected));
	json_decref(reread);
	json_decref(value);
	buf_close(&b);
}

static void check_members(json_t *opaque, json_t *expected)
{
	json_t *member = payload_member(opaque, "a");

	assert((member == NULL) == (json_object_get(expected, "a") == NULL));
	if (member != NULL)
		check_written(member, json_object_get(expected, "a"));
	(void)json_object_del(expected, "a");
	(void)json_object_set_new(expected, "b", json_true());
	check_written(payload_patched(opaque, json_pack("{s:n, s:b}", "a", "b", true)), expected);
}

/* Treat the value as each of the things that depend on a client's capabilities, and as a skill. */
static void adapt_for_client(json_t *opaque, const json_t *decoded)
{
	json_t *request = json_pack("{s:s, s:O}", "method", "elicitation/create", "params", opaque);
	json_t *error = json_pack("{s:i, s:O}", "code", -32042, "data", opaque);

	(void)capabilities_missing(decoded, request);
	json_decref(capabilities_add_elicitation_id(request));
	json_decref(capabilities_spell_out_links(error));
	json_decref(capabilities_add_text_content(opaque));
	(void)skill_check_entry(decoded);
	json_decref(skill_prefixed_uris(decoded, "erlmcp://a/"));
	json_decref(request);
	json_decref(error);
}

/* No page link survives its removal. */
static void check_page_links(const json_t *opaque)
{
	json_t *patched = payload_patched(opaque, apps_remove_links(opaque));
	json_t *plain = jansson_load(payload_bytes(patched), 0, NULL);
	const json_t *meta = json_object_get(plain, "_meta");
	const json_t *links[] = {json_object_get(json_object_get(meta, "ui"), "resourceUri"),
	                         json_object_get(meta, "ui/resourceUri"),
	                         json_object_get(meta, "openai/outputTemplate")};

	assert(plain != NULL);
	for (size_t i = 0; i < sizeof links / sizeof links[0]; i++)
		assert(links[i] == NULL);
	json_decref(plain);
	json_decref(patched);
}

/* A message that is accepted has the same meaning after its envelope is rebuilt. */
static void check_message(struct bytes_view text, const json_t *expected)
{
	AUTO_ERROR error = {0};
	json_t *message = rpc_parse(text.at, text.len, &error);
	struct rpc_outline outline = {0};
	struct rpc_message m;
	const char *reason;
	json_t *id;

	if (message == NULL)
		return;
	rpc_outline_feed(&outline, (struct bytes_view){text.at, text.len / 2});
	rpc_outline_feed(&outline,
	                 (struct bytes_view){text.at + text.len / 2, text.len - text.len / 2});
	id = rpc_outline_finish(&outline);
	if (rpc_decode(message, &m, &reason) == ST_OK && json_is_integer(m.id))
		assert(json_equal(id, m.id) && outline.has_method == (m.method != NULL));
	json_decref(id);
	check_written(message, expected);
}

static void check_valid(struct bytes_view text, json_t *opaque, json_t *expected)
{
	char reason[PAYLOAD_REASON_MAX];
	json_t *unique = jansson_load(text, JSON_REJECT_DUPLICATES, NULL);
	json_t *plain = payload_decode(opaque, reason);

	assert(plain != NULL ? json_equal(plain, unique)
	                     : unique == NULL || strstr(reason, "levels deep") != NULL);
	check_written(json_incref(opaque), expected);
	check_written(payload_expand(opaque, 2), expected);
	check_written(rpc_load(text.at, text.len), expected);
	check_message(text, expected);
	if (json_is_object(expected)) {
		check_page_links(opaque);
		adapt_for_client(opaque, expected);
		check_members(opaque, expected);
	}
	json_decref(plain);
	json_decref(unique);
}

static void check_sanitized(struct bytes_view text)
{
	json_t *string;
	struct buf b;

	buf_init(&b, SIZE_MAX);
	utf8_append_sanitized(&b, text);
	string = json_stringn(buf_text(&b), b.len);
	assert(string != NULL);
	check_written(string, string);
	buf_close(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct bytes_view text = {data, size};
	char reason[RPC_REASON_MAX];
	json_error_t error;
	json_t *expected = jansson_load(text, 0, &error);
	json_t *opaque = payload_new(text);
	json_t *loaded = rpc_load(data, size);

	assert((loaded == NULL) == (opaque == NULL));
	if (size > 0 && memchr(data, 0, size) != NULL)
		assert(opaque == NULL); /* Jansson overlooks a NUL byte after a number or literal */
	else if (expected != NULL)
		check_valid(text, opaque, expected);
	else
		assert(opaque == NULL || is_jansson_limit(&error));
	json_decref(rpc_parse_from_server(data, size, reason));
	check_sanitized(text);
	json_decref(loaded);
	json_decref(opaque);
	json_decref(expected);
	return 0;
}
