/* An error as data: a code to decide on, the member at fault, and the words for a person.
 *
 * Code that handles an error looks at its code and path, never at its words. Only the edge that
 * logs, prints or sends it joins the parts into a sentence, with error_text(). Where the code says
 * everything, a plain enum status is enough. */
#ifndef LIB_BASE_ERROR_H
#define LIB_BASE_ERROR_H

#include <stdarg.h>
#include <stddef.h>

#include "lib/base/json.h"
#include "lib/base/status.h"

/* A zeroed value means "no error". All members are owned, and error_clear() releases them. */
struct error {
	enum status code;
	json_t *path;  /* keys and array indexes that lead to the member at fault, or NULL */
	char *message; /* the operation, the object and the cause */
	char *fix;     /* what the reader can do about it, or NULL */
	char *detail;  /* for operators only, such as a setting or a file's name; or NULL */
	unsigned line; /* in the file at fault, from 1; or 0 if it is not known */
};

/* Who reads the text of an error. */
enum error_reader {
	ERROR_FOR_USER, /* without the detail */
	ERROR_FOR_OPERATOR,
};

/* Release the members of an error, and zero it. */
void error_clear(struct error *error);

/* The type of a local error that is cleared when it goes out of scope. Initialize it with {0}. */
#define AUTO_ERROR __attribute__((cleanup(error_clear))) struct error

/* Replace an error with one that has only a code and a message, and return the code. The arguments
 * may point into the old error. */
enum status error_set(struct error *error, enum status code, const char *fmt, ...) PRINTF(3, 4);

/* Set or replace the fix of an error. */
void error_set_fix(struct error *error, const char *fmt, ...) PRINTF(2, 3);

/* Set or replace the detail of an error. */
void error_set_detail(struct error *error, const char *fmt, ...) PRINTF(2, 3);

/* Set or replace one of an error's strings, for functions that take a format themselves. */
void error_replace_text(char **text, const char *fmt, va_list args) PRINTF(2, 0);

/* Replace *error with a copy of another error. */
void error_copy(struct error *error, const struct error *source);

/* Return "MESSAGE; DETAIL; FIX", without the parts that are absent, which the caller frees. Returns
 * "" if there is no error. */
CHECKED char *error_text(const struct error *error, enum error_reader reader);

/* Write what error_text() returns to a buffer of `size` bytes, cutting it if necessary. */
void error_format(const struct error *error, enum error_reader reader, char *text, size_t size);

#endif
