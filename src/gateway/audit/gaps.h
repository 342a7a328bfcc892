/* What a node's audit records lack (telemetry/audit/gap.h), and the recovery of its recent failures
 * after a restart. Any thread may call these functions. */
#ifndef GATEWAY_AUDIT_GAPS_H
#define GATEWAY_AUDIT_GAPS_H

#include "lib/base/buf.h"
#include "telemetry/audit/gap.h"

struct gateway;

/* Add the records that this process has dropped to *history, and keep a copy of the result. */
void gateway_merge_record_history(struct gateway *gw, struct record_history *history);

/* Return the number of members, or 0 while the node is starting. */
unsigned gateway_count_record_keepers(struct gateway *gw);

/* Return the gap of the audit log, which must be a regular file. Records that were dropped at
 * until_ms or later do not count. Blocks on disk I/O. */
struct record_gap gateway_find_gap_in_files(struct gateway *gw, int64_t until_ms);

/* Return the gap of what gateway_find_recent_calls() searches for this filter. */
struct record_gap gateway_find_gap_in_memory(struct gateway *gw, const json_t *filter);

/* Like gateway_find_recent_calls(). If the filter's "gaps" is true, that gap is the first line, in
 * the form of record_gap_encode(). */
void gateway_report_recent_calls(struct gateway *gw, const json_t *filter, struct buf *b);

/* Add the failures at the end of the audit log, which must be a regular file, to the recent calls.
 * Call it before the gateway starts serving. Blocks on disk I/O. */
void gateway_recall_failures(struct gateway *gw);

#endif
