/* A search of one node's audit records, in its memory and in its files. */
#ifndef NODE_FEATURE_AUDIT_SEARCH_H
#define NODE_FEATURE_AUDIT_SEARCH_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

struct gateway;

enum {
	SEARCH_TIME_MAX_MS = 8000, /* a search then returns what it has found */
	SEARCH_REPLY_TIMEOUT_MS = SEARCH_TIME_MAX_MS + 4000,
};

/* What to search. All pointers are borrowed. */
struct search_request {
	struct gateway *gateway; /* NULL if the node runs without HTTP */
	const char *node;        /* its name */
	const char *path;        /* of the audit log, or "" if it is not a regular file */
	unsigned old_files;
	const json_t *filter; /* see telemetry/audit/line_filter.h */
};

/* Append the latest matching lines to b: at least the filter's "limit" if there are as many, in no
 * order, and possibly twice. If the files could not be searched completely, a line of the form
 * {"incomplete": MESSAGE, "node": NAME} follows. If the filter's "gaps" is true, one line is from
 * record_gap_encode(). Blocks on disk I/O. */
void search_calls(const struct search_request *request, struct buf *b);

/* Append one line to b, with an object that has these members. Blocks on disk I/O.
 *
 *   node        the node's name
 *   source      "file", or "memory" if the node has only its recent records
 *   oldest      the time of the oldest record that was read, or null
 *   incomplete  why matches may be missing, or null
 *   recovered   see struct usage
 *   records     the number of records that were read
 *   cursor      where to continue; absent on the last page
 *   rows        see usage_write()
 *
 * If the filter has a "cursor", which is {} at first, the result is one page of a search that has
 * no time limit. Each record is counted in one page. For "omit_tools", see struct usage. */
void search_usage(const struct search_request *request, struct buf *b);

#endif
