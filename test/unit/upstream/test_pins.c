/* Tests for pinned definitions. test/gateway/test_pins.py covers them in a cluster. */
#include <string.h>

#include "mcp/payload.h"
#include "upstream/catalog/entries.h"
#include "upstream/catalog/mismatches.h"
#include "upstream/config/config.h"
#include "upstream/config/pin_form.h"
#include "upstream/config/pins.h"
#include "upstream/core/state.h"
#include "upstream/instance/pinning.h"
#include "upstream/instance/state.h"

#include "list_helpers.h"
#include "testing.h" /* must follow headers with a struct member named "fail" */

#define PINNED  "{\"name\":\"a\",\"annotations\":{\"readOnlyHint\":true}}"
#define CHANGED "{\"name\":\"a\",\"annotations\":{\"readOnlyHint\":true,\"title\":\"x\"}}"

enum verdict { WITHHELD, MUTATING, READ_ONLY };

static int64_t get_time_us(void *arg)
{
	(void)arg;
	return 1;
}

static struct upstream_set set = {.ops.now_us = get_time_us};

static json_t *digest_of(const char *text)
{
	json_auto_t *definition =
	    payload_new((struct bytes_view){(const uint8_t *)text, strlen(text)});
	const struct pin_digest digest = pin_digest_of(definition);

	return json_string(digest.text);
}

static json_t *pinned_entry(bool enforce)
{
	return json_pack("{s:{s:b, s:{s:[o]}}}", "pins", "enforce", enforce, "tools", "a",
	                 digest_of(PINNED));
}

/* Takes ownership of entry. */
static enum verdict classify(json_t *entry, const char *text)
{
	char name[] = "web";
	struct upstream_config config = {.name = name, .entry = entry, .needs_login = true};
	struct upstream up = {.set = &set, .config = &config};
	json_auto_t *item = json_loads(text, 0, NULL);
	const struct catalog_entry *tool;
	struct catalog *catalog = catalog_new();
	enum verdict verdict = WITHHELD;

	upstream_config_read_plain_settings(&config);
	upstream_add_entry(&up, catalog, CATALOG_TOOL, item, (struct list_origin){.is_own = true},
	                   NULL);
	tool = catalog_at(catalog, CATALOG_TOOL, 0);
	if (tool != NULL)
		verdict = tool->read_only ? READ_ONLY : MUTATING;
	catalog_free(catalog);
	mismatches_clear(&up);
	json_decref(entry);
	return verdict;
}

static bool instance_refuses(const char *text)
{
	json_auto_t *entry = pinned_entry(true);
	json_auto_t *lists = json_loads(text, 0, NULL);
	struct upstream_config config = {.entry = entry};
	struct upstream up = {.set = &set, .config = &config};
	struct instance inst = {.upstream = &up};
	const char *refusal;

	upstream_config_read_plain_settings(&config);
	record_digests(&inst, lists);
	refusal =
	    pinning_find_refusal(&inst, &(struct catalog_entry){.kind = CATALOG_TOOL, .name = "a"},
	                         MCP_GENERATION_SESSION);
	json_decref(inst.lists.digests[0]);
	mismatches_clear(&up);
	return refusal != NULL;
}

/* Put the same two elements, in each order, between the given parts of a schema. */
static bool ignores_order(const char *before, const char *after)
{
	json_auto_t *forms = json_array();

	for (int i = 0; i < 2; i++) {
		json_auto_t *text = json_sprintf("{\"inputSchema\":%s[%s]%s}", before,
		                                 i == 0 ? "\"a\",\"b\"" : "\"b\",\"a\"", after);
		json_auto_t *tool = json_loads(json_string_value(text), 0, NULL);

		assert_non_null(tool);
		assert_int_equal(json_array_append_new(forms, pin_form_normalize(tool, NULL)), 0);
	}
	return json_equal(json_array_get(forms, 0), json_array_get(forms, 1)) == 1;
}

