/* Jansson, with two rules of our own. Include this header instead of <jansson.h>, which
 * tools/lint/json.sh checks.
 *
 * 1. An opaque value (mcp/payload.h) is not a string. Jansson has no type for undecoded JSON, so it
 *    is stored in a string node. This header replaces Jansson's three accessors of strings with
 *    ones that treat such a node like a value of any other type.
 *
 * 2. A failed allocation aborts the process, so a document never lacks a member for want of memory.
 *    An insertion can still fail if it is given NULL or invalid UTF-8.
 *
 * json.c has the reasons. */
#ifndef LIB_BASE_JSON_H
#define LIB_BASE_JSON_H

#include <stddef.h>

#include <jansson.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"

/* The first bytes of the node of an opaque value. Valid UTF-8 cannot contain them. */
#define JSON_OPAQUE_TAG "\0\xff"
enum { JSON_OPAQUE_TAG_LEN = sizeof JSON_OPAQUE_TAG - 1 };

/* Return the NUL-terminated JSON text of an opaque value, borrowed from it. For NULL or any other
 * value, the view is empty. */
struct bytes_view json_opaque_text(const json_t *value);

/* Return the contents of a string, borrowed from it. For NULL, an opaque value or a value of
 * another type, the view's pointer is NULL and its length is 0. */
struct bytes_view json_string_view(const json_t *value);

#undef json_is_string
#define json_is_string(value)     (json_string_view(value).at != NULL)
#define json_string_value(value)  ((const char *)json_string_view(value).at)
#define json_string_length(value) (json_string_view(value).len)

/* Make Jansson abort if it cannot allocate. Each program calls this first. */
void json_abort_when_out_of_memory(void);

/* Abort if a buffer from which a JSON value is being made has run out of memory. */
void json_require_memory(const struct buf *b);

#endif
