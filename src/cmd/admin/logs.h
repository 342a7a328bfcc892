/* The `erlmcp-admin logs` command: shows the recent stderr of an upstream on all nodes. */
#ifndef CMD_ADMIN_LOGS_H
#define CMD_ADMIN_LOGS_H

struct cli;

/* Run `erlmcp-admin logs`. Returns a CLI_* exit code: CLI_FAILED if the upstream is unknown or a
 * node did not respond, and CLI_DOWN if none did. With --follow, it runs until it is interrupted or
 * its output is closed. */
int logs_show(struct cli *c);

#endif
