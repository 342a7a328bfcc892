#include "sim/workloads/reader.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "replication/replica/ipc.h"
#include "replication/store/stream.h"
#include "sim/checkers/check.h"
#include "sim/environment/process.h"
#include "sim/workloads/object.h"

enum {
	READERS = 4,
	READ_US = 300,              /* delay between a reply and the next request */
	REPLY_TIMEOUT_US = 2000000, /* how long to wait for a reply */
	RECONNECT_MIN_US = 20000,
	RECONNECT_MAX_US = 300000,
	REPLY_BYTES_MAX = 20, /* fits one or two events */
	SWITCH_PERCENT = 30,  /* chance of moving to a newer session after a timeout */
};

struct reader {
	unsigned index;  /* index into readers.list */
	uint64_t object; /* object number of the session being followed, or 0 */
	uint32_t stream; /* stream number within the session */
	uint64_t after;  /* number of the last event received */
	struct node *node;
	uint64_t attempt;   /* incremented per request to invalidate older replies and timers */
	bool in_flight;     /* a request is awaiting its reply */
	bool needs_confirm; /* the first read on a new node must be linearizable */
};

struct readers {
	struct prng random;
	struct reader list[READERS];
};

static uint64_t request_ticket(const struct reader *r)
{
	return r->attempt << 8 | r->index;
}

static void set_timer(struct world *w, struct reader *r, int64_t delay_us)
{
	world_schedule(w, w->now_us + delay_us, EVENT_READER, r->index, r->attempt);
}

/* Disconnect the reader and schedule a connection to a random node after a short delay. */
static void schedule_reconnect(struct world *w, struct reader *r)
{
	r->in_flight = false;
	r->node = NULL;
	r->attempt++;
	set_timer(w, r, prng_range(&w->readers->random, RECONNECT_MIN_US, RECONNECT_MAX_US));
}

static bool is_responsive(const struct node *n)
{
	return n->state == PROCESS_UP && !n->paused && !process_is_stalled(n);
}

static bool connect_random_node(struct world *w, struct reader *r)
{
	struct node *n = &w->nodes[prng_next(&w->readers->random) % w->n];

	if (!is_responsive(n))
		return false;
	r->node = n;
	r->needs_confirm = true;
	return true;
}

/* Choose a stream of a live session, preferring the newest sessions because they are the most
 * active. Returns false if none was chosen. */
static bool choose_stream(struct world *w, struct reader *r)
{
	struct prng *p = &w->readers->random;
	const uint64_t n = sim_objects_count(w);

	for (uint64_t i = 0; i < 8 && i < n; i++) {
		const struct sim_object *t = sim_objects_get(w, n - i);

		if (t->kind != SIM_OBJECT_SESSION || !t->created || t->retired ||
		    world_chance(p, 30))
			continue;
		r->object = n - i;
		r->stream = 1 + (uint32_t)(prng_next(p) % SIM_OBJECT_STREAMS);
		r->after = 0;
		return true;
	}
	return false;
}

static void send_follow(struct world *w, struct reader *r)
{
	const struct sim_object *t = sim_objects_get(w, r->object);
	struct node *n = r->node;
	struct ipc_request *q;

	r->attempt++;
	r->in_flight = true;
	q = ipc_request_new(IPC_FOLLOW, request_ticket(r), NULL, 0);
	assert(q != NULL);
	q->id = t->id;
	q->stream = r->stream;
	q->after = r->after;
	q->max = REPLY_BYTES_MAX;
	q->confirm = r->needs_confirm;
	ipc_handle_request(n->ipc, q);
	process_wake(n);
	/* The request may have completed or been rejected synchronously. */
	if (r->in_flight)
		set_timer(w, r, REPLY_TIMEOUT_US);
}

static void cancel_follow(struct reader *r)
{
	struct ipc_request *q = ipc_request_new(IPC_CANCEL, request_ticket(r), NULL, 0);

	assert(q != NULL);
	ipc_handle_request(r->node->ipc, q);
}

