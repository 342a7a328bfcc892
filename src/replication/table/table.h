/* Replicated tables: named maps from keys to values, with compare-and-set, expiry and limits.
 *
 * A table is defined by a line in replication/table/list.h. Read and write rows with
 * table_submit() on the replica's loop (replication/table/request.h), or with
 * frontend_table_submit() on the HTTP thread, which can also keep a mirror
 * (gateway/frontend/tables.h). */
#ifndef REPLICATION_TABLE_TABLE_H
#define REPLICATION_TABLE_TABLE_H

#include "lib/base/buf.h"

struct store;

/* The definition of a table. It must have static storage duration.
 *
 * The limits apply to the rows that have not expired, in place of the store's quotas. With the
 * expired rows that await deletion, a table can hold twice as much. The limits do not count puts in
 * flight on other nodes. All tables together cannot exceed TABLES_BYTES_MAX. */
struct table {
	const char *name; /* unique, without a slash; part of the stored format */
	size_t rows_max;
	size_t bytes_max; /* of all keys and values; see table_bytes_max() */
};

/* A row of a table. The views are borrowed and not NUL-terminated. */
struct table_row {
	struct bytes_view key;
	struct bytes_view value;
	uint64_t revision;  /* grows with each write; 0 if there is no such row */
	int64_t expires_ms; /* Unix time from which the row is treated as absent, or 0 for never */
};

/* Return whether a row exists and has not expired at the Unix time now_ms. */
static inline bool table_row_is_live(const struct table_row *row, int64_t now_ms)
{
	return row->revision != 0 && (row->expires_ms == 0 || now_ms < row->expires_ms);
}

/* Receives a row that is valid until the next store_apply(). */
typedef void (*table_row_cb)(void *arg, const struct table_row *row);

/* Call cb for each row that is live at the Unix time now_ms, in bytewise key order. Call it from
 * state_read() for a linearizable result. Replica's loop only. */
void table_foreach(const struct store *store, const struct table *table, int64_t now_ms,
                   table_row_cb cb, void *arg);

/* Append a row to out, for a message to another thread. */
void table_row_encode(struct buf *out, const struct table_row *row);

/* Decode the next row written by table_row_encode(). *ret points into the input. Returns false if
 * no complete row is left. */
bool table_row_decode(struct cursor *in, struct table_row *ret);

#endif
