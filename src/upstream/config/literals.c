#include "upstream/config/literals.h"

#include "upstream/config/secret_mask.h"
#include "upstream/config/secret_text.h"

enum status literals_collect(const json_t *entry, json_t **secrets)
{
	const bool expands = !json_is_false(json_object_get(entry, "expand"));
	json_auto_t *pending =
	    json_pack("[O?, O?, O?, O?, O?, O?]", json_object_get(entry, "env"),
	              json_object_get(json_object_get(entry, "command"), "env"),
	              json_object_get(entry, "headers"), json_object_get(entry, "oauth"),
	              json_object_get(entry, "discovery"),
	              json_object_get(json_object_get(entry, "policy"), "headers"));
	bool ok = pending != NULL && secret_mask_collect(entry, secrets);
	bool found = false;

	for (size_t i = 0; ok && i < json_array_size(pending); i++) {
		json_t *value = json_array_get(pending, i);
		const char *text = json_string_value(value);
		const bool is_literal =
		    text != NULL && !(expands && secret_text_has_only_references(text));
		const char *key;
		json_t *member;

		found = found || is_literal || json_is_number(value);
		if (json_is_array(value))
			ok = json_array_extend(pending, value) == 0;
		json_object_foreach (value, key, member)
			ok = ok && json_array_append(pending, member) == 0;
	}
	return !ok ? ST_NOMEM : found ? ST_OK : ST_NOT_FOUND;
}
