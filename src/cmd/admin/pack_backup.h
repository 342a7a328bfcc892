/* `erlmcp-admin backup packs`, which saves users' files beside a backup (cmd/admin/pack_lists.h).
 */
#ifndef CMD_ADMIN_PACK_BACKUP_H
#define CMD_ADMIN_PACK_BACKUP_H

struct cli;

/* Save the packs of the local node, or with --all-members those of all members, beside the backup
 * at path. Then delete those that no backup there needs. The configuration must be loaded. Returns
 * the exit code, which is CLI_OK only if every pack is there. */
int pack_backup_save(struct cli *c, const char *path);

#endif
