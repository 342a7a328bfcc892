/* Tests for hostile items in an upstream's lists. */
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "mcp/headers.h"
#include "mcp/note.h"
#include "mcp/payload.h"
#include "upstream/catalog/entries.h"
#include "upstream/catalog/list_notes.h"
#include "upstream/catalog/mismatches.h"
#include "upstream/catalog/overrides.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/isolation.h"
#include "upstream/instance/pinning.h"
#include "upstream/instance/state.h"
#include "upstream/instance/state_loss.h"

#include "list_helpers.h"
#include "testing.h" /* must follow headers with a struct member named "fail" */

/* JSON that is not a name. Jansson takes the first seven for strings. */
static const char *const invalid_names[] = {
    "1e3",  "1.50", "-0",   "{\"a\":1,\"a\":2}", "\"\\ud800\"", "\"a\\u0000b\"",
    "\"\"", "1000", "null",
};

static int64_t get_time_us(void *arg)
{
	(void)arg;
	return 1;
}

static struct upstream_set set = {.ops.now_us = get_time_us};

/* Decode a new JSON string as the items of a list are decoded, and release it. */
static json_t *decode(json_t *text)
{
	json_auto_t *owned = text;
	json_auto_t *opaque = payload_new((struct bytes_view){
	    (const uint8_t *)json_string_value(owned), json_string_length(owned)});

	assert_non_null(opaque);
	return payload_expand(opaque, PAYLOAD_DEPTH_MAX);
}

static void check_omitted(enum catalog_kind kind, const char *name)
{
	const char *key = catalog_name_key(kind);
	json_auto_t *entry = json_object();
	struct upstream_config config = {.entry = entry};
	struct upstream up = {.set = &set, .config = &config};
	json_auto_t *item = decode(json_sprintf("{\"%s\":%s}", key, name));
	json_auto_t *expected = json_sprintf(
	    "list entry %s: omitted from the catalog: its %s must be a nonempty string of Unicode "
	    "characters other than NUL",
	    name, key);
	json_auto_t *notes = json_object();
	json_auto_t *lines = json_object();
	struct catalog *catalog = catalog_new();

	upstream_add_entry(&up, catalog, kind, item, (struct list_origin){0}, notes);
	assert_int_equal(catalog_count(catalog, kind), 0);
	catalog_free(catalog);
	list_notes_format(notes, "list", lines);
	assert_string_equal(json_object_iter_key(json_object_iter(lines)),
	                    json_string_value(expected));
}

TEST(items_with_invalid_names_are_omitted)
{
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		for (size_t i = 0; i < ARRAY_LEN(invalid_names); i++)
			check_omitted(kind, invalid_names[i]);
	}
}

TEST(resource_with_an_opaque_name_is_named_after_its_uri)
{
	json_auto_t *entry = json_object();
	struct upstream_config config = {.entry = entry};
	struct upstream up = {.set = &set, .config = &config};
	json_auto_t *item = decode(json_string("{\"uri\":\"a://b\",\"name\":1e3}"));
	struct catalog *catalog = catalog_new();

	upstream_add_entry(&up, catalog, CATALOG_RESOURCE, item, (struct list_origin){0}, NULL);
	assert_int_equal(catalog_count(catalog, CATALOG_RESOURCE), 1);
	assert_string_equal(
	    json_get_str(catalog_at(catalog, CATALOG_RESOURCE, 0)->definition, "name"), "a://b");
	catalog_free(catalog);
}

/* Return a new list result with one tool that has this name. */
static json_t *list_with(const char *name)
{
	return decode(json_sprintf("{\"tools\":[{\"name\":%s,\"inputSchema\":"
	                           "{\"properties\":{\"p\":{\"x-mcp-header\":\"P\"}}}}]}",
	                           name));
}

static size_t count_overrides(const char *name)
{
	json_auto_t *entry = json_object();
	struct upstream_config config = {.entry = entry};
	struct upstream up = {.set = &set, .config = &config};
	json_auto_t *lists = list_with(name);
	json_auto_t *diff =
	    overrides_diff(&up, CATALOG_TOOL, NULL, json_object_get(lists, "tools"));

	return json_object_size(diff);
}

