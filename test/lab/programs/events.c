/* Test routes that expose the event streams of replicated sessions, which any node can resume.
 *
 *   GET  /events/SESSION/STREAM   stream existing and new events after Last-Event-ID
 *   POST /events/SESSION/STREAM   append the body as an event and return its number
 *
 * This file is linked in place of the node's normal route table. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/probes.h"
#include "node/feature/feature.h"

enum { PATH_LEN = sizeof "/events/" - 1, EVENT_MAX = 1 << 20 };

static void send_text(struct frontend *f, uint64_t connection, unsigned code, const char *text)
{
	struct http_response a = {
	    .code = code, .content_type = "text/plain", .body = text, .len = strlen(text)};

	frontend_respond(f, connection, &a);
}

/* Parse SESSION/STREAM after the route prefix. Returns false if the path is malformed. */
static bool parse_stream_path(const struct http_text *path, struct stream_cursor *ret)
{
	const char *at = path->at + PATH_LEN;
	const size_t len = path->len - PATH_LEN;
	char number[12] = "";

	if (len < SESSION_ID_STR_SIZE + 1 || len > SESSION_ID_STR_SIZE + 10 ||
	    at[SESSION_ID_STR_SIZE - 1] != '/' ||
	    session_id_parse(at, SESSION_ID_STR_SIZE - 1, &ret->session) != ST_OK)
		return false;
	memcpy(number, at + SESSION_ID_STR_SIZE, len - SESSION_ID_STR_SIZE);
	ret->stream = (uint32_t)strtoul(number, NULL, 10);
	return ret->stream > 0;
}

/* --- Reading --------------------------------------------------------------------------------- */

struct reader {
	struct frontend_client client;
	struct replica_request request;
	struct stream_cursor cursor;
	bool headers_sent; /* the response headers have been sent */
};

static void request_events(struct frontend_client *c)
{
	struct reader *r = CONTAINER_OF(c, struct reader, client);

	if (r->request.id == 0)
		frontend_read_events(c->frontend, &r->request, &r->cursor);
}

static void on_disconnect(struct frontend_client *c)
{
	struct reader *r = CONTAINER_OF(c, struct reader, client);

	frontend_cancel_request(c->frontend, &r->request);
	free(r);
}

static void finish_reader(struct reader *r, const struct ipc_reply *reply)
{
	struct frontend *f = r->client.frontend;
	const uint64_t connection = r->client.connection;

	frontend_detach(&r->client);
	if (r->headers_sent)
		frontend_end_stream(f, connection);
	else if (reply->outcome == IPC_REJECTED)
		send_text(f, connection, 503, "retry on another node\n");
	else
		send_text(f, connection, 404, "session or stream not found\n");
	free(r);
}

static void format_sse_event(struct buf *b, uint64_t number, const struct bytes_view *event)
{
	buf_printf(b, "id: %" PRIu64 "\ndata: ", number);
	for (size_t i = 0; i < event->len; i++) {
		buf_u8(b, event->at[i]);
		if (event->at[i] == '\n')
			buf_printf(b, "data: ");
	}
	buf_printf(b, "\n\n");
}

static void on_gap(struct replica_request *a, uint64_t after)
{
	struct reader *r = CONTAINER_OF(a, struct reader, request);

	r->cursor.after = after;
	request_events(&r->client);
}

static void on_events(struct replica_request *a, const struct ipc_reply *reply)
{
	struct reader *r = CONTAINER_OF(a, struct reader, request);
	struct http_response response = {.code = 200};
	struct bytes_view event;
	struct cursor c;
	struct buf text;

	if (reply->outcome != IPC_EVENTS) {
		finish_reader(r, reply);
		return;
	}
	buf_init(&text, 64 << 20);
	c = cursor_of(reply->bytes, reply->len);
	while (ipc_next_event(&c, &r->cursor.after, &event))
		format_sse_event(&text, r->cursor.after, &event);
	r->cursor.confirm = false;
	if (!r->headers_sent)
		frontend_begin_stream(r->client.frontend, r->client.connection, &response);
	r->headers_sent = true;
	/* If the send buffer is full, the drain callback resumes reading. */
	if (frontend_write(r->client.frontend, r->client.connection, text.base, text.len))
		request_events(&r->client);
	buf_close(&text);
}

static void handle_get(struct frontend *f, uint64_t connection, const struct http_request *q,
                       const struct stream_cursor *cursor)
{
	const struct http_text *last = http_header(&q->head, "last-event-id");
	struct reader *r = calloc(1, sizeof *r);
	char number[24] = "";

	if (r == NULL) {
		send_text(f, connection, 503, "out of memory\n");
		return;
	}
	if (last != NULL && last->len < sizeof number)
		memcpy(number, last->at, last->len);
	r->cursor = *cursor;
	r->cursor.after = strtoull(number, NULL, 10);
	r->cursor.confirm = true;
	r->client.on_disconnect = on_disconnect;
	r->client.on_drain = request_events;
	r->client.listening = true;
	r->request.on_reply = on_events;
	r->request.on_gap = on_gap;
	frontend_attach(f, &r->client, connection);
	request_events(&r->client);
}

/* --- Writing --------------------------------------------------------------------------------- */

struct writer {
	struct frontend *frontend;
	uint64_t connection;
	struct state_write call;
};

static void on_written(struct state_write *c, enum status st, const struct store_reply *a)
{
	struct writer *w = CONTAINER_OF(c, struct writer, call);
	char number[32];

	(void)snprintf(number, sizeof number, "%" PRIu64 "\n", a->detail);
	if (st != ST_OK)
		send_text(w->frontend, w->connection, 503, status_text(st));
	else if (a->result != RESULT_OK)
		send_text(w->frontend, w->connection, 409, store_result_text(a->result));
	else
		send_text(w->frontend, w->connection, 200, number);
	free(w);
}

static void handle_post(struct frontend *f, uint64_t connection, const struct http_request *q,
                        const struct stream_cursor *cursor)
{
	struct writer *w = calloc(1, sizeof *w);

	if (w == NULL) {
		send_text(f, connection, 503, "out of memory\n");
		return;
	}
	w->frontend = f;
	w->connection = connection;
	w->call.id = cursor->session;
	w->call.done = on_written;
	state_append(frontend_state(f), &w->call, cursor->stream, 0,
	             (struct bytes_view){q->body, q->body_len});
}

static void on_request(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	struct stream_cursor cursor = {.after = 0};

	if (!parse_stream_path(&q->head.path, &cursor))
		send_text(f, connection, 404, "expected /events/SESSION/STREAM\n");
	else if (q->head.method == HTTP_METHOD_POST)
		handle_post(f, connection, q, &cursor);
	else
		handle_get(f, connection, q, &cursor);
}

static const struct route routes[] = {
    {"/events/",
     "events of a session",
     1U << HTTP_METHOD_GET | 1U << HTTP_METHOD_POST,
     {.body_max = EVENT_MAX, .long_running = true},
     on_request,
     NULL},
    {.path = NULL},
};

/* The program has erlmcp's main(), so this registers before it. */
__attribute__((constructor)) static void register_events(void)
{
	static const struct feature events_feature = {.routes = routes};

	feature_register(&events_feature);
}
