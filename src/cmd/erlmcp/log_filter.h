/* Filters the merged logs of a local cluster for display on a terminal. Errors and messages about
 * MCP servers are shown once, even if every node logs them. Other notices and warnings, such as
 * those about unreachable peers, are suppressed. */
#ifndef CMD_ERLMCP_LOG_FILTER_H
#define CMD_ERLMCP_LOG_FILTER_H

#include <stddef.h>

enum {
	LOG_FILTER_LINES_MAX = 64, /* history size; lines evicted from it may be shown again */
	LOG_FILTER_TEXT_MAX = 256,
};

/* Ring buffer of recently shown log messages, used to suppress duplicates. */
struct log_filter {
	char history[LOG_FILTER_LINES_MAX][LOG_FILTER_TEXT_MAX];
	unsigned next; /* next slot to overwrite, modulo the history size */
};

/* Return true if the log line should be shown, and record it so that duplicates are suppressed.
 * line has no trailing newline. The filter must be zeroed before first use. */
bool log_filter_accept(struct log_filter *filter, const char *line);

#endif