TEST(only_the_order_of_sets_is_ignored)
{
	assert_true(ignores_order("{\"required\":", "}"));
	assert_true(ignores_order("{\"properties\":{\"default\":{\"enum\":", "}}}"));
	assert_true(ignores_order("{\"anyOf\":[{\"items\":{\"type\":", "}}]}"));
	assert_true(ignores_order("{\"dependentRequired\":{\"c\":", "}}"));
	assert_false(ignores_order("{\"default\":{\"required\":", "}}"));
	assert_false(ignores_order("{\"enum\":[", "]}"));
	assert_false(ignores_order("{\"prefixItems\":", "}"));
	assert_false(ignores_order("{\"enumNames\":[\"Keep\",\"Delete\"],\"enum\":", "}"));
}

TEST(pins_of_unsorted_definitions_stay_valid)
{
	static const char tool[] = "{\"name\":\"a\",\"inputSchema\":{\"required\":[\"b\",\"a\"]}}";
	json_t *entry = json_pack("{s:{s:b, s:{s:[o]}}}", "pins", "enforce", true, "tools", "a",
	                          digest_of(tool));

	assert_int_equal(classify(entry, tool), MUTATING);
}

TEST(home_is_noted_only_for_a_list_that_mentions_it)
{
	json_auto_t *id = json_string("0123abcd");
	json_auto_t *home = json_string("/homes/0123abcd");
	json_auto_t *lists =
	    json_pack("{s:[{s:s}], s:[]}", "tools", "title", "/homes/0123abcd/images", "prompts");
	struct instance inst = {.home_id = id, .home = home};
	struct list_set sent = list_set_decode(lists);

	pinning_note_home(&inst, &sent.kinds[CATALOG_TOOL], CATALOG_TOOL);
	pinning_note_home(&inst, &sent.kinds[CATALOG_PROMPT], CATALOG_PROMPT);
	assert_string_equal(json_string_value(sent.kinds[CATALOG_TOOL].home), "/homes/0123abcd");
	assert_null(sent.kinds[CATALOG_PROMPT].home);
	list_set_close(&sent);
}

TEST(digests_are_stable)
{
	json_auto_t *digest = digest_of("{\"b\": [1, 0.10], \"a\": \"\\u0041\"}");
	json_auto_t *ambiguous = digest_of("{\"a\":1,\"a\":2}");

	assert_string_equal(
	    json_string_value(digest),
	    "sha256:9d4bf3d541126a0ee91203618c8fd474f263b5eaa177433ab16231a23711a28d");
	assert_string_equal(json_string_value(ambiguous), "");
}

TEST(malformed_pins_are_rejected)
{
#define DIGITS_63 "123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	static const char *const cases[][2] = {
	    {"{\"instructions\":[\"sha256:0" DIGITS_63 "\"]}", NULL},
	    {"{\"instructions\":[\"sha512:0" DIGITS_63 "\"]}", "must hold digests"},
	    {"{\"instructions\":[\"sha256:A" DIGITS_63 "\"]}", "must hold digests"},
	    {"{\"instructions\":\"sha256:0" DIGITS_63 "\"}", "must hold digests"},
	    {"{\"file\":\"unresolved.json\",\"tools\":{}}", "path of a pin file"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		json_auto_t *entry = json_pack("{s:o}", "pins", json_loads(cases[i][0], 0, NULL));
		AUTO_ERROR_LIST errors = {0};

		assert_non_null(entry);
		pins_check(entry, &errors);
		assert_int_equal(errors.status, cases[i][1] == NULL ? ST_OK : ST_INVALID);
		if (cases[i][1] != NULL)
			assert_non_null(strstr(errors.items[0].message, cases[i][1]));
	}
}

TEST(unnamed_definition_matches_no_pin)
{
	assert_true(instance_refuses("{\"tools\":[{\"name\":[\"a\"]}]}"));
}

