/* Changing a table in a store that no node is running, such as one loaded from a backup. */
#ifndef REPLICATION_TABLE_DISCARD_H
#define REPLICATION_TABLE_DISCARD_H

#include "replication/table/table.h"

/* Delete all rows of a table by applying commands at a log index, which must not be below
 * store_index(). Stores their number in *ret_rows. Returns ST_OK, ST_NOMEM, or the error of a
 * command; some rows may then remain. */
CHECKED enum status table_discard(struct store *store, const struct table *table, uint64_t index,
                                  size_t *ret_rows);

/* Append the new value of a row to ret. Returns ST_OK, ST_EXISTS to keep the row, or an error. */
typedef enum status (*table_rewrite_cb)(struct bytes_view value, struct buf *ret);

/* Like table_discard(), but replace the value of each row, none of which may have an expiry. Also
 * returns the error of rewrite(). *ret_rows includes the rows that are kept. */
CHECKED enum status table_rewrite(struct store *store, const struct table *table, uint64_t index,
                                  table_rewrite_cb rewrite, size_t *ret_rows);

/* Like table_discard(), but write one row, which never expires and replaces any with its key. */
CHECKED enum status table_insert(struct store *store, const struct table *table, uint64_t index,
                                 const char *key, struct bytes_view value);

#endif
