/* The errors that a parser finds in a document, each with the path of its member.
 *
 * A parser adds an error and goes on with the next member, so that one run finds them all. It opens
 * a scope when it descends into a member, which costs no allocation unless there is an error. */
#ifndef LIB_BASE_ERROR_LIST_H
#define LIB_BASE_ERROR_LIST_H

#include <stddef.h>

#include "lib/base/error.h"

/* A list keeps this many errors with the code ST_INVALID, and as many others. */
enum { ERROR_LIST_MAX = 1000 };

/* One step of the path to the member that is being read. */
struct error_scope {
	struct error_list *list;
	const struct error_scope *parent;
	const char *key; /* borrowed; NULL for an element of an array */
	size_t index;
};

/* A zeroed value is an empty list. */
struct error_list {
	struct error *items; /* owned, in the order in which they were added */
	size_t n;
	size_t n_invalid;     /* those among them with the code ST_INVALID */
	bool is_cut;          /* some did not fit */
	enum status status;   /* ST_INVALID if any error has that code, or else that of the first */
	struct error dropped; /* the latest error, if it did not fit */
	const struct error_scope *scope;
};

/* Release the errors. The list is then empty, and its scopes stay open. */
void error_list_clear(struct error_list *list);

/* The type of a local list that is cleared when it goes out of scope. Initialize it with {0}. */
#define AUTO_ERROR_LIST __attribute__((cleanup(error_list_clear))) struct error_list

/* For the two macros below. Opening is not inline, because GCC does not see that the cleanup
 * function withdraws the pointer, and warns that it dangles. */
void error_scope_open(const struct error_scope *scope);

static inline void error_scope_close(const struct error_scope *scope)
{
	scope->list->scope = scope->parent;
}

#define ERROR_SCOPE_NAMED(name, errors, key, index)                                  \
	__attribute__((cleanup(error_scope_close)))                                  \
	const struct error_scope name = {(errors), (errors)->scope, (key), (index)}; \
	error_scope_open(&name)
#define ERROR_SCOPE_JOIN(prefix, line) prefix##line
#define ERROR_SCOPE_NAME(line)         ERROR_SCOPE_JOIN(error_scope_, line)

/* Until the end of the block, new errors concern this member of the current one, or this element.
 */
#define ERRORS_IN_MEMBER(errors, key) ERROR_SCOPE_NAMED(ERROR_SCOPE_NAME(__LINE__), errors, key, 0)
#define ERRORS_IN_ELEMENT(errors, index) \
	ERROR_SCOPE_NAMED(ERROR_SCOPE_NAME(__LINE__), errors, NULL, index)

/* Add an error with the code ST_INVALID, and return that code. It concerns the member `key` of the
 * current one or, if key is NULL, the current one itself. */
enum status error_add(struct error_list *list, const char *key, const char *fmt, ...) PRINTF(3, 4);

/* Set the fix of the latest error, and return its code. */
enum status error_add_fix(struct error_list *list, const char *fmt, ...) PRINTF(2, 3);

/* Add a copy of an error, whose path starts at the current member, and return its code. Unless
 * label is NULL, the message becomes "LABEL: MESSAGE". */
enum status error_add_copy(struct error_list *list, const char *label, const struct error *error);

/* Call error_add_copy() for each error of another list. */
void error_add_all(struct error_list *list, const char *label, const struct error_list *other);

/* Return whether the path of any error starts with this key. */
bool error_list_concerns(const struct error_list *list, const char *key);

/* For a caller that has room for one error: write the text of the first that has list->status, as
 * error_format() does for an operator, after "LABEL: " or "LABEL, line N: " unless label is NULL.
 * Writes nothing if the list is empty. Returns list->status. */
enum status error_list_format(const struct error_list *list, const char *label, char *text,
                              size_t size);

#endif
