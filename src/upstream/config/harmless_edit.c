#include "upstream/config/harmless_edit.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/reference.h"
#include "upstream/config/entry_keys.h"
#include "upstream/config/layout.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/variables.h"

static struct edit get_member(struct edit object, const char *name)
{
	return (struct edit){json_object_get(object.before, name),
	                     json_object_get(object.after, name),
	                     json_object_get(object.masked, name)};
}

/* A value also changes with the default of an input that it refers to. */
static bool is_unchanged(const struct edit *documents, struct edit value)
{
	json_auto_t *old_defaults = variables_input_defaults(documents->before, value.before);
	json_auto_t *new_defaults = variables_input_defaults(documents->after, value.after);

	return json_equal(value.before, value.after) == 1 &&
	       json_equal(old_defaults, new_defaults) == 1;
}

/* name is the variable, header or option that the changed value belongs to, or "". */
static bool replaces_credentials(const char *name, struct edit value)
{
	const bool is_rewritten = json_equal(value.before, value.after) != 1;
	char *before = secret_text_without_credentials(name, json_string_value(value.before));
	char *after = secret_text_without_credentials(name, json_string_value(value.after));
	json_auto_t *rest = json_string_nocheck(after);
	const bool keeps_the_rest = before != NULL && after != NULL && strcmp(before, after) == 0 &&
	                            !reference_occurs(rest, REFERENCE_INPUT, NULL);

	free(before);
	free(after);
	/* A new reference would take the input's masked default to another place. */
	if (is_rewritten && reference_occurs(value.after, REFERENCE_INPUT, NULL))
		return false;
	return keeps_the_rest;
}

static bool replaces_credentials_in_arguments(const struct edit *documents, struct edit array)
{
	const char *option = "";

	if (json_array_size(array.before) != json_array_size(array.after))
		return false;
	for (size_t i = 0; i < json_array_size(array.before); i++) {
		const struct edit argument = {json_array_get(array.before, i),
		                              json_array_get(array.after, i), NULL};
		const char *text = json_string_value(argument.before);

		if (!is_unchanged(documents, argument) && !replaces_credentials(option, argument))
			return false;
		option = text != NULL && secret_text_is_option(text) ? text : "";
	}
	return true;
}

static bool is_harmless(const struct edit *documents, enum key_edit allowed, const char *name,
                        struct edit value)
{
	const bool uses_input = reference_occurs(value.after, REFERENCE_INPUT, NULL);

	if (is_unchanged(documents, value))
		return true;
	if (allowed == EDIT_HARMLESS)
		return !uses_input;
	if (allowed == EDIT_ISOLATED)
		return !uses_input && !secret_text_may_occur(value.masked, SECRET_MASK);
	if (allowed != EDIT_CREDENTIALS)
		return false;
	if (json_is_array(value.before) && json_is_array(value.after))
		return replaces_credentials_in_arguments(documents, value);
	return replaces_credentials(name, value);
}

/* Check the members of an object, whose own row is parent.
 * NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static const char *find_unsafe_member(const struct edit *documents, const struct entry_key *parent,
                                      struct edit object)
{
	json_t *const versions[] = {object.before, object.after};
	const char *name;
	json_t *unused;

	for (size_t i = 0; i < 2; i++) {
		json_object_foreach (versions[i], name, unused) {
			const struct edit value = get_member(object, name);
			const bool was_checked = i > 0 && value.before != NULL;
			const struct entry_key *key = parent->members != NULL
			                                  ? entry_key_find(parent->members, name)
			                                  : parent;
			const char *unsafe = name;

			if (was_checked || is_harmless(documents, key->edit, name, value))
				continue;
			if (json_is_object(value.before) && json_is_object(value.after))
				unsafe = find_unsafe_member(documents, key, value);
			/* A line that was pasted as a name may contain a secret. */
			if (unsafe != NULL)
				return strpbrk(unsafe, "=: ") != NULL ? name : unsafe;
		}
	}
	return NULL;
}

const char *harmless_edit_find_violation(struct edit documents, const char *name)
{
	static const struct entry_key entry = {.members = entry_keys};
	const struct edit entries = {upstream_config_entries(documents.before),
	                             upstream_config_entries(documents.after),
	                             upstream_config_entries(documents.masked)};

	return find_unsafe_member(&documents, &entry, get_member(entries, name));
}
