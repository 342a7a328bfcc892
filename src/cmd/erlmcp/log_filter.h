/* Filters the merged logs of a local cluster for display on a terminal. Errors and messages about
 * MCP servers are shown once, even if every node logs them. Other notices and warnings, such as
 * those about unreachable peers, are suppressed. */
#ifndef CMD_ERLMCP_LOG_FILTER_H
#define CMD_ERLMCP_LOG_FILTER_H

#include "config/log.h"

enum { LOG_FILTER_LINES_MAX = 64 }; /* history size; lines evicted from it may be shown again */

/* Ring buffer of recently shown log messages, used to suppress duplicates. */
struct log_filter {
	struct log_label history[LOG_FILTER_LINES_MAX];
	unsigned next; /* next slot to overwrite, modulo the history size */
};

/* Return the part of line that should be shown, which omits its label, or NULL for nothing. A line
 * without a label, such as a crash report's, is always shown. line has no trailing newline. The
 * filter must be zeroed before first use. */
const char *log_filter_apply(struct log_filter *filter, const char *line);

#endif
