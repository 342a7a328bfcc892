/* The values in an entry's secret keys (entry_keys.h) that do not come from variables. */
#ifndef UPSTREAM_CONFIG_LITERALS_H
#define UPSTREAM_CONFIG_LITERALS_H

#include "lib/base/json.h"

/* Return whether a borrowed entry, which need not be valid, has such a value. */
bool literals_occur(json_t *entry);

#endif
