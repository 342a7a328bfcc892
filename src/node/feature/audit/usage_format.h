/* The rows of `erlmcp-admin usage` as a table, CSV or JSON. No I/O. */
#ifndef NODE_FEATURE_AUDIT_USAGE_FORMAT_H
#define NODE_FEATURE_AUDIT_USAGE_FORMAT_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

struct usage_sums;

/* Append finished sums to b in aligned columns, below their titles. */
void usage_format_table(const struct usage_sums *sums, struct buf *b);
/* Append finished sums to b as CSV with a header. No cell is a formula to a spreadsheet. */
void usage_format_csv(const struct usage_sums *sums, struct buf *b);
/* Return finished sums as a new array of objects. */
json_t *usage_format_json(const struct usage_sums *sums);

#endif
