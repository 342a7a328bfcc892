/* Tests for the catalog: definitions, and the lists and lookups of a view. */
#include "mcp/catalog_view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/definition.h"
#include "mcp/schema_portable.h"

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

/* Return a catalog with the space-separated names. */
static struct catalog *catalog_of(enum catalog_kind kind, const char *names)
{
	char reason[SCHEMA_REASON_MAX];
	struct catalog *c = catalog_new();
	char text[128];

	for (size_t len; (len = strcspn(names, " ")) > 0; names += len + (names[len] == ' ')) {
		(void)snprintf(text, sizeof text, "{\"title\":\"\\\"\",\"%s\":\"%.*s\"}",
		               catalog_name_key(kind), (int)len, names);
		assert_int_equal(add_entry(c, kind, text, reason), ST_OK);
	}
	return c;
}

/* Return the space-separated names on a page, in a static buffer. cursor is advanced. */
static const char *list_page(struct catalog_view *view, enum catalog_kind kind, char cursor[64])
{
	static char names[256];
	const char *next;
	json_t *page;
	json_t *item;
	struct buf b;
	size_t len = 0;
	size_t i;

	buf_init(&b, SIZE_MAX);
	assert_int_equal(catalog_view_list(view, kind, cursor[0] == '\0' ? NULL : cursor, true, &b),
	                 ST_OK);
	page = json_loads(buf_text(&b), 0, NULL);
	names[0] = '\0';
	json_array_foreach (json_object_get(page, catalog_kind_name(kind)), i, item)
		len += (size_t)snprintf(
		    names + len, sizeof names - len, "%s%s", i == 0 ? "" : " ",
		    json_string_value(json_object_get(item, catalog_name_key(kind))));
	next = json_string_value(json_object_get(page, "nextCursor"));
	(void)snprintf(cursor, 64, "%s", next == NULL ? "" : next);
	json_decref(page);
	buf_close(&b);
	return names;
}

static const char *owner_of(struct catalog_view *view, enum catalog_kind kind, const char *name)
{
	const struct catalog_route route = catalog_view_find(view, kind, name);

	return route.source == NULL ? "none" : route.source->name;
}

TEST(lists_are_sorted_and_paginated_by_size)
{
	struct catalog *c = catalog_of(CATALOG_PROMPT, "");
	struct catalog_source source = {.name = "s", .prefix = "s_", .catalog = c};
	struct catalog_view view = {.sources = &source, .n = 1, .budget = CATALOG_MESSAGE_BUDGET};
	char *text = calloc(1, CATALOG_PAGE_BYTES);
	char reason[SCHEMA_REASON_MAX];
	char cursor[64] = "";
	struct buf b;

	for (const char *name = "cab"; *name != '\0'; name++) {
		(void)snprintf(text, CATALOG_PAGE_BYTES, "{\"name\":\"%c\",\"title\":\"%*s\"}",
		               *name, CATALOG_PAGE_BYTES / 3, "");
		assert_int_equal(add_entry(c, CATALOG_PROMPT, text, reason), ST_OK);
	}
	assert_string_equal(list_page(&view, CATALOG_PROMPT, cursor), "s_a s_b");
	assert_string_equal(cursor, "after:s_b");
	assert_string_equal(list_page(&view, CATALOG_PROMPT, cursor), "s_c");
	assert_string_equal(cursor, "");
	buf_init(&b, SIZE_MAX);
	assert_int_equal(catalog_view_list(&view, CATALOG_PROMPT, "7", true, &b), ST_INVALID);
	free(text);
	catalog_free(c);
}

static unsigned entries_checked;

static bool is_first_source(const void *arg, const struct catalog_source *source)
{
	return source == arg;
}

static bool count_entry(const void *arg, const struct catalog_source *source,
                        const struct catalog_entry *entry)
{
	(void)arg;
	(void)source;
	(void)entry;
	entries_checked++;
	return true;
}

