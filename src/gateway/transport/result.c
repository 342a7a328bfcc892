#include "gateway/transport/result.h"

#include <stdio.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/core/state.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "lib/base/json_scan.h"
#include "mcp/note.h"

#define REISSUE_NOTE                                                                              \
	"Note: an identical call had lost its connection when a gateway node failed. It was not " \
	"run again, and this is the outcome of that earlier call."

json_t *sessionless_mark_cacheable(json_t *result, const char *scope)
{
	(void)json_object_set_new(result, "ttlMs", json_integer(CACHE_TTL_MS));
	(void)json_object_set_new(result, "cacheScope", json_string(scope));
	return result;
}

void sessionless_send_result(struct response *response, json_t *result)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	AUTO_BUF envelope = buf_with_limit(SIZE_MAX);

	rpc_put_value(&text, mcp_add_result_meta(result));
	json_decref(result);
	rpc_put_result(&envelope, response->id, (struct bytes_view){text.base, text.len});
	response_send_final(response, NULL, (struct bytes_view){envelope.base, envelope.len});
}

/* Return the caching fields that a provider's result lacks. Unless the provider says otherwise, the
 * result may depend on the user. */
static json_t *default_cache_fields(struct bytes_view result)
{
	json_t *fields = sessionless_mark_cacheable(json_object(), "private");
	struct json_scanner s = json_scanner_of(result);
	const bool is_object = json_scan_enter(&s, '{');
	struct bytes_view key;
	struct bytes_view value;

	while (is_object && json_scan_next_member(&s, &key) && json_scan_value(&s, &value)) {
		if (json_string_equals(key, "ttlMs"))
			(void)json_object_del(fields, "ttlMs");
		else if (json_string_equals(key, "cacheScope"))
			(void)json_object_del(fields, "cacheScope");
	}
	return fields;
}

/* Under access rules, a shared cache must not give one caller's result to another, even if the
 * upstream allows it. */
static void put_cacheable_result(struct buf *out, const struct gateway *gw,
                                 struct bytes_view result)
{
	json_auto_t *defaults = default_cache_fields(result);
	const bool has_own_scope = json_object_get(defaults, "cacheScope") == NULL;
	AUTO_BUF patched = buf_with_limit(SIZE_MAX);

	if (access_has_rules(gw) && has_own_scope) {
		json_auto_t *patch = json_pack("{s:s}", "cacheScope", "private");

		payload_patch(&patched, result, patch);
		result = buf_view(&patched);
	}
	if (buf_status(&patched) == ST_OK)
		mcp_splice_result_meta(out, result, json_incref(defaults));
	else
		out->st = buf_status(&patched);
}

static bool has_error_code(struct bytes_view text, int number)
{
	char code[16];
	const int len = snprintf(code, sizeof code, "%d", number);
	struct bytes_view part;

	return payload_find(text, "error", &part) && payload_find(part, "code", &part) &&
	       part.len == (size_t)len && memcmp(part.at, code, part.len) == 0;
}

/* Return the HTTP status that MCP 2026-07-28 requires for a provider's error. Some servers report
 * an unknown tool as an unknown method, but tools/call exists. */
static unsigned status_of_error(const struct response *response, struct bytes_view text)
{
	if (strcmp(response->request->method->name, "tools/call") != 0 &&
	    has_error_code(text, RPC_METHOD_NOT_FOUND))
		return 404;
	return has_error_code(text, RPC_MISSING_CAPABILITY) ? 400 : 200;
}

/* Return a new copy of a result with the response's note, or NULL if it gets none. Unlike other
 * notes, this one never turns a result into an error, which would invite a retry. */
static json_t *add_reissue_note(const struct response *response, struct bytes_view text)
{
	json_auto_t *result = response->note == REISSUE_NOTE_NONE ? NULL : payload_new(text);

	if (result == NULL || !note_fits_result(result))
		return NULL;
	if (response->note == REISSUE_NOTE_TEXT || note_needs_error(result, NOTE_ROOM_OPEN))
		return note_add_text(result, REISSUE_NOTE);
	return note_add(result, REISSUE_NOTE, NOTE_ROOM_OPEN);
}

/* Return a new merge patch that adapts a JSON-RPC error response to the request. */
static json_t *patch_for_error(const struct response *response, struct bytes_view text)
{
	static const struct payload_shape shape = {.mode = PAYLOAD_EXACT, .levels = 2};
	json_auto_t *message = NULL;
	json_auto_t *noted = NULL;

	if (response->note != REISSUE_NOTE_NONE) {
		message = payload_parse(text, &shape, payload_tree_limit(), NULL);
		noted = note_add_to_error(json_object_get(message, "error"), REISSUE_NOTE);
	}
	if (noted == NULL)
		return json_pack("{s:O}", "id", response->id);
	return json_pack("{s:O, s:{s:O}}", "id", response->id, "error", "message",
	                 json_object_get(noted, "message"));
}

void sessionless_send_response(struct response *response, struct bytes_view text)
{
	struct bytes_view part;
	AUTO_BUF out = buf_with_limit(SIZE_MAX);
	unsigned status = 200;

	if (rpc_extract_result(text, &part)) {
		json_auto_t *noted = add_reissue_note(response, part);

		if (noted != NULL)
			part = payload_bytes(noted);
		rpc_begin_result(&out, response->id);
		if (response->cacheable)
			put_cacheable_result(&out, response->gateway, part);
		else
			mcp_splice_result_meta(&out, part, NULL);
		buf_u8(&out, '}');
	} else {
		json_auto_t *patch = patch_for_error(response, text);

		payload_patch(&out, text, patch);
		status = response->streaming ? 200 : status_of_error(response, text);
	}
	if (buf_status(&out) == ST_OK && status != 200)
		request_send_json(response_detach(response), status, NULL, buf_view(&out));
	else if (buf_status(&out) == ST_OK)
		response_send_final(response, NULL, buf_view(&out));
	else
		response_send_error(response, 200, response->id, RPC_INTERNAL_ERROR,
		                    status_text(buf_status(&out)));
}

void sessionless_send_input_required(struct response *response, const struct session_id *session,
                                     uint32_t stream, uint64_t event, uint32_t input_number,
                                     struct bytes_view requests)
{
	struct resume_token token = {
	    .stream = stream, .event = event, .input_request = input_number};
	json_t *parsed = payload_new(requests);
	char state[RESUME_TOKEN_TEXT_MAX];

	memcpy(token.session, session->bytes, sizeof token.session);
	resume_token_format(&token, response->binding, response->gateway->digest_key, state);
	sessionless_send_result(response,
	                        json_pack("{s:s, s:o, s:s}", "resultType", "input_required",
	                                  "inputRequests", parsed, "requestState", state));
}

void gateway_send_response(struct response *response, struct bytes_view text)
{
	if (response->id != NULL)
		sessionless_send_response(response, text);
	else
		response_send_final(response, NULL, text);
}

void gateway_send_result(struct response *response, const json_t *id, const struct buf *result)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	rpc_put_result(&text, id, buf_view(result));
	gateway_send_response(response, buf_view(&text));
}
