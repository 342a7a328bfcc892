#include "gateway/access/trimmed_rules.h"

#include <string.h>

#include "lib/base/patterns.h"

/* Every array in a rule is a list of names or patterns. */
static void trim_rule(json_t *rule)
{
	const char *key;
	json_t *value;

	json_object_foreach (rule, key, value)
		(void)patterns_trim(value);
}

/* Return a new object in place of the top-level "groups". */
static json_t *trim_groups(json_t *groups)
{
	json_t *trimmed = json_object();
	const char *name;
	json_t *members;

	json_object_foreach (groups, name, members) {
		json_auto_t *clean = pattern_trim(name);
		json_t *earlier = json_object_get(trimmed, json_string_value(clean));

		(void)patterns_trim(members);
		/* Of two values, an invalid one is kept, so that it is reported. */
		if (json_is_array(earlier) && json_is_array(members))
			(void)json_array_extend(earlier, members);
		else if (earlier == NULL || json_is_array(earlier))
			(void)json_object_set(trimmed, json_string_value(clean), members);
	}
	return trimmed;
}

/* The items have the form KIND:NAME. */
static void trim_sign_in(json_t *list)
{
	json_t *item;
	size_t i;

	(void)patterns_trim(list);
	json_array_foreach (list, i, item) {
		const char *text = json_string_value(item);
		const char *colon = text == NULL ? NULL : strchr(text, ':');
		json_auto_t *name = NULL;

		if (colon == NULL || strlen(text) != json_string_length(item))
			continue;
		name = pattern_trim(colon + 1);
		(void)json_array_set_new(
		    list, i,
		    json_sprintf("%.*s:%s", (int)(colon - text), text, json_string_value(name)));
	}
}

json_t *trimmed_rules(json_t *document)
{
	json_auto_t *copy = json_deep_copy(document);
	json_t *groups = json_object_get(copy, "groups");
	json_t *rule;
	size_t i;

	json_array_foreach (json_object_get(copy, "rules"), i, rule)
		trim_rule(rule);
	if (json_is_object(groups))
		(void)json_object_set_new(copy, "groups", trim_groups(groups));
	trim_sign_in(json_object_get(copy, "signIn"));
	return json_incref(json_equal(copy, document) == 1 ? document : copy);
}
