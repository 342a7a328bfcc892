#include "gateway/frontend/tables.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/internal.h"
#include "lib/base/alloc.h"

/* --- HTTP thread ----------------------------------------------------------------------------- */

/* The message is the request, followed by its key with the NUL and its value. */
void frontend_table_submit(struct frontend *f, struct replica_request *req,
                           const struct table_request *request)
{
	AUTO_BUF message = buf_with_limit(SIZE_MAX);

	buf_bytes(&message, request, sizeof *request);
	buf_bytes(&message, request->key, strlen(request->key) + 1);
	buf_bytes(&message, request->value.at, request->value.len);
	assert(buf_status(&message) == ST_OK); /* like any request that cannot be allocated */
	replica_client_send(f, req, IPC_TABLE, buf_view(&message));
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

void frontend_tables_update_mirror(struct frontend *f, const struct ipc_reply *reply)
{
	struct table_mirror *mirror = f->mirrors.list[reply->mirror].mirror;
	const struct bytes_view update = {reply->bytes, reply->len};

	table_mirror_update(mirror, reply->st == ST_OK ? &update : NULL);
	if (mirror->lost)
		atomic_store(&f->mirrors.is_lost, true);
}

int64_t frontend_agreed_wall_ms(const struct frontend *f)
{
	const int64_t offset_us = atomic_load_explicit(&f->agreed_offset_us, memory_order_relaxed);

	return offset_us == 0 ? frontend_wall_ms(f) : (frontend_now_us(f) + offset_us) / 1000;
}

bool frontend_clocks_agree(const struct frontend *f)
{
	return atomic_load_explicit(&f->agreed_offset_us, memory_order_relaxed) != 0;
}

/* --- Replica's loop -------------------------------------------------------------------------- */

void frontend_set_agreed_clock(struct frontend *f, int64_t offset_us)
{
	if (f != NULL)
		atomic_store_explicit(&f->agreed_offset_us, offset_us, memory_order_relaxed);
}

static void send_update(struct frontend *f, size_t index, const struct store *store)
{
	const struct table *table = f->mirrors.list[index].table;
	AUTO_BUF update = buf_with_limit(SIZE_MAX);

	table_encode_update(store, table, &f->mirrors.list[index].position, &update);
	if (update.len > 0 || buf_status(&update) != ST_OK) {
		struct ipc_reply *reply = ipc_reply_of(0, IPC_MIRROR, &update);

		reply->mirror = index;
		replica_client_deliver(f, reply);
	}
	(void)tables_usage(f->config.tables, table); /* so that metrics have it */
}

void frontend_tables_send_mirrors(struct frontend *f)
{
	const struct store *store;

	if (f->mirrors.n == 0 || f->stopped)
		return;
	store = state_store(f->config.tables->state);
	if (f->mirrors.position == tables_position(store) &&
	    !atomic_load_explicit(&f->mirrors.is_lost, memory_order_relaxed))
		return;
	f->mirrors.position = tables_position(store);
	if (atomic_exchange(&f->mirrors.is_lost, false)) {
		for (size_t i = 0; i < f->mirrors.n; i++)
			f->mirrors.list[i].position = 0;
	}
	for (size_t i = 0; i < f->mirrors.n; i++)
		send_update(f, i, store);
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
	AUTO_BUF encoded = buf_with_limit(SIZE_MAX);

	table_row_encode(&encoded, row);
	reply = ipc_reply_of(pending->ticket, IPC_DONE, &encoded);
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
	struct table_reply *pending = xmalloc(sizeof *pending);
	struct table_request request;

	memcpy(&request, message->bytes, sizeof request);
	request.key = (const char *)message->bytes + sizeof request;
	request.value.at = (const uint8_t *)request.key + strlen(request.key) + 1;
	*pending = (struct table_reply){f, message->ticket, request.action != TABLE_GET};
	table_submit(f->config.tables, &request, frontend_agreed_wall_ms(f), on_request_done,
	             pending);
	free(message);
}