TEST(sources_that_are_not_listed_cost_no_checks_but_keep_their_names)
{
	struct catalog *db = catalog_of(CATALOG_PROMPT, "own prod_write x");
	struct catalog *own = catalog_of(CATALOG_PROMPT, "db_own");
	struct catalog *prod = catalog_of(CATALOG_PROMPT, "write");
	struct catalog_source sources[] = {{.name = "db", .prefix = "db_", .catalog = db},
	                                   {.name = "prod", .prefix = "prod_", .catalog = prod}};
	struct catalog_view view = {.sources = sources,
	                            .n = 2,
	                            .is_source_listed = is_first_source,
	                            .is_listed = count_entry,
	                            .is_listed_arg = sources};
	char cursor[64] = "";

	assert_string_equal(list_page(&view, CATALOG_PROMPT, cursor), "db_own db_prod_write db_x");
	assert_int_equal(entries_checked, 3);
	sources[1].prefix = "db_prod_";
	assert_string_equal(list_page(&view, CATALOG_PROMPT, cursor), "db_own db_x");
	sources[1] = (struct catalog_source){.prefix = "", .catalog = own};
	assert_string_equal(list_page(&view, CATALOG_PROMPT, cursor), "db_prod_write db_x");
	catalog_free(db);
	catalog_free(own);
	catalog_free(prod);
}

TEST(names_belong_to_the_longest_prefix_then_the_first_source)
{
	struct catalog *db = catalog_of(CATALOG_PROMPT, "prod_write prod_own x");
	struct catalog *prod = catalog_of(CATALOG_PROMPT, "write");
	struct catalog *empty = catalog_of(CATALOG_PROMPT, "");
	json_t *removed = json_pack("{s:{s:n}}", "prompts", "x");
	const struct list_set overridden = {
	    .kinds[CATALOG_PROMPT] = {.state = LIST_PRESENT,
	                              .items = json_object_get(removed, "prompts")}};
	struct catalog_source sources[] = {{.name = "db", .prefix = "db_", .catalog = db},
	                                   {.name = "copy", .prefix = "db_", .catalog = db},
	                                   {.name = "prod", .prefix = "db_prod_", .catalog = prod}};
	struct catalog_view view = {.sources = sources, .n = 3, .budget = CATALOG_MESSAGE_BUDGET};
	char cursor[64] = "";

	assert_string_equal(list_page(&view, CATALOG_PROMPT, cursor),
	                    "db_prod_own db_prod_write db_x");
	assert_string_equal(owner_of(&view, CATALOG_PROMPT, "db_prod_write"), "prod");
	assert_string_equal(owner_of(&view, CATALOG_PROMPT, "db_prod_own"), "db");
	sources[0].overridden = &overridden;
	sources[0].overrides = empty;
	assert_string_equal(owner_of(&view, CATALOG_PROMPT, "db_x"), "copy");
	/* An upstream that is down keeps its names, and one that is starting is waited for. */
	sources[2].catalog = empty;
	sources[2].unknown_kinds = 1U << CATALOG_PROMPT;
	assert_null(catalog_view_find(&view, CATALOG_PROMPT, "db_prod_write").entry);
	assert_false(catalog_view_find(&view, CATALOG_PROMPT, "db_prod_write").provisional);
	sources[2].starting = true;
	assert_true(catalog_view_find(&view, CATALOG_PROMPT, "db_prod_write").provisional);
	assert_false(catalog_view_find(&view, CATALOG_PROMPT, "db_x").provisional);
	json_decref(removed);
	catalog_free(db);
	catalog_free(prod);
	catalog_free(empty);
}

TEST(qualified_skill_waits_for_its_upstream_to_start)
{
	const char *uri = "erlmcp://s/skill://a/SKILL.md";
	struct catalog *empty = catalog_of(CATALOG_SKILL, "");
	struct catalog_source source = {.name = "s",
	                                .prefix = "s_",
	                                .uri_prefix = "erlmcp://s/",
	                                .catalog = empty,
	                                .unknown_kinds = 1U << CATALOG_SKILL};
	struct catalog_view view = {.sources = &source, .n = 1, .budget = CATALOG_MESSAGE_BUDGET};

	assert_false(catalog_view_find(&view, CATALOG_SKILL, uri).provisional);
	source.starting = true;
	assert_true(catalog_view_find(&view, CATALOG_SKILL, uri).provisional);
	assert_string_equal(owner_of(&view, CATALOG_SKILL, uri), "none");
	source.has_skills = true;
	assert_false(catalog_view_find(&view, CATALOG_SKILL, uri).provisional);
	assert_string_equal(owner_of(&view, CATALOG_SKILL, uri), "s");
	catalog_free(empty);
}

