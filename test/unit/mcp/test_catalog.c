/* Tests for the catalog: ordering, pagination, and lookup by name and URI template. */
#include "mcp/catalog.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "testing.h"

static enum status add(struct catalog *c, enum offer_kind kind, const char *text, char *why)
{
	json_t *value = json_loads(text, 0, NULL);
	const struct offer_of o = {.kind = kind, .text = value};
	enum status st;

	assert_non_null(value);
	st = catalog_add(c, &o, why);
	json_decref(value);
	return st;
}

TEST(lists_are_in_order_and_come_in_pages)
{
	enum { TOOLS = 2 * OFFERS_PAGE + 1 };
	char cursor[64] = "";
	char why[SCHEMA_WHY_MAX];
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
		assert_int_equal(add(c, OFFER_TOOL, text, why), ST_OK);
	}
	buf_init(&b, 1 << 20);
	for (;;) {
		json_t *page;
		json_t *tool;
		size_t i;

		buf_reset(&b);
		assert_int_equal(catalog_list(c, OFFER_TOOL, cursor[0] == '\0' ? NULL : cursor, &b),
		                 ST_OK);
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
	assert_int_equal(catalog_list(c, OFFER_TOOL, "7", &b), ST_INVALID);
	buf_close(&b);
	catalog_free(c);
}

TEST(a_resource_is_found_by_its_template)
{
	char why[SCHEMA_WHY_MAX];
	struct catalog *c;

	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(add(c, OFFER_TEMPLATE, "{\"uriTemplate\":\"a://{x}/b\"}", why), ST_OK);
	assert_int_equal(add(c, OFFER_TEMPLATE, "{\"uriTemplate\":\"c://{x}.{y}\"}", why), ST_OK);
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
	char why[SCHEMA_WHY_MAX];
	char pattern[32];
	char text[64];
	struct catalog *c;

	for (unsigned i = 1; i < STRINGS; i++) {
		nth_string(i, templates, pattern);
		(void)snprintf(text, sizeof text, "{\"uriTemplate\":\"%s\"}", pattern);
		assert_int_equal(catalog_new(&c), ST_OK);
		assert_int_equal(add(c, OFFER_TEMPLATE, text, why), ST_OK);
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

TEST(what_is_wrong_with_an_offer_is_named)
{
	char why[SCHEMA_WHY_MAX];
	struct catalog *c;

	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(add(c, OFFER_TOOL, "{\"name\":\"\"}", why), ST_INVALID);
	assert_string_equal(why, "it needs a text as name");
	assert_int_equal(add(c, OFFER_TOOL, "{\"name\":\"a\"}", why), ST_INVALID);
	assert_string_equal(why, "inputSchema must have the type object");
	assert_int_equal(add(c, OFFER_PROMPT, "{\"name\":\"a\"}", why), ST_OK);
	assert_int_equal(add(c, OFFER_PROMPT, "{\"name\":\"a\"}", why), ST_EXISTS);
	assert_string_equal(why, "there is another one with the name a");
	catalog_free(c);
}

TEST(members_that_clients_would_refuse_are_refused)
{
	static const char *const wrong[][2] = {
	    {"\"annotations\":5", "annotations must be an object"},
	    {"\"title\":[65]", "title must be a text"},
	    {"\"annotations\":{\"readOnlyHint\":\"true\"}",
	     "annotations.readOnlyHint must be true or false"},
	    {"\"annotations\":{\"audience\":[\"users\"]}",
	     "annotations.audience must list user, assistant or both"},
	    {"\"arguments\":\"topic\"", "arguments must be a list"},
	    {"\"arguments\":[{}]", "each of the arguments needs a text as name"},
	};
	char why[SCHEMA_WHY_MAX];
	struct catalog *c;
	char text[128];

	assert_int_equal(catalog_new(&c), ST_OK);
	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
		(void)snprintf(text, sizeof text, "{\"name\":\"a\",%s}", wrong[i][0]);
		assert_int_equal(add(c, OFFER_PROMPT, text, why), ST_INVALID);
		assert_string_equal(why, wrong[i][1]);
	}
	assert_int_equal(catalog_count(c, OFFER_PROMPT), 0);
	catalog_free(c);
}

TEST(what_a_provider_takes_back_stays_with_who_holds_it)
{
	const struct provider *nobody = NULL;
	char why[SCHEMA_WHY_MAX];
	const struct offer *held;
	struct catalog *c;
	json_t *names;

	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(add(c, OFFER_PROMPT, "{\"name\":\"a\"}", why), ST_OK);
	assert_int_equal(add(c, OFFER_PROMPT, "{\"name\":\"b\"}", why), ST_OK);
	assert_int_equal(add(c, OFFER_RESOURCE, "{\"uri\":\"b\"}", why), ST_OK);
	held = offer_hold(catalog_find(c, OFFER_PROMPT, "b"));
	catalog_remove(c, OFFER_PROMPT, nobody);
	assert_null(catalog_find(c, OFFER_PROMPT, "b"));
	names = catalog_names(c, true);
	assert_int_equal(json_object_size(json_object_get(names, "prompts")), 0);
	assert_true(json_is_true(json_object_get(json_object_get(names, "resources"), "b")));
	json_decref(names);
	catalog_free(c);
	assert_string_equal(held->name, "b");
	offer_release(held);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(lists_are_in_order_and_come_in_pages),
	    cmocka_unit_test(a_resource_is_found_by_its_template),
	    cmocka_unit_test(template_matching_agrees_with_fnmatch),
	    cmocka_unit_test(what_is_wrong_with_an_offer_is_named),
	    cmocka_unit_test(members_that_clients_would_refuse_are_refused),
	    cmocka_unit_test(what_a_provider_takes_back_stays_with_who_holds_it),
	};

	return RUN_TESTS(tests);
}
