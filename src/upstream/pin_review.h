/* What operators learn about definitions and their pins. HTTP thread only. */
#ifndef UPSTREAM_PIN_REVIEW_H
#define UPSTREAM_PIN_REVIEW_H

#include "lib/base/json.h"

struct provider;
struct upstream_set;

/* Receives a printable description of a new mismatch, which is valid during the call. */
typedef void (*pin_mismatch_cb)(void *arg, const char *text);

/* Log and report each new mismatch, and forget those that are resolved. Returns the name of the
 * first upstream that still has one, or NULL. Call this about once per second. */
const char *pin_review_poll(struct upstream_set *set, pin_mismatch_cb report, void *arg);

/* Return a new object with the definitions of an upstream that this node knows, including those of
 * clients' own instances. "tools", "prompts" and "instructions" are each {DIGEST: DEFINITION}, in
 * the normal form. The keys of "unpinned" are the digests of those that match no pin. "incomplete"
 * is true if a mismatch is too large or ambiguous to be included. "listed" is false until the lists
 * have arrived, and "pins" has the pins in force, if any. */
json_t *pin_review_definitions(struct provider *provider);

#endif
