/* Parsing of access rules, and decisions under them. */
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "gateway/core/digest.h"

#include "testing.h"

#include "auth/identity/caller.h"
#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/core/state.h"

/* Parse JSON that is written with apostrophes for quotation marks. */
static json_t *load(const char *format, const char *text)
{
	char json[1024];

	(void)snprintf(json, sizeof json, format[0] == '\0' ? "%s" : "{'rules': [%s]}", text);
	for (char *at = strchr(json, '\''); at != NULL; at = strchr(at, '\''))
		*at = '"';
	return json_loads(json, 0, NULL);
}

static struct access_rules *parse(const char *text, char error[ACCESS_ERROR_MAX])
{
	json_t *file = load("rules", text);
	struct access_rules *rules = NULL;

	assert_non_null(file);
	(void)!access_rules_parse(file, &rules, error);
	json_decref(file);
	return rules;
}

/* who is an identity, or the principal of a caller without one. text is NULL for no rules. */
static bool allows(const char *text, const char *who, struct access_target target)
{
	char error[ACCESS_ERROR_MAX];
	struct access_rules *rules = text == NULL ? NULL : parse(text, error);
	json_t *identity = who[0] == '{' ? load("", who) : NULL;
	const struct caller caller = caller_of(who, identity);
	const bool allowed = access_rules_allow(rules, &caller, &target);

	assert_true(text == NULL || rules != NULL);
	access_rules_free(rules);
	json_decref(identity);
	return allowed;
}

static const char alice[] = "{'user': 'alice', 'groups': ['dev'], 'scopes': ['read']}";

TEST(invalid_rules_are_explained)
{
	static const char *const cases[][2] = {
	    {"7", "rule 1: must be an object"},
	    {"{'users': ['a'], 'upstreams': ['*'], 'tool': ['x']}", "did you mean \"tools\""},
	    {"{'users': ['a'], 'upstreams': ['*'], 'deny': ['x']}", "unknown key \"deny\""},
	    {"{'upstreams': ['*']}", "applies to nobody"},
	    {"{'token': false, 'upstreams': ['*']}", "applies to nobody"},
	    {"{'users': ['a'], 'operator': true, 'tools': ['x']}", "\"upstreams\" is missing"},
	    {"{'users': 'a', 'upstreams': ['*']}", "must be an array"},
	    {"{'users': ['a'], 'upstreams': ['*'], 'tools': false}", "must be an array"},
	    {"{'users': ['a'], 'upstreams': ['*'], 'tools': null}", "must be an array"},
	    {"{'users': [''], 'upstreams': ['*']}", "item 1 of \"users\""},
	    {"{'groups': ['!a'], 'upstreams': ['*']}", "exact names"},
	    {"{'scopes': [], 'upstreams': ['*']}", "is empty"},
	    {"{'scopes': ['a'], 'token': true, 'upstreams': ['*']}", "rule of their own"},
	    {"{'users': ['a'], 'upstreams': ['![a']}", "not a complete pattern"},
	    {"{'users': ['a'], 'operator': 'false'}", "true or false"},
	    {"{'users': ['a']}", "\"upstreams\" is missing"},
	    {"{'groups': ['dev*'], 'upstreams': ['*']}", "exact names"},
	    {"{'name': 7, 'users': ['a'], 'upstreams': ['*']}", "\"name\" must be a string"},
	};
	char error[ACCESS_ERROR_MAX];

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		assert_null(parse(cases[i][0], error));
		assert_non_null(strstr(error, cases[i][1]));
	}
}

TEST(callers_are_matched)
{
	static const struct {
		const char *keys;
		const char *who;
		bool allowed;
	} cases[] = {
	    {"'users': ['a*']", alice, true},
	    {"'users': ['*']", "anonymous", false},
	    {"'users': ['*']", "token", false},
	    {"'users': []", alice, false},
	    {"'token': true", "token", true},
	    {"'token': true", "anonymous", false},
	    {"'token': true", "{'user': 'token'}", false},
	    {"'anonymous': true", "anonymous", true},
	    {"'users': ['bob'], 'groups': ['x', 'dev']", alice, true},
	    {"'users': ['!alice'], 'groups': ['dev']", alice, false},
	    {"'users': ['!bob'], 'groups': ['sre']", alice, false},
	    {"'users': ['!bob', 'a*'], 'groups': ['sre']", alice, true},
	    {"'scopes': ['read']", alice, true},
	    {"'scopes': ['read'], 'groups': ['sre']", alice, false},
	    {"'scopes': ['read', 'write'], 'groups': ['dev']", alice, false},
	};
	char rule[256];

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)snprintf(rule, sizeof rule, "{%s, 'upstreams': ['*']}", cases[i].keys);
		assert_int_equal(
		    allows(rule, cases[i].who,
		           (struct access_target){CATALOG_TOOL, "u", "t", "", NULL, 0, NULL}),
		    cases[i].allowed);
	}
}

