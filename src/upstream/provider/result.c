#include "upstream/provider/result.h"

#include "lib/base/json_text.h"
#include "mcp/effect.h"
#include "mcp/jsonrpc.h"
#include "telemetry/audit/call_record.h"
#include "upstream/provider/provider.h"

const char *const provider_result_keys[CATALOG_KINDS] = {
    [CATALOG_TOOL] = "content",
    [CATALOG_RESOURCE] = "contents",
    [CATALOG_TEMPLATE] = "contents",
    [CATALOG_PROMPT] = "messages",
};

/* Convert command output to a JSON string, replacing any invalid UTF-8. */
static json_t *output_to_string(struct bytes_view output)
{
	json_t *text = json_stringn((const char *)output.at, output.len);
	AUTO_BUF copy = {0};

	if (text != NULL)
		return text;
	buf_init(&copy, output.len + 1);
	buf_bytes(&copy, output.at, output.len);
	for (size_t i = 0; i < copy.len; i++) {
		if (copy.base[i] == 0)
			copy.base[i] = 0xff; /* invalid UTF-8, but not a terminator */
	}
	if (buf_text(&copy) != NULL)
		text = json_text((const char *)copy.base);
	return text;
}

static json_t *build_text_result(const struct catalog_entry *entry, const char *uri, json_t *text,
                                 bool failed)
{
	const char *type = json_opt_str(entry->definition, "mimeType");

	switch (entry->kind) {
	case CATALOG_RESOURCE:
	case CATALOG_TEMPLATE:
		return json_pack("{s:[{s:s, s:s, s:o}]}", "contents", "uri", uri, "mimeType",
		                 type == NULL ? "text/plain" : type, "text", text);
	case CATALOG_PROMPT:
		return json_pack("{s:[{s:s, s:{s:s, s:o}}]}", "messages", "role", "user", "content",
		                 "type", "text", "text", text);
	case CATALOG_TOOL:
	case CATALOG_SKILL: /* skills are never served by commands */
	case CATALOG_KINDS:
		break;
	}
	if (!failed)
		return json_pack("{s:[{s:s, s:o}]}", "content", "type", "text", "text", text);
	return json_pack("{s:[{s:s, s:o}], s:b}", "content", "type", "text", "text", text,
	                 "isError", true);
}

/* Wrap a JSON object as structuredContent if entry is a tool with an outputSchema. Otherwise return
 * NULL. */
static json_t *build_structured_result(const struct catalog_entry *entry, json_t *value,
                                       struct bytes_view output)
{
	if (entry->kind != CATALOG_TOOL || !payload_is_object(value) ||
	    json_object_get(entry->definition, "outputSchema") == NULL)
		return NULL;
	return json_pack("{s:[{s:s, s:o}], s:O}", "content", "type", "text", "text",
	                 output_to_string(output), "structuredContent", value);
}

/* Append the MCP result for a call to entry to b. Output that is already a result (JSON with
 * content, contents or messages) is passed through; other output is wrapped as text. failure is
 * NULL on success, or an error message that replaces empty output. uri is used only for
 * resources. */
static void provider_result_encode(struct buf *b, const struct catalog_entry *entry,
                                   const char *uri, struct bytes_view output, const char *failure)
{
	json_auto_t *value = payload_new(output);
	struct bytes_view items;
	json_auto_t *result = NULL;

	while (output.len > 0 && output.at[output.len - 1] == '\n')
		output.len--;
	if (payload_find(payload_bytes(value), provider_result_keys[entry->kind], &items) &&
	    items.at[0] == '[') {
		result = failure != NULL && entry->kind == CATALOG_TOOL
		             ? payload_patched(value, json_pack("{s:b}", "isError", true))
		             : json_incref(value);
	} else if (failure == NULL) {
		result = build_structured_result(entry, value, output);
	}
	if (result == NULL)
		result =
		    build_text_result(entry, uri,
		                      output.len > 0 || failure == NULL ? output_to_string(output)
		                                                        : json_text(failure),
		                      failure != NULL);
	if (result == NULL)
		b->st = ST_NOMEM;
	else
		rpc_put_value(b, result);
}

/* If output is {"error": {"code": ..., "message": ...}}, return a new reference to the error. */
static json_t *parse_error(struct bytes_view output)
{
	json_auto_t *value = payload_new(output);
	json_t *error = payload_member(value, "error");
	json_auto_t *code = payload_member(error, "code");
	json_auto_t *message = payload_member(error, "message");

	if (!json_is_integer(code) || payload_type(message) != JSON_STRING) {
		json_decref(error);
		error = NULL;
	}
	return error;
}

static void send_result(struct call *c, struct bytes_view output, const char *failure)
{
	const char *uri = json_opt_str(c->params, "uri");
	json_t *error = parse_error(output);
	AUTO_BUF result = buf_with_limit(SIZE_MAX);

	if (error != NULL) {
		call_relay_error(c, error);
		return;
	}
	if (failure != NULL && c->entry->kind != CATALOG_TOOL) {
		call_fail(c, RPC_INTERNAL_ERROR, failure);
		return;
	}
	provider_result_encode(&result, c->entry, uri == NULL ? c->entry->name : uri, output,
	                       failure);
	if (buf_status(&result) == ST_OK)
		call_complete(c, buf_view(&result));
	else
		call_fail(c, RPC_INTERNAL_ERROR, status_text(buf_status(&result)));
}

void provider_result_send(struct call *c, struct bytes_view output, const char *failure)
{
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);

	c->failed = failure != NULL && output.len == 0;
	send_result(
	    c, output,
	    failure == NULL ? NULL : call_record_quote_id(&quoted, failure, c->context.request_id));
}

json_t *provider_parse_control_line(const char *line, size_t len)
{
	json_t *output = len > 0 && line[0] == '{' ? rpc_load(line, len) : NULL;

	if (json_object_get(output, "progress") != NULL || json_object_get(output, "log") != NULL ||
	    json_object_get(output, "ask") != NULL || json_object_get(output, "changed") != NULL ||
	    json_object_get(output, "later") != NULL)
		return output;
	json_decref(output);
	return NULL;
}

enum call_effect provider_refusal_effect(const struct call *c)
{
	return c->was_interrupted ? EFFECT_UNSTATED : EFFECT_NONE;
}

void provider_result_refuse(struct call *c, const char *cause, const char *advice)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	provider_result_send(c, (struct bytes_view){NULL, 0},
	                     effect_describe(&text, provider_refusal_effect(c), cause, advice));
}
