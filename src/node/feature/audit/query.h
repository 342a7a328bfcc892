/* What `erlmcp-admin calls` and `erlmcp-admin usage` share: options, requests and tables. */
#ifndef NODE_FEATURE_AUDIT_QUERY_H
#define NODE_FEATURE_AUDIT_QUERY_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

struct cli;
struct node_lines;

/* Add the options of a command line to filter (telemetry/audit/line_filter.h). Returns false after
 * printing an error. */
bool query_parse_filter(int argc, char **argv, json_t *filter);

/* Send the filter to all members, and add their responses to list. */
void query_members(struct node_lines *list, struct cli *c, const json_t *filter);

/* Print an error for each name in an array of members that did not respond. */
void query_report_unreachable(const json_t *members);

/* Append a printable copy of text to a row, which is an array. NULL and "" become "-". */
void query_add_cell(json_t *row, const char *text);
/* Append an array of rows to b in aligned columns. A very long cell does not widen its column. */
void query_format_table(const json_t *table, struct buf *b);

#endif
