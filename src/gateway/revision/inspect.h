/* Reads the configuration for `erlmcp-admin show` and `diff`. HTTP thread only. */
#ifndef GATEWAY_REVISION_INSPECT_H
#define GATEWAY_REVISION_INSPECT_H

#include <stdint.h>

#include "gateway/revision/store.h"
#include "lib/base/json.h"

/* Return a new reference to a part of the configuration in force, with its secrets, or NULL if it
 * is unreadable. Before the first revision, that is what this node serves. */
json_t *revision_read_current(const struct gateway *gw, enum revision_part part);

/* Return a static text that explains a failure of revision_read() to an operator. */
const char *revision_read_error(enum status st);

/* Handle a borrowed request with "target", the revision, and "servers" or "rules", which select a
 * part. The defaults are the revision in force and both parts. Returns a new object with "number"
 * and the masked parts, or with "error". The parts have a base (base.h) unless "no_base" is true.
 * Returns NULL if out of memory. */
json_t *revision_show(const struct gateway *gw, const json_t *request);

/* Like revision_show(), but compare "target" with the revision "other", or with the documents
 * "servers" and "rules", whose labels are "servers_path" and "rules_path". Without those, a given
 * "target" is compared with the revision in force, and the default with this node's files. The
 * result has "report", which is empty if nothing differs. */
json_t *revision_diff(const struct gateway *gw, const json_t *request);

#endif
