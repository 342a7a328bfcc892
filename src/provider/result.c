#include "provider/result.h"

#include <stdio.h>
#include <string.h>

#include "base/json_text.h"
#include "mcp/jsonrpc.h"
#include "provider/provider.h"

const char *const output_known_by[OFFER_KINDS] = {
    [OFFER_TOOL] = "content",
    [OFFER_RESOURCE] = "contents",
    [OFFER_TEMPLATE] = "contents",
    [OFFER_PROMPT] = "messages",
};

/* Convert command output to a JSON string, replacing any invalid UTF-8. */
static json_t *text_of(struct bytes_view said)
{
	json_t *text = json_stringn((const char *)said.at, said.len);
	struct buf copy;

	if (text != NULL)
		return text;
	buf_init(&copy, said.len + 1);
	buf_bytes(&copy, said.at, said.len);
	for (size_t i = 0; i < copy.len; i++) {
		if (copy.base[i] == 0)
			copy.base[i] = 0xff; /* invalid UTF-8, but not a terminator */
	}
	if (buf_text(&copy) != NULL)
		text = json_text((const char *)copy.base);
	buf_close(&copy);
	return text;
}

static json_t *wrap(const struct offer *o, const char *uri, json_t *text, bool failed)
{
	const char *type = json_string_value(json_object_get(o->text, "mimeType"));

	switch (o->kind) {
	case OFFER_RESOURCE:
	case OFFER_TEMPLATE:
		return json_pack("{s:[{s:s, s:s, s:o}]}", "contents", "uri", uri, "mimeType",
		                 type == NULL ? "text/plain" : type, "text", text);
	case OFFER_PROMPT:
		return json_pack("{s:[{s:s, s:{s:s, s:o}}]}", "messages", "role", "user", "content",
		                 "type", "text", "text", text);
	case OFFER_TOOL:
	case OFFER_SKILL: /* skills are never served by commands */
	case OFFER_KINDS:
		break;
	}
	if (!failed)
		return json_pack("{s:[{s:s, s:o}]}", "content", "type", "text", "text", text);
	return json_pack("{s:[{s:s, s:o}], s:b}", "content", "type", "text", "text", text,
	                 "isError", true);
}

/* Wrap a JSON object as structuredContent if entry is a tool with an outputSchema. Otherwise return
 * NULL. */
static json_t *structured(const struct offer *o, json_t *value, struct bytes_view said)
{
	if (o->kind != OFFER_TOOL || !json_is_object(value) ||
	    json_object_get(o->text, "outputSchema") == NULL)
		return NULL;
	return json_pack("{s:[{s:s, s:o}], s:O}", "content", "type", "text", "text", text_of(said),
	                 "structuredContent", value);
}

void output_put(struct buf *b, const struct offer *o, const char *uri, struct bytes_view said,
                const char *failed)
{
	json_t *value = rpc_load(said.at, said.len);
	json_t *result = NULL;

	while (said.len > 0 && said.at[said.len - 1] == '\n')
		said.len--;
	if (json_is_array(json_object_get(value, output_known_by[o->kind]))) {
		result = json_incref(value);
		if (failed != NULL && o->kind == OFFER_TOOL)
			(void)json_object_set_new(result, "isError", json_true());
	} else if (failed == NULL) {
		result = structured(o, value, said);
	}
	if (result == NULL)
		result =
		    wrap(o, uri, said.len > 0 || failed == NULL ? text_of(said) : json_text(failed),
		         failed != NULL);
	if (result == NULL)
		b->st = ST_NOMEM;
	else
		rpc_put_value(b, result);
	json_decref(result);
	json_decref(value);
}

bool output_error(struct bytes_view said, int *ret_code, char ret_message[OUTPUT_MESSAGE_MAX])
{
	json_t *value = rpc_load(said.at, said.len);
	const json_t *error = json_object_get(value, "error");
	const json_t *code = json_object_get(error, "code");
	const char *message = json_string_value(json_object_get(error, "message"));
	const bool is_one = json_is_integer(code) && message != NULL;

	if (is_one) {
		*ret_code = (int)json_integer_value(code);
		(void)snprintf(ret_message, OUTPUT_MESSAGE_MAX, "%s", message);
	}
	json_decref(value);
	return is_one;
}

/* Return true if output must be parsed as JSON but is too complex to parse. Output whose structure
 * does not matter can still be returned as text. */
static bool is_oversized_result(const struct offer *o, struct bytes_view output)
{
	json_t *envelope;
	bool is_result;

	if (!rpc_too_complex(output.at, output.len))
		return false;
	envelope = rpc_parse_envelope(output.at, output.len);
	is_result = json_is_array(json_object_get(envelope, output_known_by[o->kind])) ||
	            json_is_object(json_object_get(envelope, "error"));
	json_decref(envelope);
	return is_result || json_object_get(o->text, "outputSchema") != NULL;
}

void output_tell(struct call *c, struct bytes_view said, const char *failed)
{
	const char *uri = json_string_value(json_object_get(c->params, "uri"));
	char message[OUTPUT_MESSAGE_MAX];
	struct buf result;
	int code;

	if (is_oversized_result(c->offer, said)) {
		call_fail(c, RPC_INTERNAL_ERROR,
		          "the call ran, but its result has " RPC_TOO_COMPLEX);
		return;
	}
	if (output_error(said, &code, message)) {
		call_fail(c, code, message);
		return;
	}
	if (failed != NULL && c->offer->kind != OFFER_TOOL) {
		call_fail(c, RPC_INTERNAL_ERROR, failed);
		return;
	}
	buf_init(&result, SIZE_MAX);
	output_put(&result, c->offer, uri == NULL ? c->offer->name : uri, said, failed);
	if (buf_status(&result) == ST_OK)
		call_end(c, buf_view(&result));
	else
		call_fail(c, RPC_INTERNAL_ERROR, status_text(buf_status(&result)));
	buf_close(&result);
}

json_t *output_line(const char *line, size_t len)
{
	json_t *said = len > 0 && line[0] == '{' && !rpc_too_complex(line, len)
	                   ? json_loadb(line, len, 0, NULL)
	                   : NULL;

	if (json_object_get(said, "progress") != NULL || json_object_get(said, "log") != NULL ||
	    json_object_get(said, "ask") != NULL || json_object_get(said, "changed") != NULL ||
	    json_object_get(said, "later") != NULL)
		return said;
	json_decref(said);
	return NULL;
}
