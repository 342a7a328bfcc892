/* What `erlmcp-admin calls` and `erlmcp-admin usage` share: options and requests. */
#ifndef NODE_FEATURE_AUDIT_QUERY_H
#define NODE_FEATURE_AUDIT_QUERY_H

#include "lib/base/json.h"

struct cli;
struct node_lines;
struct survey;

/* Add the command's flags to filter (telemetry/audit/line_filter.h). For ret_skip, see
 * node_lines_parse_until(). Returns false after printing an error. */
bool query_parse_filter(const struct cli *c, json_t *filter, size_t *ret_skip);

/* Ask the members for the records that match filter, and add their replies to list. */
void query_records(struct node_lines *list, struct survey *survey, const json_t *filter);

/* Report each name in an array of members that did not respond. */
void query_report_unreachable(const struct survey *survey, const json_t *names);

#endif
