#include "sim/workloads/object.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
	SLOTS_MAX = 3,     /* active objects per kind */
	ID_FIRST_BYTES = 4 /* distinct values of an ID's first byte */
};

struct things {
	struct prng random;
	struct thing *list; /* owned */
	uint64_t n;
	uint64_t slots[THING_KINDS][SLOTS_MAX]; /* active object numbers; 0 if unused */
};

static const unsigned slots_n[THING_KINDS] = {[THING_SESSION] = 3, [THING_CAS] = 2};

static const enum op_kind makers[THING_KINDS] = {[THING_SESSION] = OP_OPEN, [THING_CAS] = OP_MINT};

/* Operation mix for each kind of object. */
static const struct choice {
	enum thing_kind thing;
	enum op_kind op;
	unsigned percent;
} choices[] = {
    {THING_SESSION, OP_USE, 22}, {THING_SESSION, OP_APPEND, 38}, {THING_SESSION, OP_REPLAY, 21},
    {THING_SESSION, OP_TRIM, 5}, {THING_SESSION, OP_CLAIM, 12},  {THING_SESSION, OP_END, 2},
    {THING_CAS, OP_SHOW, 50},    {THING_CAS, OP_SET, 44},        {THING_CAS, OP_DROP, 6},
};

static struct thing *thing_at(const struct world *w, uint64_t number)
{
	assert(number >= 1 && number <= w->things->n);
	return &w->things->list[number - 1];
}

const struct thing *things_at(const struct world *w, uint64_t number)
{
	return number < 1 || number > w->things->n ? NULL : thing_at(w, number);
}

uint64_t things_count(const struct world *w)
{
	return w->things->n;
}

/* --- Generating operations ------------------------------------------------------------------- */

static enum op_kind choose_op(struct prng *p, enum thing_kind kind)
{
	unsigned roll = (unsigned)(prng_next(p) % 100);

	for (size_t i = 0; i < sizeof choices / sizeof choices[0]; i++) {
		if (choices[i].thing != kind)
			continue;
		if (roll < choices[i].percent)
			return choices[i].op;
		roll -= choices[i].percent;
	}
	assert(false);
	return makers[kind];
}

/* Return `newest`, or occasionally the value before it to simulate a client with stale
 * information. */
static uint64_t known(struct prng *p, uint64_t newest)
{
	return prng_next(p) % 8 == 0 && newest > 0 ? newest - 1 : newest;
}

static uint64_t choose_ttl(struct prng *p, enum thing_kind kind)
{
	if (kind == THING_SESSION)
		return (uint64_t)prng_range(p, 500, 4000);
	return prng_next(p) % 3 == 0 ? (uint64_t)prng_range(p, 2000, 6000) : 0;
}

static void make(struct things *t, enum thing_kind kind, unsigned slot, struct op *op)
{
	uint64_t parts[2] = {prng_next(&t->random), prng_next(&t->random)};
	struct thing *thing;

	assert(t->list != NULL && t->n < THINGS_MAX);
	thing = &t->list[t->n++];
	thing->kind = kind;
	thing->create = op->id;
	thing->ttl_ms = choose_ttl(&t->random, kind);
	memcpy(thing->id.bytes, parts, SESSION_ID_BYTES);
	/* Concentrate the IDs in a few snapshot chunks, so that each holds several objects and
	 * spans several blocks. */
	thing->id.bytes[0] &= ID_FIRST_BYTES - 1;
	thing->id.bytes[1] = 0;
	t->slots[kind][slot] = t->n;
	op->kind = makers[kind];
	op->thing = t->n;
	op->numbers[1] = thing->ttl_ms;
}

/* Choose the arguments of an operation on an existing object. */
static void fill(struct prng *p, const struct thing *thing, struct op *op)
{
	uint64_t stream = prng_next(p) % THING_STREAMS;

	switch (op->kind) {
	case OP_APPEND:
		op->numbers[0] = stream + 1;
		op->numbers[1] = THING_KEEPS;
		if (thing->next[stream] + THING_KEEPS > THING_EVENTS)
			op->kind = OP_REPLAY;
		break;
	case OP_TRIM:
	case OP_REPLAY:
		op->numbers[0] = stream + 1;
		op->numbers[1] = thing->next[stream];
		for (unsigned i = 0; i < 4 && op->numbers[1] > 0; i++)
			op->numbers[1] -= prng_next(p) & 1;
		break;
	case OP_SET:
		op->numbers[0] = prng_next(p) & 1 ? known(p, thing->revision) : 0;
		break;
	default:
		break;
	}
}

