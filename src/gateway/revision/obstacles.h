/* Collects what the members report about a change, so that each text is shown once. No I/O. */
#ifndef GATEWAY_REVISION_OBSTACLES_H
#define GATEWAY_REVISION_OBSTACLES_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

/* A zeroed value is empty. All members are {TEXT: {NODE: true}}, in the order of their arrival. */
struct obstacles {
	json_t *errors;
	json_t *unusable_grants;
	json_t *warnings;
};

/* Record a node's report. errors is an array of texts, and grants the result of
 * upstream_trial_unusable_grants(). Both are borrowed, and may be NULL or malformed. A report may
 * repeat an earlier one. */
void obstacles_record(struct obstacles *all, const char *node, const json_t *errors,
                      json_t *grants);

/* Record the result of a node's upstream_trial_host_warnings() likewise. */
void obstacles_record_warnings(struct obstacles *all, const char *node, const json_t *warnings);

/* Append the first error to first, as it is, and a printable line for each other one to rest. Each
 * has the form "NODE: TEXT (also on NODE, NODE)". */
void obstacles_describe_errors(const struct obstacles *all, struct buf *first, struct buf *rest);

/* Append a printable line for each warning and unusable grant to ret. */
void obstacles_describe_warnings(const struct obstacles *all, struct buf *ret);

/* Release the members. */
void obstacles_close(struct obstacles *all);

#endif
