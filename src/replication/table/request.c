#include "replication/table/request.h"

#include <stdlib.h>
#include <string.h>

#include "replication/table/layout.h"

enum {
	ATTEMPTS_MAX = 32, /* a write starts over only if another write to its row has succeeded */
	PURGE_BATCH = 256,
};

/* A request in progress. */
struct operation {
	struct tables *tables;
	struct table_request request; /* its key points into name; its value is in row */
	int64_t now_ms;
	table_done_cb done;
	void *arg;
	unsigned attempts;
	struct queue link;    /* in tables.puts, if it is a put */
	bool adds_row;        /* reserved in the table while the put is in flight */
	size_t added_bytes;   /* likewise */
	bool created;         /* the put is committed, and its veto is being checked again */
	struct table_row row; /* the result of the write in flight */
	struct buf value;     /* the entry to put, or the value being deleted */
	struct state_query read;
	struct state_write write;
	char name[SESSION_KEY_MAX + 1];
};

/* --- Deleting expired rows ------------------------------------------------------------------- */

struct purge {
	struct state_write write;
	struct tables *tables;
};

static void read_nothing(struct state_query *read, const struct store *store)
{
	(void)read;
	(void)store; /* the done callback reads a state that is at least as recent */
}

/* Each batch follows a confirmed read, or a follower would find the same rows again. */
static void start_purge(struct tables *tables)
{
	tables->purging = 1;
	tables->purge_failed = false;
	state_read(tables->state, &tables->purge_read);
}

static void on_purged(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct purge *purge = CONTAINER_OF(write, struct purge, write);
	struct tables *tables = purge->tables;

	if (st != ST_OK || (reply->result != RESULT_OK && reply->result != RESULT_CONFLICT))
		tables->purge_failed = true;
	free(purge);
	if (--tables->purging == 0 && !tables->purge_failed)
		start_purge(tables);
}

static void purge_if_expired(void *arg, const struct table_row *row)
{
	const struct command_key unchanged = {row->key.at, row->key.len, true, row->revision};
	struct tables *tables = arg;
	struct purge *purge;

	if (table_row_is_live(row, tables->purge_ms) || tables->purging == PURGE_BATCH ||
	    tables->purge_failed)
		return;
	purge = malloc(sizeof *purge);
	if (purge == NULL)
		return;
	*purge = (struct purge){{.id = tables_session(), .done = on_purged}, tables};
	tables->purging++;
	state_unset(tables->state, &purge->write, &unchanged);
}

static void purge_batch(struct state_query *read, enum status st)
{
	struct tables *tables = CONTAINER_OF(read, struct tables, purge_read);

	tables->purging = 0;
	if (st == ST_OK)
		layout_foreach(state_store(tables->state), NULL, purge_if_expired, tables);
}

/* --- Limits ---------------------------------------------------------------------------------- */

struct usage {
	int64_t now_ms;
	size_t rows;
	size_t bytes;
	bool has_expired_rows;
};

static size_t row_bytes(const struct table_row *row)
{
	return row->revision == 0 ? 0 : row->key.len + row->value.len;
}

static void count_row(void *arg, const struct table_row *row)
{
	struct usage *usage = arg;

	if (table_row_is_live(row, usage->now_ms)) {
		usage->rows++;
		usage->bytes += row_bytes(row);
	} else {
		usage->has_expired_rows = true;
	}
}

static size_t count_puts(const struct tables *tables, const struct table *table,
                         struct usage *reserved)
{
	struct queue *pos;
	struct queue *next;
	size_t n = 0;

	QUEUE_EACH (pos, next, &tables->puts) {
		const struct operation *put = CONTAINER_OF(pos, struct operation, link);

		if (put->request.table != table)
			continue;
		reserved->rows += put->adds_row;
		reserved->bytes += put->added_bytes;
		n++;
	}
	return n;
}

/* Reserve room for a put that replaces the row `current`, and return whether there is enough. A put
 * that does not grow the table always fits. */
