#include "gateway/frontend/tables.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/internal.h"

/* --- HTTP thread ----------------------------------------------------------------------------- */

/* The message is the request, followed by its key with the NUL and its value. */
void frontend_table_submit(struct frontend *f, struct replica_request *req,
                           const struct table_request *request)
{
	struct buf message;

	buf_init(&message, SIZE_MAX);
	buf_bytes(&message, request, sizeof *request);
	buf_bytes(&message, request->key, strlen(request->key) + 1);
	buf_bytes(&message, request->value.at, request->value.len);
	assert(buf_status(&message) == ST_OK); /* like any request that cannot be allocated */
	replica_client_send(f, req, IPC_TABLE, buf_view(&message));
	buf_close(&message);
}

enum status frontend_table_result(const struct ipc_reply *reply, struct table_row *ret_row)
{
	struct cursor in = cursor_of(reply->bytes, reply->len);

	if (!table_row_decode(&in, ret_row))
		*ret_row = (struct table_row){.revision = 0};
	return reply->st;
}

void frontend_mirror_table(struct frontend *f, struct table_mirror *mirror)
{
	assert(f->mirrors.n < FRONTEND_MIRRORS_MAX);
	f->mirrors.list[f->mirrors.n].table = mirror->table;
	f->mirrors.list[f->mirrors.n++].mirror = mirror;
}

/* --- Replica's loop -------------------------------------------------------------------------- */

/* Returns whether the rows could be sent. */
static bool send_mirror(struct frontend *f, size_t index, const struct store *store)
{
	struct ipc_reply *update;
	struct buf rows;
	bool sent;

	buf_init(&rows, SIZE_MAX);
	table_encode(store, f->mirrors.list[index].table, &rows);
	update = ipc_reply_of(0, IPC_MIRROR, &rows);
	buf_close(&rows);
	update->first = index;
	sent = update->st == ST_OK;
	replica_client_deliver(f, update);
	return sent;
}

void frontend_tables_send_mirrors(struct frontend *f)
{
	const struct store *store;

	if (f->mirrors.n == 0 || f->stopped)
		return;
	store = state_store(f->config.tables->state);
	if (f->mirrors.revision == tables_revision(store))
		return;
	f->mirrors.revision = tables_revision(store);
	for (size_t i = 0; i < f->mirrors.n; i++) {
		const struct table_version version = table_version(store, f->mirrors.list[i].table);
		struct table_version *sent = &f->mirrors.list[i].sent;

		if (sent->revision == version.revision && sent->rows == version.rows)
			continue;
		*sent = version;
		if (!send_mirror(f, i, store)) /* try again with the next reply */
			f->mirrors.revision = sent->revision = UINT64_MAX;
	}
}

struct table_reply {
	struct frontend *frontend;
	uint64_t ticket;
	bool is_write;
};

static void on_request_done(void *arg, enum status st, const struct table_row *row)
{
	struct table_reply *pending = arg;
	struct ipc_reply *reply;
	struct buf encoded;

	buf_init(&encoded, SIZE_MAX);
	table_row_encode(&encoded, row);
	reply = ipc_reply_of(pending->ticket, IPC_DONE, &encoded);
	buf_close(&encoded);
	if (reply->st == ST_OK)
		reply->st = st;
	else if (pending->is_write)
		reply->st = ST_UNKNOWN;
	frontend_tables_send_mirrors(pending->frontend);
	replica_client_deliver(pending->frontend, reply);
	free(pending);
}

void frontend_tables_execute(struct frontend *f, struct ipc_request *message)
{
	struct table_reply *pending = malloc(sizeof *pending);
	struct table_request request;

	assert(pending != NULL); /* every request must get a reply */
	memcpy(&request, message->bytes, sizeof request);
	request.key = (const char *)message->bytes + sizeof request;
	request.value.at = (const uint8_t *)request.key + strlen(request.key) + 1;
	*pending = (struct table_reply){f, message->ticket, request.action != TABLE_GET};
	table_submit(f->config.tables, &request, f->ops.wall_ms(f->ops.arg), on_request_done,
	             pending);
	free(message);
}