TEST(targets_are_matched)
{
	static const char rule[] =
	    "{'users': ['*'], 'upstreams': ['u'], 'tools': ['!rm', '!u_mv'], "
	    "'resources': ['file:///pub/*', '!file:///pub/secret/*']}";
	static const char *const denied_uris[] = {
	    "file:///etc/x",          "file:///pub/../etc/x",
	    "file:///pub/%2e%2e/x",   "file:///pub/%252e%252e/x",
	    "file:///pub/..%5cx",     "file:///pub/%73ecret/x",
	    "file:///pub//secret/x",  "file:///pub/SECRET/x",
	    "file:///pub/./secret/x", "file:///pub/sec%09ret/x"};

	assert_true(allows(rule, alice,
	                   (struct access_target){CATALOG_TOOL, "u", "ls", "u_", NULL, 0, NULL}));
	assert_false(allows(rule, alice,
	                    (struct access_target){CATALOG_TOOL, "v", "ls", "v_", NULL, 0, NULL}));
	assert_false(allows(rule, alice,
	                    (struct access_target){CATALOG_TOOL, NULL, "ls", NULL, NULL, 0, NULL}));
	assert_false(allows(rule, alice,
	                    (struct access_target){CATALOG_TOOL, "u", "rm", "u_", NULL, 0, NULL}));
	assert_false(allows(rule, alice,
	                    (struct access_target){CATALOG_TOOL, "u", "mv", "u_", NULL, 0, NULL}));
	assert_false(allows(rule, alice,
	                    (struct access_target){CATALOG_TOOL, "u", NULL, "u_", NULL, 0, NULL}));
	assert_false(allows(rule, alice,
	                    (struct access_target){CATALOG_PROMPT, "u", "p", "u_", NULL, 0, NULL}));
	assert_false(allows(
	    rule, alice, (struct access_target){CATALOG_METHOD, "u", "x/y", "u_", NULL, 0, NULL}));
	assert_false(allows(
	    rule, alice,
	    (struct access_target){CATALOG_TEMPLATE, "u", "file:///pub/{x}", "", NULL, 0, NULL}));
	assert_true(allows(
	    rule, alice,
	    (struct access_target){CATALOG_RESOURCE, "u", "file:///pub/a%20b", "", NULL, 0, NULL}));
	for (size_t i = 0; i < sizeof denied_uris / sizeof denied_uris[0]; i++)
		assert_false(allows(rule, alice,
		                    (struct access_target){CATALOG_RESOURCE, "u", denied_uris[i],
		                                           "", NULL, 0, NULL}));
}

TEST(exclusion_limits_a_wildcard)
{
	static const char rule[] = "{'users': ['*'], 'upstreams': ['u'], 'prompts': ['*'], "
	                           "'tools': ['*', '!force_push'], 'resources': ['*']}";
	static const struct access_target denied[] = {
	    {CATALOG_TOOL, "u", "force_push", "u_", NULL, 0, NULL},
	    {CATALOG_TOOL, "u", NULL, "u_", NULL, 0, NULL}, /* an unlisted spelling */
	    {CATALOG_METHOD, "u", "git/force_push", "u_", NULL, 0, NULL},
	};

	assert_true(allows(rule, alice,
	                   (struct access_target){CATALOG_TOOL, "u", "push", "u_", NULL, 0, NULL}));
	for (size_t i = 0; i < sizeof denied / sizeof denied[0]; i++)
		assert_false(allows(rule, alice, denied[i]));
}

TEST(query_and_fragment_do_not_evade_patterns)
{
	static const char rule[] =
	    "{'users': ['*'], 'upstreams': ['u'], 'resources': ['f:///docs/*.md', 'f:///e?/*.txt', "
	    "'f:///srv/*', '!*/.env', 'find://items?q=*', 'doc://a#intro']}";
	static const char *const allowed[] = {"f:///docs/a.md",   "f:///docs/a%23b.md",
	                                      "f:///srv/a?x=1#y", "f:///srv/dir/",
	                                      "find://items?q=a", "doc://a#intro"};
	static const char *const denied[] = {
	    "f:///docs/key#.md", "f:///docs/key?.md", "f:///en/key?.txt", "f:///srv/.env#",
	    "f:///srv/%2Eenv?x", "f:///srv/.env ",    "f:///srv/.env/"};

	for (size_t i = 0; i < sizeof allowed / sizeof allowed[0]; i++)
		assert_true(allows(
		    rule, alice,
		    (struct access_target){CATALOG_RESOURCE, "u", allowed[i], "", NULL, 0, NULL}));
	for (size_t i = 0; i < sizeof denied / sizeof denied[0]; i++)
		assert_false(allows(
		    rule, alice,
		    (struct access_target){CATALOG_RESOURCE, "u", denied[i], "", NULL, 0, NULL}));
}