static bool reserve_room(struct operation *op, const struct table_row *current)
{
	const struct table *table = op->request.table;
	const size_t bytes = op->row.key.len + op->row.value.len;
	struct usage usage = {.now_ms = op->now_ms};
	struct tables *tables = op->tables;

	op->adds_row = current->revision == 0;
	op->added_bytes = bytes > row_bytes(current) ? bytes - row_bytes(current) : 0;
	layout_foreach(state_store(tables->state), table, count_row, &usage);
	(void)count_puts(tables, table, &usage);
	if (usage.has_expired_rows) {
		tables->purge_ms = op->now_ms;
		if (tables->purging == 0)
			start_purge(tables);
	}
	return (!op->adds_row || usage.rows <= table->rows_max) &&
	       (op->added_bytes == 0 || usage.bytes <= table->bytes_max);
}

/* --- Requests -------------------------------------------------------------------------------- */

static void finish(struct operation *op, enum status st, const struct table_row *row)
{
	queue_remove(&op->link);
	op->done(op->arg, st, row != NULL ? row : &(struct table_row){.revision = 0});
	buf_close(&op->value);
	free(op);
}

static void start_attempt(struct operation *op)
{
	op->adds_row = false;
	op->added_bytes = 0;
	if (op->attempts++ == ATTEMPTS_MAX)
		finish(op, ST_BUSY, NULL);
	else
		state_read(op->tables->state, &op->read);
}

static void on_written(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct operation *op = CONTAINER_OF(write, struct operation, write);

	if (st != ST_OK) {
		finish(op, st, NULL);
	} else if (reply->result == RESULT_CONFLICT || reply->result == RESULT_NOT_FOUND) {
		start_attempt(op);
	} else if (reply->result != RESULT_OK) {
		finish(op, store_result_status(reply->result), NULL);
	} else if (op->created || (op->adds_row && op->request.veto_table != NULL)) {
		if (!op->created)
			op->row.revision = reply->revision;
		op->created = true;
		op->attempts = 0;
		start_attempt(op);
	} else {
		if (op->request.action == TABLE_PUT)
			op->row.revision = reply->revision;
		finish(op, ST_OK, &op->row);
	}
}

static void on_session_created(struct state_write *write, enum status st,
                               const struct store_reply *reply)
{
	struct operation *op = CONTAINER_OF(write, struct operation, write);

	if (st == ST_OK && reply->result != RESULT_EXISTS)
		st = store_result_status(reply->result);
	if (st == ST_OK)
		start_attempt(op);
	else /* the row has not been written, whatever became of the session */
		finish(op, st == ST_UNKNOWN ? ST_NO_LEADER : st, NULL);
}

static void propose_put(struct operation *op, const struct table_row *current,
                        const struct command_key *unchanged)
{
	/* No client can have this principal, so none can access the session. */
	static const char principal[] = "tables";
	static const struct session_attrs attrs = {.principal = (const uint8_t *)principal,
	                                           .principal_len = sizeof principal - 1};
	struct state *state = op->tables->state;
	struct session_view session;

	if (store_get_session(state_store(state), &op->write.id, &session) != ST_OK) {
		op->write.done = on_session_created;
		state_create(state, &op->write, &attrs);
	} else if (reserve_room(op, current)) {
		state_put(state, &op->write, unchanged, buf_view(&op->value));
	} else {
		finish(op, ST_LIMIT, NULL);
	}
}

static void propose_delete(struct operation *op, const struct table_row *current,
                           const struct command_key *unchanged)
{
	buf_reset(&op->value);
	buf_bytes(&op->value, current->value.at, current->value.len);
	op->row = *current;
	op->row.value = buf_view(&op->value);
	if (buf_status(&op->value) == ST_OK)
		state_unset(op->tables->state, &op->write, unchanged);
	else
		finish(op, ST_NOMEM, NULL);
}

static bool is_vetoed(const struct operation *op)
{
	const struct table_request *request = &op->request;

	return request->veto_table != NULL &&
	       layout_find(state_store(op->tables->state), request->veto_table, request->veto_key)
	               .revision != 0;
}

