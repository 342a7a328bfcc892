/* If a call has already run and its structuredContent cannot take the note, the result is
 * delivered as text with isError, and says that the call ran.
 *
 * The note of a cluster upstream never makes a call fail. It is only a text block if there is no
 * room.
 *
 * If the upstream answers a tool call with a JSON-RPC error, the note about lost state precedes
 * that error's message. */
#include "mcp/note.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/capabilities.h"
#include "mcp/payload.h"

/* --- Output schemas -------------------------------------------------------------------------- */

enum { SUBSCHEMAS_MAX = 128 };

/* The schemas that apply to structuredContent itself, not to its members. The first is the root. */
struct subschemas {
	json_t *items[SUBSCHEMAS_MAX];
	size_t n;
};

/* Returns false if schema is not a schema, or if there are too many. */
static bool add_subschema(struct subschemas *all, json_t *schema)
{
	if (!json_is_object(schema))
		return json_is_boolean(schema);
	for (size_t i = 0; i < all->n; i++) {
		if (all->items[i] == schema)
			return true;
	}
	if (all->n == SUBSCHEMAS_MAX)
		return false;
	all->items[all->n++] = schema;
	return true;
}

/* Return the target of a reference such as "#/$defs/Row", or NULL for one of any other form. */
static json_t *resolve_reference(json_t *root, const char *reference)
{
	json_t *target = root;

	if (*reference++ != '#' || strpbrk(reference, "~%") != NULL)
		return NULL;
	while (*reference == '/') {
		const size_t len = strcspn(++reference, "/");

		target = json_object_getn(target, reference, len);
		reference += len;
		if (json_object_get(target, "$id") != NULL)
			return NULL;
	}
	return *reference == '\0' ? target : NULL;
}

static bool add_branches(struct subschemas *all, const json_t *schema)
{
	static const char *const keywords[] = {"allOf", "anyOf", "oneOf", NULL};
	json_t *branch;
	size_t i;

	for (const char *const *keyword = keywords; *keyword != NULL; keyword++) {
		json_array_foreach (json_object_get(schema, *keyword), i, branch) {
			if (!add_subschema(all, branch))
				return false;
		}
	}
	return json_object_get(schema, "$ref") == NULL ||
	       add_subschema(all, resolve_reference(all->items[0], json_get_str(schema, "$ref")));
}

/* schema is NULL for a keyword that is absent. */
static bool accepts_any_string(const json_t *schema)
{
	const size_t harmless = json_is_str(json_object_get(schema, "type"), "string") ? 1 : 0;

	return schema == NULL || json_is_true(schema) ||
	       (json_is_object(schema) && json_object_size(schema) == harmless);
}

static bool has_any_keyword(const json_t *schema, const char *const *keywords)
{
	while (*keywords != NULL && json_object_get(schema, *keywords) == NULL)
		keywords++;
	return *keywords != NULL;
}

/* Return whether the mere presence of a note can change whether a value matches schema. */
static bool depends_on_note(const json_t *schema)
{
	const json_t *name;
	size_t i;

	json_array_foreach (json_object_get(schema, "required"), i, name) {
		if (json_is_str(name, NOTE_MEMBER))
			return true;
	}
	return json_object_get(json_object_get(schema, "dependentRequired"), NOTE_MEMBER) != NULL;
}

/* Return the room that one schema leaves, regardless of its branches. */
static enum note_room room_in_subschema(const json_t *schema, bool is_root)
{
	static const char *const obstacles[] = {
	    "maxProperties", "patternProperties", "const",       "enum",          "not", "if",
	    "dependencies",  "dependentSchemas",  "$dynamicRef", "$recursiveRef", NULL};
	/* $id changes what references mean. With minProperties, a note could satisfy a second
	 * branch of oneOf. */
	static const char *const branch_obstacles[] = {"$id", "minProperties", NULL};
	const json_t *type = json_object_get(schema, "type");
	const json_t *properties = json_object_get(schema, "properties");

	if (!is_root && json_is_str(type, "null")) /* no object matches, with or without a note */
		return NOTE_ROOM_OPEN;
	if (has_any_keyword(schema, obstacles) || depends_on_note(schema))
		return NOTE_ROOM_NONE;
	if (!is_root && has_any_keyword(schema, branch_obstacles))
		return NOTE_ROOM_NONE;
	if (type != NULL && !json_is_str(type, "object"))
		return NOTE_ROOM_NONE;
	if (properties != NULL && !json_is_object(properties))
		return NOTE_ROOM_NONE;
	if (!accepts_any_string(json_object_get(properties, NOTE_MEMBER)) ||
	    !accepts_any_string(json_object_get(schema, "propertyNames")))
		return NOTE_ROOM_NONE;
	return accepts_any_string(json_object_get(schema, "additionalProperties")) &&
	               accepts_any_string(json_object_get(schema, "unevaluatedProperties"))
	           ? NOTE_ROOM_OPEN
	           : NOTE_ROOM_DECLARED;
}

static enum note_room collect_subschemas(const json_t *tool, struct subschemas *ret)
{
	json_t *root = json_object_get(tool, "outputSchema");
	enum note_room worst = NOTE_ROOM_OPEN;

	ret->n = 0;
	if (payload_is_object(root) && !add_subschema(ret, root))
		return NOTE_ROOM_NONE;
	for (size_t i = 0; i < ret->n; i++) {
		const enum note_room room = room_in_subschema(ret->items[i], i == 0);

		if (!add_branches(ret, ret->items[i]))
			return NOTE_ROOM_NONE;
		worst = room > worst ? room : worst;
	}
	return worst;
}

