/* `erlmcp-admin restore`. */
#ifndef CMD_ADMIN_RESTORE_H
#define CMD_ADMIN_RESTORE_H

struct cli;

/* Run `erlmcp-admin restore FILE|- [--dry-run]`: create a new cluster from a backup.
 * The node must be stopped and its data directory empty, and no seed may run in a cluster. Root
 * becomes the owner of the data directory. Returns the process exit code. */
int restore_command(struct cli *c);

#endif
