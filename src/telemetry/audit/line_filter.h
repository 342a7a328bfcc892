/* Selects audit lines and extracts their members, without parsing them. No I/O. */
#ifndef TELEMETRY_AUDIT_LINE_FILTER_H
#define TELEMETRY_AUDIT_LINE_FILTER_H

#include "lib/base/buf.h"
#include "lib/base/calendar.h"
#include "lib/base/json.h"
#include "telemetry/audit/call_record.h"

enum { LINE_FILTER_MEMBERS = 6 };

/* A prepared filter. The fields are private. */
struct line_filter {
	enum call_outcome outcome;               /* CALL_OUTCOME_COUNT unless it selects one */
	struct buf members[LINE_FILTER_MEMBERS]; /* their text, without the closing quote */
	size_t address;             /* the index of the one whose case is ignored, if any */
	char since[TIMESTAMP_SIZE]; /* or empty */
	char until[TIMESTAMP_SIZE]; /* or empty */
};

/* Prepare a filter from an object whose optional members "user", "upstream", "tool", "method",
 * "outcome" and "request_id" must equal those of a line. The ID of a batch also matches its
 * messages. "since" (inclusive) and "until" (exclusive) are timestamps (lib/base/calendar.h).
 * Release it with line_filter_close(). */
void line_filter_init(struct line_filter *filter, const json_t *json);
/* Free the memory of a filter. */
void line_filter_close(struct line_filter *filter);
/* Return whether line is a record, and matches the filter. */
bool line_filter_matches(const struct line_filter *filter, struct bytes_view line);

/* Return the part of an audit line that precedes its arguments or, if it has none, its closing
 * brace. */
struct bytes_view audit_line_fields(struct bytes_view line);
/* Return the members of a line, other than its arguments, as a new object, or NULL if invalid. */
json_t *audit_line_parse(struct bytes_view line);
/* Copy the timestamp of a line to ret. Returns false if the line is not a complete record. */
bool audit_line_time(struct bytes_view line, char ret[TIMESTAMP_SIZE]);
/* Return the JSON text of the string member `name`, with its quotes, or else a static "null".
 * fields is from audit_line_fields(), and name is a member other than "time". */
struct bytes_view audit_line_string(struct bytes_view fields, const char *name);
/* Return whether the string member `name` equals value, which must need no escaping. */
bool audit_line_has(struct bytes_view fields, const char *name, const char *value);
/* Return the outcome among the fields of a line, or CALL_OUTCOME_COUNT if there is none. For a
 * rejected resend, return why it was rejected, because anyone can mark a request as resent. */
enum call_outcome audit_line_outcome(struct bytes_view fields);
/* Return whether the fields of a line are those of a recovered record. It shows only that a call
 * began, and most such calls also have a record of their success. */
bool audit_line_is_recovered(struct bytes_view fields);
/* Return whether the fields of a line show that an MCP request failed or was denied. */
bool audit_line_is_unsuccessful(struct bytes_view fields);

#endif
