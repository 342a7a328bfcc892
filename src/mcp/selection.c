#include "mcp/selection.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/patterns.h"

const json_t *selection_patterns(const json_t *selection, enum catalog_kind kind)
{
	switch (catalog_category_of(kind)) {
	case CATEGORY_TOOLS:
		return json_object_get(selection, "tools");
	case CATEGORY_PROMPTS:
		return json_object_get(selection, "prompts");
	case CATEGORY_RESOURCES:
		return json_object_get(selection, "resources");
	}
	return NULL;
}

static bool includes_everything(const json_t *selection)
{
	if (selection == NULL)
		return true;
	return json_is_object(selection) && selection_patterns(selection, CATALOG_TOOL) == NULL &&
	       selection_patterns(selection, CATALOG_PROMPT) == NULL &&
	       selection_patterns(selection, CATALOG_RESOURCE) == NULL;
}

bool selection_includes(const json_t *selection, enum catalog_kind kind, const char *prefix,
                        const char *name)
{
	__attribute__((uninitialized)) char prefixed[2 * CATALOG_NAME_MAX]; /* too large to clear */
	const json_t *patterns;

	if (includes_everything(selection))
		return true;
	patterns = selection_patterns(selection, kind);
	if (name == NULL)
		return json_array_size(patterns) > 0;
	if (catalog_category_of(kind) == CATEGORY_RESOURCES)
		return patterns_match_uri(patterns, name);
	if (!patterns_match(patterns, name))
		return false;
	(void)snprintf(prefixed, sizeof prefixed, "%s%s", prefix, name);
	return patterns_find_exclusion(patterns, prefixed) == NULL;
}

static json_t *overrides_of(const json_t *selection, enum catalog_kind kind)
{
	return kind == CATALOG_TOOL ? json_object_get(selection, "overrides") : NULL;
}

json_t *selection_override(const json_t *selection, enum catalog_kind kind, const char *name)
{
	return json_object_get(overrides_of(selection, kind), name);
}

const char *selection_new_name(const json_t *selection, enum catalog_kind kind, const char *name)
{
	return json_opt_str(selection_override(selection, kind, name), "name");
}

const char *selection_original_name(const json_t *selection, enum catalog_kind kind,
                                    const char *new_name)
{
	json_t *overrides = overrides_of(selection, kind);
	const char *name;
	json_t *override;

	json_object_foreach (overrides, name, override) {
		const char *candidate = json_opt_str(override, "name");

		if (candidate != NULL && strcmp(candidate, new_name) == 0)
			return name;
	}
	return NULL;
}