TEST(reserved_command_tools_need_the_operator_role)
{
	const struct access_target status = {CATALOG_TOOL, NULL, "erlmcp_status", NULL, NULL, 0,
	                                     NULL};
	const struct access_target own = {CATALOG_TOOL, NULL, "deploy", NULL, NULL, 0, NULL};
	const struct access_target namesake = {CATALOG_TOOL, "u", "erlmcp_status", "", NULL, 0,
	                                       NULL};

	assert_true(allows(NULL, "anonymous", status));
	assert_true(allows(NULL, "token", status));
	assert_false(allows(NULL, alice, status));
	assert_true(allows(NULL, alice, own));
	assert_false(allows("", "token", status));
	assert_false(allows("{'users': ['*'], 'upstreams': ['*']}", alice, status));
	assert_true(allows("{'users': ['*'], 'upstreams': ['@node']}", alice, own));
	assert_true(allows("{'groups': ['dev'], 'operator': true}", alice, status));
	assert_false(allows("{'groups': ['dev'], 'operator': true}", alice, own));
	assert_false(allows("{'groups': ['dev'], 'operator': true}", alice, namesake));
	assert_false(allows("{'users': ['*'], 'upstreams': ['@node'], 'tools': ['erlmcp_status']}",
	                    alice, namesake));
}

TEST(digest_depends_on_content_only)
{
	char error[ACCESS_ERROR_MAX];
	struct access_rules *a = parse("{'users': ['a'], 'upstreams': ['*']}", error);
	struct access_rules *b = parse("{'upstreams':['*'],\n'users':['\\u0061']}", error);
	struct access_rules *c = parse("{'users': ['b'], 'upstreams': ['*']}", error);

	assert_memory_equal(access_rules_digest(a), access_rules_digest(b), ACCESS_DIGEST_BYTES);
	assert_memory_not_equal(access_rules_digest(a), access_rules_digest(c),
	                        ACCESS_DIGEST_BYTES);
	access_rules_free(a);
	access_rules_free(b);
	access_rules_free(c);
}

TEST(file_defines_groups)
{
	json_t *bad = load("", "{'groups': {'dev': 'a*'}, 'rules': []}");
	json_t *file = load("", "{'groups': {'dev': ['a*'], 'sre': ['a*', '!amy'], 'none': []},"
	                        " 'rules': [{'groups': ['sre'], 'operator': true}]}");
	json_t *identity = load("", alice);
	json_t *expected = load("", "['dev', 'sre']");
	struct caller caller = caller_of("user", identity);
	char error[ACCESS_ERROR_MAX];
	struct access_rules *rules;
	json_t *groups;

	assert_int_equal(access_rules_parse(bad, &rules, error), ST_INVALID);
	assert_non_null(strstr(error, "group \"dev\""));
	assert_int_equal(access_rules_parse(file, &rules, error), ST_OK);
	groups = access_rules_list_groups(rules, &caller.identity);
	assert_true(json_equal(groups, expected) && access_rules_is_operator(rules, &caller));
	caller.identity.user = "amy";
	assert_false(access_rules_is_operator(rules, &caller));
	access_rules_free(rules);
	json_decref(json_pack("[ooooo]", bad, file, identity, expected, groups));
}

TEST(arguments_must_satisfy_one_rule)
{
	static const char rules[] = "{'users': ['*'], 'upstreams': ['u'], 'tools': ['*'],"
	                            " 'arguments': {'properties': {'n': {'maximum': 1}}}},"
	                            "{'groups': ['dev'], 'upstreams': ['u'], 'tools': ['push'],"
	                            " 'arguments': {'properties': {'n': {'const': 7}}}},"
	                            "{'users': ['*'], 'upstreams': ['u'], 'tools': ['log']}";
	static const struct {
		const char *tool;
		const char *arguments; /* empty if they are not available */
		bool allowed;
	} cases[] = {
	    {"push", "{'n': 1}", true},
	    {"push", "{'n': 7}", true},
	    {"push", "{'n': 2}", false},
	    {"pull", "{'n': 7}", false},
	    {"push", "{'n': '2'}", false},
	    {"push", "{'N': 2}", false},
	    {"log", "{'n': 2, 'N': 3}", true},
	    {"push", "", true},
	    {NULL, "", false},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		json_auto_t *arguments = load("", cases[i].arguments);
		const struct access_target target = {CATALOG_TOOL, "u", cases[i].tool, "",
		                                     arguments,    0,   NULL};

		assert_int_equal(allows(rules, alice, target), cases[i].allowed);
	}
}

