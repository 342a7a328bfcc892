#include "replica/ipc_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "store/objects.h"
#include "store/stream.h"

enum { EVENTS_BYTES_MAX = 64 << 20 }; /* reply size limit; well above the largest event */

/* An IPC_WRITE request in flight. */
struct write {
	struct state_call call;
	struct port *port;
	uint64_t ticket;
};

/* An IPC_FOLLOW request that is waiting for stream events. */
struct follow {
	struct watch watch;
	struct state_look read;
	struct queue bucket;
	struct queue owned; /* link in ipc_server.with_owner, if listed */
	struct port *port;
	uint64_t ticket;
	uint32_t stream;
	uint64_t after;
	size_t max;
	uint64_t owner; /* process that produces the events, or 0 for any */
	bool patient;
	bool awaits;    /* keep waiting if the session does not exist yet */
	bool asking;    /* a confirmed read is in flight */
	bool forgotten; /* canceled during that read; freed when it completes */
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

/* Every request must get a reply. If even the ST_NOMEM reply cannot be allocated, abort, as
 * store_apply() does. */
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

/* --- Stream readers -------------------------------------------------------------------------- */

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

/* Backpressure check. Without it, copying large events for thousands of readers could exhaust
 * memory. */
static bool has_room(const struct port *p)
{
	return p->ops.room == NULL || p->ops.room(p->ops.arg);
}

/* Collect the events now available to a reader and set its outcome. IPC_EVENTS with an empty buffer
 * means that it must wait. */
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
	/* A stream is created by its first event, so a reader at position 0 waits if the stream
	 * does not exist. */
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

/* If there is an outcome to report, send the reply, free f and return true. Otherwise return
 * false. */
static bool tell_found(struct follow *f)
{
	enum status st = ST_OK;

	if (f->found != PORT_EVENTS || f->events.len > 0) {
		tell(f, ST_OK);
		return true;
	}
	/* A node that cannot serve receives no new events, so reject the reader to make it switch
	 * nodes. */
	if (!state_refuses(f->port->state, &st) && has_owner(f))
		return false;
	if (st == ST_OK)
		f->found = PORT_LOST;
	tell(f, st);
	return true;
}

/* Register a waiting reader for the periodic liveness check of its owner, if it has one. */
static void wait_for_news(struct follow *f)
{
	if (f->owner != 0)
		queue_push(&f->port->owned, &f->owned);
}

/* Watch callback. Applied events are committed, so they can be sent without another confirmed
 * read. */
static void changed(struct watch *w)
{
	struct follow *f = CONTAINER_OF(w, struct follow, watch);

	search(f, state_store(f->port->state));
	(void)tell_found(f);
}

static void look(struct state_look *l, const struct store *store)
{
	(void)l;
	(void)store; /* on_session_changed() reads the store later */
}

/* Thousands of reads may be confirmed at once, so schedule each as a watch notification instead of
 * replying here. */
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

/* --- Status queries -------------------------------------------------------------------------- */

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

/* --- Dispatch and lifecycle ------------------------------------------------------------------ */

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
