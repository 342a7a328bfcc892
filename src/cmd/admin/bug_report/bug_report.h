/* The `erlmcp-admin bug-report` command (doc/troubleshooting/diagnosing.md). */
#ifndef CMD_ADMIN_BUG_REPORT_BUG_REPORT_H
#define CMD_ADMIN_BUG_REPORT_BUG_REPORT_H

struct cli;

/* Write the public diagnostics of all reachable members to a new tar archive, named by c->args[0].
 * Returns CLI_OK if it was written, even if some members did not respond. */
int bug_report_command(struct cli *c);

#endif
