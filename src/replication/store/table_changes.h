/* The most recent changes to the entries of tables_session(), from which a reader on the same node
 * keeps a copy or a total without scanning. They are not replicated. */
#ifndef REPLICATION_STORE_TABLE_CHANGES_H
#define REPLICATION_STORE_TABLE_CHANGES_H

#include "replication/store/limits.h"
#include "replication/store/store.h"

enum { TABLE_CHANGES_MAX = 1024 }; /* that are retained */

/* An entry was written or deleted. */
struct table_change {
	int32_t old_len; /* bytes in its value before, or -1 if it did not exist */
	int32_t new_len; /* likewise afterward */
	uint16_t name_len;
	uint8_t name[SESSION_KEY_MAX];
};

/* Receives a change, which is valid until the next store_apply(). */
typedef void (*table_change_cb)(void *arg, const struct table_change *change);

/* Call cb for each change after *position, oldest first, and advance *position. Returns false
 * without calling cb if *position is 0, or if changes are missing, as after a snapshot was loaded.
 * The reader must then read all entries before the next store_apply(). */
bool table_changes_read(const struct store *s, uint64_t *position, table_change_cb cb, void *arg);

/* For the store: record a change of a key, if id is tables_session(). The lengths are those of
 * struct table_change. */
void table_changes_add(struct store *s, const struct session_id *id, struct bytes_view key,
                       int32_t old_len, int32_t new_len);

/* For the store: make every reader start over, because any entry may have changed. */
void table_changes_forget(struct store *s);

#endif