TEST(overlapping_templates_are_qualified)
{
	struct catalog *one = catalog_of(CATALOG_TEMPLATE, "a://{x} b://v/{x}");
	struct catalog *two = catalog_of(CATALOG_TEMPLATE, "a://{y} b://{+path} c://{z}");
	struct catalog_source sources[] = {
	    {.name = "one", .uri_prefix = "erlmcp://one/", .catalog = one, .serves_unlisted = true},
	    {.name = "two",
	     .uri_prefix = "erlmcp://two/",
	     .catalog = two,
	     .serves_unlisted = true}};
	struct catalog_view view = {.sources = sources, .n = 2, .budget = CATALOG_MESSAGE_BUDGET};
	char cursor[64] = "";

	assert_string_equal(
	    list_page(&view, CATALOG_TEMPLATE, cursor),
	    "a://{x} b://v/{x} c://{z} erlmcp://two/a://{y} erlmcp://two/b://{+path}");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "a://1"), "one");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "erlmcp://two/a://1"), "two");
	assert_string_equal(owner_of(&view, CATALOG_TEMPLATE, "erlmcp://two/a://{y}"), "two");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "c://1/2"), "two");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "a://1/2"), "none");
	assert_false(catalog_view_needs_qualifier(&view, &sources[1], "c://1"));
	assert_true(catalog_view_needs_qualifier(&view, &sources[1], "d://1"));
	sources[0].serves_unlisted = false;
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "d://1"), "two");
	catalog_free(one);
	catalog_free(two);
}

/* Return whether the second source owns the scheme a:, after checking that against the lookups. */
static bool owns_scheme_beside(enum catalog_kind kind, const char *other_names,
                               bool serves_unlisted)
{
	static const char *const uris[] = {"a://1", "a://2", "a://v/3", "a:4"};
	struct catalog *other = catalog_of(kind, other_names);
	struct catalog *own = catalog_of(CATALOG_RESOURCE, "a://1 erlmcp://other/1 plain");
	struct catalog_source sources[] = {{.name = "other",
	                                    .uri_prefix = "erlmcp://other/",
	                                    .catalog = other,
	                                    .serves_unlisted = true,
	                                    .has_skills = kind == CATALOG_SKILL},
	                                   {.name = "own",
	                                    .uri_prefix = "erlmcp://own/",
	                                    .catalog = own,
	                                    .serves_unlisted = serves_unlisted}};
	struct catalog_view view = {.sources = sources, .n = 2, .budget = CATALOG_MESSAGE_BUDGET};
	const bool owns = catalog_view_owns_scheme(&view, &sources[1], "a://1");

	for (size_t i = 0; owns && i < sizeof uris / sizeof uris[0]; i++)
		assert_false(catalog_view_needs_qualifier(&view, &sources[1], uris[i]));
	assert_false(catalog_view_owns_scheme(&view, &sources[1], "z://1"));
	assert_false(catalog_view_owns_scheme(&view, &sources[1], "erlmcp://other/1"));
	assert_false(catalog_view_owns_scheme(&view, &sources[1], "plain"));
	catalog_free(other);
	catalog_free(own);
	return owns;
}

TEST(a_scheme_is_owned_only_if_no_other_source_can_serve_it)
{
	assert_true(owns_scheme_beside(CATALOG_RESOURCE, "aa://1 b://1", true));
	assert_true(owns_scheme_beside(CATALOG_TEMPLATE, "b://{+x}", true));
	assert_false(owns_scheme_beside(CATALOG_RESOURCE, "b://1", false));
	assert_false(owns_scheme_beside(CATALOG_RESOURCE, "a://2", true));
	assert_false(owns_scheme_beside(CATALOG_TEMPLATE, "a://v/{x}", true));
	assert_false(owns_scheme_beside(CATALOG_TEMPLATE, "{+uri}", true));
	assert_false(owns_scheme_beside(CATALOG_TEMPLATE, "a{+rest}", true));
	assert_false(owns_scheme_beside(CATALOG_SKILL, "", true));
}

