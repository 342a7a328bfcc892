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

#include "frontend/probes.h"
#include "node/routes.h"

enum { PATH_LEN = sizeof "/events/" - 1, EVENT_MAX = 1 << 20 };

static void answer(struct frontend *f, uint64_t connection, unsigned code, const char *text)
{
	struct http_answer a = {
	    .code = code, .type = "text/plain", .body = text, .len = strlen(text)};

	frontend_answer(f, connection, &a);
}

/* Parse SESSION/STREAM after the route prefix. Returns false if the path is malformed. */
static bool take_place(const struct http_text *path, struct frontend_place *ret)
{
	const char *at = path->at + PATH_LEN;
	const size_t len = path->len - PATH_LEN;
	char number[12] = "";

	if (len < SESSION_ID_TEXT + 1 || len > SESSION_ID_TEXT + 10 ||
	    at[SESSION_ID_TEXT - 1] != '/' ||
	    session_id_parse(at, SESSION_ID_TEXT - 1, &ret->session) != ST_OK)
		return false;
	memcpy(number, at + SESSION_ID_TEXT, len - SESSION_ID_TEXT);
	ret->stream = (uint32_t)strtoul(number, NULL, 10);
	return ret->stream > 0;
}

/* --- Reading --------------------------------------------------------------------------------- */

struct reader {
	struct frontend_client client;
	struct frontend_ask ask;
	struct frontend_place place;
	bool begun; /* the response headers have been sent */
};

static void go_on(struct frontend_client *c)
{
	struct reader *r = CONTAINER_OF(c, struct reader, client);

	if (r->ask.ticket == 0)
		frontend_follow(c->frontend, &r->ask, &r->place);
}

static void on_gone(struct frontend_client *c)
{
	struct reader *r = CONTAINER_OF(c, struct reader, client);

	frontend_forget(c->frontend, &r->ask);
	free(r);
}

static void finish(struct reader *r, const struct port_reply *reply)
{
	struct frontend *f = r->client.frontend;
	const uint64_t connection = r->client.connection;

	frontend_detach(&r->client);
	if (r->begun)
		frontend_end(f, connection);
	else if (reply->outcome == PORT_REFUSED)
		answer(f, connection, 503, "ask another node\n");
	else
		answer(f, connection, 404, "there is no such session or stream\n");
	free(r);
}

static void put_event(struct buf *b, uint64_t number, const struct bytes_view *event)
{
	buf_printf(b, "id: %" PRIu64 "\ndata: ", number);
	for (size_t i = 0; i < event->len; i++) {
		buf_u8(b, event->at[i]);
		if (event->at[i] == '\n')
			buf_printf(b, "data: ");
	}
	buf_printf(b, "\n\n");
}

static void on_events(struct frontend_ask *a, const struct port_reply *reply)
{
	struct reader *r = CONTAINER_OF(a, struct reader, ask);
	struct http_answer head = {.code = 200};
	struct bytes_view event;
	struct cursor c;
	struct buf text;

	if (reply->outcome == PORT_GONE) {
		r->place.after = reply->first - 1;
		go_on(&r->client);
		return;
	}
	if (reply->outcome != PORT_EVENTS) {
		finish(r, reply);
		return;
	}
	buf_init(&text, 64 << 20);
	c = cursor_of(reply->bytes, reply->len);
	while (port_next_event(&c, &r->place.after, &event))
		put_event(&text, r->place.after, &event);
	r->place.confirm = false;
	if (!r->begun)
		frontend_begin(r->client.frontend, r->client.connection, &head);
	r->begun = true;
	/* If the send buffer is full, the drain callback resumes reading. */
	if (frontend_write(r->client.frontend, r->client.connection, text.base, text.len))
		go_on(&r->client);
	buf_close(&text);
}

static void get(struct frontend *f, uint64_t connection, const struct http_request *q,
                const struct frontend_place *place)
{
	const struct http_text *last = http_header(&q->head, "last-event-id");
	struct reader *r = calloc(1, sizeof *r);
	char number[24] = "";

	if (r == NULL) {
		answer(f, connection, 503, "out of memory\n");
		return;
	}
	if (last != NULL && last->len < sizeof number)
		memcpy(number, last->at, last->len);
	r->place = *place;
	r->place.after = strtoull(number, NULL, 10);
	r->place.confirm = true;
	r->client.gone = on_gone;
	r->client.drained = go_on;
	r->ask.told = on_events;
	frontend_attach(f, &r->client, connection);
	go_on(&r->client);
}

/* --- Writing --------------------------------------------------------------------------------- */

struct writer {
	struct frontend *frontend;
	uint64_t connection;
	struct state_call call;
};

static void on_written(struct state_call *c, enum status st, const struct store_answer *a)
{
	struct writer *w = CONTAINER_OF(c, struct writer, call);
	char number[32];

	(void)snprintf(number, sizeof number, "%" PRIu64 "\n", a->detail);
	if (st != ST_OK)
		answer(w->frontend, w->connection, 503, status_text(st));
	else if (a->result != RESULT_OK)
		answer(w->frontend, w->connection, 409, store_result_text(a->result));
	else
		answer(w->frontend, w->connection, 200, number);
	free(w);
}

static void post(struct frontend *f, uint64_t connection, const struct http_request *q,
                 const struct frontend_place *place)
{
	struct writer *w = calloc(1, sizeof *w);

	if (w == NULL) {
		answer(f, connection, 503, "out of memory\n");
		return;
	}
	w->frontend = f;
	w->connection = connection;
	w->call.id = place->session;
	w->call.done = on_written;
	state_append(frontend_state(f), &w->call, place->stream, 0,
	             (struct bytes_view){q->body, q->body_len});
}

static void on_request(struct frontend *f, uint64_t connection, const struct http_request *q)
{
	struct frontend_place place = {.after = 0};

	if (!take_place(&q->head.path, &place))
		answer(f, connection, 404, "ask for /events/SESSION/STREAM\n");
	else if (q->head.verb == VERB_POST)
		post(f, connection, q, &place);
	else
		get(f, connection, q, &place);
}

const struct route node_routes[] = {
    PROBE_ROUTES,
    {"/events/",
     "events of a session",
     1U << VERB_GET | 1U << VERB_POST,
     {.body_max = EVENT_MAX, .is_long = true},
     on_request,
     NULL},
    {.path = NULL},
};
