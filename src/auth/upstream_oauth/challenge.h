/* The Bearer challenge in an upstream's WWW-Authenticate header (RFC 9110, 11.6.1; RFC 6750, 3). */
#ifndef AUTH_UPSTREAM_OAUTH_CHALLENGE_H
#define AUTH_UPSTREAM_OAUTH_CHALLENGE_H

#include <stddef.h>

enum { CHALLENGE_SIZE = 8192 }; /* of a header with its NUL, and thus of any of its parameters */

/* Copy the unquoted value of the Bearer challenge's parameter into ret, a buffer of cap bytes, with
 * a terminating NUL. Returns false, with ret empty, if it is missing, empty or too long. */
bool challenge_parameter(const char *header, const char *name, char *ret, size_t cap);

#endif
