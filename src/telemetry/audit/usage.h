/* Counts audit lines by user, upstream and tool, for `erlmcp-admin usage`. No I/O. */
#ifndef TELEMETRY_AUDIT_USAGE_H
#define TELEMETRY_AUDIT_USAGE_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"

/* The counts so far. Initialize with usage_init(). */
struct usage {
	json_t *rows; /* {"USER,UPSTREAM,TOOL": [the numbers of a row]}, keyed by JSON text */
	struct buf key;
	bool omit_tools;        /* count every tool as null; may be set before the first line */
	size_t unexecuted_rows; /* rows that were added for a request that was not executed */
	uint64_t recovered;     /* lines that are in no row, because they may be duplicates */
};

/* Initialize empty counts. Release them with usage_close(). */
void usage_init(struct usage *usage);
/* Free the counts. */
void usage_close(struct usage *usage);

/* Count an audit line, unless it records a login, a page, an administrative change or a request
 * whose client was not authenticated. It is a call, and also either a denial or an error unless its
 * outcome is ok or canceled. */
void usage_add(struct usage *usage, struct bytes_view line);

/* Return whether usage_add() may count new names of tools as null from now on. Clients choose those
 * names, so the number of rows is limited. */
bool usage_is_full(const struct usage *usage);

/* Append the rows to b as a JSON array of [user, upstream, tool, calls, errors, denied, last use].
 * The last use is the Unix time in milliseconds of the latest call that was not denied, or 0. */
void usage_write(const struct usage *usage, struct buf *b);

#endif
