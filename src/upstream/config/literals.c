#include "upstream/config/literals.h"

#include <fnmatch.h>
#include <string.h>

#include "upstream/auth/secrets.h"
#include "upstream/config/variables.h"

/* An authentication scheme and separators may accompany the references. A default is a literal. */
static bool has_only_references(const char *text)
{
	const char *end;

	if (fnmatch("@(bearer|basic|token) $*", text, FNM_EXTMATCH | FNM_CASEFOLD) == 0)
		text = strchr(text, '$');
	if (text[0] == '$' &&
	    text[1 + strspn(text + 1, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_")] == '\0')
		return true;
	if (fnmatch("*:-[!}$]*", text, 0) == 0)
		return false;
	while (strncmp(text, "${", 2) == 0 &&
	       (end = variables_find_closing_brace(text + 2)) != NULL)
		text = end + 1 + strspn(end + 1, " :,/");
	return text[0] == '\0';
}

enum status literals_collect(const json_t *entry, json_t **secrets)
{
	const bool expands = !json_is_false(json_object_get(entry, "expand"));
	json_auto_t *pending =
	    json_pack("[O?, O?, O?, O?, O?]", json_object_get(entry, "env"),
	              json_object_get(json_object_get(entry, "command"), "env"),
	              json_object_get(entry, "headers"), json_object_get(entry, "oauth"),
	              json_object_get(entry, "discovery"));
	bool ok = pending != NULL;
	bool found = false;

	for (size_t i = 0; ok && i < json_array_size(pending); i++) {
		json_t *value = json_array_get(pending, i);
		const char *text = json_string_value(value);
		const bool is_literal = text != NULL && !(expands && has_only_references(text));
		const char *key;
		json_t *member;

		found = found || is_literal || json_is_number(value);
		if (is_literal)
			ok = secrets_add(secrets, "secret", text, false);
		else if (json_is_array(value))
			ok = json_array_extend(pending, value) == 0;
		json_object_foreach (value, key, member)
			ok = ok && json_array_append(pending, member) == 0;
	}
	return !ok ? ST_NOMEM : found ? ST_OK : ST_NOT_FOUND;
}