TEST(an_unlisted_uri_belongs_to_the_only_source_with_its_scheme)
{
	struct catalog *one = catalog_of(CATALOG_RESOURCE, "a://1 a://2 c://1 cc://1 e://1 g://1");
	struct catalog *two = catalog_of(CATALOG_RESOURCE, "b://1 c+d://1 f://1 g://2");
	struct catalog_source sources[] = {
	    {.name = "one", .catalog = one, .serves_unlisted = true},
	    {.name = "two", .catalog = two, .serves_unlisted = true}};
	struct catalog_view view = {.sources = sources, .n = 2, .budget = CATALOG_MESSAGE_BUDGET};

	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "a://9"), "one");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "c://0"), "one");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "c+d://9"), "two");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "f://9"), "two");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "d://9"), "none");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "g://9"), "none");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "z://9"), "none");
	catalog_free(one);
	catalog_free(two);
}

TEST(pages_need_a_view_of_one_server)
{
	char reason[SCHEMA_REASON_MAX];
	struct catalog *app = catalog_of(CATALOG_RESOURCE, "ui://page doc://text");
	struct catalog *empty = catalog_of(CATALOG_RESOURCE, "");
	struct catalog_source sources[] = {
	    {.prefix = "", .catalog = empty},
	    {.name = "app", .prefix = "app_", .uri_prefix = "erlmcp://app/", .catalog = app}};
	struct catalog_view view = {.sources = sources, .n = 2, .budget = CATALOG_MESSAGE_BUDGET};

	assert_int_equal(add_entry(app, CATALOG_TOOL,
	                           "{\"name\":\"tick\",\"inputSchema\":{\"type\":\"object\"}}",
	                           reason),
	                 ST_OK);
	assert_string_equal(owner_of(&view, CATALOG_TOOL, "tick"), "app");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "ui://page"), "app");

	view.hides_apps = true;
	assert_string_equal(owner_of(&view, CATALOG_TOOL, "tick"), "none");
	assert_string_equal(owner_of(&view, CATALOG_TOOL, "app_tick"), "app");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "ui://page"), "none");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "erlmcp://app/UI://page"), "none");
	assert_string_equal(owner_of(&view, CATALOG_RESOURCE, "doc://text"), "app");
	catalog_free(app);
	catalog_free(empty);
}

TEST(invalid_members_are_removed)
{
	json_t *definition =
	    json_pack("{s:s, s:n, s:s, s:n, s:[i, {s:s, s:i}], s:{s:i, s:s}}", "name", "a", "title",
	              "size", "1", "x", "arguments", 1, "name", "b", "required", 0, "annotations",
	              "priority", 2, "lastModified", "2025-02-29T00:00:00Z");
	json_t *expected = json_pack("{s:s, s:n, s:[{s:s}], s:{}}", "name", "a", "x", "arguments",
	                             "name", "b", "annotations");

	assert_string_equal(definition_repair(definition), "title must be a string");
	assert_true(json_equal(definition, expected));
	assert_int_equal(json_object_set_new(json_object_get(definition, "annotations"),
	                                     "lastModified",
	                                     json_string("2024-02-29T23:59:59.5+01:00")),
	                 0);
	assert_null(definition_check(definition));
	json_decref(definition);
	json_decref(expected);
}

TEST(common_schemas_are_portable)
{
	static const char *const schemas[] = {
	    "{\"$defs\":{\"a/b\":{\"items\":{\"$ref\":\"#/$defs/a~1b\"}}}}",
	    "{\"items\":{\"anyOf\":[{\"$ref\":\"#\"},{\"$ref\":\"#/items/anyOf/0\"}]}}",
	    "{\"properties\":{\"id\":{\"type\":[\"string\",\"null\"],\"default\":{\"type\":1}}}}",
	    ("{\"pattern\":\"^(?!\\\\.)(?:[A-Za-z0-9_'+\\\\-\\\\.]*?)@\\\\d{2,}|[\\\\w.-]+\\\\p{L}$"
	     "\"}"),
	};

	for (size_t i = 0; i < sizeof schemas / sizeof schemas[0]; i++) {
		json_t *schema = json_loads(schemas[i], 0, NULL);

		assert_true(schema_is_portable(schema));
		json_decref(schema);
	}
}

