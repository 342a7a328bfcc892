/* What the commands share that work on the data directory of a stopped node: `cluster recover`,
 * `restore` and `backup salvage`. A function that fails has printed the error. */
#ifndef CMD_ADMIN_OFFLINE_H
#define CMD_ADMIN_OFFLINE_H

#include <stddef.h>
#include <stdint.h>

#include "node/offline_recovery.h"

struct cli;
struct store;
struct table;

/* Print an error, and return CLI_FAILED. */
int offline_fail(const struct cli *c, const char *error);

/* Return true if the node will be able to use files that this process creates in data_dir. */
bool offline_check_owner(const struct cli *c, const char *data_dir);

/* If this process is root's and the node is another user's, become that user for good. Returns
 * false if that fails. */
bool offline_become_owner(const struct cli *c);

/* Lock the data directory so that no node can run in it. Returns the lock's file descriptor, or -1.
 */
int offline_lock(const struct cli *c, const char *data_dir);

/* Complete a recovery or restore that was interrupted after its commit point, or only report it
 * unless confirmed. Returns the exit code, or -1 if the caller should continue with its own
 * operation. */
int offline_finish_interrupted(const struct cli *c, bool confirmed);

/* Delete all rows of a table from a store in memory, at the given log index, and count them. */
bool offline_discard_table(const struct cli *c, struct store *s, const struct table *table,
                           uint64_t index, size_t *ret_rows);

/* Suspend and count the API keys in a store in memory, and print how to reinstate them. */
bool offline_suspend_keys(const struct cli *c, struct store *s, uint64_t index, size_t *ret_keys);

/* Leave a note of the operation, which the node adds to its audit log when it starts. */
void offline_note_change(const struct cli *c, const char *action, const struct recovery_plan *plan);

/* Print how far a log goes, so that the operator can compare it with others. */
void offline_show_last_entry(const struct offline_log_info *log);

/* Print which changes to access may be lost. `when` is a phrase such as "after the backup". */
void offline_warn_about_revocations(const char *when);

/* Print the command that starts the service, if the node is one. */
void offline_print_how_to_start(const struct cli *c);

#endif
