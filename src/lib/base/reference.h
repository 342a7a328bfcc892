/* The one reader of ${...} in configuration files. It knows their syntax, and none of their values.
 *
 * A reference is ${NAME} or ${KIND:NAME}, and may end with :-DEFAULT. It ends at the brace that
 * matches its own, so it can contain others. Without that brace, it is ordinary text. */
#ifndef LIB_BASE_REFERENCE_H
#define LIB_BASE_REFERENCE_H

#include "lib/base/json.h"

enum { REFERENCE_NAME_SIZE = 512 };

enum reference_kind {
	REFERENCE_PLAIN,  /* ${NAME}, also if NAME has a prefix that is not listed here */
	REFERENCE_ENV,    /* ${env:NAME} */
	REFERENCE_INPUT,  /* ${input:ID} */
	REFERENCE_FILE,   /* ${file:PATH} */
	REFERENCE_SECRET, /* ${secret:NAME} */
	REFERENCE_USER,   /* ${user:...}, which has no default: all the rest is its name */
};

/* The pointers lead into the text that was searched. */
struct reference {
	enum reference_kind kind;
	const char *start;              /* the "$" */
	const char *name_start;         /* after the kind's prefix */
	const char *fallback;           /* the default, which ends at close; or NULL */
	const char *close;              /* the "}" */
	char name[REFERENCE_NAME_SIZE]; /* cut off if it is longer */
};

/* Return whether text starts with a reference, and if so, store it in *ret. */
bool reference_at(const char *text, struct reference *ret);

/* Return whether text, which may be NULL, has a reference, and if so, store the first in *ret. */
bool reference_find(const char *text, struct reference *ret);

/* Loop over the references in text that are not inside another. This declares the variable. */
#define REFERENCE_EACH(reference_, text)                      \
	for (struct reference reference_ = {.close = (text)}; \
	     reference_find((reference_).close, &(reference_));)

/* Likewise for all references. Each comes before those inside it. */
#define REFERENCE_EACH_NESTED(reference_, text)                    \
	for (struct reference reference_ = {.name_start = (text)}; \
	     reference_find((reference_).name_start, &(reference_));)

/* Return a new array with the strings at any depth of value, which may be NULL. They are not
 * copied. */
json_t *reference_find_strings(const json_t *value);

/* Return whether those strings have a reference of this kind. Unless name is NULL, it must match.
 */
bool reference_occurs(const json_t *value, enum reference_kind kind, const char *name);

/* Return a new object whose keys are the names of their references of this kind. */
json_t *reference_names(const json_t *value, enum reference_kind kind);

#endif
