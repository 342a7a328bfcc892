/* The --since option of commands that list events. */
#ifndef NODE_CLI_SINCE_H
#define NODE_CLI_SINCE_H

#include <stdint.h>

/* Parse the value of --since: an age such as "5m", or a time in UTC such as "03:10", "2026-11-22"
 * or "2026-11-22T03:10:00". Returns false if text is neither. */
bool cli_parse_since(const char *text, int64_t *ret_unix_ms);

/* Parse a date such as "2026-11-22" into the start of that day in UTC. Returns false if text is not
 * one. */
bool cli_parse_date(const char *text, int64_t *ret_unix_ms);

#endif
