/* How rows are stored. Private to this module.
 *
 * A row is the entry "/TABLE/KEY" of tables_session(). Its value is a u64 expiry followed by the
 * row's value. replication/table/compat.h has the exceptions. */
#ifndef REPLICATION_TABLE_LAYOUT_H
#define REPLICATION_TABLE_LAYOUT_H

#include "replication/store/command.h"
#include "replication/store/limits.h"
#include "replication/store/store.h"
#include "replication/table/table.h"

/* What the first write of a row creates tables_session() with. */
extern const struct session_attrs layout_session_attrs;

/* Store the name of a row's entry in ret. Returns false if it is too long. */
bool layout_entry_name(const struct table *table, const char *key, char ret[SESSION_KEY_MAX + 1]);

/* Append the value of a row's entry to out. Returns false if the row has an expiry that its table
 * cannot store. */
bool layout_encode_value(const struct table *table, const struct table_row *row, struct buf *out);

/* Return the row with this key, even if it has expired. Its revision is 0 if there is none. It is
 * valid until the next store_apply(), and borrows key. */
struct table_row layout_find(const struct store *store, const struct table *table, const char *key);

/* A row was written or deleted. */
struct row_change {
	const char *key;
	int rows;      /* the growth of its table: -1, 0 or 1 */
	int64_t bytes; /* likewise, of keys and values */
};

/* Call cb for each change to a table since *position, and return as table_changes_read(). */
bool layout_read_changes(const struct store *store, const struct table *table, uint64_t *position,
                         void (*cb)(void *arg, const struct row_change *change), void *arg);

/* Call cb for each row of a table, including those that have expired, in bytewise key order. */
void layout_foreach(const struct store *store, const struct table *table, table_row_cb cb,
                    void *arg);

#endif