/* Fail the run if the reader's node already has the event that the reader is waiting for. */
static void check_waiting(struct world *w, const struct reader *r)
{
	const struct sim_object *t = sim_objects_get(w, r->object);
	const struct streams *streams = store_streams(core_store(r->node->core), &t->id);
	struct stream_view view;

	if (!r->needs_confirm && streams != NULL &&
	    streams_get(streams, r->stream, &view) == ST_OK && view.next > r->after + 1)
		world_fail(w, CHECK_STREAM,
		           "%s has event %" PRIu64 " of stream %u of object %" PRIu64
		           ", but a reader is still waiting after event %" PRIu64,
		           r->node->name, view.next - 1, r->stream, r->object, r->after);
}

void readers_on_timer(struct world *w, unsigned reader, uint64_t attempt)
{
	struct reader *r = &w->readers->list[reader];

	if (attempt != r->attempt)
		return;
	if (r->in_flight && !is_responsive(r->node)) {
		schedule_reconnect(w, r);
		return;
	}
	if (r->in_flight) {
		/* The request timed out, which is normal on an idle stream. */
		check_waiting(w, r);
		cancel_follow(r);
		r->in_flight = false;
		if (r->needs_confirm || world_chance(&w->readers->random, SWITCH_PERCENT))
			r->object = 0;
	}
	if ((r->object == 0 && !choose_stream(w, r)) ||
	    (r->node == NULL && !connect_random_node(w, r)))
		schedule_reconnect(w, r);
	else
		send_follow(w, r);
}

static void receive_events(struct world *w, struct reader *r, const struct ipc_reply *reply)
{
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;
	uint64_t number;
	uint64_t op;

	while (ipc_next_event(&c, &number, &event)) {
		if (number != r->after + 1)
			world_fail(w, CHECK_STREAM,
			           "%s delivered stream %u of object %" PRIu64
			           " out of order: event %" PRIu64 " after event %" PRIu64,
			           r->node->name, r->stream, r->object, number, r->after);
		r->after = number;
		if (event.len != sizeof op)
			continue;
		memcpy(&op, event.at, sizeof op);
		check_delivered_event(w, r->object, r->stream, number, op);
		w->stats.events_delivered++;
	}
}

void readers_on_reply(struct node *node, struct ipc_reply *reply)
{
	const uint64_t ticket = reply->ticket;
	struct world *w = node->world;
	struct reader *r = &w->readers->list[ticket & 0xFF];

	if (!w->failed && r->in_flight && r->node == node && ticket == request_ticket(r) &&
	    process_fault_point(node)) {
		r->in_flight = false;
		r->needs_confirm = r->needs_confirm && reply->outcome == IPC_REJECTED;
		world_hash_event(w, 420, ticket, reply->outcome);
		if (reply->outcome == IPC_EVENTS)
			receive_events(w, r, reply);
		else if (reply->outcome == IPC_TRIMMED)
			r->after = reply->oldest_event - 1;
		else if (reply->outcome != IPC_REJECTED)
			r->object = 0;
		if (reply->outcome == IPC_REJECTED)
			schedule_reconnect(w, r);
		else
			set_timer(w, r, READ_US);
	}
	free(reply);
}

void readers_on_node_down(struct node *node)
{
	struct world *w = node->world;

	for (unsigned i = 0; i < READERS; i++) {
		if (w->readers->list[i].node == node)
			schedule_reconnect(w, &w->readers->list[i]);
	}
}

void readers_check(struct world *w)
{
	for (unsigned i = 0; i < READERS; i++) {
		const struct reader *r = &w->readers->list[i];

		if (r->in_flight && is_responsive(r->node))
			check_waiting(w, r);
	}
}

void readers_start(struct world *w)
{
	for (unsigned i = 0; i < READERS; i++)
		schedule_reconnect(w, &w->readers->list[i]);
}

struct readers *readers_new(struct world *w)
{
	struct readers *r = calloc(1, sizeof *r);

	assert(r != NULL);
	r->random = world_derive_prng(w->plan.seed, 17);
	for (unsigned i = 0; i < READERS; i++)
		r->list[i].index = i;
	return r;
}

void readers_free(struct readers *r)
{
	free(r);
}
