/* Counts audit lines by user, upstream and tool, for `erlmcp-admin usage`. No I/O. */
#ifndef TELEMETRY_AUDIT_USAGE_H
#define TELEMETRY_AUDIT_USAGE_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"

/* The counts so far. Initialize with usage_init(). */
struct usage {
	json_t *rows; /* {"USER,UPSTREAM,TOOL": [calls, errors, denied]}, keyed by JSON text */
	struct buf key;
	uint64_t recovered; /* lines that are in no row, because they may be duplicates */
};

/* Initialize empty counts. Release them with usage_close(). */
void usage_init(struct usage *usage);
/* Free the counts. */
void usage_close(struct usage *usage);

/* Count an audit line, unless it records a login, a page, an administrative change or a request
 * without a valid credential. It is a call, and also either a denial or an error unless its outcome
 * is ok or canceled. Clients choose the names of tools, so once there are many rows, new names
 * count as null. */
void usage_add(struct usage *usage, struct bytes_view line);

/* Append the rows to b as a JSON array of [user, upstream, tool, calls, errors, denied]. */
void usage_write(const struct usage *usage, struct buf *b);

#endif