TEST(invalid_names_override_nothing)
{
	assert_int_equal(count_overrides("\"a\""), 1);
	for (size_t i = 0; i < ARRAY_LEN(invalid_names); i++)
		assert_int_equal(count_overrides(invalid_names[i]), 0);
}

static size_t count_mismatches(const char *name)
{
	json_auto_t *entry = json_pack("{s:{s:{}}}", "pins", "tools");
	struct upstream_config config = {.entry = entry};
	struct upstream up = {.set = &set, .config = &config};
	struct instance inst = {.upstream = &up};
	json_auto_t *lists = list_with(name);
	size_t count = 0;

	upstream_config_read_plain_settings(&config);
	record_digests(&inst, lists);
	json_decref(inst.lists.digests[0]);
	for (; up.mismatches != NULL; count++)
		mismatches_remove(&up.mismatches);
	return count;
}

/* Such an item is never served, and an operator could not end the alarm by pinning it. */
TEST(invalid_names_are_not_compared_with_pins)
{
	assert_int_equal(count_mismatches("\"a\""), 1);
	for (size_t i = 0; i < ARRAY_LEN(invalid_names); i++)
		assert_int_equal(count_mismatches(invalid_names[i]), 0);
}

TEST(invalid_names_leave_the_index_of_headers_alone)
{
	json_auto_t *valid = list_with("\"a\"");
	json_auto_t *index = json_object();
	json_auto_t *before = NULL;

	mcp_header_index_tools(index, valid);
	assert_int_equal(json_object_size(index), 1);
	before = json_copy(index);
	for (size_t i = 0; i < ARRAY_LEN(invalid_names); i++) {
		json_auto_t *invalid = list_with(invalid_names[i]);

		mcp_header_index_tools(index, invalid);
		assert_true(json_equal(index, before));
	}
}

/* The declaration is also one of the subschemas that note_declare() has yet to visit. */
TEST(declaring_notes_keeps_an_existing_declaration)
{
	json_auto_t *tool =
	    json_pack("{s:{s:b, s:{s:{}}, s:s}}", "outputSchema", "additionalProperties", false,
	              "properties", NOTE_MEMBER, "$ref", "#/properties/" NOTE_MEMBER);
	json_auto_t *before = json_deep_copy(tool);

	assert_int_equal(note_find_room(tool), NOTE_ROOM_DECLARED);
	note_declare(tool);
	assert_true(json_equal(tool, before));
}

/* Return whether the end of one elicitation goes to the session that received another. */
static bool is_notified(const char *started_id, const char *completed_id)
{
	json_auto_t *known = json_object();
	struct instance inst = {.role = INSTANCE_ASSIGNED, .owner.is_principal = true};
	struct call call = {.session = 7};
	const struct upstream_call pending = {.instance = &inst, .call = &call};
	json_auto_t *params = decode(json_sprintf("{\"elicitationId\":%s}", started_id));
	json_auto_t *notification =
	    decode(json_sprintf("{\"method\":\"notifications/elicitation/complete\","
	                        "\"params\":{\"elicitationId\":%s}}",
	                        completed_id));
	struct affinity_key recipient;

	inst.elicitations = known;
	upstream_call_note_elicitation(&pending, params);
	return instance_find_notified_session(&inst, notification, &recipient);
}

TEST(different_elicitation_ids_are_not_confused)
{
	assert_true(is_notified("\"a\"", "\"a\""));
	assert_false(is_notified("1e3", "2e3"));
	assert_false(is_notified("\"\\ud800\"", "\"\""));
	assert_false(is_notified("\"a\\u0000b\"", "\"a\""));
	assert_false(is_notified("\"a\"", "\"a\\u0000b\""));
}

TEST(a_move_is_reported_for_one_day)
{
	const int64_t day_ms = 86400000;
	struct upstream_config config = {.scope = UPSTREAM_SCOPE_CLUSTER};
	struct upstream up = {.config = &config, .placed_at_ms = 5};
	const struct instance inst = {.upstream = &up};
	const struct call call = {.session = 7};

	state_loss_record_move(&up);
	state_loss_expire_move(&up, up.placed_at_ms + day_ms - 1);
	assert_true(state_loss_is_pending(&inst, &call));
	state_loss_expire_move(&up, up.placed_at_ms + day_ms);
	assert_false(state_loss_is_pending(&inst, &call));
}
