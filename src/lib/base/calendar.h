/* Conversion between Unix time and UTC calendar dates, without the C library's time zone state. */
#ifndef LIB_BASE_CALENDAR_H
#define LIB_BASE_CALENDAR_H

#include <stdbool.h>
#include <stdint.h>

/* Convert a non-negative number of days since 1970-01-01 to a Gregorian date. Months and days are
 * numbered from 1. */
void date_from_days(int64_t days, int64_t *year, unsigned *month, unsigned *day);

/* Size of "2026-01-31T23:59:59.999Z", including the NUL. */
enum { TIMESTAMP_SIZE = 25 };

/* Format Unix time in milliseconds as an RFC 3339 timestamp in UTC. Times outside of the years 1970
 * to 9999 are clamped. Timestamps sort chronologically as strings. */
void timestamp_format(int64_t unix_ms, char ret[TIMESTAMP_SIZE]);

/* Parse a timestamp in exactly the form that timestamp_format() produces. Returns false if text is
 * not one. */
bool timestamp_parse(const char *text, int64_t *ret_unix_ms);

#endif