static void reject_vetoed(struct operation *op)
{
	op->row.revision = 0;
	finish(op, ST_REFUSED, &op->row);
}

/* A veto that this read does not find is committed after the row, so its writer can see the row. */
static void recheck_veto(struct operation *op, enum status st, const struct command_key *unchanged)
{
	if (st != ST_OK || !is_vetoed(op))
		finish(op, ST_OK, &op->row);
	else if (unchanged->expected != 0)
		state_unset(op->tables->state, &op->write, unchanged);
	else
		reject_vetoed(op);
}

static void on_confirmed(struct state_query *read, enum status st)
{
	struct operation *op = CONTAINER_OF(read, struct operation, read);
	const struct table_request *request = &op->request;
	const struct table_row stored =
	    layout_find(state_store(op->tables->state), request->table, request->key);
	const struct table_row current =
	    table_row_is_live(&stored, op->now_ms) ? stored : (struct table_row){.revision = 0};
	const struct command_key unchanged = {(const uint8_t *)op->name, strlen(op->name), true,
	                                      stored.revision};

	op->write = (struct state_write){.id = tables_session(), .done = on_written};
	if (op->created)
		recheck_veto(op, st, &unchanged);
	else if (st != ST_OK)
		finish(op, st, NULL);
	else if (request->action != TABLE_PUT && current.revision == 0)
		finish(op, ST_NOT_FOUND, NULL);
	else if (current.revision == 0 && is_vetoed(op))
		reject_vetoed(op);
	else if (request->conditional && request->revision != current.revision)
		finish(op, ST_REFUSED, &current);
	else if (request->action == TABLE_PUT)
		propose_put(op, &current, &unchanged);
	else if (request->action == TABLE_DELETE)
		propose_delete(op, &current, &unchanged);
	else
		finish(op, ST_OK, &current);
}

/* Copy the row of a put, and count it among the puts in progress. */
static enum status prepare_put(struct operation *op)
{
	const struct table_request *request = &op->request;
	struct usage reserved = {.rows = 0};

	if (count_puts(op->tables, request->table, &reserved) >= TABLE_PUTS_MAX)
		return ST_BUSY;
	op->row = (struct table_row){.key = {(const uint8_t *)request->key, strlen(request->key)},
	                             .value = request->value,
	                             .expires_ms = request->expires_ms};
	if (!layout_encode_value(request->table, &op->row, &op->value))
		return ST_INVALID;
	if (buf_status(&op->value) != ST_OK)
		return ST_NOMEM;
	if (op->row.value.len > 0)
		op->row.value.at = op->value.base + op->value.len - op->row.value.len;
	queue_push(&op->tables->puts, &op->link);
	return ST_OK;
}

void tables_init(struct tables *tables, struct state *state)
{
	*tables = (struct tables){.state = state,
	                          .purge_read = {.on_read = read_nothing, .done = purge_batch}};
	queue_init(&tables->puts);
}

void table_submit(struct tables *tables, const struct table_request *request, int64_t now_ms,
                  table_done_cb done, void *arg)
{
	struct operation *op = malloc(sizeof *op);
	enum status st = ST_INVALID;

	if (op == NULL) {
		done(arg, ST_NOMEM, &(struct table_row){.revision = 0});
		return;
	}
	*op = (struct operation){.tables = tables,
	                         .request = *request,
	                         .now_ms = now_ms,
	                         .done = done,
	                         .arg = arg,
	                         .read = {.on_read = read_nothing, .done = on_confirmed}};
	queue_init(&op->link);
	buf_init(&op->value, SIZE_MAX);
	if (layout_entry_name(request->table, request->key, op->name)) {
		op->request.key = op->name + strlen(op->name) - strlen(request->key);
		st = request->action == TABLE_PUT ? prepare_put(op) : ST_OK;
	}
	if (st == ST_OK)
		start_attempt(op);
	else
		finish(op, st, NULL);
}
