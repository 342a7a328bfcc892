#include "sim/workloads/object.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
	SLOTS_MAX = 3,     /* active objects per kind */
	ID_FIRST_BYTES = 4 /* distinct values of an ID's first byte */
};

struct sim_objects {
	struct prng random;
	struct sim_object *list; /* owned */
	uint64_t n;
	uint64_t slots[SIM_OBJECT_KINDS][SLOTS_MAX]; /* active object numbers; 0 if unused */
};

static const unsigned slot_counts[SIM_OBJECT_KINDS] = {
    [SIM_OBJECT_SESSION] = 3, [SIM_OBJECT_CAS] = 2};

static const enum op_kind create_ops[SIM_OBJECT_KINDS] = {
    [SIM_OBJECT_SESSION] = OP_OPEN, [SIM_OBJECT_CAS] = OP_CAS_CREATE};

/* Operation mix for each kind of object. */
static const struct op_weight {
	enum sim_object_kind object_kind;
	enum op_kind op;
	unsigned percent;
} op_weights[] = {
    {SIM_OBJECT_SESSION, OP_USE, 22},    {SIM_OBJECT_SESSION, OP_APPEND, 38},
    {SIM_OBJECT_SESSION, OP_REPLAY, 21}, {SIM_OBJECT_SESSION, OP_TRIM, 5},
    {SIM_OBJECT_SESSION, OP_CLAIM, 12},  {SIM_OBJECT_SESSION, OP_END, 2},
    {SIM_OBJECT_CAS, OP_CAS_GET, 50},    {SIM_OBJECT_CAS, OP_CAS_SET, 44},
    {SIM_OBJECT_CAS, OP_CAS_DELETE, 6},
};

static struct sim_object *object_at(const struct world *w, uint64_t number)
{
	assert(number >= 1 && number <= w->objects->n);
	return &w->objects->list[number - 1];
}

const struct sim_object *sim_objects_get(const struct world *w, uint64_t number)
{
	return number < 1 || number > w->objects->n ? NULL : object_at(w, number);
}

uint64_t sim_objects_count(const struct world *w)
{
	return w->objects->n;
}

/* --- Generating operations ------------------------------------------------------------------- */

static enum op_kind choose_op(struct prng *p, enum sim_object_kind kind)
{
	unsigned roll = (unsigned)(prng_next(p) % 100);

	for (size_t i = 0; i < sizeof op_weights / sizeof op_weights[0]; i++) {
		if (op_weights[i].object_kind != kind)
			continue;
		if (roll < op_weights[i].percent)
			return op_weights[i].op;
		roll -= op_weights[i].percent;
	}
	assert(false);
	return create_ops[kind];
}

/* Return `newest`, or occasionally the value before it to simulate a client with stale
 * information. */
static uint64_t maybe_stale(struct prng *p, uint64_t newest)
{
	return prng_next(p) % 8 == 0 && newest > 0 ? newest - 1 : newest;
}

static uint64_t choose_ttl(struct prng *p, enum sim_object_kind kind)
{
	if (kind == SIM_OBJECT_SESSION)
		return (uint64_t)prng_range(p, 500, 4000);
	return prng_next(p) % 3 == 0 ? (uint64_t)prng_range(p, 2000, 6000) : 0;
}

static void create_object(struct sim_objects *t, enum sim_object_kind kind, unsigned slot,
                          struct op *op)
{
	uint64_t parts[2] = {prng_next(&t->random), prng_next(&t->random)};
	struct sim_object *object;

	assert(t->list != NULL && t->n < SIM_OBJECTS_MAX);
	object = &t->list[t->n++];
	object->kind = kind;
	object->create_op = op->id;
	object->ttl_ms = choose_ttl(&t->random, kind);
	memcpy(object->id.bytes, parts, SESSION_ID_BYTES);
	/* Concentrate the IDs in a few snapshot chunks, so that each holds several objects and
	 * spans several blocks. */
	object->id.bytes[0] &= ID_FIRST_BYTES - 1;
	object->id.bytes[1] = 0;
	t->slots[kind][slot] = t->n;
	op->kind = create_ops[kind];
	op->object = t->n;
	op->args[1] = object->ttl_ms;
}

/* Choose the arguments of an operation on an existing object. */
static void choose_arguments(struct prng *p, const struct sim_object *object, struct op *op)
{
	uint64_t stream = prng_next(p) % SIM_OBJECT_STREAMS;

	switch (op->kind) {
	case OP_APPEND:
		op->args[0] = stream + 1;
		op->args[1] = SIM_OBJECT_RETAINED;
		if (object->next[stream] + SIM_OBJECT_RETAINED > SIM_OBJECT_EVENTS)
			op->kind = OP_REPLAY;
		break;
	case OP_TRIM:
	case OP_REPLAY:
		op->args[0] = stream + 1;
		op->args[1] = object->next[stream];
		for (unsigned i = 0; i < 4 && op->args[1] > 0; i++)
			op->args[1] -= prng_next(p) & 1;
		break;
	case OP_CAS_SET:
		op->args[0] = prng_next(p) & 1 ? maybe_stale(p, object->revision) : 0;
		break;
	default:
		break;
	}
}

