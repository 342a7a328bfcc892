/* `erlmcp-admin cluster resolve`: resolves a split brain between two clusters with a common origin
 * by keeping one of them. */
#ifndef CMD_ADMIN_RESOLVE_H
#define CMD_ADMIN_RESOLVE_H

struct cli;

/* Run `erlmcp-admin cluster resolve NODE --keep THIS|THAT [--yes]`. Prints the differences between
 * the local cluster (THIS) and NODE's cluster (THAT). With --yes, the members of the cluster that
 * is not kept move their data aside. Returns the process exit code. */
int resolve_command(struct cli *c);

#endif
