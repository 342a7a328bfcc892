#include "auth/identity/allow_list.h"

#include <string.h>
#include <strings.h>

#include "lib/base/json_text.h"
#include "lib/base/user_name.h"

/* Group names can contain spaces, so only commas separate items. */
json_t *allow_list_split(const char *text)
{
	json_t *list = json_array();

	for (text += strspn(text, ", "); *text != '\0'; text += strspn(text, ", ")) {
		size_t len = strcspn(text, ",");

		while (text[len - 1] == ' ')
			len--;
		(void)json_array_append_new(list, json_stringn_nocheck(text, len));
		text += len;
	}
	return list;
}

/* Return what follows prefix in item i, or NULL if it does not start with prefix. */
static const char *item_value(const json_t *list, size_t i, const char *prefix)
{
	const char *item = json_string_value(json_array_get(list, i));
	const size_t len = strlen(prefix);

	return item != NULL && strncmp(item, prefix, len) == 0 ? item + len : NULL;
}

static bool is_name(const char *value, const char *forbidden)
{
	return value != NULL && value[0] != '\0' && value[0] != ' ' &&
	       value[strlen(value) - 1] != ' ' && strpbrk(value, forbidden) == NULL;
}

bool allow_list_is_valid(const json_t *list)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		if (!is_name(item_value(list, i, "domain:"), "*@ ,") &&
		    !is_name(item_value(list, i, "group:"), "*") &&
		    !is_name(item_value(list, i, "user:"), "*,"))
			return false;
		if (strlen(item_value(list, i, "")) != json_string_length(json_array_get(list, i)))
			return false;
	}
	return json_is_array(list);
}

bool allow_list_uses(const json_t *list, const char *prefix)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		if (item_value(list, i, prefix) != NULL)
			return true;
	}
	return false;
}

bool allow_list_admits(const json_t *list, const char *name, const char *email,
                       const json_t *groups)
{
	const char *at_sign = email == NULL ? NULL : strchr(email, '@');

	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *domain = item_value(list, i, "domain:");
		const char *group = item_value(list, i, "group:");
		const char *user = item_value(list, i, "user:");

		if (domain != NULL && at_sign != NULL && strcasecmp(at_sign + 1, domain) == 0)
			return true;
		if (group != NULL && json_has_str(groups, group))
			return true;
		if (user != NULL && (user_names_equal(name, user) ||
		                     (email != NULL && strcasecmp(email, user) == 0)))
			return true;
	}
	return false;
}
