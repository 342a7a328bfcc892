/* Conversion between Unix time and dates in UTC. It reads no clock. */
#ifndef LIB_BASE_CALENDAR_H
#define LIB_BASE_CALENDAR_H

#include <stdint.h>

#include "lib/base/buf.h"

/* Size of "2026-01-31T23:59:59.999Z", including the NUL. */
enum { TIMESTAMP_SIZE = 25 };

/* Format Unix time in milliseconds as an RFC 3339 timestamp in UTC. Times outside of the years 1970
 * to 9999 are clamped. Timestamps sort chronologically as strings. */
void timestamp_format(int64_t unix_ms, char ret[TIMESTAMP_SIZE]);

/* Parse a timestamp in exactly the form that timestamp_format() produces. Returns false if text is
 * not one. */
bool timestamp_parse(const char *text, int64_t *ret_unix_ms);

/* Append Unix time in seconds to b as an HTTP date (RFC 9110, 5.6.7). */
void http_date_append(struct buf *b, int64_t unix_s);

/* Return whether the Gregorian calendar has this date. Months and days are numbered from 1. */
bool date_exists(int year, int month, int day);

#endif
