/* `erlmcp-admin cluster join`, `leave` and the other membership commands. */
#ifndef CMD_ADMIN_MEMBERS_H
#define CMD_ADMIN_MEMBERS_H

struct cli;

/* Submit the membership command c->subcommand to the local node and wait for it to complete.
 * Returns the exit code: 0 if it completed (or started, with --no-wait), 1 if it was rejected or
 * timed out, and 2 if the local node is unreachable. */
int members_command(struct cli *c);

/* Run `erlmcp-admin cluster bootstrap --members NODES`, with the exit codes of members_command().
 */
int members_bootstrap_command(struct cli *c);

#endif
