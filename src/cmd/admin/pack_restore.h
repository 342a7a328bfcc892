/* The part of `erlmcp-admin restore` that brings users' files back. It only adds to
 * upstream_home_dir, so it can be repeated. A function that fails has printed the error. */
#ifndef CMD_ADMIN_PACK_RESTORE_H
#define CMD_ADMIN_PACK_RESTORE_H

struct archive_header;
struct cli;
struct pack_restore;
struct store;

/* Choose the packs for the backup that was loaded from path, as the command's flags say. Call it
 * before offline_become_owner(), because often only root can read them. Returns NULL on failure. */
struct pack_restore *pack_restore_open(const struct cli *c, const char *path,
                                       const struct archive_header *header, const struct store *s);

/* Print what comes back and what does not, or nothing if the backup knows of no files. */
void pack_restore_show(const struct pack_restore *restore);

/* Store the packs for the node, which must be stopped. Returns false on failure. */
bool pack_restore_run(struct pack_restore *restore);

/* Free restore, which may be NULL. */
void pack_restore_close(struct pack_restore *restore);

#endif
