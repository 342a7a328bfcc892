#include "sim/workloads/reader.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "replica/ipc.h"
#include "sim/checkers/check.h"
#include "sim/environment/process.h"
#include "sim/workloads/object.h"
#include "store/stream.h"

enum {
	READERS = 4,
	READ_US = 300,           /* delay between a reply and the next request */
	PATIENCE_US = 2000000,   /* how long to wait for a reply */
	RETURN_MIN_US = 20000,
	RETURN_MAX_US = 300000,
	EVENTS_BYTES = 20,       /* fits one or two events */
	LATE_THING_PERCENT = 30, /* chance of moving to a newer session after a timeout */
};

struct reader {
	unsigned at;     /* index into readers.list */
	uint64_t thing;  /* object number of the session being followed, or 0 */
	uint32_t stream; /* stream number within the session */
	uint64_t after;  /* number of the last event received */
	struct node *node;
	uint64_t attempt; /* incremented per request to invalidate older replies and timers */
	bool asked;       /* a request is awaiting its reply */
	bool fresh;       /* the first read on a new node must be linearizable */
};

struct readers {
	struct prng random;
	struct reader list[READERS];
};

static uint64_t ticket_of(const struct reader *r)
{
	return r->attempt << 8 | r->at;
}

static void wait(struct world *w, struct reader *r, int64_t us)
{
	world_at(w, w->now_us + us, EVENT_READER, r->at, r->attempt);
}

/* Disconnect the reader and schedule a connection to a random node after a short delay. */
static void leave(struct world *w, struct reader *r)
{
	r->asked = false;
	r->node = NULL;
	r->attempt++;
	wait(w, r, prng_range(&w->readers->random, RETURN_MIN_US, RETURN_MAX_US));
}

static bool is_up(const struct node *n)
{
	return n->state == PROCESS_UP && !n->paused && !process_away(n);
}

static bool connect_to(struct world *w, struct reader *r)
{
	struct node *n = &w->nodes[prng_next(&w->readers->random) % w->n];

	if (!is_up(n))
		return false;
	r->node = n;
	r->fresh = true;
	return true;
}

/* Choose a stream of a live session, preferring the newest sessions because they are the most
 * active. Returns false if none was chosen. */
static bool choose(struct world *w, struct reader *r)
{
	struct prng *p = &w->readers->random;
	const uint64_t n = things_count(w);

	for (uint64_t i = 0; i < 8 && i < n; i++) {
		const struct thing *t = things_at(w, n - i);

		if (t->kind != THING_SESSION || !t->made || t->over || world_chance(p, 30))
			continue;
		r->thing = n - i;
		r->stream = 1 + (uint32_t)(prng_next(p) % THING_STREAMS);
		r->after = 0;
		return true;
	}
	return false;
}

static void ask(struct world *w, struct reader *r)
{
	const struct thing *t = things_at(w, r->thing);
	struct node *n = r->node;
	struct port_request *q;

	r->attempt++;
	r->asked = true;
	q = port_request_new(PORT_FOLLOW, ticket_of(r), NULL, 0);
	assert(q != NULL);
	q->id = t->id;
	q->stream = r->stream;
	q->after = r->after;
	q->max = EVENTS_BYTES;
	q->confirm = r->fresh;
	port_take(n->port, q);
	process_wake(n);
	/* The request may have completed or been rejected synchronously. */
	if (r->asked)
		wait(w, r, PATIENCE_US);
}

static void forget(struct reader *r)
{
	struct port_request *q = port_request_new(PORT_FORGET, ticket_of(r), NULL, 0);

	assert(q != NULL);
	port_take(r->node->port, q);
}

/* Fail the run if the reader's node already has the event that the reader is waiting for. */
static void check_waiting(struct world *w, const struct reader *r)
{
	const struct thing *t = things_at(w, r->thing);
	const struct streams *streams = store_streams(core_store(r->node->core), &t->id);
	struct stream_view view;

	if (!r->fresh && streams != NULL && streams_get(streams, r->stream, &view) == ST_OK &&
	    view.next > r->after + 1)
		world_fail(w, CHECK_STREAM,
		           "%s has event %" PRIu64 " of stream %u of thing %" PRIu64
		           ", and a reader who has %" PRIu64 " waits for it",
		           r->node->name, view.next - 1, r->stream, r->thing, r->after);
}

void readers_act(struct world *w, unsigned reader, uint64_t attempt)
{
	struct reader *r = &w->readers->list[reader];

	if (attempt != r->attempt)
		return;
	if (r->asked && !is_up(r->node)) {
		leave(w, r);
		return;
	}
	if (r->asked) {
		/* The request timed out, which is normal on an idle stream. */
		check_waiting(w, r);
		forget(r);
		r->asked = false;
		if (r->fresh || world_chance(&w->readers->random, LATE_THING_PERCENT))
			r->thing = 0;
	}
	if ((r->thing == 0 && !choose(w, r)) || (r->node == NULL && !connect_to(w, r)))
		leave(w, r);
	else
		ask(w, r);
}

static void take_events(struct world *w, struct reader *r, const struct port_reply *reply)
{
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;
	uint64_t number;
	uint64_t op;

	while (port_next_event(&c, &number, &event)) {
		if (number != r->after + 1)
			world_fail(w, CHECK_STREAM,
			           "%s tells a reader of stream %u of thing %" PRIu64
			           " event %" PRIu64 " behind event %" PRIu64,
			           r->node->name, r->stream, r->thing, number, r->after);
		r->after = number;
		if (event.len != sizeof op)
			continue;
		memcpy(&op, event.at, sizeof op);
		check_followed(w, r->thing, r->stream, number, op);
		w->stats.followed++;
	}
}

void readers_told(struct node *node, struct port_reply *reply)
{
	const uint64_t ticket = reply->ticket;
	struct world *w = node->world;
	struct reader *r = &w->readers->list[ticket & 0xFF];

	if (!w->failed && r->asked && r->node == node && ticket == ticket_of(r) &&
	    process_effect(node)) {
		r->asked = false;
		r->fresh = r->fresh && reply->outcome == PORT_REFUSED;
		world_note(w, 420, ticket, reply->outcome);
		if (reply->outcome == PORT_EVENTS)
			take_events(w, r, reply);
		else if (reply->outcome == PORT_GONE)
			r->after = reply->first - 1;
		else if (reply->outcome != PORT_REFUSED)
			r->thing = 0;
		if (reply->outcome == PORT_REFUSED)
			leave(w, r);
		else
			wait(w, r, READ_US);
	}
	free(reply);
}

void readers_lost(struct node *node)
{
	struct world *w = node->world;

	for (unsigned i = 0; i < READERS; i++) {
		if (w->readers->list[i].node == node)
			leave(w, &w->readers->list[i]);
	}
}

void readers_check(struct world *w)
{
	for (unsigned i = 0; i < READERS; i++) {
		const struct reader *r = &w->readers->list[i];

		if (r->asked && is_up(r->node))
			check_waiting(w, r);
	}
}

void readers_start(struct world *w)
{
	for (unsigned i = 0; i < READERS; i++)
		leave(w, &w->readers->list[i]);
}

struct readers *readers_new(struct world *w)
{
	struct readers *r = calloc(1, sizeof *r);

	assert(r != NULL);
	r->random = world_stream(w->plan.seed, 17);
	for (unsigned i = 0; i < READERS; i++)
		r->list[i].at = i;
	return r;
}

void readers_free(struct readers *r)
{
	free(r);
}
