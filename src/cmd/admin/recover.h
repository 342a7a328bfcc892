/* The disaster recovery commands of erlmcp-admin: `cluster recover`, `backup` and `restore`. */
#ifndef CMD_ADMIN_RECOVER_H
#define CMD_ADMIN_RECOVER_H

struct cli;

/* Run `erlmcp-admin cluster recover [--yes]` on a stopped node after permanent quorum loss. Reports
 * what would be kept and, with --yes, creates a new single-node cluster from the node's data.
 * Returns the process exit code. */
int recover_command(struct cli *c, int argc, char **argv);

/* Run `erlmcp-admin backup [verify] FILE`: have the running node write a backup, or verify one
 * offline. Returns the process exit code. */
int backup_command(struct cli *c, int argc, char **argv);

/* Run `erlmcp-admin restore FILE [--dry-run]`: create a new single-node cluster from a backup. The
 * node must be stopped and its data directory empty. Returns the process exit code. */
int restore_command(struct cli *c, int argc, char **argv);

#endif
