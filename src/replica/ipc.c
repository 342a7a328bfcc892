#include "replica/ipc_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "store/objects.h"
#include "store/stream.h"

enum { EVENTS_BYTES_MAX = 64 << 20 }; /* of one answer: the largest event, and room to spare */

/* A write under way. */
struct write {
	struct state_call call;
	struct port *port;
	uint64_t ticket;
};

/* A reader who waits for events. */
struct follow {
	struct watch watch;
	struct state_look read;
	struct queue bucket;
	struct queue owned; /* in the port's, or alone */
	struct port *port;
	uint64_t ticket;
	uint32_t stream;
	uint64_t after;
	size_t max;
	uint64_t owner; /* whose events; 0: anybody's */
	bool patient;
	bool awaits;    /* its session */
	bool asking;    /* a confirmed read is under way */
	bool forgotten; /* ... and nobody waits for it */
	enum port_outcome found;
	uint64_t first;
	struct buf events;
};

struct port_request *port_request_new(enum port_ask ask, uint64_t ticket, const uint8_t *bytes,
                                      size_t len)
{
	struct port_request *r = calloc(1, sizeof *r + len);

	if (r == NULL)
		return NULL;
	r->ask = ask;
	r->ticket = ticket;
	r->len = len;
	if (len > 0)
		memcpy(r->bytes, bytes, len);
	return r;
}

struct port_reply *port_reply_new(uint64_t ticket, enum port_outcome outcome, const uint8_t *bytes,
                                  size_t len)
{
	struct port_reply *r = calloc(1, sizeof *r + len + 1);

	if (r == NULL)
		return NULL;
	r->ticket = ticket;
	r->outcome = outcome;
	r->len = len;
	if (len > 0)
		memcpy(r->bytes, bytes, len);
	return r;
}

/* Every request is answered. Without memory for what it is told, its asker is told that; without
 * even that much the process is at its end, as in store_apply(). */
void port_reply(struct port *p, uint64_t ticket, struct port_reply *r)
{
	if (r == NULL) {
		r = port_reply_new(ticket, PORT_REFUSED, NULL, 0);
		assert(r != NULL);
		r->st = ST_NOMEM;
	}
	p->ops.reply(p->ops.arg, r);
}

/* --- Writes ------------------------------------------------------------------------------ */

static void written(struct state_call *c, enum status st, const struct store_answer *answer)
{
	struct write *w = CONTAINER_OF(c, struct write, call);
	struct port_reply *r = port_reply_new(w->ticket, PORT_DONE, c->result, c->result_len);

	(void)answer;
	if (r != NULL)
		r->st = st;
	port_reply(w->port, w->ticket, r);
	free(w);
}

static void take_write(struct port *p, const struct port_request *r)
{
	struct write *w = calloc(1, sizeof *w);

	if (w == NULL) {
		port_reply(p, r->ticket, NULL);
		return;
	}
	w->port = p;
	w->ticket = r->ticket;
	w->call.done = written;
	state_send(p->state, &w->call, r->bytes, r->len);
}

/* --- Followers --------------------------------------------------------------------------- */

static struct queue *bucket_of(struct port *p, uint64_t ticket)
{
	return &p->follows[ticket % FOLLOW_BUCKETS];
}

static void follow_free(struct follow *f)
{
	state_unwatch(f->port->state, &f->watch);
	queue_remove(&f->bucket);
	queue_remove(&f->owned);
	buf_close(&f->events);
	free(f);
}

static bool put_event(void *arg, const struct event_view *event)
{
	struct follow *f = arg;

	if (f->events.len > 0 && f->events.len + event->len > f->max)
		return false;
	buf_u64(&f->events, event->number);
	buf_u32(&f->events, (uint32_t)event->len);
	buf_bytes(&f->events, event->bytes, event->len);
	return true;
}

bool port_next_event(struct cursor *c, uint64_t *ret_number, struct bytes_view *ret_event)
{
	uint32_t len;

	if (cursor_u64(c, ret_number) != ST_OK || cursor_u32(c, &len) != ST_OK ||
	    cursor_bytes(c, len, &ret_event->at) != ST_OK)
		return false;
	ret_event->len = len;
	return true;
}

/* Copies of large events for thousands of readers would fill the memory. */
static bool has_room(const struct port *p)
{
	return p->ops.room == NULL || p->ops.room(p->ops.arg);
}

/* What the store has for a follower now. PORT_EVENTS without events: he has to wait. */
static void search(struct follow *f, const struct store *store)
{
	const struct streams *streams;
	struct session_view session;

	buf_reset(&f->events);
	f->first = 0;
	f->found = PORT_LATER;
	if (!has_room(f->port))
		return;
	f->found = f->awaits ? PORT_EVENTS : PORT_NO_SESSION;
	if (store_get(store, &f->watch.id, &session) != ST_OK)
		return;
	f->found = PORT_EVENTS;
	streams = store_streams(store, &f->watch.id);
	if (streams != NULL &&
	    streams_replay(streams, f->stream, f->after, put_event, f, &f->first) == ST_OK)
		return;
	/* A stream begins with its first event; there is none that was never begun. */
	if (f->first > 0)
		f->found = PORT_GONE;
	else if (f->after > 0)
		f->found = PORT_CLOSED;
}

static void tell(struct follow *f, enum status st)
{
	struct port_reply *r = NULL;

	if (buf_status(&f->events) == ST_OK)
		r = port_reply_new(f->ticket, st == ST_OK ? f->found : PORT_REFUSED, f->events.base,
		                   st == ST_OK ? f->events.len : 0);
	if (r != NULL) {
		r->st = st;
		r->first = f->first;
	}
	port_reply(f->port, f->ticket, r);
	follow_free(f);
}

