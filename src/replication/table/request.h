/* Linearizable reads and writes of table rows. Runs on the replica's loop and performs no I/O.
 *
 * Every request begins with a confirmed read. A write is then proposed on condition that the row is
 * unchanged, and starts over otherwise. Expired rows are deleted after the next put to their
 * table. */
#ifndef REPLICATION_TABLE_REQUEST_H
#define REPLICATION_TABLE_REQUEST_H

#include "replication/replica/state.h"
#include "replication/table/table.h"

enum {
	TABLE_PUTS_MAX = 256, /* concurrent puts per table and node; each one scans the table */
};

enum table_action { TABLE_GET, TABLE_PUT, TABLE_DELETE };

/* An operation on one row. */
struct table_request {
	const struct table *table;
	enum table_action action;
	const char *key; /* with the table's name, at most 254 bytes */
	/* TABLE_PUT only: */
	struct bytes_view value;
	int64_t expires_ms; /* Unix time, or 0 for never */
	/* Compare-and-set: act only if the row has this revision, or is absent if it is 0. */
	bool conditional;
	uint64_t revision;
	/* TABLE_PUT only, optional: do not create the row while this table has a row with veto_key.
	 * A row whose creation races with that one's is deleted again, unless this node fails or
	 * loses its quorum first. */
	const struct table *veto_table;
	char veto_key[SESSION_KEY_MAX + 1];
};

/* Receives the outcome of a request. row is valid only during the call.
 *
 *   ST_OK         row was read, written or deleted. Of concurrent deletes, only one receives it.
 *   ST_NOT_FOUND  there is no live row to get or delete.
 *   ST_REFUSED    the condition failed. row is the current one, or has revision 0.
 *                 After a veto, it has the rejected value.
 *   ST_LIMIT      the table is full.
 *   ST_INVALID    the key or value is too long.
 *   ST_UNKNOWN    the write may or may not take effect.
 *
 * Any other status, such as ST_BUSY or ST_FENCED, means that nothing was written. */
typedef void (*table_done_cb)(void *arg, enum status st, const struct table_row *row);

/* A node's table requests in progress. The fields are private. */
struct tables {
	struct state *state;
	struct queue puts;
	struct state_query purge_read;
	unsigned purging;  /* purge_read, or the deletions that follow it, in flight */
	int64_t purge_ms;  /* rows that had expired by this time are being deleted */
	bool purge_failed; /* one of the deletions in flight has failed */
};

/* Initialize tables, which borrows state and must stay valid until its core has closed. */
void tables_init(struct tables *tables, struct state *state);

/* Execute a request, which is copied. now_ms is the Unix time that decides which rows have expired.
 * done is called exactly once, possibly before this returns. */
void table_submit(struct tables *tables, const struct table_request *request, int64_t now_ms,
                  table_done_cb done, void *arg);

#endif