/* Takes ownership of file. */
static void assert_invalid_file(json_t *file, const char *expected)
{
	char error[ACCESS_ERROR_MAX];
	struct access_rules *rules;

	assert_non_null(file);
	assert_int_equal(access_rules_parse(file, &rules, error), ST_INVALID);
	assert_non_null(strstr(error, expected));
	json_decref(file);
}

TEST(invalid_files_are_explained)
{
	static const char *const cases[][2] = {
	    {"{'rules': [], 'signin': ['user:a']}", "unknown top-level key"},
	    {"{'rules': [], 'signIn': 'user:a'}", "\"signIn\" must be"},
	    {"{'rules': [], 'signIn': ['user:a', 7]}", "\"signIn\" must be"},
	    {"{'rules': [], 'signIn': ['domain:*']}", "\"signIn\" must be"},
	    {"{'rules': [], 'signIn': ['user: ']}", "\"signIn\" must be"},
	    {"{'rules': [], 'signIn': ['domain:a b']}", "\"signIn\" must be"},
	};
	json_auto_t *rule = load("", "{'users': ['a'], 'upstreams': ['*']}");
	json_t *too_many = json_array();

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
		assert_invalid_file(load("", cases[i][0]), cases[i][1]);
	for (size_t i = 0; i <= ACCESS_RULES_MAX; i++)
		assert_int_equal(json_array_append(too_many, rule), 0);
	assert_invalid_file(json_pack("{s:o}", "rules", too_many), "more than");
}

/* Matching would end at a NUL, and so grant more than the file appears to. */
TEST(names_must_be_short_and_have_no_nul)
{
	char name[ACCESS_PATTERN_MAX + 1];

	memset(name, 'a', sizeof name);
	assert_invalid_file(json_pack("{s:[{s:[s%]}]}", "rules", "users", name, sizeof name),
	                    "item 1 of \"users\"");
	assert_invalid_file(json_pack("{s:[{s:[s#]}]}", "rules", "users", "*\0@a", 4),
	                    "item 1 of \"users\"");
	assert_invalid_file(json_pack("{s:[], s:[s#]}", "rules", "signIn", "domain:a\0.b", 11),
	                    "\"signIn\" must be");
}

TEST(unknown_caller_is_denied)
{
	char error[ACCESS_ERROR_MAX];
	struct access_rules *rules =
	    parse("{'users': ['*'], 'anonymous': true, 'token': true, 'upstreams': ['*'], "
	          "'operator': true}",
	          error);
	const struct caller unknown = {.principal = NULL};

	assert_non_null(rules);
	assert_false(access_rules_allow(
	    rules, &unknown, &(struct access_target){CATALOG_TOOL, "u", "t", "", NULL, 0, NULL}));
	assert_false(access_rules_is_operator(rules, &unknown));
	assert_false(access_rules_is_operator(NULL, &unknown));
	access_rules_free(rules);
}

TEST(other_methods_need_every_kind)
{
	static const struct {
		const char *keys;
		bool allowed;
	} cases[] = {
	    {"'tools': ['*'], 'prompts': ['*'], 'resources': ['*']", true},
	    {"'tools': ['*'], 'prompts': ['*'], 'resources': ['a:*']", false},
	    {"'tools': ['*'], 'prompts': ['*']", false},
	    {"'tools': ['*'], 'resources': ['*']", false},
	};
	const struct access_target method = {CATALOG_METHOD, "u", "x/y", "", NULL, 0, NULL};
	char rule[256];

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)snprintf(rule, sizeof rule, "{'users': ['*'], 'upstreams': ['u'], %s}",
		               cases[i].keys);
		assert_int_equal(allows(rule, alice, method), cases[i].allowed);
	}
}

