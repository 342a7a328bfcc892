/* A table is a range of keys in one reserved session, written with the ordinary conditional
 * commands. Commands of its own would enforce its limits exactly, but would need a migration and a
 * second path for mixed clusters. Puts in flight can therefore exceed a limit by up to 256 rows for
 * each node. A snapshot rewrites all tables if any has changed.
 *
 * Mirrors and usage counters follow the store's last 1,024 changes, and start over if they miss
 * any. */
#include "replication/table/request.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/table/layout.h"

enum {
	ATTEMPTS_MAX = 32, /* a write starts over only if another write to its row has succeeded */
	RECOUNT_MS = 1000, /* between scans of a full table for expired rows */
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
	bool creates;         /* the put in flight replaces no live row */
	bool created;         /* the put is committed, and its veto is being checked again */
	struct table_row row; /* the result of the write in flight */
	struct buf value;     /* the entry to put, or the value being deleted */
	struct state_query read;
	struct state_write write;
	char name[SESSION_KEY_MAX + 1];
};

/* --- Limits ---------------------------------------------------------------------------------- */

static size_t row_bytes(const struct table_row *row)
{
	return row->revision == 0 ? 0 : row->key.len + row->value.len;
}

static void count_row(void *arg, const struct table_row *row)
{
	struct table_usage *usage = arg;

	usage->rows.stored++;
	usage->bytes.stored += row_bytes(row);
	if (!table_row_is_live(row, usage->counted_ms)) {
		usage->rows.expired++;
		usage->bytes.expired += row_bytes(row);
	}
}

static void count_all_rows(struct tables *tables, struct table_usage *usage, int64_t now_ms)
{
	usage->rows.stored = usage->rows.expired = 0;
	usage->bytes.stored = usage->bytes.expired = 0;
	usage->counted_ms = now_ms;
	layout_foreach(state_store(tables->state), usage->table, count_row, usage);
}

static void count_change(void *arg, const struct row_change *change)
{
	struct table_usage *usage = arg;

	usage->rows.stored += (size_t)change->rows;
	usage->bytes.stored += (size_t)change->bytes;
	if (change->rows < 0 && usage->rows.expired > 0)
		usage->counted_ms = 0;
}

struct table_usage *tables_usage(struct tables *tables, const struct table *table)
{
	struct table_usage *usage = tables->usage;

	while (usage < tables->usage + tables->n_tables && usage->table != table)
		usage++;
	if (usage == tables->usage + tables->n_tables) {
		assert(tables->n_tables < TABLES_MAX);
		tables->n_tables++;
		usage->table = table;
		(void)snprintf(usage->rows.name, TABLE_LIMIT_NAME_SIZE, "table_%s_rows",
		               table->name);
		(void)snprintf(usage->bytes.name, TABLE_LIMIT_NAME_SIZE, "table_%s_bytes",
		               table->name);
	}
	if (!layout_read_changes(state_store(tables->state), table, &usage->position, count_change,
	                         usage))
		count_all_rows(tables, usage, 0);
	return usage;
}

/* The puts to one table that are in progress on this node. */
struct reserved {
	size_t puts;
	size_t user_puts;
	size_t rows;
	size_t bytes;
};

static struct reserved count_puts(const struct tables *tables, const struct table_request *request)
{
	struct reserved reserved = {.puts = 0};

	QUEUE_EACH (const struct operation, put, &tables->puts, link) {
		if (put->request.table != request->table)
			continue;
		reserved.puts++;
		if (request->user[0] != '\0' && strcmp(put->request.user, request->user) == 0)
			reserved.user_puts++;
		reserved.rows += put->adds_row;
		reserved.bytes += put->added_bytes;
	}
	return reserved;
}

/* Expired rows remain after an outage and at state version 1, and must not keep new ones out. They
 * count beyond a second `limit`, because only this node's clock says that they have expired. */
static bool check_limit(struct table_amount *amount, size_t reserved, size_t limit)
{
	const bool fits = amount->stored + reserved <=
	                  limit + (amount->expired < limit ? amount->expired : limit);

	amount->refusals += !fits;
	return fits;
}

/* Refreshing a token can enlarge its row. Rejecting that would sign the user out, or lose the only
 * valid refresh token, so it may exceed the table's limit while the other tables have ample room.
 */
static size_t byte_limit_of_put(const struct operation *op, const struct table_row *stored,
                                const struct session_view *session)
{
	const struct table *table = op->request.table;
	const uint32_t version = store_version(state_store(op->tables->state));
	const size_t total_max =
	    version >= STATE_VERSION_0_11 ? TABLES_BYTES_MAX : SESSION_BYTES_MAX;
	const bool is_refresh = (table == &logins_table || table == &grants_table) &&
	                        table_row_is_live(stored, op->now_ms);

	if (is_refresh && session->bytes < total_max / 4 * 3)
		return 2 * table_bytes_max(table, version);
	return table_bytes_max(table, version);
}

/* Reserve room for a put that replaces the row `stored`, and return whether there is enough. A put
 * that does not grow the table always fits. */
