/* Compares an upstream's definitions with its pins (upstream/config/pins.h), and remembers the
 * mismatches for the audit log, the alarm and `erlmcp-admin pin`. HTTP thread only. */
#ifndef UPSTREAM_CATALOG_MISMATCHES_H
#define UPSTREAM_CATALOG_MISMATCHES_H

#include <stdint.h>

#include "lib/base/json.h"
#include "upstream/config/pins.h"

struct upstream;

/* A definition that an upstream has sent, and that is not among its pins. */
struct mismatch {
	struct mismatch *next; /* in upstream.mismatches, oldest first */
	/* Identifies it. All definitions that cannot be pinned share the empty digest. */
	struct pin_digest digest;
	enum pin_kind kind;
	char *name;         /* owned; "" if it has none, or is too long */
	json_t *definition; /* in the normal form; owned; NULL if it is too large */
	int64_t seen_ms;    /* when it was last known to be listed; monotonic */
	bool is_reported;   /* by pin_review_poll() */
};

/* Return whether the upstream has pins, and a borrowed definition, as the upstream sent it, is not
 * among them. If so, record it in up->mismatches, unless that has reached its limit. home is as for
 * pin_form_normalize(). */
bool mismatches_check(struct upstream *up, enum pin_kind kind, json_t *definition,
                      const char *home);

/* Unlink and free the mismatch *link, which makes that point to the next one. */
void mismatches_remove(struct mismatch **link);
/* Free all mismatches of the upstream. */
void mismatches_clear(struct upstream *up);

#endif
