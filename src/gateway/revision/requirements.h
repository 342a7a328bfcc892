/* The settings that need a minimum state version. Performs no I/O.
 *
 * A member of an older release ignores a setting that it does not know, or refuses what contains
 * it. A restriction would then depend on which node a client reaches. The state version proves that
 * every member enforces the setting, and keeps older releases from rejoining. */
#ifndef GATEWAY_REVISION_REQUIREMENTS_H
#define GATEWAY_REVISION_REQUIREMENTS_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "gateway/revision/store.h"

enum { REQUIREMENT_ERROR_MAX = 320 }; /* bytes, including the terminator */

/* Return whether a cluster at state_version enforces every setting in a part of a revision,
 * including those of disabled entries. Otherwise, describe the first one in error, as "PROBLEM;
 * FIX". document is borrowed, and may be NULL or invalid. */
CHECKED bool revision_requirements_met(enum revision_part part, const json_t *document,
                                       uint32_t state_version, char error[REQUIREMENT_ERROR_MAX]);

#endif
