/* The comparison of rules with the tools that they grant, and the search for "..". */
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "testing.h"

#include "gateway/access/rules.h"
#include "gateway/access/tool_check.h"
#include "lib/base/array.h"
#include "lib/base/buf.h"
#include "mcp/catalog_view.h"
#include "mcp/path_traversal.h"

#define PATH   "'properties': {'path': {'enum': ['a', 'b']}}"
#define PATHS  "'properties': {'paths': {'items': {'const': 'a'}}}"
#define CLOSED ", 'additionalProperties': false"
#define BOB    "'users': ['bob']"
#define HEAD   "'properties': {'path': {'const': 1}, 'head': {'maximum': 9}}"

#define TYPED(name, type, rest) "'properties': {'" name "': {'type': " type ", " rest "}}" CLOSED

static const char tools[] =
    "{'read': {'properties': {'path': {}, 'tail': {}}},"
    " 'read_all': {'properties': {'paths': {'items': {}}}},"
    " 'move': {'$ref': '#/$defs/a', '$defs': {'a': {'properties': {'to': {'items': {'$ref': "
    "'#'}}}}}},"
    " 'push': {'properties': {'files': {'items': {'properties': {'path': {}}}}}},"
    " 'query': {'properties': {'filter': {'type': 'object'}}},"
    " 'roots': {}}";

/* Parse JSON that is written with apostrophes for quotation marks. */
__attribute__((format(printf, 1, 2))) static json_t *load(const char *format, ...)
{
	char text[1024];
	json_t *value;
	va_list args;

	va_start(args, format);
	(void)vsnprintf(text, sizeof text, format, args);
	va_end(args);
	for (char *at = strchr(text, '\''); at != NULL; at = strchr(at, '\''))
		*at = '"';
	value = json_loads(text, 0, NULL);
	assert_non_null(value);
	return value;
}

struct rule_text {
	const char *callers;
	const char *tools;
	const char *arguments;
};

static struct access_rules *parse_rule(const struct rule_text *rule)
{
	json_auto_t *file =
	    load("{'rules': [{%s, 'upstreams': ['*'], 'tools': [%s], 'arguments': {%s}}]}",
	         rule->callers, rule->tools, rule->arguments);
	struct access_rules *rules = NULL;
	char error[ACCESS_ERROR_MAX];

	assert_int_equal(access_rules_parse(file, &rules, error), ST_OK);
	return rules;
}

static struct catalog *new_catalog(void)
{
	json_auto_t *schemas = load("%s", tools);
	char reason[SCHEMA_REASON_MAX];
	struct catalog *catalog = catalog_new();
	const char *name;
	json_t *schema;

	json_object_foreach (schemas, name, schema) {
		json_auto_t *tool = json_pack("{s:s, s:O}", "name", name, "inputSchema", schema);
		const struct catalog_entry_spec spec = {
		    .kind = CATALOG_TOOL, .definition = tool, .provider_validates = true};

		(void)json_object_set_new(schema, "type", json_string("object"));
		assert_int_equal(catalog_add(catalog, &spec, reason), ST_OK);
	}
	return catalog;
}

static bool is_rejected(const struct rule_text *before, const struct rule_text *after,
                        json_t *warnings)
{
	struct catalog *catalog = new_catalog();
	struct catalog_source source = {.name = "files", .prefix = "files_", .catalog = catalog};
	const struct catalog_view view = {.sources = &source, .n = 1};
	struct access_rules *in_force = before == NULL ? NULL : parse_rule(before);
	struct access_rules *rules = parse_rule(after);
	const struct tool_check check = {&view, rules, in_force, NULL};
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const bool rejected = tool_check_find_ineffective(&check, &text);

	tool_check_warn(&check, warnings);
	access_rules_free(rules);
	access_rules_free(in_force);
	catalog_free(catalog);
	return rejected;
}

/* expected is a part of the first warning, or NULL if there must be none. */
static void check_warning(size_t row, const json_t *warnings, const char *expected)
{
	const char *first = json_string_value(json_array_get(warnings, 0));

	if (first == NULL && expected == NULL)
		return;
	if (first == NULL || expected == NULL || strstr(first, expected) == NULL)
		fail_msg("row %zu: %s", row, first == NULL ? "no warning" : first);
}

