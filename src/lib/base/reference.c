#include "lib/base/reference.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/text.h"

#define OPENING        "${"
#define BEFORE_DEFAULT ":-"

static const char *const prefixes[] = {
    [REFERENCE_PLAIN] = "",     [REFERENCE_ENV] = "env:",       [REFERENCE_INPUT] = "input:",
    [REFERENCE_FILE] = "file:", [REFERENCE_SECRET] = "secret:", [REFERENCE_USER] = "user:"};

static const char *find_closing_brace(const char *body)
{
	unsigned depth = 0;

	for (const char *at = body; *at != '\0'; at++) {
		if (*at == '}' && depth-- == 0)
			return at;
		depth += at[0] == '$' && at[1] == '{';
	}
	return NULL;
}

/* ${file:-x} is the variable "file" with a default. */
static enum reference_kind read_kind(const char *body)
{
	for (size_t kind = REFERENCE_ENV; kind < ARRAY_LEN(prefixes); kind++) {
		if (text_starts_with(body, prefixes[kind]) && body[strlen(prefixes[kind])] != '-')
			return (enum reference_kind)kind;
	}
	return REFERENCE_PLAIN;
}

bool reference_at(const char *text, struct reference *ret)
{
	const char *body = text_starts_with(text, OPENING) ? text + strlen(OPENING) : NULL;
	const char *close = body == NULL ? NULL : find_closing_brace(body);
	const char *name_end = NULL;

	if (close == NULL)
		return false;
	ret->kind = read_kind(body);
	ret->start = text;
	ret->name_start = body + strlen(prefixes[ret->kind]);
	ret->close = close;
	if (ret->kind != REFERENCE_USER)
		name_end =
		    memmem(body, (size_t)(close - body), BEFORE_DEFAULT, strlen(BEFORE_DEFAULT));
	ret->fallback = name_end == NULL ? NULL : name_end + strlen(BEFORE_DEFAULT);
	if (name_end == NULL)
		name_end = close;
	(void)snprintf(ret->name, sizeof ret->name, "%.*s", (int)(name_end - ret->name_start),
	               ret->name_start);
	return true;
}

bool reference_find(const char *text, struct reference *ret)
{
	for (const char *at = text; at != NULL && (at = strstr(at, OPENING)) != NULL; at++) {
		if (reference_at(at, ret))
			return true;
	}
	return false;
}

json_t *reference_find_strings(const json_t *value)
{
	json_auto_t *pending = json_pack("[O?]", value);
	json_t *strings = json_array();

	for (size_t i = 0; i < json_array_size(pending); i++) {
		json_t *next = json_array_get(pending, i);
		const char *key;
		json_t *member;

		if (json_is_string(next))
			(void)json_array_append(strings, next);
		if (json_is_array(next))
			(void)json_array_extend(pending, next);
		json_object_foreach (next, key, member)
			(void)json_array_append(pending, member);
	}
	return strings;
}

json_t *reference_names(const json_t *value, enum reference_kind kind)
{
	json_auto_t *strings = reference_find_strings(value);
	json_t *names = json_object();

	for (size_t i = 0; i < json_array_size(strings); i++) {
		REFERENCE_EACH_NESTED (reference, json_string_value(json_array_get(strings, i))) {
			if (reference.kind == kind)
				(void)json_object_set_new_nocheck(names, reference.name,
				                                  json_true());
		}
	}
	return names;
}

bool reference_occurs(const json_t *value, enum reference_kind kind, const char *name)
{
	json_auto_t *names = reference_names(value, kind);

	return name == NULL ? json_object_size(names) > 0 : json_object_get(names, name) != NULL;
}
