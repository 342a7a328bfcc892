/* Tests for parsing and validating the YAML front matter of skills. */
#include "mcp/skill.h"

#include <stdio.h>
#include <string.h>

#include "testing.h"

static json_t *parse_front_matter(const char *text, char *reason)
{
	return skill_parse_frontmatter((struct bytes_view){(const uint8_t *)text, strlen(text)},
	                               reason);
}

TEST(front_matter_is_converted_to_json)
{
	static const char file[] = "---\r\n"
	                           "name: pdf-forms\r\n"
	                           "description: >\r\n  Fill in\r\n  forms.\r\n"
	                           "license: 'MIT'\r\n"
	                           "metadata: {version: \"1.0\"}\r\n"
	                           "since: 2026-07-28\r\n"
	                           "rank: -7\r\nshare: 0.5\r\nold: false\r\nnext:\r\n"
	                           "list: [a, b]\r\n"
	                           "---\r\n# Forms\r\n---\r\n";
	char reason[SKILL_REASON_MAX];
	json_t *front_matter = parse_front_matter(file, reason);
	json_t *wanted = json_pack(
	    "{s:s, s:s, s:s, s:{s:s}, s:s, s:i, s:f, s:b, s:n, s:[s, s]}", "name", "pdf-forms",
	    "description", "Fill in forms.\n", "license", "MIT", "metadata", "version", "1.0",
	    "since", "2026-07-28", "rank", -7, "share", 0.5, "old", 0, "next", "list", "a", "b");

	assert_non_null(wanted);
	if (front_matter == NULL)
		fail_msg("%s", reason);
	assert_true(json_equal(front_matter, wanted));
	json_decref(wanted);
	json_decref(front_matter);
}

TEST(invalid_front_matter_is_rejected)
{
	static const struct {
		const char *file;
		const char *reason;
	} cases[] = {
	    {"", "must begin with YAML"},
	    {"# Forms\n", "must begin with YAML"},
	    {"---\nname: a\ndescription: b\n", "must begin with YAML"},
	    {"---\n---\n", "name: value"},
	    {"---\n- a\n---\n", "name: value"},
	    {"---\nname: a\nname: b\n---\n", "duplicate or non-string key: name"},
	    {"---\nname: [a\n---\n", "line 3: "},
	    {"---\nname: Forms\ndescription: b\n---\n", "lowercase letters"},
	    {"---\nname: a--b\ndescription: b\n---\n", "lowercase letters"},
	    {"---\nname: -a\ndescription: b\n---\n", "lowercase letters"},
	    {"---\nname: a\n---\n", "description must"},
	    {"---\nname: a\ndescription: 7\n---\n", "description must"},
	    {"---\nname: a\ndescription: b\nmetadata: {v: 1.0}\n---\n", "quote any numbers"},
	    {"---\nname: a\ndescription: b\nsize: 0x10\n---\n", "quote it: 0x10"},
	    {"---\nname: a\ndescription: b\nsize: 99999999999999999999\n---\n", "out of range"},
	    /* A recursive alias, and aliases that expand exponentially. */
	    {"---\nname: a\ndescription: b\nall: &x [*x]\n---\n", "too many values"},
	    {"---\na: &a [1,1,1,1,1,1,1,1]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a]\n"
	     "c: &c [*b,*b,*b,*b,*b,*b,*b,*b]\nd: [*c,*c,*c,*c,*c,*c,*c,*c]\n---\n",
	     "too many values"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		char reason[SKILL_REASON_MAX];

		assert_null(parse_front_matter(cases[i].file, reason));
		if (strstr(reason, cases[i].reason) == NULL)
			fail_msg("%s says \"%s\", not \"%s\"", cases[i].file, reason,
			         cases[i].reason);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(front_matter_is_converted_to_json),
	    cmocka_unit_test(invalid_front_matter_is_rejected),
	};

	return RUN_TESTS(tests);
}