TEST(new_rules_are_compared)
{
	static const struct {
		const char *tools;
		const char *arguments;
		bool rejected;
		const char *warning;
	} rows[] = {
	    {"'read_*'", PATH, true, "no argument \"path\", and the rule allows any \"paths\""},
	    {"'read_all'", "'allOf': [{" PATH "}]", true, "not confined"},
	    {"'read_all'", "'$ref': '#/$defs/a', '$defs': {'a': {" PATH "}}", true, "not confined"},
	    {"'read_all'", "'anyOf': [{" PATH "}, {" PATHS "}]", true, "not confined"},
	    {"'read_all'", "'properties': {'path': {'const': 1}, 'paths': {'minItems': 1}}" CLOSED,
	     true, "not confined"},
	    {"'read'", "'properties': {'tial': false}", false, "with any \"path\""},
	    {"'read'", "'properties': {'path': {'const': 1}, 'head': false}", false, "with any"},
	    {"'read'", HEAD, true, "not confined"},
	    {"'read'", HEAD ", 'required': ['head']", true, "not confined"},
	    {"'read_all'", TYPED("paths", "'array'", "'pattern': 'a'"), true, "\"type\""},
	    {"'read'", TYPED("path", "'string'", "'items': {'const': 1}"), true, "\"type\""},
	    {"'read'", TYPED("path", "'string'", "'minimum': 1"), true, "\"type\""},
	    {"'push'", TYPED("files", "'array'", PATH), true, "\"type\""},
	    {"'read'", TYPED("path", "['string', 'array']", "'pattern': 'a'"), true, "\"type\""},
	    {"'read'", TYPED("path", "['string', 'null']", "'pattern': 'a'"), false, NULL},
	    {"'push'", TYPED("files", "'array'", "'items': {" PATH "}"), false, NULL},
	    {"'read_all'", "'properties': {'paths': {'pattern': 'a', 'minItems': 1}}", true,
	     "\"type\""},
	    {"'move'", PATH, true, "any \"to\""},
	    {"'push'", PATH, true, "any \"files.path\""},
	    {"'push'", "'properties': {'files': {'items': {" PATHS "}}}", true, "\"files.paths\""},
	    {"'read_all'", PATH CLOSED, false, "declares no argument \"path\""},
	    {"'read_all'", "'anyOf': [{" PATH CLOSED "}, {" PATHS "}]", false, "declares no"},
	    {"'roots'", PATH, false, "declares no argument \"path\""},
	    {"'read*', '!files_read_all'", PATH, false, "with any \"tail\""},
	    {"'query'", "'properties': {'filter': {" PATH "}}", false, "with any \"filter\""},
	    {"'read'", PATH CLOSED, false, NULL},
	    {"'read'", "'additionalProperties': {'const': 1}", false, NULL},
	    {"'read_all'", PATHS, false, NULL},
	    {"'push'", "'properties': {'files': {'items': {" PATH "}}}", false, NULL},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct rule_text rule = {BOB, rows[i].tools, rows[i].arguments};
		json_auto_t *warnings = json_array();

		if (is_rejected(NULL, &rule, warnings) != rows[i].rejected)
			fail_msg("row %zu", i);
		check_warning(i, warnings, rows[i].warning);
	}
}

TEST(withdrawals_are_not_blocked)
{
	static const struct rule_text before = {
	    "'users': ['bob', 'c*', '!eve'], 'groups': ['a', 'b']", "'read_*', 'move'", PATH};
	static const struct {
		struct rule_text after;
		bool rejected;
	} rows[] = {
	    {{BOB, "'read_*', 'move'", PATH}, false},
	    {{BOB ", 'name': 'x', 'scopes': ['s']", "'read_all'", PATH}, false},
	    {{"'users': ['carol']", "'move'", PATH}, false},
	    {{"'users': ['!eve', '!dan'], 'groups': ['a']", "'move'", PATH}, false},
	    {{BOB, "'move'", "'properties': {'path': {'const': 'a'}}"}, false},
	    {{BOB, "'move'", "'properties': {'path': {'pattern': '^a$'}}"}, false},
	    {{BOB, "'move'", "'properties': {'other': {'const': 'a'}}"}, true},
	    {{BOB, "'move', 'push'", PATH}, true},
	    {{BOB ", 'anonymous': true", "'move'", PATH}, true},
	    {{"'users': ['bob', 'dan']", "'move'", PATH}, true},
	    {{"'users': ['!eve']", "'move'", PATH}, true},
	    {{"'groups': ['a']", "'move'", PATH}, true},
	    {{"'users': ['!eve'], 'groups': ['c']", "'move'", PATH}, true},
	};
	json_auto_t *unused = json_array();

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		json_auto_t *warnings = json_array();

		if (is_rejected(&before, &rows[i].after, warnings) != rows[i].rejected)
			fail_msg("row %zu", i);
		check_warning(i, warnings, "not confined");
	}
	assert_false(is_rejected(&before, &before, unused));
	/* This narrows the rule, but also introduces the flaw. */
	assert_true(is_rejected(&(struct rule_text){BOB, "'move'", ""},
	                        &(struct rule_text){BOB, "'move'", PATH}, unused));
}

static void check_traversal(size_t row, json_t *document, const char *expected)
{
	json_auto_t *warnings = json_array();
	size_t work_left = 10 << 20;

	path_traversal_warn(document, warnings, &work_left);
	json_decref(document);
	assert_true(work_left > 0);
	check_warning(row, warnings, expected);
}

