/* Tests that JSON Schema errors give the path of the value and the violated rule.
 * schemas.sh checks that the results agree with ajv. */
#include "mcp/schema.h"

#include <string.h>

#include "lib/base/buf.h"

#include "testing.h"

static json_t *parse_json(const char *text)
{
	json_t *value = json_loads(text, JSON_DECODE_ANY, NULL);

	assert_non_null(value);
	return value;
}

static void assert_validation(const char *schema, const char *value, const char *wanted)
{
	json_t *text = parse_json(schema);
	json_t *checked = parse_json(value);
	char reason[SCHEMA_REASON_MAX];
	struct schema *s;

	assert_int_equal(schema_new(text, &s, reason), ST_OK);
	assert_int_equal(schema_validate(s, checked, reason), wanted[0] == '\0');
	assert_string_equal(reason, wanted);
	schema_free(s);
	json_decref(checked);
	json_decref(text);
}

TEST(error_gives_path_and_rule)
{
	static const char lines[] =
	    "{\"type\":\"object\",\"required\":[\"lines\"],\"properties\":{\"lines\":{\"type\":"
	    "\"array\","
	    "\"items\":{\"properties\":{\"width\":{\"type\":\"integer\",\"minimum\":1}}}}}}";

	assert_validation(lines, "{\"lines\":[{\"width\":1},{},{\"width\":3.0}]}", "");
	assert_validation(lines, "{\"lines\":[{},{},{\"width\":0}]}",
	                  "/lines/2/width: must be at least 1");
	assert_validation(lines, "{\"lines\":[{\"width\":1.5}]}",
	                  "/lines/0/width: must be an integer");
	assert_validation(lines, "{}", "lines is missing");
	assert_validation("{\"additionalProperties\":false,\"properties\":{\"a\":true}}",
	                  "{\"a\":1,\"b\":1}", "unknown property b");
	assert_validation("{\"enum\":[1,\"a\"]}", "2", "must be one of [1,\"a\"]");
	assert_validation("{\"maxLength\":2}", "\"\xc3\xa4\xc3\xb6\xc3\xbc\"",
	                  "must have at most 2 characters");
	assert_validation("{\"pattern\":\"^a+$\"}", "\"b\"", "must match ^a+$");
	assert_validation("{\"uniqueItems\":true}", "[1,2,1.0]", "items 0 and 2 are the same");
	assert_validation("{\"oneOf\":[{\"type\":\"number\"},{\"minimum\":3}]}", "4",
	                  "must match exactly one schema in oneOf, but matches several");
}

static const char over_budget[] = "schema validation exceeded its work limit";

TEST(a_schema_may_refer_to_itself)
{
	static const char tree[] = "{\"properties\":{\"left\":{\"$ref\":\"#\"},\"v\":{\"$ref\":"
	                           "\"#/$defs/a~1b\"}},\"$defs\":{\"a/b\":{\"type\":\"integer\"}}}";

	assert_validation(tree, "{\"left\":{\"left\":{\"v\":1}}}", "");
	assert_validation(tree, "{\"left\":{\"left\":{\"v\":\"x\"}}}",
	                  "/left/left/v: must be an integer");
	assert_validation("{\"$ref\":\"#\"}", "1", over_budget);
	assert_validation("{\"anyOf\":[{\"$ref\":\"#\"},{\"$ref\":\"#\"}]}", "1", over_budget);
}

TEST(slow_pattern_exceeds_the_work_limit)
{
	assert_validation("{\"pattern\":\"^(a+)+$\"}",
	                  "\"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaab\"", over_budget);
}

TEST(an_aborted_match_is_not_a_mismatch)
{
	assert_validation("{\"not\":{\"pattern\":\"^(a+)+$|b\"}}",
	                  "\"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaab\"", over_budget);
}

TEST(each_escape_of_a_code_point_matches_it)
{
	assert_validation("{\"pattern\":\"^\\\\u00e9\\\\u{1F600}$\"}", "\"\\u00e9\\ud83d\\ude00\"",
	                  "");
	assert_validation("{\"pattern\":\"^[\\\\x{4e00}-\\\\x{9fa5}]$\"}", "\"\\u4e2d\"", "");
	assert_validation("{\"pattern\":\"^\\\\x{41}$\"}", "\"A\"", "");
	assert_validation("{\"pattern\":\"^\\\\u{41}$\"}", "\"A\"", "");
}

/* Each step of this match would save 1,000 groups, or 300 MB in all. */
TEST(backtracking_memory_is_limited)
{
	AUTO_BUF schema = buf_with_limit(SIZE_MAX);
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	buf_printf(&schema, "{\"pattern\":\"^(?:0|1)*$|");
	for (int i = 0; i < 1000; i++)
		buf_printf(&schema, "(x)");
	buf_printf(&schema, "\"}");
	buf_printf(&value, "\"%010000d\"", 0);
	assert_validation(buf_text(&schema), buf_text(&value), over_budget);
	assert_validation(buf_text(&schema), "\"0101\"", "");
}

TEST(invalid_schema_is_rejected_with_a_reason)
{
	static const struct {
		const char *schema;
		const char *reason;
	} bad[] = {
	    {"1", "a schema must be an object, true or false"},
	    {"{\"properties\":{\"a\":3}}", "a schema must be an object, true or false"},
	    {"{\"$ref\":\"#/$defs/none\"}", "cannot resolve $ref \"#/$defs/none\" in this schema"},
	    {"{\"$ref\":\"other.json\"}", "cannot resolve $ref \"other.json\" in this schema"},
	    {"{\"items\":{\"pattern\":\"(\"}}", "pattern \"(\": missing closing parenthesis"},
	};

	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		json_t *text = parse_json(bad[i].schema);
		char reason[SCHEMA_REASON_MAX];
		struct schema *s;

		assert_int_equal(schema_new(text, &s, reason), ST_INVALID);
		assert_string_equal(reason, bad[i].reason);
		json_decref(text);
	}
}
