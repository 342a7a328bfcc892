/* The envelope is rebuilt from the decoded fields, so that an upstream runs exactly what the
 * gateway resolved. A key with NUL is a parse error, like a duplicate one. An upstream gets a
 * progress token even if the client sent none. */
#include "mcp/params.h"

#include <string.h>

#include "lib/base/utf8.h"
#include "mcp/case_fold.h"
#include "mcp/protocol.h"

enum { FOLDED_MAX = 64 }; /* longer than every reserved key */

/* Write the start of key in a form that is equal for all keys that a parser may confuse. */
static void fold_key(const char *key, char ret[FOLDED_MAX])
{
	const uint8_t *at = (const uint8_t *)key;
	const uint8_t *const end = at + strlen(key);
	size_t len = 0;
	uint32_t code;
	size_t width;

	while (len < FOLDED_MAX - 1 && (width = utf8_read(at, (size_t)(end - at), &code)) != 0) {
		at += width;
		code = case_fold(code);
		if (code != '_' && code != '-')
			ret[len++] = (char)(code < 0x80 ? code : '?');
	}
	ret[len] = '\0';
}

/* Return a new object with the members whose folded key is not in the NULL-terminated list. */
static json_t *copy_unreserved(json_t *object, const char *const *reserved)
{
	json_t *copy = json_object();
	const char *key;
	json_t *value;

	json_object_foreach (object, key, value) {
		const char *const *match = reserved;
		char folded[FOLDED_MAX];

		/* A JavaScript server that copies the object would inherit reserved keys from it.
		 */
		if (strcmp(key, "__proto__") == 0)
			continue;
		fold_key(key, folded);
		while (*match != NULL && strcmp(*match, folded) != 0)
			match++;
		if (*match == NULL)
			(void)json_object_set_nocheck(copy, key, value);
	}
	return copy;
}

/* The type must agree with what was resolved, because it tells the upstream which member to use. */
static json_t *build_completion_ref(const json_t *ref, json_t *name)
{
	if (name != NULL)
		return json_pack("{s:s, s:O}", "type", "ref/prompt", "name", name);
	return json_pack("{s:s, s:O*}", "type", "ref/resource", "uri", json_object_get(ref, "uri"));
}

static const char *const reserved_meta[] = {"progresstoken",         MCP_META("protocolversion"),
                                            MCP_META("clientinfo"),  MCP_META("clientcapabilities"),
                                            MCP_META("loglevel"),    MCP_META("subscriptionid"),
                                            MCP_META("relatedtask"), NULL};

json_t *mcp_passthrough_params(json_t *params)
{
	json_t *ret = json_is_object(params) ? json_copy(params) : json_object();

	(void)json_object_set_new(ret, "_meta",
	                          copy_unreserved(json_object_get(params, "_meta"), reserved_meta));
	return ret;
}

json_t *mcp_upstream_params(const char *method, json_t *params, json_t *name)
{
	static const char *const reserved[] = {"name", "uri",          "ref",
	                                       "meta", "arguments",    "inputresponses",
	                                       "task", "requeststate", NULL};
	json_auto_t *known =
	    json_pack("{s:O*, s:o}", "arguments", json_object_get(params, "arguments"), "_meta",
	              copy_unreserved(json_object_get(params, "_meta"), reserved_meta));
	json_auto_t *other = copy_unreserved(params, reserved);
	json_t *ret;

	if (strcmp(method, "completion/complete") == 0)
		ret = json_pack("{s:o}", "ref",
		                build_completion_ref(json_object_get(params, "ref"), name));
	else if (name != NULL)
		ret = json_pack("{s:O}", "name", name);
	else
		ret = json_pack("{s:O}", "uri", json_object_get(params, "uri"));
	(void)json_object_update(ret, known);
	(void)json_object_update(ret, other);
	return ret;
}

bool mcp_method_is_plain(const char *method)
{
	while (*method > ' ' && *method <= '~' && *method != '"' && *method != '\\')
		method++;
	return *method == '\0';
}
