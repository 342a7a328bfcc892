/* Conversion between Unix time and RFC 3339 timestamps in UTC. */
#ifndef LIB_BASE_CALENDAR_H
#define LIB_BASE_CALENDAR_H

#include <stdbool.h>
#include <stdint.h>

/* Size of "2026-01-31T23:59:59.999Z", including the NUL. */
enum { TIMESTAMP_SIZE = 25 };

/* Format Unix time in milliseconds as an RFC 3339 timestamp in UTC. Times outside of the years 1970
 * to 9999 are clamped. Timestamps sort chronologically as strings. */
void timestamp_format(int64_t unix_ms, char ret[TIMESTAMP_SIZE]);

/* Parse a timestamp in exactly the form that timestamp_format() produces. Returns false if text is
 * not one. */
bool timestamp_parse(const char *text, int64_t *ret_unix_ms);

#endif