/* The instance has listed a changed tool, and a later request for its list has failed. */
TEST(failed_list_does_not_hide_a_changed_tool)
{
	const struct catalog_entry tool = {.kind = CATALOG_TOOL, .name = "a", .read_only = true};
	json_auto_t *entry = pinned_entry(false);
	json_auto_t *changed = json_loads("{\"tools\":[" CHANGED "]}", 0, NULL);
	json_auto_t *failed = json_pack("{s:n}", "tools");
	struct upstream_config config = {.entry = entry};
	struct upstream up = {.set = &set, .config = &config};
	struct instance inst = {.upstream = &up};

	upstream_config_read_plain_settings(&config);
	record_digests(&inst, changed);
	record_digests(&inst, failed);
	assert_non_null(pinning_find_refusal(&inst, &tool, MCP_GENERATION_SESSION));
	json_decref(inst.lists.digests[0]);
	mismatches_clear(&up);
}

TEST(only_reviewed_hints_count)
{
	assert_int_equal(classify(json_object(), CHANGED), READ_ONLY);
	assert_int_equal(classify(json_pack("{s:b}", "trustHints", false), CHANGED), MUTATING);
	assert_int_equal(classify(pinned_entry(false), PINNED), READ_ONLY);
	assert_int_equal(classify(pinned_entry(false), CHANGED), MUTATING);
}

TEST(enforced_pins_withhold_other_definitions)
{
	assert_int_equal(classify(pinned_entry(true), PINNED), READ_ONLY);
	assert_int_equal(classify(pinned_entry(true), CHANGED), WITHHELD);
	assert_int_equal(classify(pinned_entry(true),
	                          "{\"name\":\"connect\",\"_meta\":{\"erlmcp/connect\":true}}"),
	                 WITHHELD);
}

TEST(instance_must_list_only_the_pinned_definition)
{
	assert_false(instance_refuses("{\"tools\":[" PINNED "]}"));
	assert_true(instance_refuses("{\"tools\":[" PINNED "," CHANGED "]}"));
	assert_true(instance_refuses("{\"tools\":null}"));
}

/* Without "enforce", a call that did not wait would count as read-only without a comparison. */
TEST(read_only_call_waits_until_the_instance_has_listed_its_tools)
{
	const struct catalog_entry tool = {.kind = CATALOG_TOOL, .name = "a", .read_only = true};
	json_auto_t *entry = pinned_entry(false);
	json_auto_t *lists = json_loads("{\"tools\":[" PINNED "]}", 0, NULL);
	struct upstream_config config = {.entry = entry};
	struct upstream up = {.set = &set, .config = &config};
	struct instance inst = {.upstream = &up};

	upstream_config_read_plain_settings(&config);
	assert_true(pinning_lacks_list(&inst, &tool, MCP_GENERATION_SESSION));
	record_digests(&inst, lists);
	assert_false(pinning_lacks_list(&inst, &tool, MCP_GENERATION_SESSION));
	assert_true(pinning_lacks_list(&inst, &tool, MCP_GENERATION_SESSIONLESS));
	json_decref(inst.lists.digests[0]);
	mismatches_clear(&up);
}

TEST(call_that_no_pin_affects_waits_for_no_list)
{
	const struct catalog_entry mutating = {.kind = CATALOG_TOOL, .name = "a"};
	const struct catalog_entry read_only = {
	    .kind = CATALOG_TOOL, .name = "a", .read_only = true};
	const struct catalog_entry resource = {.kind = CATALOG_RESOURCE, .name = "file:///a"};
	json_auto_t *unpinned = json_object();
	json_auto_t *pinned = pinned_entry(false);
	json_auto_t *enforced = pinned_entry(true);
	struct upstream_config config = {.entry = unpinned};
	struct upstream up = {.set = &set, .config = &config};
	const struct instance inst = {.upstream = &up};

	assert_false(pinning_lacks_list(&inst, &read_only, MCP_GENERATION_SESSION));
	config.entry = pinned;
	upstream_config_read_plain_settings(&config);
	assert_false(pinning_lacks_list(&inst, &mutating, MCP_GENERATION_SESSION));
	config.entry = enforced;
	upstream_config_read_plain_settings(&config);
	assert_true(pinning_lacks_list(&inst, &mutating, MCP_GENERATION_SESSION));
	assert_false(pinning_lacks_list(&inst, &resource, MCP_GENERATION_SESSION));
}
