/* The `erlmcp-admin timeline` command: merges the flight recorders of all nodes into one
 * timeline. */
#ifndef CMD_ADMIN_TIMELINE_TIMELINE_H
#define CMD_ADMIN_TIMELINE_TIMELINE_H

#include <stdbool.h>
#include <stdint.h>

struct cli;

#define TIMELINE_FLAGS "--json", "--since", "--node"

/* Run `erlmcp-admin timeline`: merge and print the events in the given flight recorder files or, if
 * there are none, those of all members. Returns a CLI_* exit code.
 *
 * Arguments: [--since TIME] [--node NODE] [--json] [RECORDER...] */
int timeline_show(struct cli *c, int argc, char **argv);

/* Parse the value of --since: an age such as "5m", or a time in UTC such as "03:10" or
 * "2026-11-22T03:10:00". Returns false if text is neither. */
bool timeline_parse_time(const char *text, int64_t *ret_unix_ms);

#endif
