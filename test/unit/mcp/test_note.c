/* Tests for the question whether a tool's outputSchema allows a note. */
#include "mcp/note.h"

#include "testing.h"

static json_t *tool_with_schema(const char *schema)
{
	json_t *tool = json_pack("{s:o}", "outputSchema", json_loads(schema, 0, NULL));

	assert_non_null(tool);
	return tool;
}

TEST(open_or_missing_schema_allows_a_note)
{
	json_auto_t *without_schema = json_object();
	json_auto_t *with_open_schema = tool_with_schema("{\"type\":\"object\"}");

	assert_true(note_is_allowed(without_schema));
	assert_true(note_is_allowed(with_open_schema));
}

TEST(closed_schema_allows_a_note_once_it_is_declared)
{
	json_auto_t *tool = tool_with_schema("{\"additionalProperties\":false}");
	json_auto_t *before = json_deep_copy(tool);

	assert_false(note_is_allowed(tool));
	assert_true(json_equal(tool, before));
	note_declare(tool);
	assert_true(note_is_allowed(tool));
}

TEST(schema_without_room_never_allows_a_note)
{
	json_auto_t *tool = tool_with_schema("{\"propertyNames\":{\"enum\":[\"run\"]}}");

	assert_false(note_is_allowed(tool));
	note_declare(tool);
	assert_false(note_is_allowed(tool));
}
