/* What an audit command searches: the members to ask, and the meaning of the names in its options.
 */
#ifndef NODE_FEATURE_AUDIT_SCOPE_H
#define NODE_FEATURE_AUDIT_SCOPE_H

#include "lib/base/json.h"
#include "node/cli/survey.h"

struct cli;

/* The resolved options of a command. All values are owned. */
struct audit_scope {
	struct survey survey;
	json_t *filters;   /* a record is wanted if it matches one; it never matches two */
	json_t *upstreams; /* an object with a "name" for each configured one, or NULL if unknown */
	json_t *entries;   /* see catalog_names.h; NULL if unknown or not needed */
	bool complete;     /* false if the tool may have meanings that the filters lack */
};

/* Resolve a filter from query_parse_filter(), whose tool may be an upstream's own name or one that
 * clients see. Warns if the scope is not complete. Release it with audit_scope_close(). */
void audit_scope_init(struct audit_scope *scope, struct cli *c, const json_t *filter);
/* Free the values of a scope. */
void audit_scope_close(struct audit_scope *scope);

/* Return CLI_OK if the filter's user, upstream and tool exist. Otherwise, print an error, and
 * return CLI_USAGE for an unknown name or CLI_FAILED if it cannot be checked. Records outlive their
 * names, so call this only if no record matches. */
int audit_scope_check_names(struct audit_scope *scope);

#endif
