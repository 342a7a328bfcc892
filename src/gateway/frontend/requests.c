/* Requests from the node's loop to the HTTP thread. replica_client.c has the other direction. */
#include "gateway/frontend/requests.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/internal.h"
#include "lib/base/alloc.h"
#include "lib/os/loop_thread.h"

/* A request, from when it is sent until its handler replies. */
struct open_request {
	struct mailbox_message message;
	enum frontend_request_type type;
	struct frontend_request request;
	struct queue link; /* in frontend.open_requests, once it has arrived */
	uint64_t id;       /* of the query, or 0 for a notification */
	uint8_t payload[];
};

struct cancellation {
	struct mailbox_message message;
	uint64_t id; /* of the query */
};

struct query_reply {
	struct mailbox_message message;
	uint64_t id; /* of the query */
	enum status st;
	size_t len;
	uint8_t body[] __attribute__((counted_by(len)));
};

/* --- The node's loop ------------------------------------------------------------------------- */

/* Takes ownership of message. */
static void send_to_http_thread(struct frontend *f, struct mailbox_message *message)
{
	if (f->stopped)
		free(message);
	else
		loop_thread_send(f->thread, message);
}

/* Returns false if out of memory. */
static bool send_request(struct frontend *f, uint64_t id, enum frontend_request_type type,
                         const void *payload, size_t len)
{
	struct open_request *open = calloc(1, sizeof *open + len + 1);

	if (open == NULL)
		return false;
	if (len > 0)
		memcpy(open->payload, payload, len);
	open->message.kind = FRONTEND_MESSAGE_REQUEST;
	open->type = type;
	open->id = id;
	open->request =
	    (struct frontend_request){.frontend = f, .payload = open->payload, .len = len};
	send_to_http_thread(f, &open->message);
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
		abort_for_lack_of_memory();
}

void frontend_cancel_query(struct frontend *f, const struct frontend_query *query)
{
	struct cancellation *cancellation = xmalloc(sizeof *cancellation);

	*cancellation =
	    (struct cancellation){.message.kind = FRONTEND_MESSAGE_CANCEL, .id = query->id};
	send_to_http_thread(f, &cancellation->message);
}

void frontend_queries_on_reply(struct frontend *f, struct mailbox_message *message)
{
	const struct query_reply *received = CONTAINER_OF(message, struct query_reply, message);
	const struct frontend_reply reply = {received->st, {received->body, received->len}};

	QUEUE_EACH (struct frontend_query, query, &f->queries.pending, link) {
		if (query->id == received->id) {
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

/* body may be NULL. Returns NULL if it has failed, or if out of memory. */
static struct query_reply *query_reply_new(uint64_t id, enum status st, const struct buf *body)
{
	const size_t len = body == NULL ? 0 : body->len;
	struct query_reply *reply;

	if (body != NULL && buf_status(body) != ST_OK)
		return NULL;
	reply = malloc(sizeof *reply + len);
	if (reply == NULL)
		return NULL;
	*reply = (struct query_reply){
	    .message.kind = FRONTEND_MESSAGE_REPLY, .id = id, .st = st, .len = len};
	if (len > 0)
		memcpy(reply->body, body->base, len);
	return reply;
}

static void send_reply(struct frontend *f, uint64_t id, enum status st, const struct buf *body)
{
	struct query_reply *reply;

	if (id == 0)
		return;
	reply = query_reply_new(id, st, body);
	if (reply == NULL)
		reply = query_reply_new(id, ST_NOMEM, NULL);
	assert(reply != NULL);
	loop_thread_send_to_parent(f->thread, &reply->message);
}

void frontend_requests_dispatch(struct frontend *f, struct mailbox_message *message)
{
	struct open_request *open = CONTAINER_OF(message, struct open_request, message);
	const struct frontend_handler *handler = &f->config.handlers[open->type];

	assert(handler->handle != NULL && open->request.len >= handler->payload_min);
	queue_init(&open->request.handler_link);
	queue_push(&f->open_requests, &open->link);
	handler->handle(&open->request);
}

void frontend_requests_cancel(struct frontend *f, struct mailbox_message *message)
{
	const uint64_t id = CONTAINER_OF(message, struct cancellation, message)->id;

	free(message);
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
