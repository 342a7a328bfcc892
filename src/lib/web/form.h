/* Query strings and form bodies (application/x-www-form-urlencoded). */
#ifndef LIB_WEB_FORM_H
#define LIB_WEB_FORM_H

#include "lib/base/buf.h"
#include "lib/http/conn.h"

/* Return the query string of a request. */
struct http_text form_of_query(const struct http_head *head);

/* Return the body of a request, or an empty text unless its Content-Type is that of a form. */
struct http_text form_of_body(const struct http_request *request);

/* Decode the field with this name into ret, a buffer of cap bytes, with a terminating NUL. ret is
 * empty after an error.
 *
 * Returns ST_NOT_FOUND if the field is missing or empty, and ST_MALFORMED if it is repeated (both
 * as in RFC 6749, 3.1) or contains a NUL or invalid UTF-8. Returns ST_LIMIT if it does not fit, or
 * ST_NOMEM. Names are compared without decoding. */
CHECKED enum status form_field(struct http_text form, const char *name, char *ret, size_t cap);

/* Like form_field(), but accept identical repetitions of the field. */
CHECKED enum status form_repeatable_field(struct http_text form, const char *name, char *ret,
                                          size_t cap);

/* Append name=value to a form body, with value percent-encoded. Does nothing if value is NULL.
 * Errors are reported by buf_status(). */
void form_append(struct buf *form, const char *name, const char *value);

/* Like form_append(), for the query of a URL that has no fragment: adds "?" or "&" as needed. */
void form_append_query(struct buf *url, const char *name, const char *value);

#endif
