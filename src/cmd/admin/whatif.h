/* The `erlmcp-admin whatif` command: predicts which nodes would keep serving after a partition or
 * node failure. */
#ifndef CMD_ADMIN_WHATIF_H
#define CMD_ADMIN_WHATIF_H

struct cli;

/* Run `erlmcp-admin whatif`: simulate the partition or node failure described in argv and print the
 * outcome, as JSON with --json. Does not affect the cluster. Returns a CLI_* exit code. */
int whatif_show(struct cli *c, int argc, char **argv);

#endif
