/* `erlmcp-admin cluster join`, `leave` and the other membership commands. */
#ifndef CMD_ADMIN_MEMBERS_H
#define CMD_ADMIN_MEMBERS_H

struct cli;

/* Submit a membership command to the local node and wait for it to complete. argv[0] is the
 * subcommand, followed by node names and flags in any order. Returns the exit code: 0 if it
 * completed (or started, with --no-wait), 1 if it was rejected or timed out, and 2 if the local
 * node is unreachable. */
int members_command(struct cli *c, int argc, char **argv);

#endif
