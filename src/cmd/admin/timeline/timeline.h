/* The `erlmcp-admin timeline` command: merges the flight recorders of all nodes into one
 * timeline. */
#ifndef CMD_ADMIN_TIMELINE_TIMELINE_H
#define CMD_ADMIN_TIMELINE_TIMELINE_H

struct cli;

/* Run `erlmcp-admin timeline`: merge and print the events in the given flight recorder files or, if
 * there are none, those of all members. Returns a CLI_* exit code.
 *
 * Arguments: [--since TIME] [--node NODE] [--json] [RECORDER...] */
int timeline_show(struct cli *c);

#endif
