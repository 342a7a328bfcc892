#include "upstream/config/pin_form.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/buf.h"
#include "lib/base/json_text.h"
#include "mcp/payload.h"

/* --- Sets ------------------------------------------------------------------------------------- */

/* What the value of a keyword holds (JSON Schema 2020-12, and draft 7). */
enum content {
	CONTENT_DATA,    /* such as "default", in which order matters */
	CONTENT_SET,     /* if it is an array */
	CONTENT_SCHEMAS, /* one, or an array of them */
	CONTENT_MEMBERS, /* an object with a schema or a set in each member */
};

static const struct {
	const char *name;
	enum content content;
} keywords[] = {
    {"enum", CONTENT_SET},
    {"required", CONTENT_SET},
    {"type", CONTENT_SET},
    {"additionalItems", CONTENT_SCHEMAS},
    {"additionalProperties", CONTENT_SCHEMAS},
    {"allOf", CONTENT_SCHEMAS},
    {"anyOf", CONTENT_SCHEMAS},
    {"contains", CONTENT_SCHEMAS},
    {"contentSchema", CONTENT_SCHEMAS},
    {"else", CONTENT_SCHEMAS},
    {"if", CONTENT_SCHEMAS},
    {"items", CONTENT_SCHEMAS},
    {"not", CONTENT_SCHEMAS},
    {"oneOf", CONTENT_SCHEMAS},
    {"prefixItems", CONTENT_SCHEMAS},
    {"propertyNames", CONTENT_SCHEMAS},
    {"then", CONTENT_SCHEMAS},
    {"unevaluatedItems", CONTENT_SCHEMAS},
    {"unevaluatedProperties", CONTENT_SCHEMAS},
    {"$defs", CONTENT_MEMBERS},
    {"definitions", CONTENT_MEMBERS},
    {"dependencies", CONTENT_MEMBERS},
    {"dependentRequired", CONTENT_MEMBERS},
    {"dependentSchemas", CONTENT_MEMBERS},
    {"patternProperties", CONTENT_MEMBERS},
    {"properties", CONTENT_MEMBERS},
};

/* Extensions such as "enumNames" label the values by position, which gives their order a meaning.
 */
static bool has_enum_labels(json_t *schema)
{
	const char *key;
	json_t *value;

	json_object_foreach (schema, key, value) {
		if (strcmp(key, "enum") != 0 && strcasestr(key, "enum") != NULL)
			return true;
	}
	return false;
}

static enum content content_of(json_t *schema, const char *keyword)
{
	if (strcmp(keyword, "enum") == 0 && has_enum_labels(schema))
		return CONTENT_DATA;
	for (size_t i = 0; i < ARRAY_LEN(keywords); i++) {
		if (strcmp(keyword, keywords[i].name) == 0)
			return keywords[i].content;
	}
	return CONTENT_DATA;
}

struct element {
	char *text;
	json_t *value;
};

static int compare_elements(const void *first, const void *second)
{
	const struct element *one = first;
	const struct element *other = second;

	return strcmp(one->text, other->text);
}

/* Without memory, the array keeps its order, which can only cause a mismatch. */
static void sort_set(json_t *array)
{
	const size_t flags =
	    JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY | JSON_REAL_PRECISION(17);
	const size_t n = json_array_size(array);
	struct element *elements = n < 2 ? NULL : calloc(n, sizeof *elements);
	bool has_texts = true;

	if (elements == NULL)
		return;
	for (size_t i = 0; i < n; i++) {
		elements[i].value = json_incref(json_array_get(array, i));
		elements[i].text = json_dumps(elements[i].value, flags);
		has_texts = has_texts && elements[i].text != NULL;
	}
	if (has_texts)
		qsort(elements, n, sizeof *elements, compare_elements);
	for (size_t i = 0; i < n; i++) {
		(void)json_array_set_new(array, i, elements[i].value);
		free(elements[i].text);
	}
	free(elements);
}

/* NOLINTNEXTLINE(misc-no-recursion): payload_decode() limits the depth */
static void sort_schema_sets(json_t *schema)
{
	const char *keyword;
	const char *name;
	json_t *member;
	json_t *value;

	json_object_foreach (schema, keyword, value) {
		switch (content_of(schema, keyword)) {
		case CONTENT_DATA:
			break;
		case CONTENT_SET:
			sort_set(value);
			break;
		case CONTENT_SCHEMAS:
			sort_schema_sets(value);
			for (size_t i = 0; i < json_array_size(value); i++)
				sort_schema_sets(json_array_get(value, i));
			break;
		case CONTENT_MEMBERS:
			json_object_foreach (value, name, member) {
				sort_set(member);
				sort_schema_sets(member);
			}
			break;
		}
	}
}

/* --- The home directory ----------------------------------------------------------------------- */

static void replace_home_in_string(json_t *string, const char *home)
{
	const char *at = json_string_value(string);
	const char *end = at + json_string_length(string);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const char *found;

	while ((found = memmem(at, (size_t)(end - at), home, strlen(home))) != NULL) {
		buf_bytes(&text, at, (size_t)(found - at));
		buf_printf(&text, PIN_HOME_PLACEHOLDER);
		at = found + strlen(home);
	}
	if (text.len == 0)
		return;
	buf_bytes(&text, at, (size_t)(end - at));
	json_require_memory(&text);
	(void)json_string_setn(string, (const char *)text.base, text.len);
}

/* NOLINTNEXTLINE(misc-no-recursion): payload_decode() limits the depth */
static void replace_home(json_t *value, const char *home)
{
	const char *key;
	json_t *member;

	if (json_is_string(value))
		replace_home_in_string(value, home);
	for (size_t i = 0; i < json_array_size(value); i++)
		replace_home(json_array_get(value, i), home);
	json_object_foreach (value, key, member)
		replace_home(member, home);
}

json_t *pin_form_normalize(const json_t *definition, const char *home)
{
	json_auto_t *plain = payload_decode(definition, NULL);
	json_t *normal = json_deep_copy(plain);

	if (home != NULL && home[0] == '/')
		replace_home(normal, home);
	sort_schema_sets(json_object_get(normal, "inputSchema"));
	sort_schema_sets(json_object_get(normal, "outputSchema"));
	return normal;
}
