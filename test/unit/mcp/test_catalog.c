/* Tests for the catalog: ordering, pagination, and lookup by name and URI template. */
#include "mcp/catalog.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "testing.h"

static enum status add_entry(struct catalog *c, enum catalog_kind kind, const char *text,
                             char *reason)
{
	json_t *value = json_loads(text, 0, NULL);
	const struct catalog_entry_spec o = {.kind = kind, .definition = value};
	enum status st;

	assert_non_null(value);
	st = catalog_add(c, &o, reason);
	json_decref(value);
	return st;
}

TEST(lists_are_sorted_and_paginated)
{
	enum { TOOLS = 2 * CATALOG_PAGE_SIZE + 1 };
	char cursor[64] = "";
	char reason[SCHEMA_REASON_MAX];
	struct catalog *c;
	unsigned seen = 0;
	struct buf b;

	assert_int_equal(catalog_new(&c), ST_OK);
	for (unsigned i = 0; i < TOOLS; i++) {
		char text[128];

		/* Insert the tools out of order. */
		(void)snprintf(text, sizeof text,
		               "{\"name\":\"t%03u\",\"inputSchema\":{\"type\":\"object\"}}",
		               i * 7 % TOOLS);
		assert_int_equal(add_entry(c, CATALOG_TOOL, text, reason), ST_OK);
	}
	buf_init(&b, 1 << 20);
	for (;;) {
		json_t *page;
		json_t *tool;
		size_t i;

		buf_reset(&b);
		assert_int_equal(
		    catalog_list(c, CATALOG_TOOL, cursor[0] == '\0' ? NULL : cursor, &b), ST_OK);
		page = json_loads(buf_text(&b), 0, NULL);
		assert_non_null(page);
		json_array_foreach (json_object_get(page, "tools"), i, tool) {
			char name[8];

			(void)snprintf(name, sizeof name, "t%03u", seen++);
			assert_string_equal(json_string_value(json_object_get(tool, "name")), name);
		}
		(void)snprintf(cursor, sizeof cursor, "%s",
		               json_object_get(page, "nextCursor") == NULL
		                   ? ""
		                   : json_string_value(json_object_get(page, "nextCursor")));
		json_decref(page);
		if (cursor[0] == '\0')
			break;
	}
	assert_int_equal(seen, TOOLS);
	assert_int_equal(catalog_list(c, CATALOG_TOOL, "7", &b), ST_INVALID);
	buf_close(&b);
	catalog_free(c);
}

TEST(a_resource_is_found_by_its_template)
{
	char reason[SCHEMA_REASON_MAX];
	struct catalog *c;

	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(add_entry(c, CATALOG_TEMPLATE, "{\"uriTemplate\":\"a://{x}/b\"}", reason),
	                 ST_OK);
	assert_int_equal(
	    add_entry(c, CATALOG_TEMPLATE, "{\"uriTemplate\":\"c://{x}.{y}\"}", reason), ST_OK);
	assert_string_equal(catalog_match(c, "a://1/b")->name, "a://{x}/b");
	assert_string_equal(catalog_match(c, "c://q.w.e")->name, "c://{x}.{y}");
	assert_null(catalog_match(c, "a:///b"));
	assert_null(catalog_match(c, "a://1/2/b"));
	assert_null(catalog_match(c, "a://1/bb"));
	assert_null(catalog_match(c, "c://q"));
	catalog_free(c);
}

/* The nth string over a four-letter alphabet, shortest first. */
static void nth_string(unsigned n, const char *const alphabet[4], char ret[32])
{
	ret[0] = '\0';
	for (; n > 0; n = (n - 1) / 4)
		ret = stpcpy(ret, alphabet[(n - 1) % 4]);
}

TEST(template_matching_agrees_with_fnmatch)
{
	enum { STRINGS = 1365 }; /* number of strings of up to five letters */
	static const char *const templates[] = {"a", "b", "/", "{v}"};
	static const char *const globs[] = {"a", "b", "/", "?*"};
	static const char *const uris[] = {"a", "b", "/", "ab"};
	char reason[SCHEMA_REASON_MAX];
	char pattern[32];
	char text[64];
	struct catalog *c;

	for (unsigned i = 1; i < STRINGS; i++) {
		nth_string(i, templates, pattern);
		(void)snprintf(text, sizeof text, "{\"uriTemplate\":\"%s\"}", pattern);
		assert_int_equal(catalog_new(&c), ST_OK);
		assert_int_equal(add_entry(c, CATALOG_TEMPLATE, text, reason), ST_OK);
		nth_string(i, globs, pattern);
		for (unsigned j = 0; j < STRINGS; j++) {
			nth_string(j, uris, text);
			if ((catalog_match(c, text) != NULL) !=
			    (fnmatch(pattern, text, FNM_PATHNAME) == 0))
				fail_msg("pattern %s, URI %s", pattern, text);
		}
		catalog_free(c);
	}
}

