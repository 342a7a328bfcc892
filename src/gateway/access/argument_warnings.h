/* Warnings about rules whose "arguments" restrict less than they seem to. Performs no I/O. */
#ifndef GATEWAY_ACCESS_ARGUMENT_WARNINGS_H
#define GATEWAY_ACCESS_ARGUMENT_WARNINGS_H

#include "lib/base/json.h"

/* Append a string to the array warnings for each finding of schema_lint() and path_traversal_warn()
 * in a rules document, and for each rule with "arguments" that a rule without them overlaps.
 * upstreams is an array of the names that rules can match. A NULL or invalid document has no
 * warnings. */
void argument_warnings_add(const json_t *document, const json_t *upstreams, json_t *warnings);

#endif
