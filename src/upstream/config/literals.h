/* The values in an entry's "env", "headers", "oauth" and "discovery" that do not come from
 * variables. Any of them may be a secret. */
#ifndef UPSTREAM_CONFIG_LITERALS_H
#define UPSTREAM_CONFIG_LITERALS_H

#include <jansson.h>

#include "lib/base/status.h"

/* Add the literal values of a borrowed entry to *secrets, as in secrets_add(). Returns ST_OK,
 * ST_NOT_FOUND if it has none, or ST_NOMEM. */
CHECKED enum status literals_collect(const json_t *entry, json_t **secrets);

#endif
