/* Decides which installations (store.h) stay on disk, and discards the others. Runs in the helper.
 *
 * An installation stays while it is in use. One that has been in force also stays for a rollback:
 * the two latest of a server's other recipes do, and those of a removed server for
 * SANDBOX_HOME_RETENTION_DAYS. */
#ifndef UPSTREAM_PACKAGE_PRUNING_H
#define UPSTREAM_PACKAGE_PRUNING_H

#define PACKAGE_IN_FORCE "+"

/* Return whether two names of installations or recipes have the same OWNER. */
bool package_has_same_owner(const char *name, const char *other);

/* Prune the installations in the working directory. Each of the NULL-terminated items is:
 *
 *   DIRECTORY                     an installation that is in use
 *   PACKAGE_IN_FORCE DIRECTORY    one that has come into force since the last call, in that order
 *   OWNER-RECIPE                  the recipe of an ended trial
 *
 * Other owners, which may be other nodes', lose only what has expired. */
void package_prune(char *const *items);

#endif