TEST(denials_are_explained)
{
	static const struct {
		struct access_target target;
		const char *expected;
	} cases[] = {
	    {{CATALOG_TOOL, "v", "t", "", NULL, 0, NULL}, "rule 1 requires a scope"},
	    {{CATALOG_TOOL, NULL, "t", NULL, NULL, 0, NULL}, "rule 2 does not cover \"@node\""},
	    {{CATALOG_PROMPT, "u", "p", "", NULL, 0, NULL}, "rule 2 grants no prompts"},
	    {{CATALOG_TOOL, "u", "rm", "u_", NULL, 0, NULL}, "without the upstream's prefix"},
	    {{CATALOG_TOOL, NULL, "erlmcp_status", NULL, NULL, 0, NULL}, "needs the operator role"},
	};
	char error[ACCESS_ERROR_MAX];
	struct access_rules *rules =
	    parse("{'scopes': ['write'], 'upstreams': ['*']},"
	          "{'users': ['*'], 'upstreams': ['u'], 'tools': ['u_rm']}",
	          error);
	json_auto_t *identity = load("", alice);
	const struct caller caller = caller_of("user", identity);

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		AUTO_BUF text = buf_with_limit(SIZE_MAX);

		assert_false(access_rules_explain(rules, &caller, &cases[i].target, &text));
		assert_non_null(strstr(buf_text(&text), cases[i].expected));
	}
	access_rules_free(rules);
}

static bool token_is_allowed(const struct gateway *gateway)
{
	const struct access_target target = {CATALOG_TOOL, "u", "t", NULL, NULL, 0, NULL};
	const struct caller caller = caller_of("token", NULL);
	const bool allowed = access_allows(gateway, &caller, &target);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	assert_int_equal(access_explain(gateway, &caller, &target, &text), allowed);
	return allowed;
}

/* A committed revision may come from a newer release, and may revoke what the old rules grant. */
TEST(committed_rules_that_cannot_be_loaded_deny_everything)
{
	struct gateway gateway = {.config.rules_file = "rules.json"};
	json_auto_t *valid = load("rules", "{'token': true, 'upstreams': ['*']}");
	json_auto_t *invalid = load("rules", "{'token': true, 'upstreams': ['*'], 'new': 1}");

	gateway_digests_open(&gateway);
	assert_int_equal(access_open(&gateway), ST_OK);
	assert_false(access_apply(&gateway, invalid, "file", false));
	assert_false(access_apply(&gateway, json_null(), "file", false));
	assert_false(token_is_allowed(&gateway));
	assert_true(access_apply(&gateway, valid, "file", false));
	assert_false(access_apply(&gateway, invalid, "file", false));
	assert_true(token_is_allowed(&gateway));
	assert_false(access_apply(&gateway, invalid, "revision 2", true));
	assert_false(token_is_allowed(&gateway));
	assert_null(access_document(&gateway));
	access_free(gateway.access);
	gateway_digests_close(&gateway);
}

/* The test gives different arguments the same digest, to see whether they are checked. */
TEST(verdicts_are_remembered_for_one_question)
{
	struct gateway gateway = {.config.rules_file = "rules.json"};
	json_auto_t *rules =
	    load("rules", "{'groups': ['dev'], 'upstreams': ['u'], 'tools': ['t'], "
	                  "'arguments': {'required': ['a']}}");
	json_auto_t *none = load("rules", "");
	json_auto_t *arguments = load("", "{'a': 1}");
	json_auto_t *member = load("", alice);
	json_auto_t *former_member =
	    load("", "{'user': 'alice', 'groups': [], 'scopes': ['read']}");
	const struct caller caller = caller_of("user:alice", member);
	const struct caller later = caller_of("user:alice", former_member);
	const struct access_target asked = {CATALOG_TOOL, "u", "t", NULL, arguments, 7, NULL};
	const struct access_target others[] = {
	    {CATALOG_TOOL, "u", "t", NULL, arguments, 0, NULL},
	    {CATALOG_TOOL, "u", "t", NULL, arguments, 8, NULL},
	    {CATALOG_TOOL, "u", "x", NULL, arguments, 7, NULL},
	    {CATALOG_TOOL, "x", "t", NULL, arguments, 7, NULL},
	    {CATALOG_PROMPT, "u", "t", NULL, arguments, 7, NULL}};

	gateway_digests_open(&gateway);
	assert_int_equal(access_open(&gateway), ST_OK);
	assert_true(access_apply(&gateway, rules, "file", false));
	assert_true(access_allows(&gateway, &caller, &asked));
	assert_false(access_allows(&gateway, &later, &asked));
	(void)json_object_clear(arguments);
	assert_true(access_allows(&gateway, &caller, &asked));
	for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
		assert_false(access_allows(&gateway, &caller, &others[i]));
	assert_true(access_apply(&gateway, none, "file", false));
	assert_false(access_allows(&gateway, &caller, &asked));
	access_free(gateway.access);
	gateway_digests_close(&gateway);
}
