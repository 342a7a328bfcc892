/* The users with rows in the replicated tables, and all names of each.
 *
 * A search takes too long for the replica's loop, so it uses a copy of the rows (query.h).
 * Rows that have expired at the Unix time now_ms are left out. No result contains a credential. */
#ifndef NODE_FEATURE_KEYS_DIRECTORY_H
#define NODE_FEATURE_KEYS_DIRECTORY_H

#include "auth/identity/user.h"
#include "lib/base/json.h"
#include "replication/table/table.h"

/* The format of the error for a name that matches nobody. */
#define DIRECTORY_UNKNOWN "there is no user %s: `erlmcp-admin user list` shows the full names"

/* The tables that have rows for users. The last two have only a digest of the name. */
enum user_table_id {
	USER_ACCOUNTS,
	USER_KEYS,
	USER_LOGINS,
	USER_SECRETS,
	USER_SESSIONS,
	USER_LAST_USE,
	USER_BLOCKS,
	USER_GRANTS,
	USER_REVOCATIONS,
	USER_TABLES,
};

/* The definitions of those tables. */
extern const struct user_table {
	const struct table *table;
	const char *section;     /* its name in the commands' output, or NULL */
	const char *time_member; /* of its JSON rows, which shows a use; or NULL */
} user_tables[USER_TABLES];

/* A copy of those tables, which any one thread may search. The fields are private. */
struct directory {
	struct buf rows[USER_TABLES];
	struct buf key_uses;
	struct buf removals;
};

/* Copy the tables. Returns ST_OK or ST_NOMEM; close the copy in both cases. Replica's loop only. */
CHECKED enum status directory_open(struct directory *directory, const struct store *store);

/* Like directory_open(), but copy only what directory_find_spelling() needs for this user. */
CHECKED enum status directory_open_for(struct directory *directory, const struct store *store,
                                       const char *user);

/* Like directory_open(), but copy only what directory_find_expiring_keys() needs. */
CHECKED enum status directory_open_keys(struct directory *directory, const struct store *store);

/* Free the rows of a copy, which may also be all zeros. */
void directory_close(struct directory *directory);

/* Return whether there is a block for any spelling of a name. Replica's loop only. */
bool directory_is_blocked(const struct store *store, const char *user);

/* Return the Unix time of the latest removal of any of the principals in an array, or 0. Takes time
 * linear in the number of blocks and removals. */
int64_t directory_find_removal(const struct directory *directory, const json_t *principals);

/* Return whether a row of api_keys_table is that of a suspended key. */
bool directory_key_is_suspended(const struct table_row *row);

/* Receives a row, its table, and its user's name as it is spelled there. */
typedef void (*user_row_cb)(void *arg, enum user_table_id id, const struct table_row *row,
                            const char *user);

/* Return a new object whose keys are all stored spellings of all names of a user's account, also in
 * expired rows. Each value has the name's "principal" and "aliases", if it has them, and the
 * "jwt_principal" and "used_ms" of its last use, unless that principal now has another name. */
json_t *directory_find_names(const struct directory *directory, const char *user);

/* Call cb for the rows of the result of directory_find_names(), or all rows if names is NULL. */
void directory_foreach(const struct directory *directory, json_t *names, int64_t now_ms,
                       user_row_cb cb, void *arg);

/* Store the spelling for a new credential of a user in ret: that which their secrets are sealed
 * for or their other credentials have, or else that of user_name_fold(). */
void directory_find_spelling(const struct directory *directory, const char *user,
                             char ret[USER_NAME_MAX]);

/* Return the new array that `user list --json` prints. */
json_t *directory_list_users(const struct directory *directory, int64_t now_ms);

/* Return the new array that `key list --json` prints. */
json_t *directory_list_keys(const struct directory *directory, int64_t now_ms);

/* Return a new object whose keys are the IDs of the API keys that are in use and expire soon, as
 * doc/guides/authentication.md defines that. */
json_t *directory_find_expiring_keys(const struct directory *directory, int64_t now_ms);

/* Return the new object that `user show --json` prints, or NULL if there is no such user. */
json_t *directory_describe(const struct directory *directory, const char *user, int64_t now_ms);

/* Append the elements of the array `more`, which may be NULL, that the array `groups` lacks. */
void directory_add_groups(json_t *groups, const json_t *more);

#endif
