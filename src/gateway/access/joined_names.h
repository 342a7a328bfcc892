/* Finds several names in one string of the access rules, as in "!eve, !mal", which excludes nobody.
 * New rules must have none. Those of a revision keep their meaning, so parsing accepts them. */
#ifndef GATEWAY_ACCESS_JOINED_NAMES_H
#define GATEWAY_ACCESS_JOINED_NAMES_H

#include "lib/base/error_list.h"

/* Add an error for each such string. The document need not be valid, and may be NULL. */
void joined_names_find(json_t *document, struct error_list *errors);

/* Return whether there is none. Otherwise write the first error to a buffer of `size` bytes. */
bool joined_names_check(json_t *document, char *error, size_t size);

#endif