static bool reserve_room(struct operation *op, const struct table_row *stored, size_t bytes_max)
{
	const struct table *table = op->request.table;
	const size_t bytes = op->row.key.len + op->row.value.len;
	struct table_usage *usage = tables_usage(op->tables, table);
	struct reserved reserved;

	op->adds_row = stored->revision == 0;
	op->added_bytes = bytes > row_bytes(stored) ? bytes - row_bytes(stored) : 0;
	if (!op->adds_row && op->added_bytes == 0)
		return true;
	reserved = count_puts(op->tables, &op->request);
	if ((usage->rows.stored + reserved.rows > table->rows_max ||
	     usage->bytes.stored + reserved.bytes > bytes_max) &&
	    (usage->counted_ms == 0 || llabs(op->now_ms - usage->counted_ms) >= RECOUNT_MS))
		count_all_rows(op->tables, usage, op->now_ms);
	return (!op->adds_row || check_limit(&usage->rows, reserved.rows, table->rows_max)) &&
	       (op->added_bytes == 0 || check_limit(&usage->bytes, reserved.bytes, bytes_max));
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
	} else if (op->created || (op->creates && op->request.veto_table != NULL)) {
		if (!op->created)
			op->row.revision = reply->revision;
		op->created = true;
		op->attempts = 0;
		start_attempt(op);
	} else if (op->request.action == TABLE_PUT) {
		op->row.revision = reply->revision;
		finish(op, ST_OK, &op->row);
	} else if (table_row_is_live(&op->row, op->now_ms)) {
		finish(op, ST_OK, &op->row);
	} else {
		finish(op, ST_NOT_FOUND, NULL);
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

static struct lifetime lifetime_of_request(const struct table_request *request)
{
	const uint64_t lifetime_ms = request->lifetime_ms < 1 ? 1 : (uint64_t)request->lifetime_ms;

	if (request->expires_ms == 0)
		return (struct lifetime){.kind = LIFETIME_NONE};
	return (struct lifetime){LIFETIME_AT_LEAST,
	                         lifetime_ms < LIFETIME_MAX_MS ? lifetime_ms : LIFETIME_MAX_MS};
}

static void propose_put(struct operation *op, const struct table_row *stored,
                        const struct command_key *unchanged)
{
	struct state *state = op->tables->state;
	struct session_view session;

	if (store_get_session(state_store(state), &op->write.id, &session) != ST_OK) {
		op->write.done = on_session_created;
		state_create(state, &op->write, &layout_session_attrs);
	} else if (reserve_room(op, stored, byte_limit_of_put(op, stored, &session))) {
		op->creates = !table_row_is_live(stored, op->now_ms);
		op->write.head.lifetime = lifetime_of_request(&op->request);
		state_put(state, &op->write, unchanged, buf_view(&op->value));
	} else {
		finish(op, ST_LIMIT, NULL);
	}
}

static void propose_delete(struct operation *op, const struct table_row *stored,
                           const struct command_key *unchanged)
{
	buf_reset(&op->value);
	buf_bytes(&op->value, stored->value.at, stored->value.len);
	op->row = *stored;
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
	       layout_find(state_store(op->tables->state), request->veto_table, request->user)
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

static void read_nothing(struct state_query *read, const struct store *store)
{
	(void)read;
	(void)store; /* the done callback reads a state that is at least as recent */
}

static void on_confirmed(struct state_query *read, enum status st)
{
	struct operation *op = CONTAINER_OF(read, struct operation, read);
	const struct table_request *request = &op->request;
	const struct table_row stored =
	    layout_find(state_store(op->tables->state), request->table, request->key);
	const bool is_live = table_row_is_live(&stored, op->now_ms);
	const bool nothing_to_get = request->action == TABLE_GET && !is_live;
	const bool nothing_to_delete = request->action == TABLE_DELETE && stored.revision == 0;
	const struct command_key unchanged = {(const uint8_t *)op->name, strlen(op->name), true,
	                                      stored.revision};

	op->write = (struct state_write){.id = tables_session(), .done = on_written};
	if (op->created)
		recheck_veto(op, st, &unchanged);
	else if (st != ST_OK)
		finish(op, st, NULL);
	else if (nothing_to_get || nothing_to_delete)
		finish(op, ST_NOT_FOUND, NULL);
	else if (!is_live && is_vetoed(op))
		reject_vetoed(op);
	else if (request->conditional && request->revision != stored.revision)
		finish(op, ST_REFUSED, stored.revision == 0 ? NULL : &stored);
	else if (request->action == TABLE_PUT)
		propose_put(op, &stored, &unchanged);
	else if (request->action == TABLE_DELETE)
		propose_delete(op, &stored, &unchanged);
	else
		finish(op, ST_OK, &stored);
}

/* Copy the row of a put, and count it among the puts in progress. */
static enum status prepare_put(struct operation *op)
{
	const struct table_request *request = &op->request;
	const struct reserved reserved = count_puts(op->tables, request);

	if (reserved.user_puts >= TABLE_USER_PUTS_MAX) {
		op->tables->user_put_refusals++;
		return ST_BUSY;
	}
	if (reserved.puts >= TABLE_PUTS_MAX) {
		op->tables->put_refusals++;
		return ST_BUSY;
	}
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
	*tables = (struct tables){.state = state};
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
