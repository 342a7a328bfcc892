/* Removes the stray spaces around names in the access rules, so that "!bob " excludes bob. */
#ifndef GATEWAY_ACCESS_TRIMMED_RULES_H
#define GATEWAY_ACCESS_TRIMMED_RULES_H

#include "lib/base/json.h"

/* Return a new reference to document itself if it has no such spaces, and otherwise to a copy
 * without them. Groups whose names then coincide are merged. The document need not be valid, and
 * may be NULL. */
json_t *trimmed_rules(json_t *document);

#endif
