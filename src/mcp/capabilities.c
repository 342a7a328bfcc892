/* Calls to a user instance, and calls in 2026-07-28, carry their own client's capabilities in
 * _meta. The gateway makes up for what a client lacks:
 *
 * - A client that cannot act on error -32042 gets -32000, with the links in the message.
 * - A client that does not declare Apps is not shown app-only tools, and an app's empty content
 *   is filled from structuredContent. */
#include "mcp/capabilities.h"

#include <inttypes.h>
#include <string.h>

#include <openssl/sha.h>

#include "lib/base/buf.h"
#include "lib/base/json_text.h"
#include "mcp/jsonrpc.h"
#include "mcp/payload.h"
#include "mcp/protocol.h"

enum { URL_ELICITATION_REQUIRED = -32042 /* an error code of MCP 2025-11-25 */ };

json_t *capabilities_default(enum capability_scope scope)
{
	json_t *all;

	if (scope == CAPABILITIES_PASSIVE)
		all = json_object();
	else if (scope == CAPABILITIES_TYPICAL)
		all = json_pack("{s:{}, s:{}}", "sampling", "elicitation");
	else
		all = json_pack("{s:{s:{}, s:{}}, s:{s:{}, s:{}}}", "sampling", "context", "tools",
		                "elicitation", "form", "url");
	if (scope != CAPABILITIES_PASSIVE)
		(void)json_object_set_new(all, "roots", json_pack("{s:b}", "listChanged", true));
	(void)json_object_set_new(all, "extensions",
	                          json_pack("{s:{s:[s]}, s:{}}", MCP_META("ui"), "mimeTypes",
	                                    "text/html;profile=mcp-app", MCP_META("skills")));
	return all;
}

static bool declares(const json_t *object, const char *key)
{
	return payload_type(json_object_get(object, key)) != JSON_NULL &&
	       !json_is_false(json_object_get(object, key));
}

bool capabilities_has_apps(const json_t *declared)
{
	return declares(json_object_get(declared, "extensions"), MCP_META("ui"));
}

/* --- Input requests -------------------------------------------------------------------------- */

static bool has_member(const json_t *object, const char *key)
{
	json_auto_t *value = payload_member(object, key);

	return payload_type(value) != JSON_NULL;
}

static bool is_url_mode(const json_t *params)
{
	json_auto_t *mode = payload_member(params, "mode");

	return json_is_str(mode, "url");
}

const char *capabilities_missing(const json_t *declared, const json_t *request)
{
	const json_t *method = json_object_get(request, "method");
	const json_t *params = json_object_get(request, "params");
	const json_t *modes = json_object_get(declared, "elicitation");

	if (json_is_str(method, "sampling/createMessage")) {
		if (!declares(declared, "sampling"))
			return "sampling";
		if (!declares(json_object_get(declared, "sampling"), "tools") &&
		    (has_member(params, "tools") || has_member(params, "toolChoice")))
			return "sampling.tools";
	} else if (json_is_str(method, "elicitation/create")) {
		if (is_url_mode(params))
			return declares(modes, "url") ? NULL : "elicitation.url";
		if (!declares(declared, "elicitation"))
			return "elicitation";
		/* A client that names no mode supports forms. */
		if (declares(modes, "url") && !declares(modes, "form"))
			return "elicitation.form";
	}
	return NULL;
}

json_t *capabilities_add_elicitation_id(json_t *request)
{
	const json_t *params = json_object_get(request, "params");
	const struct bytes_view text = payload_bytes(params);
	uint8_t digest[SHA256_DIGEST_LENGTH];
	json_t *patch;
	uint64_t id;

	if (!json_is_str(json_object_get(request, "method"), "elicitation/create") ||
	    text.len == 0 || !is_url_mode(params) || has_member(params, "elicitationId"))
		return json_incref(request);
	/* A call that runs again after a failover must repeat its request exactly. */
	(void)SHA256(text.at, text.len, digest);
	memcpy(&id, digest, sizeof id);
	patch = json_pack("{s:o}", "elicitationId", json_sprintf("%016" PRIx64, id));
	return json_pack("{s:s, s:o}", "method", "elicitation/create", "params",
	                 payload_patched(params, patch));
}

static void put_member(struct buf *b, const char *separator, const json_t *object, const char *key)
{
	json_auto_t *value = payload_member(object, key);

	if (json_is_string(value))
		buf_printf(b, "%s%s", separator, json_string_value(value));
}

json_t *capabilities_require_link(const char *message, const char *id, json_t *prompt,
                                  const char *url)
{
	return rpc_error_new(URL_ELICITATION_REQUIRED, message,
	                     json_pack("{s:[{s:s, s:s?, s:o, s:s}]}", "elicitations", "mode", "url",
	                               "elicitationId", id, "message", prompt, "url", url));
}

json_t *capabilities_required_links(const json_t *error)
{
	json_auto_t *opaque = NULL;
	double code;

	if (!payload_number(json_object_get(error, "code"), &code) ||
	    code != URL_ELICITATION_REQUIRED)
		return NULL;
	opaque = payload_member(json_object_get(error, "data"), "elicitations");
	return payload_type(opaque) == JSON_ARRAY ? payload_expand(opaque, 1) : NULL;
}

json_t *capabilities_spell_out_links(json_t *error)
{
	json_auto_t *links = capabilities_required_links(error);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_t *copy;

	if (links == NULL)
		return json_incref(error);
	put_member(&text, "", error, "message");
	for (size_t i = 0; i < json_array_size(links) && i < CAPABILITIES_LINKS_MAX; i++) {
		put_member(&text, "\n", json_array_get(links, i), "message");
		put_member(&text, "\nOpen this link, then retry: ", json_array_get(links, i),
		           "url");
	}
	copy = json_copy(error);
	(void)json_object_set_new(copy, "code", json_integer(RPC_REJECTED));
	if (text.len > 0 && buf_status(&text) == ST_OK)
		(void)json_object_set_new(copy, "message", json_string(buf_text(&text)));
	return copy;
}

/* --- MCP Apps -------------------------------------------------------------------------------- */

bool capabilities_tool_is_app_only(const json_t *tool)
{
	const json_t *visibility =
	    json_object_get(json_object_get(json_object_get(tool, "_meta"), "ui"), "visibility");
	const json_t *audience;
	size_t i;

	json_array_foreach (visibility, i, audience) {
		if (json_is_str(audience, "model"))
			return false;
	}
	return json_is_array(visibility);
}

json_t *capabilities_add_text_content(json_t *result)
{
	json_auto_t *opaque = payload_member(result, "content");
	json_auto_t *content = payload_expand(opaque, 1);
	const bool is_empty = json_array_size(content) == 0 &&
	                      (json_is_array(content) || payload_type(opaque) == JSON_NULL);
	struct bytes_view structured;
	json_t *patch;

	if (!is_empty || !payload_find(payload_bytes(result), "structuredContent", &structured))
		return json_incref(result);
	patch = json_pack("{s:[{s:s, s:s%}]}", "content", "type", "text", "text",
	                  (const char *)structured.at, structured.len);
	return patch == NULL ? NULL : payload_patched(result, patch);
}
