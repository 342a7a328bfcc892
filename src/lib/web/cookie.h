/* The cookies that erlmcp sets in browsers (RFC 6265). Both functions add "__Host-" to the name,
 * which keeps other hosts of the domain from setting the cookie. */
#ifndef LIB_WEB_COOKIE_H
#define LIB_WEB_COOKIE_H

#include "lib/base/buf.h"
#include "lib/http/head.h"

/* Browsers discard a cookie whose name and value exceed 4096 bytes. */
enum { COOKIE_VALUE_MAX = 4000 };

/* A cookie to set. It is HttpOnly, Secure and SameSite=Lax. The strings are borrowed. */
struct cookie {
	const char *name;
	const char *value;  /* letters, digits and "-_.~"; NULL deletes the cookie */
	unsigned max_age_s; /* lifetime in seconds */
};

/* Copy the value of a request's cookie into ret, a buffer of cap bytes, with a terminating NUL. ret
 * is empty after an error. Returns ST_NOT_FOUND if the cookie is missing or empty, ST_MALFORMED if
 * it is repeated or has a character that struct cookie does not allow, or ST_LIMIT. */
CHECKED enum status cookie_value(const struct http_head *head, const char *name, char *ret,
                                 size_t cap);

/* Append the value of the Set-Cookie header for a cookie. Fails the buffer with ST_INVALID if the
 * value has a forbidden character or exceeds COOKIE_VALUE_MAX. */
void cookie_format(struct buf *header, const struct cookie *cookie);

#endif
