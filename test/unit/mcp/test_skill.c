/* Tests for validating the front matter of upstreams' skills. */
#include "mcp/skill.h"

#include <string.h>

#include "testing.h"

static const char *check_front_matter(const char *json)
{
	json_auto_t *entry = json_pack("{s:s, s:s, s:o}", "uri", "skill://a/SKILL.md", "resources",
	                               "dynamic", "frontmatter", json_loads(json, 0, NULL));

	assert_non_null(entry);
	return skill_check_entry(entry);
}

TEST(front_matter_may_have_other_keys)
{
	assert_null(
	    check_front_matter("{\"name\":\"pdf-forms\",\"description\":\"b\",\"rank\":-7}"));
}

TEST(invalid_front_matter_is_rejected)
{
	static const struct {
		const char *json;
		const char *reason;
	} cases[] = {
	    {"[]", "name: value"},
	    {"{\"name\":\"Forms\",\"description\":\"b\"}", "lowercase letters"},
	    {"{\"name\":\"a--b\",\"description\":\"b\"}", "lowercase letters"},
	    {"{\"name\":\"-a\",\"description\":\"b\"}", "lowercase letters"},
	    {"{\"name\":\"a\"}", "description must"},
	    {"{\"name\":\"a\",\"description\":7}", "description must"},
	    {"{\"name\":\"a\",\"description\":\"b\",\"metadata\":{\"v\":1.0}}",
	     "quote any numbers"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		const char *reason = check_front_matter(cases[i].json);

		if (reason == NULL || strstr(reason, cases[i].reason) == NULL)
			fail_msg("%s is not rejected with \"%s\"", cases[i].json, cases[i].reason);
	}
}