TEST(invalid_entry_is_rejected_with_a_reason)
{
	char reason[SCHEMA_REASON_MAX];
	struct catalog *c;

	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(add_entry(c, CATALOG_TOOL, "{\"name\":\"\"}", reason), ST_INVALID);
	assert_string_equal(reason, "missing or invalid string field: name");
	assert_int_equal(add_entry(c, CATALOG_TOOL, "{\"name\":\"a\"}", reason), ST_INVALID);
	assert_string_equal(reason, "inputSchema must have the type object");
	assert_int_equal(add_entry(c, CATALOG_PROMPT, "{\"name\":\"a\"}", reason), ST_OK);
	assert_int_equal(add_entry(c, CATALOG_PROMPT, "{\"name\":\"a\"}", reason), ST_EXISTS);
	assert_string_equal(reason, "duplicate name: a");
	catalog_free(c);
}

TEST(fields_that_clients_would_reject_are_rejected)
{
	static const char *const cases[][2] = {
	    {"\"annotations\":5", "annotations must be an object"},
	    {"\"title\":[65]", "title must be a string"},
	    {"\"annotations\":{\"readOnlyHint\":\"true\"}",
	     "annotations.readOnlyHint must be true or false"},
	    {"\"annotations\":{\"audience\":[\"users\"]}",
	     "annotations.audience must list user, assistant or both"},
	    {"\"arguments\":\"topic\"", "arguments must be a list"},
	    {"\"arguments\":[{}]", "each argument must have a name of type string"},
	};
	char reason[SCHEMA_REASON_MAX];
	struct catalog *c;
	char text[128];

	assert_int_equal(catalog_new(&c), ST_OK);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)snprintf(text, sizeof text, "{\"name\":\"a\",%s}", cases[i][0]);
		assert_int_equal(add_entry(c, CATALOG_PROMPT, text, reason), ST_INVALID);
		assert_string_equal(reason, cases[i][1]);
	}
	assert_int_equal(catalog_count(c, CATALOG_PROMPT), 0);
	catalog_free(c);
}

TEST(removed_entry_stays_valid_while_referenced)
{
	const struct provider *no_provider = NULL;
	char reason[SCHEMA_REASON_MAX];
	const struct catalog_entry *held;
	struct catalog *c;
	json_t *names;

	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(add_entry(c, CATALOG_PROMPT, "{\"name\":\"a\"}", reason), ST_OK);
	assert_int_equal(add_entry(c, CATALOG_PROMPT, "{\"name\":\"b\"}", reason), ST_OK);
	assert_int_equal(add_entry(c, CATALOG_RESOURCE, "{\"uri\":\"b\"}", reason), ST_OK);
	held = catalog_entry_ref(catalog_find(c, CATALOG_PROMPT, "b"));
	catalog_remove(c, CATALOG_PROMPT, no_provider);
	assert_null(catalog_find(c, CATALOG_PROMPT, "b"));
	names = catalog_names(c, true);
	assert_int_equal(json_object_size(json_object_get(names, "prompts")), 0);
	assert_true(json_is_true(json_object_get(json_object_get(names, "resources"), "b")));
	json_decref(names);
	catalog_free(c);
	assert_string_equal(held->name, "b");
	catalog_entry_unref(held);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(lists_are_sorted_and_paginated),
	    cmocka_unit_test(a_resource_is_found_by_its_template),
	    cmocka_unit_test(template_matching_agrees_with_fnmatch),
	    cmocka_unit_test(invalid_entry_is_rejected_with_a_reason),
	    cmocka_unit_test(fields_that_clients_would_reject_are_rejected),
	    cmocka_unit_test(removed_entry_stays_valid_while_referenced),
	};

	return RUN_TESTS(tests);
}
