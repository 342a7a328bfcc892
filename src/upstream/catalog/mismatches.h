/* Compares an upstream's definitions with its pins (upstream/config/pins.h), and remembers the
 * mismatches for the audit log, the alarm and `erlmcp-admin pin`. HTTP thread only. */
#ifndef UPSTREAM_CATALOG_MISMATCHES_H
#define UPSTREAM_CATALOG_MISMATCHES_H

#include <stdbool.h>

#include "lib/base/json.h"
#include "upstream/config/pins.h"

struct upstream;

/* Return whether the upstream has pins, and a borrowed definition, as the upstream sent it, is not
 * among them. If so, record it in up->mismatches, unless that has reached its limit. A record has
 * "kind", "name", "digest", "seen_ms" (monotonic) and, unless it is too large, the normal form as
 * "definition". home is as for pin_form_normalize(). */
bool mismatches_check(struct upstream *up, enum pin_kind kind, json_t *definition,
                      const char *home);

#endif