TEST(traversals_come_with_a_value)
{
	static const char *const rows[][2] = {
	    {"^/srv/docs/.*$", "\"/srv/docs/a/../../a\""},
	    {"^\\w[\\w./-]*$", "\"aa/../../a\""},
	    {"^sandbox-", "\"sandbox-/../../a\""},
	    {"^[\\w.-]+$", "\"..\""},
	    {"^/srv(/[[:alnum:].]+)*$", "\"/srv/a/../../a\""},
	    {"^/srv/[^/]+/notes\\.md$", "\"/srv/../notes.md\""},
	    {"(?i)^(?:main|(?<n>v\\d{2})/.+\\.md)$", "\"v00/a/../../a.md\""},
	    {"^/caf\xc3\xa9/\\p{L}.*$", "/../"},
	    {"^sandbox-[^/]+$", "\"sandbox-a\\\\..\\\\\""},
	    {"^(?!.*\\.\\.)docs/.+$", "\"docs/a/%2e%2e/\""},
	    {"^\\w+(/[^./%\\\\][^/%\\\\]*)+/x$", "../x"},
	    {"", "/../"},
	    {"^(?!.*\\.\\.)[\\w./]+$", NULL},
	    {"^\\w[\\w.-]*(/\\w[\\w.-]*)*$", NULL},
	    {"^(docs|site|)$", NULL},
	    {"^[](]\\Q(?<a[\\E{600}$", NULL},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++)
		check_traversal(
		    i, json_pack("{s:{s:{s:s}}}", "properties", "a", "pattern", rows[i][0]),
		    rows[i][1]);
	check_traversal(0,
	                load("{'properties': {'a': {'items': {'$ref': '#/$defs/p'}}},"
	                     " '$defs': {'p': {'pattern': '^x'}}}"),
	                "for \"a\" admits");
	check_traversal(1,
	                load("{'properties': {'a': {'allOf': [{'pattern': '^[a./]+$'},"
	                     " {'not': {'pattern': '[.][.]'}}]}}}"),
	                NULL);
}

TEST(candidates_are_charged)
{
	json_auto_t *document = load("{'pattern': '^a{500}$'}");
	json_auto_t *warnings = json_array();
	size_t work_left = 8 << 20;

	path_traversal_warn(document, warnings, &work_left);
	assert_int_equal(work_left, 0);
}

TEST(scans_take_short_steps)
{
	static struct catalog_source sources[1000];
	const struct catalog_view view = {.sources = sources, .n = ARRAY_LEN(sources)};
	struct access_rules *rules = parse_rule(&(struct rule_text){BOB, "'*'", PATH CLOSED});
	struct catalog *catalog = new_catalog();
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	struct tool_scan scan = {0};
	size_t pauses = 0;

	for (size_t i = 0; i < ARRAY_LEN(sources); i++)
		sources[i] = (struct catalog_source){.name = "a", .prefix = "", .catalog = catalog};
	for (; !tool_check_step(&(struct tool_check){&view, rules, NULL, NULL}, &scan, &text);
	     pauses++)
		assert_true(scan.work < 5 << 20);
	assert_true(pauses > 1);
	assert_false(scan.is_incomplete);
	access_rules_free(rules);
	catalog_free(catalog);
}

/* Return rules for 500 teams that all have every tool, and optionally one that is ineffective. */
static struct access_rules *parse_company_rules(bool with_flaw)
{
	json_auto_t *file = json_pack("{s:[]}", "rules");
	struct access_rules *rules = NULL;
	char error[ACCESS_ERROR_MAX];

	for (int i = 0; i < 500 + with_flaw; i++)
		(void)json_array_append_new(
		    json_object_get(file, "rules"),
		    load("{'groups': ['t%d'], 'upstreams': ['*'], 'tools': ['%s'],"
		         " 'arguments': {'properties': {'%s': {'const': 't%d'}}}}",
		         i, i < 500 ? "*" : "t999", i < 500 ? "repo" : "const", i));
	assert_int_equal(access_rules_parse(file, &rules, error), ST_OK);
	return rules;
}

TEST(advice_is_summarized_after_the_flaws)
{
	struct catalog_source source = {.name = "git", .prefix = ""};
	const struct catalog_view view = {.sources = &source, .n = 1};
	struct access_rules *valid = parse_company_rules(false);
	struct access_rules *flawed = parse_company_rules(true);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_auto_t *warnings = json_array();
	char reason[SCHEMA_REASON_MAX];
	struct catalog *catalog = NULL;

	catalog = catalog_new();
	source.catalog = catalog;
	for (int i = 0; i < 5000; i++) {
		json_auto_t *tool = load("{'name': 't%d', 'inputSchema': {'type': 'object',"
		                         " 'properties': {'repo': {}, 'title': {}, 'body': {}}}}",
		                         i);
		const struct catalog_entry_spec spec = {
		    .kind = CATALOG_TOOL, .definition = tool, .provider_validates = true};

		assert_int_equal(catalog_add(catalog, &spec, reason), ST_OK);
	}
	assert_false(tool_check_find_ineffective(
	    &(struct tool_check){.view = &view, .rules = valid}, &text));
	tool_check_warn(&(struct tool_check){.view = &view, .rules = flawed}, warnings);
	check_warning(0, warnings, "rule 501: tool \"t999\" of git is not confined");
	assert_int_equal(json_array_size(warnings), 12);
	assert_string_equal(json_string_value(json_array_get(warnings, 11)),
	                    "in 2499990 more cases, a rule leaves some arguments of a tool open");
	access_rules_free(valid);
	access_rules_free(flawed);
	catalog_free(catalog);
}
