#include "gateway/call/authzen.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/core/session.h"
#include "lib/base/json_text.h"
#include "mcp/catalog.h"
#include "mcp/payload.h"
#include "upstream/catalog.h"
#include "upstream/provider/provider.h"

/* --- Requests -------------------------------------------------------------------------------- */

static const char *resource_type(enum catalog_kind kind)
{
	switch (catalog_category_of(kind)) {
	case CATEGORY_TOOLS:
		return "tool";
	case CATEGORY_PROMPTS:
		return "prompt";
	case CATEGORY_RESOURCES:
		return kind == CATALOG_METHOD ? "method" : "resource";
	}
	abort();
}

/* Return a new JSON Schema that names the arguments of a tool or prompt. Returns NULL with a
 * message in reason if its declaration cannot be decoded. */
static json_t *declared_arguments(const struct catalog_entry *entry,
                                  char reason[AUTHZEN_REASON_SIZE])
{
	json_auto_t *member = payload_member(
	    entry->definition, entry->kind == CATALOG_TOOL ? "inputSchema" : "arguments");
	char cause[PAYLOAD_REASON_MAX];
	json_auto_t *declared = payload_decode(member, cause);
	json_t *properties;
	json_t *argument;
	size_t i;

	if (declared == NULL) {
		(void)snprintf(reason, AUTHZEN_REASON_SIZE,
		               "they cannot be compared with the server's definition, which its "
		               "operator must correct: %.100s",
		               cause);
		return NULL;
	}
	if (entry->kind == CATALOG_TOOL)
		return json_incref(declared);
	properties = json_object();
	json_array_foreach (declared, i, argument)
		(void)json_object_set_new(properties, json_get_str(argument, "name"),
		                          json_object());
	return json_pack("{s:o}", "properties", properties);
}

/* The arguments of any other method are its params. The engine sees what is called only under the
 * upstream's own name, so that a policy is the same on every endpoint. */
static json_t *decode_params(const struct call *call, char reason[AUTHZEN_REASON_SIZE])
{
	json_auto_t *params = json_copy(call->params);

	(void)json_object_del(params, "_meta");
	if (call->entry->kind != CATALOG_METHOD) {
		(void)json_object_del(params, "uri");
		(void)json_object_del(params, "ref");
	}
	return ambiguity_decode(params, reason);
}

/* The gateway cannot know which arguments a policy reads, so it protects all declared ones. */
json_t *authzen_decode_arguments(const struct call *call, char reason[AUTHZEN_REASON_SIZE])
{
	json_auto_t *arguments = NULL;
	json_auto_t *schema = NULL;

	if (strcmp(call->method, "tools/call") != 0 && strcmp(call->method, "prompts/get") != 0)
		return decode_params(call, reason);
	arguments = ambiguity_decode(json_object_get(call->params, "arguments"), reason);
	if (arguments == NULL)
		return NULL;
	schema = declared_arguments(call->entry, reason);
	if (schema == NULL || !ambiguity_check_names(arguments, schema, reason))
		return NULL;
	return json_incref(arguments);
}

/* Some engines ignore the type, so a caller without a name gets an ID unlike a user's. */
static json_t *subject_new(const struct caller *caller)
{
	const json_t *groups = caller->identity.groups;
	const char *type = "user";
	const char *id = caller->identity.user;

	if (!caller_is_user(caller)) {
		const bool anonymous = caller->principal == NULL ||
		                       strcmp(caller->principal, MCP_PRINCIPAL_ANONYMOUS) == 0;

		type = anonymous ? "anonymous" : "shared_token";
		id = anonymous ? "(anonymous caller)" : "(shared token)";
	}
	return json_pack("{s:s, s:s, s:{s:o}}", "type", type, "id", id, "properties", "groups",
	                 json_is_array(groups) ? json_deep_copy(groups) : json_array());
}

/* An upstream's error can carry the same data as a result. */
static bool add_outcome(json_t *properties, struct bytes_view response)
{
	struct bytes_view value;

	if (rpc_extract_result(response, &value))
		return json_object_set_new(properties, "result", payload_new(value)) == 0;
	return payload_find(response, "error", &value) &&
	       json_object_set_new(properties, "error", payload_new(value)) == 0;
}

bool authzen_put_request(struct buf *body, const struct call *call, const char *target,
                         struct bytes_view response, char reason[AUTHZEN_REASON_SIZE])
{
	json_auto_t *properties = NULL;
	json_auto_t *request = NULL;

	(void)snprintf(reason, AUTHZEN_REASON_SIZE, "%s", status_text(ST_NOMEM));
	properties = json_pack("{s:s, s:o}", "upstream", upstream_name(call->entry->provider),
	                       "arguments", authzen_decode_arguments(call, reason));
	if (properties == NULL || (response.len > 0 && !add_outcome(properties, response)))
		return false;
	/* Cerbos omits the outputs of its rules, and thus the reason, unless they are requested. */
	request = json_pack("{s:o, s:{s:s+}, s:{s:s, s:s, s:O}, s:{s:b}}", "subject",
	                    subject_new(&call->context.caller), "action", "name", call->method,
	                    response.len > 0 ? ":result" : "", "resource", "type",
	                    resource_type(call->entry->kind), "id", target, "properties",
	                    properties, "context", "cerbos.includeMeta", true);
	payload_write(body, request);
	return buf_status(body) == ST_OK;
}

/* --- Responses ------------------------------------------------------------------------------- */

/* AuthZEN leaves the format of reasons to the engine. */
static const char *find_reason(const json_t *context)
{
	const json_t *results =
	    json_object_get(json_object_get(context, "cerbos.response"), "results");
	const json_t *outputs = json_object_get(json_array_get(results, 0), "outputs");
	const char *reason = json_opt_str(context, "reason");

	if (reason == NULL)
		reason = json_string_value(json_object_iter_value(
		    json_object_iter(json_object_get(context, "reason_user"))));
	for (size_t i = 0; reason == NULL && i < json_array_size(outputs); i++)
		reason = json_opt_str(json_object_get(json_array_get(outputs, i), "val"), "reason");
	return reason == NULL || reason[0] == '\0' ? "the policy gave no reason" : reason;
}

enum authzen_decision authzen_parse_response(struct bytes_view body,
                                             char reason[AUTHZEN_REASON_SIZE])
{
	json_auto_t *response =
	    json_loadb((const char *)body.at, body.len, JSON_REJECT_DUPLICATES, NULL);
	const json_t *decision = json_object_get(response, "decision");
	const char *text = find_reason(json_object_get(response, "context"));
	size_t len = strnlen(text, AUTHZEN_REASON_SIZE - 1);

	if (!json_is_boolean(decision))
		return AUTHZEN_MALFORMED;
	while (((uint8_t)text[len] & 0xc0) == 0x80) /* do not split a character */
		len--;
	memcpy(reason, text, len);
	reason[len] = '\0';
	return json_is_true(decision) ? AUTHZEN_PERMIT : AUTHZEN_DENY;
}
