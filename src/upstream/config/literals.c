#include "upstream/config/literals.h"

#include "upstream/config/entry_keys.h"
#include "upstream/config/secret_text.h"

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static bool has_literal(json_t *value, bool expands)
{
	const char *name;
	json_t *member;
	size_t i;

	if (json_is_string(value))
		return !expands || !secret_text_has_only_references(json_string_value(value));
	json_array_foreach (value, i, member) {
		if (has_literal(member, expands))
			return true;
	}
	json_object_foreach (value, name, member) {
		if (has_literal(member, expands))
			return true;
	}
	return json_is_number(value);
}

/* NOLINTNEXTLINE(misc-no-recursion): the tables limit the depth */
static bool has_literal_in_secret_key(const struct entry_key *table, json_t *object, bool expands)
{
	const char *name;
	json_t *value;

	json_object_foreach (object, name, value) {
		const struct entry_key *key = entry_key_find_own(table, name);

		if (key == NULL)
			continue;
		if (key->secrecy == SECRECY_SECRET && has_literal(value, expands))
			return true;
		if (has_literal_in_secret_key(key->members, value, expands))
			return true;
	}
	return false;
}

bool literals_occur(json_t *entry)
{
	return has_literal_in_secret_key(entry_keys, entry,
	                                 !json_is_false(json_object_get(entry, "expand")));
}