static bool has_owner(const struct follow *f)
{
	return f->owner == 0 || state_may_work(f->port->state, f->owner, f->patient);
}

/* False: there is nothing to tell yet. */
static bool tell_found(struct follow *f)
{
	enum status st = ST_OK;

	if (f->found != PORT_EVENTS || f->events.len > 0) {
		tell(f, ST_OK);
		return true;
	}
	/* Where a node cannot serve, new events come to others: who follows goes there. */
	if (!state_refuses(f->port->state, &st) && has_owner(f))
		return false;
	if (st == ST_OK)
		f->found = PORT_LOST;
	tell(f, st);
	return true;
}

/* Until there is something to tell. */
static void wait_for_news(struct follow *f)
{
	if (f->owner != 0)
		queue_push(&f->port->owned, &f->owned);
}

/* What a majority has stored may be told without asking again. */
static void changed(struct watch *w)
{
	struct follow *f = CONTAINER_OF(w, struct follow, watch);

	search(f, state_store(f->port->state));
	(void)tell_found(f);
}

static void look(struct state_look *l, const struct store *store)
{
	(void)l;
	(void)store; /* changed() looks, when there is time */
}

/* Thousands of readers may be confirmed at once: each is told as if there was news. */
static void looked(struct state_look *l, enum status st)
{
	struct follow *f = CONTAINER_OF(l, struct follow, read);

	f->asking = false;
	if (f->forgotten)
		follow_free(f);
	else if (st == ST_OK) {
		wait_for_news(f);
		state_watch_now(f->port->state, &f->watch);
	} else
		tell(f, st);
}

static void take_follow(struct port *p, const struct port_request *r)
{
	struct follow *f = calloc(1, sizeof *f);

	if (f == NULL) {
		port_reply(p, r->ticket, NULL);
		return;
	}
	f->port = p;
	f->ticket = r->ticket;
	f->stream = r->stream;
	f->after = r->after;
	f->max = r->max;
	f->owner = r->owner;
	f->patient = r->patient;
	f->awaits = r->awaits;
	queue_init(&f->owned);
	f->watch.id = r->id;
	f->watch.tell = changed;
	buf_init(&f->events, EVENTS_BYTES_MAX);
	queue_push(bucket_of(p, f->ticket), &f->bucket);
	if (!r->confirm) {
		search(f, state_store(p->state));
		if (tell_found(f))
			return;
		state_watch(p->state, &f->watch);
		wait_for_news(f);
		return;
	}
	f->asking = true;
	f->read.look = look;
	f->read.done = looked;
	state_read(p->state, &f->read);
}

static void forget(struct port *p, uint64_t ticket)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, bucket_of(p, ticket)) {
		struct follow *f = CONTAINER_OF(pos, struct follow, bucket);

		if (f->ticket != ticket)
			continue;
		if (f->asking)
			f->forgotten = true;
		else
			follow_free(f);
	}
}

/* --- Pages ------------------------------------------------------------------------------- */

static void take_page(struct port *p, const struct port_request *r)
{
	struct port_reply *page = NULL;
	uint64_t first;
	struct buf b;

	buf_init(&b, EVENTS_BYTES_MAX);
	first = p->ops.page(p->ops.arg, r->stream, r->bytes, r->len, &b);
	if (buf_status(&b) == ST_OK)
		page = port_reply_new(r->ticket, PORT_DONE, b.base, b.len);
	if (page != NULL)
		page->first = first;
	port_reply(p, r->ticket, page);
	buf_close(&b);
}

/* --- All --------------------------------------------------------------------------------- */

void port_take(struct port *p, struct port_request *r)
{
	switch (r->ask) {
	case PORT_WRITE:
		take_write(p, r);
		break;
	case PORT_FOLLOW:
		take_follow(p, r);
		break;
	case PORT_FORGET:
		forget(p, r->ticket);
		break;
	case PORT_PAGE:
		take_page(p, r);
		break;
	case PORT_SESSION:
		port_take_session(p, r);
		return;
	}
	free(r);
}

void port_turn(struct port *p, int64_t now_us)
{
	struct queue *pos;
	struct queue *after;

	if (queue_empty(&p->owned) || now_us - p->looked_us < PORT_LOOK_US)
		return;
	p->looked_us = now_us;
	QUEUE_EACH (pos, after, &p->owned) {
		struct follow *f = CONTAINER_OF(pos, struct follow, owned);

		if (!has_owner(f))
			changed(&f->watch);
	}
}

enum status port_new(struct state *state, const struct port_ops *ops, struct port **ret)
{
	struct port *p = malloc(sizeof *p);

	if (p == NULL)
		return ST_NOMEM;
	p->state = state;
	p->ops = *ops;
	p->looked_us = 0;
	queue_init(&p->owned);
	for (size_t i = 0; i < FOLLOW_BUCKETS; i++)
		queue_init(&p->follows[i]);
	*ret = p;
	return ST_OK;
}

void port_free(struct port *p)
{
	if (p == NULL)
		return;
	for (size_t i = 0; i < FOLLOW_BUCKETS; i++) {
		while (!queue_empty(&p->follows[i])) {
			struct follow *f =
			    CONTAINER_OF(queue_front(&p->follows[i]), struct follow, bucket);

			assert(!f->asking);
			follow_free(f);
		}
	}
	free(p);
}
