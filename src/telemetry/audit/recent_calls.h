/* The latest audit lines of a node, kept in memory for `erlmcp-admin calls`. No I/O or locking. */
#ifndef TELEMETRY_AUDIT_RECENT_CALLS_H
#define TELEMETRY_AUDIT_RECENT_CALLS_H

#include "lib/base/buf.h"
#include "lib/base/calendar.h"
#include "lib/base/json.h"
#include "lib/base/queue.h"

/* Classes of records, which are buffered separately so that one cannot displace another. */
enum record_class {
	RECORD_MUTATING,     /* a mutating call that was or may have been executed */
	RECORD_READ,         /* any other call that was executed */
	RECORD_NOT_EXECUTED, /* a denial, or a call that was invalid or could not be served */
	RECORD_CLASSES
};

enum {
	RECENT_CALLS_BYTES_MAX = 1 << 20, /* per class; about 3,000 records */
	RECENT_CALLS_LIMIT_MAX = 10000,
	RECENT_FAILURES_BYTES_MAX = 16 << 10, /* per kind of failure; about 50 records */
};

/* Failed calls are also kept, without their arguments, in two small buffers that follow those of
 * the classes. Successful calls cannot displace them there, and finding them needs no search. */
enum {
	RECENT_ERRORS = RECORD_CLASSES, /* error, unavailable, and unknown unless recovered */
	RECENT_TOOL_ERRORS,
	RECENT_BUFFERS
};

/* The buffers. Initialize with recent_calls_init(). */
struct recent_calls {
	struct queue lines[RECENT_BUFFERS]; /* oldest first */
	size_t bytes[RECENT_BUFFERS];
	char evicted[RECENT_BUFFERS]
	            [TIMESTAMP_SIZE]; /* the latest time of an evicted line, or "" */
};

/* Initialize empty buffers. */
void recent_calls_init(struct recent_calls *calls);
/* Free all lines. */
void recent_calls_close(struct recent_calls *calls);

/* Keep a copy of an audit line, which ends with a newline, and evict the oldest lines of its class
 * as needed. Does nothing if out of memory. */
void recent_calls_add(struct recent_calls *calls, enum record_class class, struct bytes_view line);

/* Append the matching lines to b, in no particular order. filter is NULL or an object, as in
 * telemetry/audit/line_filter.h. Its member "limit" is the number of latest matches to return from
 * each class. If "failures" is true, only the buffers of failed calls are searched. If
 * "unsuccessful" is true, all buffers are searched for failed and denied MCP requests, which may
 * thus appear twice.
 */
void recent_calls_find(const struct recent_calls *calls, const json_t *filter, struct buf *b);

/* Return the Unix time from which no line that such a search could find has been evicted, or 0. */
int64_t recent_calls_kept_since(const struct recent_calls *calls, const json_t *filter);

#endif