void sim_objects_generate_op(struct world *w, struct op *op)
{
	static const enum sim_object_kind rolls[] = {SIM_OBJECT_SESSION, SIM_OBJECT_SESSION,
	                                             SIM_OBJECT_SESSION, SIM_OBJECT_CAS,
	                                             SIM_OBJECT_CAS,     SIM_OBJECT_SESSION};
	struct sim_objects *t = w->objects;
	enum sim_object_kind kind = rolls[prng_next(&t->random) % 6];
	unsigned slot = (unsigned)(prng_next(&t->random) % slot_counts[kind]);
	const struct sim_object *object = sim_objects_get(w, t->slots[kind][slot]);

	/* Occasionally access a retired object again instead of replacing it. */
	if (t->n < SIM_OBJECTS_MAX &&
	    (object == NULL || (object->retired && !world_chance(&t->random, 30)))) {
		create_object(t, kind, slot, op);
		return;
	}
	assert(object != NULL);
	op->object = t->slots[kind][slot];
	op->kind = choose_op(&t->random, kind);
	op->sequence = ++t->list[op->object - 1].writes;
	choose_arguments(&t->random, object, op);
}

void sim_objects_set_owner(struct world *w, struct op *op)
{
	uint64_t origin = core_origin(w->nodes[op->node].core);

	if (op->kind == OP_CLAIM || op->kind == OP_OPEN)
		op->args[0] = origin;
}

/* --- Recording results ----------------------------------------------------------------------- */

static void record_write(struct sim_object *t, const struct op *op)
{
	switch (op->kind) {
	case OP_OPEN:
	case OP_CAS_CREATE:
		t->created = true;
		t->revision = op->revision;
		break;
	case OP_APPEND:
		if (op->detail + 1 > t->next[op->args[0] - 1])
			t->next[op->args[0] - 1] = op->detail + 1;
		break;
	case OP_CAS_SET:
		t->revision = op->revision;
		break;
	case OP_END:
	case OP_CAS_DELETE:
		t->retired = true;
		break;
	default:
		break;
	}
}

void sim_objects_record_result(struct world *w, const struct op *op,
                               const struct sim_object_view *observed)
{
	struct sim_object *t = object_at(w, op->object);

	if (op->outcome != OUTCOME_OK) {
		t->retired = t->retired || op->id == t->create_op;
	} else if (op_is_read(op->kind)) {
		t->retired = t->retired || (t->created && !observed->present);
		if (observed->present && observed->revision > t->revision)
			t->revision = observed->revision;
	} else if (op->result == RESULT_OK) {
		record_write(t, op);
	} else if (op->result == RESULT_NOT_FOUND || op->id == t->create_op) {
		t->retired = true;
	}
}

/* --- Reading the store ----------------------------------------------------------------------- */

static uint64_t decode_value(const uint8_t *bytes, size_t len, struct sim_object_view *observed)
{
	const uint64_t value = op_decode_value(bytes, len);

	observed->torn = observed->torn || value == OP_TORN;
	return value;
}

static bool collect_event(void *arg, const struct event_view *event)
{
	struct sim_object_view *observed = arg;

	if (observed->n_events == SIM_OBJECT_RETAINED)
		return false;
	observed->events[observed->n_events++] = (struct sim_object_event){
	    event->number, event->revision, decode_value(event->bytes, event->len, observed)};
	return true;
}

static void read_stream(const struct streams *streams, uint64_t stream, uint64_t after,
                        struct sim_object_view *ret)
{
	struct stream_view view;
	uint64_t first;

	if (streams == NULL || streams_get(streams, (uint32_t)stream, &view) != ST_OK)
		return;
	ret->first = view.first;
	ret->next = view.next;
	if (after + 1 < view.first)
		after = view.first - 1;
	if (streams_replay(streams, (uint32_t)stream, after, collect_event, ret, &first) != ST_OK)
		ret->n_events = 0;
}

static void read_session(const struct store *store, const struct sim_object *t,
                         const uint64_t args[2], struct sim_object_view *ret)
{
	struct session_view view;

	ret->present = store_get_session(store, &t->id, &view) == ST_OK;
	if (!ret->present)
		return;
	ret->epoch = view.epoch;
	ret->revision = view.revision;
	ret->active_ms = view.active_ms;
	ret->ttl_ms = (int64_t)view.ttl_ms;
	read_stream(store_streams(store, &t->id), args[0], args[1], ret);
}

void sim_object_read(const struct store *store, const struct sim_object *object,
                     const uint64_t args[2], struct sim_object_view *ret)
{
	struct value_view value;

	memset(ret, 0, sizeof *ret);
	read_session(store, object, args, ret);
	if (store_get_value_view(store, &object->id, (const uint8_t *)"v", 1, &value) == ST_OK)
		ret->value = decode_value(value.bytes, value.len, ret);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

struct sim_objects *sim_objects_new(struct world *w)
{
	struct sim_objects *t = calloc(1, sizeof *t);

	assert(t != NULL);
	t->random = world_derive_prng(w->plan.seed, 6);
	t->list = calloc(SIM_OBJECTS_MAX, sizeof *t->list);
	assert(t->list != NULL);
	return t;
}

void sim_objects_free(struct sim_objects *objects)
{
	if (objects == NULL)
		return;
	free(objects->list);
	free(objects);
}
