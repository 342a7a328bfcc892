#include "gateway/access/joined_names.h"

#include <stdio.h>
#include <string.h>

enum { LABEL_MAX = 96 };

/* Return the first comma of a pattern that is neither escaped nor in brackets, or NULL. */
static const char *find_comma(const char *pattern)
{
	bool in_brackets = false;

	for (const char *at = pattern; *at != '\0'; at++) {
		if (*at == '\\' && at[1] != '\0')
			at++;
		else if (*at == ',' && !in_brackets)
			return at;
		else if (*at == '[' || *at == ']')
			in_brackets = *at == '[';
	}
	return NULL;
}

/* If commas are common in this kind of name, only one before an exclusion is a mistake. */
static bool is_joined(const char *pattern, bool has_commas)
{
	for (const char *at = pattern; (at = find_comma(at)) != NULL;) {
		at += 1 + strspn(at + 1, " ");
		if (!has_commas || *at == '!')
			return true;
	}
	return false;
}

static void check_list(const json_t *object, const char *key, const char *label, bool has_commas,
                       struct error_list *errors)
{
	const json_t *item;
	size_t i;
	ERRORS_IN_MEMBER(errors, key);

	json_array_foreach (json_object_get(object, key), i, item) {
		ERRORS_IN_ELEMENT(errors, i);

		if (!json_is_string(item) || !is_joined(json_string_value(item), has_commas))
			continue;
		error_add(errors, NULL, "%s: \"%.64s\" in \"%.64s\" is a single name, not a list",
		          label, json_string_value(item), key);
		error_add_fix(
		    errors,
		    "write each name as a string of its own, or \\\\, for a comma inside a name");
	}
}

static void check_rules(const json_t *rules, struct error_list *errors)
{
	char label[LABEL_MAX];
	const json_t *rule;
	size_t i;
	ERRORS_IN_MEMBER(errors, "rules");

	json_array_foreach (rules, i, rule) {
		ERRORS_IN_ELEMENT(errors, i);

		(void)snprintf(label, sizeof label, "rule %zu", i + 1);
		check_list(rule, "users", label, false, errors);
		check_list(rule, "upstreams", label, false, errors);
		check_list(rule, "tools", label, false, errors);
		check_list(rule, "prompts", label, true, errors);
		check_list(rule, "resources", label, true, errors);
	}
}

static void check_groups(json_t *groups, struct error_list *errors)
{
	const char *name;
	json_t *members;
	ERRORS_IN_MEMBER(errors, "groups");

	json_object_foreach (groups, name, members)
		check_list(groups, name, "groups", false, errors);
}

void joined_names_find(json_t *document, struct error_list *errors)
{
	check_groups(json_object_get(document, "groups"), errors);
	check_rules(json_object_get(document, "rules"), errors);
}

bool joined_names_check(json_t *document, char *error, size_t size)
{
	AUTO_ERROR_LIST errors = {0};

	joined_names_find(document, &errors);
	return error_list_format(&errors, NULL, error, size) == ST_OK;
}
