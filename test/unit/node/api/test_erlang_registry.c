/* Tests for reading the catalog entries that Erlang nodes have registered in the store. */
#include "node/api/erlang_registry.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "../../replication/store/steps.h"
#include "replication/store/limits.h"
#include "testing.h"

static void register_entry(struct store *s, const char *node, uint32_t creation, const char *name)
{
	const struct session_id id = erlang_registry_session_id(node, creation);
	const struct command_key key = make_key(name);
	const char value[] = "{\"timeout\":1}";
	char *info = erlang_registry_session_info(node, creation);
	const struct session_attrs attrs = {.info = (const uint8_t *)info,
	                                    .info_len = strlen(info)};
	struct command_header h = header_at(1000);
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_create(&b, &h, &id, &attrs);
	(void)apply(s, &b); /* the session may already exist */
	h = header_at(1000);
	command_put(&b, &h, &id, &key, (const uint8_t *)value, sizeof value - 1);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	buf_close(&b);
	free(info);
}

static json_t *registry_as_json(const struct store *s)
{
	struct buf b;
	json_t *all;

	buf_init(&b, 1 << 20);
	erlang_registry_to_json(s, &b);
	all = json_loadb((const char *)b.base, b.len, 0, NULL);
	assert_non_null(all);
	buf_close(&b);
	return all;
}

TEST(entries_are_listed_by_kind_and_name)
{
	struct store *s = new_store();
	json_t *all;

	assert_int_equal(create(s, 1, &(struct session_attrs){.ttl_ms = 0}).result, RESULT_OK);
	register_entry(s, "a@h", 1, "tools/add");
	register_entry(s, "a@h", 1, "resources/note://1/2");
	register_entry(s, "b@h", 1, "tools/sub");
	register_entry(s, "b@h", 1, "what/is this");
	all = registry_as_json(s);
	assert_int_equal(json_object_size(json_object_get(all, "lives")), 2);
	assert_int_equal(json_object_size(json_object_get(all, "tools")), 2);
	assert_non_null(json_object_get(json_object_get(all, "resources"), "note://1/2"));
	assert_int_equal(json_object_size(json_object_get(all, "prompts")), 0);
	json_decref(all);
	store_free(s);
}

TEST(name_belongs_to_one_node_across_restarts)
{
	struct store *s = new_store();
	char other[NODE_NAME_MAX];

	register_entry(s, "a@h", 1, "tools/add");
	register_entry(s, "a@h", 2, "tools/add");
	assert_int_equal(erlang_registry_check_entry(s, "a@h", "tools/add", other), ST_OK);
	register_entry(s, "b@h", 1, "tools/add");
	assert_int_equal(erlang_registry_check_entry(s, "a@h", "tools/add", other), ST_EXISTS);
	assert_string_equal(other, "b@h");
	assert_int_equal(erlang_registry_check_entry(s, "b@h", "tools/add", other), ST_EXISTS);
	store_free(s);
}

TEST(exceeding_node_limit_is_reported)
{
	struct store *s = new_store();
	char other[NODE_NAME_MAX];

	for (unsigned i = 0; i <= ERLANG_REGISTRY_NODES_MAX; i++) {
		char node[16];

		if (i > 0)
			assert_int_equal(erlang_registry_check_entry(s, "n0@h", "tools/a", other),
			                 ST_OK);
		(void)snprintf(node, sizeof node, "n%u@h", i);
		register_entry(s, node, 1, i == 0 ? "tools/a" : "tools/b");
	}
	assert_int_equal(erlang_registry_check_entry(s, "n0@h", "tools/a", other), ST_LIMIT);
	store_free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(entries_are_listed_by_kind_and_name),
	    cmocka_unit_test(name_belongs_to_one_node_across_restarts),
	    cmocka_unit_test(exceeding_node_limit_is_reported),
	};

	return RUN_TESTS(tests);
}
