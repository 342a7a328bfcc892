/* Diagnostics for badarg errors: identifies the invalid argument from the argument names in the API
 * registry. */
#include <string.h>

#include "lib/base/array.h"
#include "node/api/api.h"
#include "replication/store/store.h"

enum { TEXT_ARGUMENT_MAX = 4096 };

static bool is_session_id(const struct term *t)
{
	struct session_id id;
	char text[64];
	size_t len;

	return term_text(t, text, sizeof text, &len) == ST_OK &&
	       session_id_parse(text, len, &id) == ST_OK;
}

static bool is_text(const struct term *t)
{
	char text[TEXT_ARGUMENT_MAX];
	size_t len;

	return term_text(t, text, sizeof text, &len) != ST_INVALID;
}

static bool is_number(const struct term *t)
{
	return term_type(t) == TERM_INT && term_int_value(t) >= 0;
}

static bool is_map(const struct term *t)
{
	return term_type(t) == TERM_MAP;
}

static bool is_atom(const struct term *t)
{
	return term_type(t) == TERM_ATOM;
}

/* Argument names that imply the same type in every function. Other arguments are not checked. */
static const struct {
	const char *name;
	bool (*matches)(const struct term *t);
	const char *expected;
} argument_types[] = {
    {"Id", is_session_id, "a session ID"},
    {"Key", is_text, "a binary, string or atom"},
    {"Stream", is_number, "a non-negative integer"},
    {"Number", is_number, "a non-negative integer"},
    {"Count", is_number, "a non-negative integer"},
    {"SinceMs", is_number, "a non-negative integer"},
    {"Options", is_map, "a map"},
    {"Node", is_atom, "an atom: 'name@host'"},
};

static const char *check_argument(const char *name, size_t len, const struct term *t)
{
	for (size_t i = 0; i < ARRAY_LEN(argument_types); i++) {
		if (strlen(argument_types[i].name) == len &&
		    strncmp(argument_types[i].name, name, len) == 0)
			return argument_types[i].matches(t) ? NULL : argument_types[i].expected;
	}
	return NULL;
}

unsigned api_find_bad_argument(const struct api_entry *entry, const struct term *const args[],
                               const char **ret_expected)
{
	const char *name = entry->args;

	for (unsigned i = 0; i < entry->arity; i++) {
		const size_t len = strcspn(name, ",");

		*ret_expected = check_argument(name, len, args[i]);
		if (*ret_expected != NULL)
			return i + 1;
		name += len + (name[len] == '\0' ? 0 : strlen(", "));
	}
	return 0;
}