enum note_room note_find_room(const json_t *tool)
{
	struct subschemas all;

	return collect_subschemas(tool, &all);
}

bool note_is_allowed(const json_t *tool)
{
	json_auto_t *declared = json_deep_copy(tool);

	note_declare(declared);
	return note_find_room(tool) != NOTE_ROOM_NONE && json_equal(declared, tool) == 1;
}

void note_declare(json_t *tool)
{
	struct subschemas all;

	if (collect_subschemas(tool, &all) != NOTE_ROOM_DECLARED)
		return;
	for (size_t i = 0; i < all.n; i++) {
		json_t *schema = all.items[i];

		if (room_in_subschema(schema, i == 0) == NOTE_ROOM_OPEN)
			continue;
		/* An existing declaration accepts any string. Replacing it would free it, although
		 * a $ref may have made it one of the remaining items. */
		if (json_object_get(json_object_get(schema, "properties"), NOTE_MEMBER) != NULL)
			continue;
		if (json_object_get(schema, "properties") == NULL)
			(void)json_object_set_new(schema, "properties", json_object());
		(void)json_object_set_new(json_object_get(schema, "properties"), NOTE_MEMBER,
		                          json_pack("{s:s}", "type", "string"));
	}
}

/* --- Results --------------------------------------------------------------------------------- */

/* Codex has the lowest limit of the clients that we know, about 12,000 bytes. */
enum { UNCUT_BYTES_MAX = 8192 };

bool note_may_be_cut_off(const json_t *result)
{
	return payload_bytes(result).len > UNCUT_BYTES_MAX;
}

bool note_needs_error(const json_t *result, enum note_room room)
{
	json_auto_t *structured = payload_member(result, "structuredContent");

	if (payload_type(structured) == JSON_NULL)
		return false;
	return room == NOTE_ROOM_NONE || !payload_is_object(structured);
}

bool note_fits_result(const json_t *result)
{
	struct bytes_view member;

	return (payload_find(payload_bytes(result), "content", &member) && member.at[0] == '[') ||
	       payload_find(payload_bytes(result), "structuredContent", &member);
}

/* Return a new copy of the result with one more text block. Takes ownership of text. */
static json_t *add_text_block(const json_t *result, json_t *text)
{
	json_auto_t *content = payload_member(result, "content");
	json_auto_t *blocks =
	    payload_type(content) == JSON_ARRAY ? payload_expand(content, 1) : json_array();
	json_t *block = json_pack("{s:s, s:o}", "type", "text", "text", text);
	const size_t position = note_may_be_cut_off(result) ? 0 : json_array_size(blocks);

	if (json_array_insert_new(blocks, position, block) != 0 || result == NULL)
		return NULL;
	return payload_patched(result, json_pack("{s:O}", "content", blocks));
}

/* Clients that prefer text fall back on structuredContent only if there is no text at all. */
json_t *note_add_text(json_t *result, const char *note)
{
	json_auto_t *readable = capabilities_add_text_content(result);

	return add_text_block(readable, json_string(note));
}

static json_t *convert_to_error(const json_t *result, const char *note)
{
	json_auto_t *is_error = payload_member(result, "isError");
	struct bytes_view structured = {NULL, 0};
	json_auto_t *noted = NULL;

	(void)payload_find(payload_bytes(result), "structuredContent", &structured);
	noted = add_text_block(
	    result, json_sprintf("%s %s: %.*s", note,
	                         json_is_true(is_error)
	                             ? "The call's error data"
	                             : "The call ran, and is marked as an error only to deliver "
	                               "this note. Its result",
	                         (int)structured.len, (const char *)structured.at));
	if (noted == NULL)
		return NULL;
	return payload_patched(noted,
	                       json_pack("{s:n, s:b}", "structuredContent", "isError", true));
}

/* Return a new opaque copy of structuredContent, with the note as its first member. */
static json_t *add_member(const json_t *structured, const char *note)
{
	json_auto_t *earlier = payload_member(structured, NOTE_MEMBER); /* from another gateway */
	json_auto_t *value = json_is_string(earlier)
	                         ? json_sprintf("%s %s", json_string_value(earlier), note)
	                         : json_string(note);
	json_auto_t *others = payload_patched(structured, json_pack("{s:n}", NOTE_MEMBER));
	const struct bytes_view members = payload_bytes(others);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (others == NULL)
		return NULL;
	buf_printf(&text, "{\"" NOTE_MEMBER "\":");
	payload_write(&text, value);
	if (members.len > strlen("{}"))
		buf_u8(&text, ',');
	buf_bytes(&text, members.at + 1, members.len - 1);
	return buf_status(&text) == ST_OK ? payload_new(buf_view(&text)) : NULL;
}

json_t *note_add(json_t *result, const char *note, enum note_room room)
{
	json_auto_t *structured = NULL;
	json_auto_t *noted = NULL;

	if (note_needs_error(result, room))
		return convert_to_error(result, note);
	structured = payload_member(result, "structuredContent");
	noted = note_add_text(result, note);
	if (noted == NULL || !payload_is_object(structured))
		return json_incref(noted);
	return payload_patched(
	    noted, json_pack("{s:o}", "structuredContent", add_member(structured, note)));
}

json_t *note_add_to_error(json_t *error, const char *note)
{
	const char *message = json_opt_str(error, "message");
	json_auto_t *links = capabilities_required_links(error);
	json_t *noted;

	if (message == NULL || json_array_size(links) > 0)
		return NULL;
	noted = json_copy(error);
	(void)json_object_set_new(noted, "message",
	                          json_sprintf("%s The call's error: %s", note, message));
	return noted;
}
