/* Linearizable reads and writes of table rows. Runs on the replica's loop and performs no I/O.
 *
 * Every request begins with a confirmed read. A write is then proposed on condition that the row is
 * unchanged, and starts over otherwise.
 *
 * The node's wall clock may be wrong, so a row that has expired by it is only hidden. The store
 * deletes the row when its lifetime on the log clock is over (struct lifetime). */
#ifndef REPLICATION_TABLE_REQUEST_H
#define REPLICATION_TABLE_REQUEST_H

#include "replication/replica/state.h"
#include "replication/table/list.h"

enum {
	TABLE_PUTS_MAX = 256,     /* concurrent puts per table and node */
	TABLE_USER_PUTS_MAX = 16, /* of those, for one user */
	TABLE_LIMIT_NAME_SIZE = 48,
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
	/* With expires_ms: the row is deleted this long after the put, or when the row that it
	 * replaces would have been, whichever is later. 0 thus keeps the time of deletion. */
	int64_t lifetime_ms;
	/* Compare-and-set: act only if the stored row, even an expired one, has this revision, or
	 * if there is none and this is 0. */
	bool conditional;
	uint64_t revision;
	/* TABLE_PUT only: for whom the row is written, or empty for the node or an operator. */
	char user[SESSION_KEY_MAX + 1];
	/* TABLE_PUT only, optional: do not create the row while this table has a row for the user.
	 * A row whose creation races with that one's is deleted again, unless this node fails or
	 * loses its quorum first. */
	const struct table *veto_table;
};

/* Receives the outcome of a request. row is valid only during the call.
 *
 *   ST_OK         row was read, written or deleted. Of concurrent deletes, only one receives it.
 *   ST_NOT_FOUND  there is no live row to get or delete. A delete has removed any expired one.
 *   ST_REFUSED    the condition failed. row is the stored one, which may have expired, or has
 *                 revision 0. After a veto, it has the rejected value.
 *   ST_LIMIT      the table is full.
 *   ST_BUSY       too many puts are in progress, or the node is overloaded.
 *   ST_INVALID    the key or value is too long.
 *   ST_UNKNOWN    the write may or may not take effect.
 *
 * Any other status, such as ST_FENCED, means that nothing was written. */
typedef void (*table_done_cb)(void *arg, enum status st, const struct table_row *row);

/* How much of one of a table's limits is used. */
struct table_amount {
	size_t stored;                    /* including expired rows */
	size_t expired;                   /* private */
	uint64_t refusals;                /* puts that this node has rejected because of it */
	char name[TABLE_LIMIT_NAME_SIZE]; /* for metrics */
};

/* The size of a table on this node. */
struct table_usage {
	const struct table *table;
	struct table_amount rows;
	struct table_amount bytes;
	uint64_t position;  /* private: in the store's changes */
	int64_t counted_ms; /* private: when the expired rows were counted; 0 to count again */
};

/* A node's table requests in progress, and the tables that it uses. The fields are read-only. */
struct tables {
	struct state *state;
	struct queue puts;
	uint64_t put_refusals;                /* because of TABLE_PUTS_MAX */
	uint64_t user_put_refusals;           /* because of TABLE_USER_PUTS_MAX */
	struct table_usage usage[TABLES_MAX]; /* may be stale; see tables_usage() */
	size_t n_tables;
};

/* Initialize tables, which borrows state and must stay valid until its core has closed. */
void tables_init(struct tables *tables, struct state *state);

/* Return the current usage of a table, which is added to tables->usage on first use. The cost is in
 * proportion to the changes since the last call. */
struct table_usage *tables_usage(struct tables *tables, const struct table *table);

/* Execute a request, which is copied. now_ms is the Unix time that decides which rows have expired.
 * done is called exactly once, possibly before this returns. */
void table_submit(struct tables *tables, const struct table_request *request, int64_t now_ms,
                  table_done_cb done, void *arg);

#endif
