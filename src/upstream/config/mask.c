#include "upstream/config/mask.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/url.h"
#include "telemetry/audit/redact.h"
#include "upstream/config/entry_keys.h"

/* Return a new string without the user information of a URL, and without the value of any
 * NAME=VALUE whose name suggests a secret, as in "--token=..." or "?api_key=...". */
static json_t *mask_text(const char *text)
{
	const struct url_span user = url_find_credentials(text, strlen(text));
	const char *name = text;
	char word[64];
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	for (const char *at = text; *at != '\0'; at++) {
		if (at == user.at)
			at += user.len;
		buf_u8(&b, (uint8_t)*at);
		if (strchr("?& ", *at) != NULL)
			name = at + 1;
		if (*at != '=')
			continue;
		(void)snprintf(word, sizeof word, "%.*s", (int)(at - name), name);
		if (redact_is_secret_name(word))
			at += strcspn(at + 1, "& ");
	}
	return json_string_nocheck(b.len == 0 || buf_text(&b) == NULL ? "" : buf_text(&b));
}

/* name is the key or command-line option that the value belongs to, or NULL. */
static json_t *mask_value(const char *name, json_t *value)
{
	const char *text = json_string_value(value);

	if (text == NULL)
		return json_incref(value);
	if (name != NULL && redact_is_secret_name(name) && strcmp(text, "true") != 0 &&
	    strcmp(text, "false") != 0)
		return json_null();
	return mask_text(text);
}

/* NOLINTNEXTLINE(misc-no-recursion): the tables limit the depth */
static void mask_members(const struct entry_key *table, json_t *object)
{
	const char *name;
	json_t *value;

	json_object_foreach (object, name, value) {
		const struct entry_key *key = entry_key_find_own(table, name);

		if (key != NULL && key->secrecy == SECRECY_SECRET)
			mask_members(key->members, value);
		(void)json_object_set_new(object, name, mask_value(name, value));
	}
}

static void mask_arguments(json_t *masked, const json_t *arguments)
{
	const char *option = NULL;
	json_t *value;
	size_t i;

	json_array_foreach (arguments, i, value) {
		(void)json_array_set_new(masked, i, mask_value(option, value));
		option = json_string_value(value);
		if (option != NULL && (option[0] != '-' || strchr(option, '=') != NULL))
			option = NULL;
	}
}

json_t *upstream_mask_entry(json_t *entry)
{
	json_t *masked = json_deep_copy(entry);
	const char *name;
	json_t *value;

	json_object_foreach (entry, name, value) {
		const struct entry_key *key = entry_key_find_own(entry_keys, name);

		if (key == NULL || key->secrecy == SECRECY_PUBLIC)
			continue;
		if (key->secrecy != SECRECY_MIXED)
			mask_members(key->members, json_object_get(masked, name));
		else if (json_is_array(value))
			mask_arguments(json_object_get(masked, name), value);
		else
			(void)json_object_set_new(masked, name, mask_value(NULL, value));
	}
	return masked;
}
