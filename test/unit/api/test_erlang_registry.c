/* Tests for reading the catalog entries that Erlang nodes have registered in the store. */
#include "api/erlang_registry.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "../store/steps.h"
#include "store/limits.h"
#include "testing.h"

static void offer(struct store *s, const char *node, uint32_t creation, const char *name)
{
	const struct session_id id = offers_session(node, creation);
	const struct command_key key = key_of(name);
	const char value[] = "{\"timeout\":1}";
	char *info = offers_info(node, creation);
	const struct session_attrs attrs = {.info = (const uint8_t *)info,
	                                    .info_len = strlen(info)};
	struct command_head h = head_at(1000);
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_create(&b, &h, &id, &attrs);
	(void)apply(s, &b); /* the session may already exist */
	h = head_at(1000);
	command_put(&b, &h, &id, &key, (const uint8_t *)value, sizeof value - 1);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	buf_close(&b);
	free(info);
}

static json_t *told(const struct store *s)
{
	struct buf b;
	json_t *all;

	buf_init(&b, 1 << 20);
	offers_json(s, &b);
	all = json_loadb((const char *)b.base, b.len, 0, NULL);
	assert_non_null(all);
	buf_close(&b);
	return all;
}

TEST(all_is_told_by_kind_and_name)
{
	struct store *s = founded();
	json_t *all;

	assert_int_equal(create(s, 1, &(struct session_attrs){.ttl_ms = 0}).result, RESULT_OK);
	offer(s, "a@h", 1, "tools/add");
	offer(s, "a@h", 1, "resources/note://1/2");
	offer(s, "b@h", 1, "tools/sub");
	offer(s, "b@h", 1, "what/is this");
	all = told(s);
	assert_int_equal(json_object_size(json_object_get(all, "lives")), 2);
	assert_int_equal(json_object_size(json_object_get(all, "tools")), 2);
	assert_non_null(json_object_get(json_object_get(all, "resources"), "note://1/2"));
	assert_int_equal(json_object_size(json_object_get(all, "prompts")), 0);
	json_decref(all);
	store_free(s);
}

TEST(a_name_belongs_to_one_node_in_all_its_lives)
{
	struct store *s = founded();
	char other[NODE_NAME_MAX];

	offer(s, "a@h", 1, "tools/add");
	offer(s, "a@h", 2, "tools/add");
	assert_int_equal(offers_check(s, "a@h", "tools/add", other), ST_OK);
	offer(s, "b@h", 1, "tools/add");
	assert_int_equal(offers_check(s, "a@h", "tools/add", other), ST_EXISTS);
	assert_string_equal(other, "b@h");
	assert_int_equal(offers_check(s, "b@h", "tools/add", other), ST_EXISTS);
	store_free(s);
}

TEST(a_node_beyond_the_limit_is_told_so)
{
	struct store *s = founded();
	char other[NODE_NAME_MAX];

	for (unsigned i = 0; i <= OFFERS_NODES_MAX; i++) {
		char node[16];

		if (i > 0)
			assert_int_equal(offers_check(s, "n0@h", "tools/a", other), ST_OK);
		(void)snprintf(node, sizeof node, "n%u@h", i);
		offer(s, node, 1, i == 0 ? "tools/a" : "tools/b");
	}
	assert_int_equal(offers_check(s, "n0@h", "tools/a", other), ST_LIMIT);
	store_free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(all_is_told_by_kind_and_name),
	    cmocka_unit_test(a_name_belongs_to_one_node_in_all_its_lives),
	    cmocka_unit_test(a_node_beyond_the_limit_is_told_so),
	};

	return RUN_TESTS(tests);
}