TEST(patterns_that_javascript_rejects_are_not_portable)
{
	static const char *const patterns[] = {"(?i)a",   "a\\-",   "a{", "a{2,1}", "[b-a]",
	                                       "[\\w-a]", "[a",     "a)", "(a",     "a**",
	                                       "^*",      "(?=a)+", "\\", "a]",     "\\x1"};

	for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
		json_t *schema = json_pack("{s:s}", "pattern", patterns[i]);

		if (schema_is_portable(schema))
			fail_msg("%s", patterns[i]);
		json_decref(schema);
	}
}

/* Single quotes stand for double quotes. */
static json_t *parse_schema(const char *text)
{
	char json[256] = "";

	for (size_t i = 0; text[i] != '\0' && i < sizeof json - 1; i++)
		json[i] = (char)(text[i] == '\'' ? '"' : text[i]);
	return json_loads(json, 0, NULL);
}

TEST(repairs_never_make_a_schema_stricter)
{
	static const char *const cases[][2] = {
	    {"{'type':'string','pattern':'(','not':{'const':1}}",
	     "{'type':'string','not':{'const':1}}"},
	    {"{'properties':{'a':1,'b':{'minimum':1}}}",
	     "{'properties':{'a':{},'b':{'minimum':1}}}"},
	    {"{'not':{'items':{'pattern':'('}}}", "{}"},
	    {"{'if':{'pattern':'('},'then':false}", "{}"},
	    {"{'oneOf':[{'pattern':'('},{'type':'int'}]}", "{'anyOf':[{},{}]}"},
	    {"{'contains':{'pattern':'('},'maxContains':1}", "{'contains':{}}"},
	    {"{'patternProperties':{'(':{}},'additionalProperties':false}", "{}"},
	    {"{'allOf':[{'$ref':'other'}],'unevaluatedProperties':false}", "{'allOf':[{}]}"},
	    {"{'$defs':{'a':{'pattern':'('}},'not':{'$ref':'#/$defs/a'}}", "{'$defs':{'a':{}}}"},
	    {"{'not':{'pattern':'('},'items':{'$ref':'#/not'}}", "{'items':{}}"},
	    {"{'items':{'$id':'a','items':{'$ref':'#'}}}", "{'items':{'items':{}}}"},
	    {"{'const':[{'$id':'a'}]}", "{}"},
	    {"{'type':['string'],'nullable':true}", "{}"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		json_auto_t *schema = parse_schema(cases[i][0]);
		json_auto_t *expected = parse_schema(cases[i][1]);

		if (!schema_make_portable(schema) || !json_equal(schema, expected))
			fail_msg("%s", cases[i][0]);
	}
}

TEST(invalid_entry_is_rejected_with_a_reason)
{
	char reason[SCHEMA_REASON_MAX];
	struct catalog *c = catalog_new();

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
	struct catalog *c = catalog_new();
	char text[128];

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
	struct catalog *c = catalog_new();
	json_t *names;

	assert_int_equal(add_entry(c, CATALOG_PROMPT, "{\"name\":\"a\"}", reason), ST_OK);
	assert_int_equal(add_entry(c, CATALOG_PROMPT, "{\"name\":\"b\"}", reason), ST_OK);
	assert_int_equal(add_entry(c, CATALOG_RESOURCE, "{\"uri\":\"b\"}", reason), ST_OK);
	held = catalog_entry_ref(catalog_find(c, CATALOG_PROMPT, "b"));
	catalog_remove(c, CATALOG_PROMPT, no_provider);
	assert_null(catalog_find(c, CATALOG_PROMPT, "b"));
	names = catalog_names(c);
	assert_int_equal(json_object_size(json_object_get(names, "prompts")), 0);
	assert_true(json_is_true(json_object_get(json_object_get(names, "resources"), "b")));
	json_decref(names);
	catalog_free(c);
	assert_string_equal(held->name, "b");
	catalog_entry_unref(held);
}
