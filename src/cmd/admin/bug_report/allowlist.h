/* Selects what a bug report may contain of a node's status, events and metrics. Text that is not
 * listed is omitted, so a field that is added later stays private by default. Each function appends
 * to ret, and skips input that it cannot parse. */
#ifndef CMD_ADMIN_BUG_REPORT_ALLOWLIST_H
#define CMD_ADMIN_BUG_REPORT_ALLOWLIST_H

#include "lib/base/buf.h"

/* Filter the JSON of `erlmcp-admin status` or `erlmcp-admin explain`. */
void allowlist_status(const char *json, struct buf *ret);

/* Filter the lines of a flight recorder (node/recorder.h). */
void allowlist_events(const char *lines, struct buf *ret);

/* Filter metrics in the Prometheus text format. */
void allowlist_metrics(const char *lines, struct buf *ret);

#endif
