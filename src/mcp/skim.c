#include "mcp/skim.h"

#include "lib/base/json_scan.h"
#include "mcp/jsonrpc.h"
#include "mcp/payload.h"
#include "mcp/protocol.h"

enum { KEPT_MEMBERS_MAX = 4 };

/* A member to keep. Each table has KEPT_MEMBERS_MAX entries, and unused ones have no key. */
struct kept_member {
	const char *key;
	const struct kept_member *members; /* if not NULL, keep only an object, with only these */
};

static const struct kept_member meta_members[KEPT_MEMBERS_MAX] = {
    {.key = MCP_META("protocolVersion")},
};

static const struct kept_member params_members[KEPT_MEMBERS_MAX] = {
    {.key = "task"},
    {.key = "requestState"},
    {.key = "_meta", .members = meta_members},
};

static const struct kept_member message_members[KEPT_MEMBERS_MAX] = {
    {.key = "jsonrpc"},
    {.key = "id"},
    {.key = "method"},
    {.key = "params", .members = params_members},
};

/* Point ret[i] at the value of members[i], if present. Returns false if text is not an object. */
static bool locate_members(struct bytes_view text, const struct kept_member *members,
                           struct bytes_view ret[KEPT_MEMBERS_MAX])
{
	struct json_scanner scanner = json_scanner_of(text);
	struct bytes_view key;
	struct bytes_view value;

	if (!json_scan_enter(&scanner, '{'))
		return false;
	while (json_scan_next_member(&scanner, &key) && json_scan_value(&scanner, &value)) {
		for (size_t i = 0; i < KEPT_MEMBERS_MAX && members[i].key != NULL; i++) {
			if (json_string_equals(key, members[i].key))
				ret[i] = value;
		}
	}
	return json_scan_finish(&scanner);
}

/* NOLINTNEXTLINE(misc-no-recursion): the tables have three levels */
static json_t *skim_object(struct bytes_view text, const struct kept_member *members)
{
	static const struct payload_shape scalar = {.mode = PAYLOAD_EXACT};
	struct bytes_view values[KEPT_MEMBERS_MAX] = {{NULL, 0}};
	json_t *object;

	if (!locate_members(text, members, values))
		return NULL;
	object = json_object();
	for (size_t i = 0; i < KEPT_MEMBERS_MAX; i++) {
		json_t *value;

		if (values[i].len == 0)
			continue;
		if (members[i].members != NULL)
			value = skim_object(values[i], members[i].members);
		else
			value = payload_parse(values[i], &scalar, SIZE_MAX, NULL);
		if (value != NULL)
			(void)json_object_set_new(object, members[i].key, value);
	}
	return object;
}

json_t *rpc_skim(struct bytes_view text)
{
	struct json_scanner scanner = json_scanner_of(text);
	json_auto_t *batch = NULL;
	struct bytes_view element;

	if (!json_scan_enter(&scanner, '['))
		return skim_object(text, message_members);
	batch = json_array();
	while (json_scan_next_element(&scanner) && json_scan_value(&scanner, &element)) {
		json_t *message;

		if (json_array_size(batch) == RPC_BATCH_MAX)
			return NULL;
		message = skim_object(element, message_members);
		(void)json_array_append_new(batch, message != NULL ? message : json_null());
	}
	return json_scan_finish(&scanner) ? json_incref(batch) : NULL;
}
