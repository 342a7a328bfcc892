/* `erlmcp-admin backup`, and the reading of backup files. */
#ifndef CMD_ADMIN_BACKUP_H
#define CMD_ADMIN_BACKUP_H

struct archive_header;
struct cli;
struct store;

/* Run `erlmcp-admin backup [verify | salvage | fetch | packs] FILE`: write a backup, or verify one
 * offline. Returns the process exit code. */
int backup_command(struct cli *c);

/* Verify the backup at path, or on standard input if path is "-", and load it into the empty store
 * s. On failure, print the file, offset, cause and remedy, and return false. */
bool backup_load(const struct cli *c, const char *path, struct store *s,
                 struct archive_header *ret);

/* Like backup_load(), for a file that the operator has not named. Prints nothing. */
bool backup_try_load(const char *path, struct store *s, struct archive_header *ret);

/* Return the directory of the backup at path. The caller frees it. */
char *backup_directory(const char *path);

/* Print the origin and size of what backup_load() has loaded. */
void backup_show(const struct archive_header *header, const struct store *s);

#endif
