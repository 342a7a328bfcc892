/* A copy of a table for another thread. The replica's loop detects changes and encodes the rows;
 * the other thread replaces its copy with them. gateway/frontend/tables.h connects the two. */
#ifndef REPLICATION_TABLE_MIRROR_H
#define REPLICATION_TABLE_MIRROR_H

#include "replication/table/table.h"

/* The copy. Embed it, zero it, and set the first four fields. It starts empty and may be stale. */
struct table_mirror {
	const struct table *table;
	void (*on_change)(struct table_mirror *mirror); /* called after each update */
	/* Optional: parse a row for table_mirror_decoded(), returning NULL on failure, and free the
	 * result. */
	void *(*decode)(const struct table_row *row);
	void (*free_decoded)(void *decoded);

	/* Read-only, and valid until the next update. */
	bool lost;              /* the last update ran out of memory: do not trust the empty copy */
	struct table_row *rows; /* in bytewise key order, including expired ones */
	size_t n_rows;
	void **decoded; /* private */
};

/* Return the row with this key if it is live at the Unix time now_ms, or NULL. */
const struct table_row *table_mirror_find(const struct table_mirror *mirror, const char *key,
                                          int64_t now_ms);

/* Return the result of mirror->decode() for one of its rows, or NULL if row is NULL. A row is
 * decoded on first use, so that an update of a large table takes little time. */
void *table_mirror_decoded(struct table_mirror *mirror, const struct table_row *row);

/* Replace the rows with a copy of the output of table_encode(), and call on_change. encoded is NULL
 * if the rows could not be sent. */
void table_mirror_update(struct table_mirror *mirror, const struct bytes_view *encoded);

/* Free the rows, which leaves the mirror empty. */
void table_mirror_close(struct table_mirror *mirror);

/* Identifies the content of a table: a put raises the revision, and a deletion alone lowers the
 * number of rows. Zero for an empty table. */
struct table_version {
	uint64_t revision; /* the highest of any row */
	size_t rows;
};

/* Return a number that changes whenever any table does, in constant time. Replica's loop only. */
uint64_t tables_revision(const struct store *store);

/* Return the version of a table, which takes a scan. Replica's loop only. */
struct table_version table_version(const struct store *store, const struct table *table);

/* Append all rows of a table to out. Replica's loop only. */
void table_encode(const struct store *store, const struct table *table, struct buf *out);

#endif
