/* Requests from the node's loop to the HTTP thread. replica_client.c has the other direction. */
#include "gateway/frontend/requests.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/internal.h"
#include "lib/os/loop_thread.h"

/* --- The node's loop ------------------------------------------------------------------------- */

/* Returns false if out of memory. */
static bool send_request(struct frontend *f, uint64_t id, enum frontend_request_type type,
                         const void *payload, size_t len)
{
	struct ipc_reply *message = ipc_reply_new(id, IPC_FRONTEND_REQUEST, payload, len);

	if (message == NULL)
		return false;
	message->first = type;
	replica_client_deliver(f, message);
	return true;
}

static void complete_query(struct frontend_query *query, const struct frontend_reply *reply)
{
	queue_remove(&query->link);
	query->on_reply(query, reply);
}

void frontend_send_query(struct frontend *f, struct frontend_query *query,
                         enum frontend_request_type type, const void *payload, size_t len)
{
	if (f == NULL || f->queries.closed) {
		query->on_reply(query, &(struct frontend_reply){.st = ST_CLOSED});
		return;
	}
	query->id = ++f->queries.last_id;
	query->sent_us = frontend_now_us(f);
	queue_push(&f->queries.pending, &query->link);
	if (!send_request(f, query->id, type, payload, len))
		complete_query(query, &(struct frontend_reply){.st = ST_NOMEM});
}

/* As in the other direction, a failed small allocation is fatal. */
void frontend_send_notification(struct frontend *f, enum frontend_request_type type,
                                const void *payload, size_t len)
{
	if (f != NULL && !send_request(f, 0, type, payload, len))
		abort();
}

void frontend_cancel_query(struct frontend *f, const struct frontend_query *query)
{
	struct ipc_reply *message = ipc_reply_new(query->id, IPC_FRONTEND_CANCEL, NULL, 0);

	assert(message != NULL);
	replica_client_deliver(f, message);
}

void frontend_queries_on_reply(struct frontend *f, struct ipc_request *message)
{
	const struct frontend_reply reply = {message->st, {message->bytes, message->len}};

	QUEUE_EACH (struct frontend_query, query, &f->queries.pending, link) {
		if (query->id == message->ticket) {
			complete_query(query, &reply);
			break;
		}
	}
	free(message);
}

void frontend_queries_expire(struct frontend *f)
{
	QUEUE_EACH (struct frontend_query, query, &f->queries.pending, link) {
		if (query->timeout_us > 0 &&
		    frontend_now_us(f) - query->sent_us >= query->timeout_us)
			complete_query(query, &(struct frontend_reply){.st = ST_TIMEOUT});
	}
}

void frontend_close_queries(struct frontend *f)
{
	if (f == NULL)
		return;
	f->queries.closed = true;
	QUEUE_EACH (struct frontend_query, query, &f->queries.pending, link)
		complete_query(query, &(struct frontend_reply){.st = ST_CLOSED});
}

/* --- HTTP thread ----------------------------------------------------------------------------- */

/* A request that its handler has not replied to yet. */
struct open_request {
	struct frontend_request request;
	struct queue link; /* in frontend.open_requests */
	uint64_t id;       /* of the query, or 0 for a notification */
	uint8_t payload[];
};

static void send_reply(struct frontend *f, uint64_t id, enum status st, const struct buf *body)
{
	struct ipc_request *message = NULL;

	if (id == 0)
		return;
	if (body != NULL && buf_status(body) == ST_OK)
		message = ipc_request_new(IPC_FRONTEND_REPLY, id, body->base, body->len);
	if (body != NULL && message == NULL)
		st = ST_NOMEM;
	if (message == NULL)
		message = ipc_request_new(IPC_FRONTEND_REPLY, id, NULL, 0);
	assert(message != NULL);
	message->st = st;
	loop_thread_send_to_parent(f->thread, &message->message);
}

void frontend_requests_dispatch(struct frontend *f, const struct ipc_reply *message)
{
	const struct frontend_handler *handler = &f->config.handlers[message->first];
	struct open_request *open = calloc(1, sizeof *open + message->len + 1);

	assert(handler->handle != NULL && message->len >= handler->payload_min);
	if (open == NULL) {
		assert(message->ticket != 0); /* a notification must not be lost */
		send_reply(f, message->ticket, ST_NOMEM, NULL);
		return;
	}
	memcpy(open->payload, message->bytes, message->len);
	open->id = message->ticket;
	open->request =
	    (struct frontend_request){.frontend = f, .payload = open->payload, .len = message->len};
	queue_init(&open->request.handler_link);
	queue_push(&f->open_requests, &open->link);
	handler->handle(&open->request);
}

void frontend_requests_cancel(struct frontend *f, uint64_t id)
{
	QUEUE_EACH (struct open_request, open, &f->open_requests, link) {
		if (open->id == id && open->request.on_cancel != NULL) {
			open->request.on_cancel(&open->request);
			return;
		}
	}
}

void frontend_reply(struct frontend_request *request, enum status st, const struct buf *body)
{
	struct open_request *open = CONTAINER_OF(request, struct open_request, request);

	send_reply(request->frontend, open->id, st, body);
	queue_remove(&request->handler_link);
	queue_remove(&open->link);
	free(open);
}

void frontend_requests_free(struct frontend *f)
{
	QUEUE_EACH (struct open_request, open, &f->open_requests, link)
		free(open);
}
