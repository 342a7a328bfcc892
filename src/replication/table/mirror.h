/* A copy of a table for another thread. The replica's loop encodes the rows that have changed, and
 * the other thread applies them. gateway/frontend/tables.h connects the two. */
#ifndef REPLICATION_TABLE_MIRROR_H
#define REPLICATION_TABLE_MIRROR_H

#include "replication/table/table.h"

/* The copy. Embed it, zero it, and set the table and any callbacks. It starts empty and may be
 * stale. */
struct table_mirror {
	const struct table *table;
	/* Optional: called during an update for each row that changes, and must not read this
	 * mirror. old is NULL for a new row, and row for a deleted one. Returns false if out of
	 * memory. */
	bool (*on_row)(struct table_mirror *mirror, const struct table_row *old,
	               const struct table_row *row);
	void (*on_change)(struct table_mirror *mirror); /* optional: called after each update */
	/* Optional: parse a row for table_mirror_decoded(), returning NULL on failure, and free the
	 * result. */
	void *(*decode)(const struct table_row *row);
	void (*free_decoded)(void *decoded);

	/* Read-only, and valid until the next update. */
	bool lost;              /* an update ran out of memory: do not trust the empty copy */
	struct table_row *rows; /* in bytewise key order, including expired ones */
	size_t n_rows;

	/* Private. */
	void **decoded;
	size_t capacity;
};

/* Return the row with this key if it is live at the Unix time now_ms, or NULL. */
const struct table_row *table_mirror_find(const struct table_mirror *mirror, const char *key,
                                          int64_t now_ms);

/* Return the number of rows, including expired ones, whose keys start with prefix, and store the
 * index of the first in *ret_first. */
size_t table_mirror_range(const struct table_mirror *mirror, const char *prefix, size_t *ret_first);

/* Return the result of mirror->decode() for one of its rows, or NULL if row is NULL. A row is
 * decoded on first use, so that an update of a large table takes little time. */
void *table_mirror_decoded(struct table_mirror *mirror, const struct table_row *row);

/* Apply the output of table_encode_update(), which is copied, and call on_change. update is NULL if
 * it could not be sent. A mirror that is lost ignores updates until one has all rows. */
void table_mirror_update(struct table_mirror *mirror, const struct bytes_view *update);

/* Free the rows without calling on_row, which leaves the mirror empty. */
void table_mirror_close(struct table_mirror *mirror);

/* Return a number other than 0 that changes whenever any table does. Replica's loop only. */
uint64_t tables_position(const struct store *store);

/* Append to out what has changed in a table since *position, if anything, and advance *position.
 * If that is 0 or too far behind, the update has all rows. Replica's loop only. */
void table_encode_update(const struct store *store, const struct table *table, uint64_t *position,
                         struct buf *out);

#endif
