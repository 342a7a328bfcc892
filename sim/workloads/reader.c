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
	READ_US = 300,           /* between an answer and the next question */
	PATIENCE_US = 2000000,   /* with a node that says nothing */
	RETURN_MIN_US = 20000,   /* until a client connects again ... */
	RETURN_MAX_US = 300000,  /* ... */
	EVENTS_BYTES = 20,       /* of an answer: one or two events */
	LATE_THING_PERCENT = 30, /* of readers go over to a newer session now and then */
};

struct reader {
	unsigned at;     /* place among the readers */
	uint64_t thing;  /* a session; 0: none yet */
	uint32_t stream; /* of it */
	uint64_t after;  /* the last event that it was told */
	struct node *node;
	uint64_t attempt; /* grows with each question: older answers and timers are void */
	bool asked;       /* a question is under way */
	bool fresh;       /* at this node: what it says first has to be confirmed */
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

/* Go on elsewhere, in a moment. */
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

/* A session that clients use; the newest ones have the most to say. */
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
	/* It may have been answered, or sent away, at once. */
	if (r->asked)
		wait(w, r, PATIENCE_US);
}

static void forget(struct reader *r)
{
	struct port_request *q = port_request_new(PORT_FORGET, ticket_of(r), NULL, 0);

	assert(q != NULL);
	port_take(r->node->port, q);
}

/* The node that it asked has nothing for it, or is wrong. */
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
		/* Nothing was said for long, which is as it should be on a quiet stream. */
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
