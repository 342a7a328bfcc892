/* The values in an entry's "env", "headers", "oauth" and "discovery" that do not come from
 * variables. Any of them may be a secret. */
#ifndef UPSTREAM_CONFIG_LITERALS_H
#define UPSTREAM_CONFIG_LITERALS_H

#include <jansson.h>

#include "lib/base/status.h"

/* Add the secrets of a borrowed entry to *secrets, as in secret_mask_collect(). Returns ST_OK,
 * ST_NOT_FOUND if it has no literal values, or ST_NOMEM. */
CHECKED enum status literals_collect(const json_t *entry, json_t **secrets);

#endif
