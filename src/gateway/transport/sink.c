/* Response sinks: destinations for responses that have no HTTP response of their own. They serve
 * the elements of a JSON-RPC batch (MCP 2025-03-26, "Sending Messages to the Server") and the SSE
 * stream of MCP 2024-11-05 (legacy_sse.c). Handlers address a sink by connection ID, like a real
 * connection. */
#include <stdlib.h>

#include "gateway/internal.h"

#define OUTLET (1ULL << 63) /* marks a connection ID as a sink; socket IDs count up from 1 */

static struct outlet *outlet_of(uint64_t connection)
{
	if ((connection & OUTLET) == 0)
		return NULL;
	/* NOLINTNEXTLINE(performance-no-int-to-ptr): outlet_open() made the number */
	return (struct outlet *)(uintptr_t)(connection & ~OUTLET);
}

uint64_t outlet_open(struct mcp *m, struct outlet *o, const struct outlet_ops *ops)
{
	o->mcp = m;
	o->ops = ops;
	queue_push(&m->outlets, &o->link);
	return (uint64_t)(uintptr_t)o | OUTLET;
}

static void end(struct outlet *o)
{
	queue_remove(&o->link);
	o->ops->end(o);
}

void outlet_close_all(struct mcp *m)
{
	struct queue *front;

	while ((front = queue_front(&m->outlets)) != NULL)
		end(CONTAINER_OF(front, struct outlet, link));
}

void mcp_answer(struct mcp *m, uint64_t connection, struct http_answer *a)
{
	struct outlet *o = outlet_of(connection);

	if (o == NULL) {
		frontend_answer(m->frontend, connection, a);
		return;
	}
	if (a->len > 0)
		o->ops->tell(o, (struct bytes_view){a->body, a->len});
	end(o);
}

void mcp_begin(struct mcp *m, uint64_t connection, struct http_answer *head)
{
	struct outlet *o = outlet_of(connection);

	if (o == NULL)
		frontend_begin(m->frontend, connection, head);
	else if (o->ops->begin != NULL)
		o->ops->begin(o);
}

void mcp_event(struct mcp *m, uint64_t connection, struct bytes_view event, struct bytes_view data)
{
	struct outlet *o = outlet_of(connection);

	if (o == NULL)
		(void)frontend_write(m->frontend, connection, event.at, event.len);
	else
		o->ops->tell(o, data);
}

void mcp_end(struct mcp *m, uint64_t connection)
{
	struct outlet *o = outlet_of(connection);

	if (o == NULL)
		frontend_end(m->frontend, connection);
	else
		end(o);
}

/* --- JSON-RPC batches ------------------------------------------------------------------------ */

struct batch_outlet {
	struct outlet outlet;
	struct batch *batch;
};

struct batch {
	struct frontend_client client;
	struct mcp *mcp;
	bool left;          /* the client disconnected; responses are discarded */
	bool streams;       /* a slow call switched the batch to SSE */
	size_t open;        /* number of sinks that have not ended */
	struct buf answers; /* length-prefixed responses, buffered unless streaming */
	struct batch_outlet outlets[];
};

static void on_gone(struct frontend_client *c)
{
	CONTAINER_OF(c, struct batch, client)->left = true;
}

static void put_event(struct batch *b, struct bytes_view data)
{
	struct buf event;

	buf_init(&event, SIZE_MAX);
	if (data.len == 0)
		event_comment(&event);
	else
		event_put(&event, NULL, -1, data);
	if (buf_status(&event) == ST_OK && !b->left)
		(void)frontend_write(b->mcp->frontend, b->client.connection, event.base, event.len);
	buf_close(&event);
}

static void on_tell(struct outlet *o, struct bytes_view message)
{
	struct batch *b = CONTAINER_OF(o, struct batch_outlet, outlet)->batch;

	if (b->streams) {
		put_event(b, message);
		return;
	}
	if (message.len == 0)
		return; /* SSE keep-alive comment */
	buf_u32(&b->answers, (uint32_t)message.len);
	buf_bytes(&b->answers, message.at, message.len);
}

static bool next_answer(struct cursor *c, struct bytes_view *ret)
{
	uint32_t len;

	if (cursor_u32(c, &len) != ST_OK)
		return false;
	ret->len = len;
	return cursor_bytes(c, len, &ret->at) == ST_OK;
}

static void on_begin(struct outlet *o)
{
	struct batch *b = CONTAINER_OF(o, struct batch_outlet, outlet)->batch;
	struct cursor c = cursor_of(b->answers.base, b->answers.len);
	struct http_answer head = {.code = 200, .fields = mcp_fields};
	struct bytes_view one;

	if (b->streams)
		return;
	b->streams = true;
	if (!b->left)
		frontend_begin(b->mcp->frontend, b->client.connection, &head);
	while (next_answer(&c, &one))
		put_event(b, one);
}

static void answer(struct batch *b)
{
	struct cursor c = cursor_of(b->answers.base, b->answers.len);
	struct http_answer a = {.code = 202, .fields = mcp_fields};
	struct bytes_view one;
	struct buf list;

	buf_init(&list, SIZE_MAX);
	while (next_answer(&c, &one)) {
		buf_printf(&list, list.len == 0 ? "[" : ",");
		buf_bytes(&list, one.at, one.len);
	}
	if (list.len > 0) {
		buf_printf(&list, "]");
		a.code = 200;
		a.type = "application/json";
		a.body = list.base;
		a.len = list.len;
	}
	frontend_answer(b->mcp->frontend, b->client.connection, &a);
	buf_close(&list);
}

static void on_end(struct outlet *o)
{
	struct batch *b = CONTAINER_OF(o, struct batch_outlet, outlet)->batch;

	if (--b->open > 0)
		return;
	if (!b->left) {
		frontend_detach(&b->client);
		if (b->streams)
			frontend_end(b->mcp->frontend, b->client.connection);
		else
			answer(b);
	}
	buf_close(&b->answers);
	free(b);
}

bool batch_new(struct mcp *m, uint64_t connection, size_t n, uint64_t *ret_connections)
{
	static const struct outlet_ops ops = {on_begin, on_tell, on_end};
	struct batch *b = calloc(1, sizeof *b + n * sizeof b->outlets[0]);

	if (b == NULL)
		return false;
	b->mcp = m;
	b->open = n;
	buf_init(&b->answers, SIZE_MAX);
	for (size_t i = 0; i < n; i++) {
		b->outlets[i].batch = b;
		ret_connections[i] = outlet_open(m, &b->outlets[i].outlet, &ops);
	}
	b->client.gone = on_gone;
	frontend_attach(m->frontend, &b->client, connection);
	return true;
}