void things_choose(struct world *w, struct op *op)
{
	static const enum thing_kind rolls[] = {THING_SESSION, THING_SESSION, THING_SESSION,
	                                        THING_CAS,     THING_CAS,     THING_SESSION};
	struct things *t = w->things;
	enum thing_kind kind = rolls[prng_next(&t->random) % 6];
	unsigned slot = (unsigned)(prng_next(&t->random) % slots_n[kind]);
	const struct thing *thing = things_at(w, t->slots[kind][slot]);

	/* Occasionally access a retired object again instead of replacing it. */
	if (t->n < THINGS_MAX &&
	    (thing == NULL || (thing->over && !world_chance(&t->random, 30)))) {
		make(t, kind, slot, op);
		return;
	}
	assert(thing != NULL);
	op->thing = t->slots[kind][slot];
	op->kind = choose_op(&t->random, kind);
	op->nth = ++t->list[op->thing - 1].writes;
	fill(&t->random, thing, op);
}

void things_address(struct world *w, struct op *op)
{
	uint64_t origin = core_origin(w->nodes[op->node].core);

	if (op->kind == OP_CLAIM || op->kind == OP_OPEN)
		op->numbers[0] = origin;
}

/* --- Recording results ----------------------------------------------------------------------- */

static void learn_written(struct thing *t, const struct op *op)
{
	switch (op->kind) {
	case OP_OPEN:
	case OP_MINT:
		t->made = true;
		t->revision = op->revision;
		break;
	case OP_APPEND:
		if (op->detail + 1 > t->next[op->numbers[0] - 1])
			t->next[op->numbers[0] - 1] = op->detail + 1;
		break;
	case OP_SET:
		t->revision = op->revision;
		break;
	case OP_END:
	case OP_DROP:
		t->over = true;
		break;
	default:
		break;
	}
}

void things_learn(struct world *w, const struct op *op, const struct thing_seen *seen)
{
	struct thing *t = thing_at(w, op->thing);

	if (op->outcome != OUTCOME_OK) {
		t->over = t->over || op->id == t->create;
	} else if (op_reads(op->kind)) {
		t->over = t->over || (t->made && !seen->present);
		if (seen->present && seen->revision > t->revision)
			t->revision = seen->revision;
	} else if (op->result == RESULT_OK) {
		learn_written(t, op);
	} else if (op->result == RESULT_NOT_FOUND || op->id == t->create) {
		t->over = true;
	}
}

/* --- Reading the store ----------------------------------------------------------------------- */

static uint64_t value_of(const uint8_t *bytes, size_t len, struct thing_seen *seen)
{
	const uint64_t value = op_text(bytes, len);

	seen->torn = seen->torn || value == OP_TORN;
	return value;
}

static bool take_event(void *arg, const struct event_view *event)
{
	struct thing_seen *seen = arg;

	if (seen->n_events == THING_KEEPS)
		return false;
	seen->events[seen->n_events++] = (struct thing_event){
	    event->number, event->revision, value_of(event->bytes, event->len, seen)};
	return true;
}

static void look_stream(const struct streams *streams, uint64_t stream, uint64_t after,
                        struct thing_seen *ret)
{
	struct stream_view view;
	uint64_t first;

	if (streams == NULL || streams_get(streams, (uint32_t)stream, &view) != ST_OK)
		return;
	ret->first = view.first;
	ret->next = view.next;
	if (after + 1 < view.first)
		after = view.first - 1;
	if (streams_replay(streams, (uint32_t)stream, after, take_event, ret, &first) != ST_OK)
		ret->n_events = 0;
}

static void look_session(const struct store *store, const struct thing *t,
                         const uint64_t numbers[2], struct thing_seen *ret)
{
	struct session_view view;

	ret->present = store_get(store, &t->id, &view) == ST_OK;
	if (!ret->present)
		return;
	ret->epoch = view.epoch;
	ret->revision = view.revision;
	ret->active_ms = view.active_ms;
	ret->ttl_ms = (int64_t)view.ttl_ms;
	look_stream(store_streams(store, &t->id), numbers[0], numbers[1], ret);
}

void things_look(const struct store *store, const struct thing *t, const uint64_t numbers[2],
                 struct thing_seen *ret)
{
	struct value_view value;

	memset(ret, 0, sizeof *ret);
	look_session(store, t, numbers, ret);
	if (store_value_view(store, &t->id, (const uint8_t *)"v", 1, &value) == ST_OK)
		ret->value = value_of(value.bytes, value.len, ret);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

struct things *things_new(struct world *w)
{
	struct things *t = calloc(1, sizeof *t);

	assert(t != NULL);
	t->random = world_stream(w->plan.seed, 6);
	t->list = calloc(THINGS_MAX, sizeof *t->list);
	assert(t->list != NULL);
	return t;
}

void things_free(struct things *t)
{
	if (t == NULL)
		return;
	free(t->list);
	free(t);
}
