/* `erlmcp-admin cluster recover`. */
#ifndef CMD_ADMIN_RECOVER_H
#define CMD_ADMIN_RECOVER_H

struct cli;

/* Run `erlmcp-admin cluster recover [--yes]` on a stopped node after permanent quorum loss. Reports
 * what would be kept and, with --yes, creates a new single-node cluster from the node's data.
 * Returns the process exit code. */
int recover_command(struct cli *c);

#endif
