/* Checks short-lived sessions: each exists from its acknowledged creation until it ends, and its
 * epoch only increases.
 *
 * Every response is checked. Each new state is checked once, on the first node to reach it; another
 * checker verifies that the replicas agree. */
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "sim/checkers/objects.h"
#include "sim/environment/member.h"

enum {
	RECHECK_INTERVAL = 8,       /* recheck an unchanged object once in this many entries */
	CHECK_INTERVAL_US = 500000, /* interval of the periodic checks after healing */
	LEADER_SETTLE_US = 2000000, /* time allowed for a leader to finish overdue work */
};

void object_fail(struct world *w, enum check check, uint64_t number, const char *fmt, ...)
{
	char text[SIM_FAILURE_MAX];
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	world_fail(w, check, "t%" PRIu64 ": %s", number, text);
}

bool op_had_no_effect(const struct op *op)
{
	return op->outcome == OUTCOME_FAIL ||
	       (op->outcome == OUTCOME_OK && op->result != RESULT_OK);
}

void object_record_effect(struct world *w, uint64_t number, uint64_t op, uint64_t revision)
{
	const struct op *writer = clients_find_op(w, op);
	uint64_t *known = &w->checks->revisions[op - 1];

	if (op_had_no_effect(writer))
		object_fail(w, CHECK_REFUSED, number,
		            "operation %" PRIu64 " was rejected but took effect at index %" PRIu64,
		            op, revision);
	if (*known == 0)
		*known = revision;
	if (*known != revision)
		object_fail(w, CHECK_ONCE, number,
		            "operation %" PRIu64 " took effect at entry %" PRIu64
		            " and again at %" PRIu64,
		            op, *known, revision);
}

/* --- Epochs -------------------------------------------------------------------------- */

/* Record the object's epoch at a log index and check that epochs never decrease. If claimed is
 * true, the owner changed at that index, so the epoch must have increased. */
static void observe_epoch(struct world *w, uint64_t number, uint64_t index, uint64_t epoch,
                          bool claimed)
{
	struct object_tracker *t = object_tracker_get(w, number);
	bool older = index < t->epoch_index;

	if ((older && epoch > t->epoch) ||
	    (index > t->epoch_index && (epoch < t->epoch || (claimed && epoch == t->epoch))))
		object_fail(w, CHECK_EPOCH, number,
		            "object has epoch %" PRIu64 " at index %" PRIu64 " but epoch %" PRIu64
		            " at index %" PRIu64,
		            epoch, index, t->epoch, t->epoch_index);
	if (older)
		return;
	t->epoch_index = index;
	t->epoch = epoch > t->epoch ? epoch : t->epoch;
}

/* --- Replies --------------------------------------------------------------------------------- */

static void check_create_reply(struct world *w, const struct op *op)
{
	struct object_tracker *t = object_tracker_get(w, op->object);

	if (t->removed_index != 0 && op->revision >= t->removed_index)
		object_fail(w, CHECK_ONCE, op->object,
		            "object was created at index %" PRIu64
		            " after its removal at index %" PRIu64,
		            op->revision, t->removed_index);
	t->created_index = op->revision;
}

/* Check that no write lies between a successful compare-and-set and its expected revision. */
static void check_set_reply(struct world *w, const struct op *op)
{
	struct object_tracker *t = object_tracker_get(w, op->object);

	if (op->args[0] != 0 && t->set_index > op->args[0] && t->set_index < op->revision)
		object_fail(w, CHECK_LINEARIZABLE, op->object,
		            "compare-and-set at index %" PRIu64 " expected revision %" PRIu64
		            " and succeeded despite a write at index %" PRIu64,
		            op->revision, op->args[0], t->set_index);
	if (op->revision > t->set_index)
		t->set_index = op->revision;
}

static void check_write_reply(struct world *w, const struct op *op)
{
	switch (op->kind) {
	case OP_OPEN:
	case OP_CAS_CREATE:
		check_create_reply(w, op);
		break;
	case OP_CAS_SET:
		check_set_reply(w, op);
		break;
	case OP_APPEND:
		stream_on_append(w, op);
		break;
	case OP_CLAIM:
		observe_epoch(w, op->object, op->revision, op->epoch, true);
		break;
	default:
		break;
	}
	/* Stream commands come from the server and do not extend the session's TTL. */
	if (op->kind == OP_OPEN || op->kind == OP_CLAIM ||
	    sim_objects_get(w, op->object)->kind != SIM_OBJECT_SESSION)
		expiry_on_write(w, op);
}

/* Check a read that found no object. If its creation was acknowledged, it must have been deleted or
 * have expired. */
static void check_absent_reply(struct world *w, const struct op *op)
{
	const struct object_tracker *t = object_tracker_get(w, op->object);
	const struct sim_object *object = sim_objects_get(w, op->object);

	if (t->created_index != 0 && t->created_index <= op->index && t->n_deletes == 0 &&
	    (object->ttl_ms == 0 || t->seen_index > op->index))
		object_fail(w, CHECK_EXPIRY, op->object,
		            "object created at index %" PRIu64 " is missing at index %" PRIu64,
		            t->created_index, op->index);
}

static void check_read_reply(struct node *node, const struct op *op,
                             const struct sim_object_view *seen)
{
	struct world *w = node->world;

	if (!seen->present) {
		check_absent_reply(w, op);
		return;
	}
	if (op->kind == OP_USE || op->kind == OP_CAS_GET)
		expiry_on_read(node, op->object, seen);
	if (op->kind == OP_REPLAY)
		stream_check_observed(w, op->object, op->args, op->index, seen);
	else if (op->kind == OP_USE)
		observe_epoch(w, op->object, op->index, seen->epoch, false);
}

void check_object_reply(struct node *node, const struct op *reply,
                        const struct sim_object_view *seen)
{
	if (op_is_read(reply->kind))
		check_read_reply(node, reply, seen);
	else if (reply->result == RESULT_OK)
		check_write_reply(node->world, reply);
}

/* --- Invocations ----------------------------------------------------------------------------- */

static bool is_delete(const struct op *op)
{
	return op->kind == OP_END || op->kind == OP_CAS_DELETE;
}

void object_check_on_invoke(struct world *w, const struct op *op)
{
	struct object_tracker *t;

	if (op->object == 0)
		return;
	t = object_tracker_get(w, op->object);
	if (!op_is_read(op->kind) && op->id == sim_objects_get(w, op->object)->create_op)
		t->live = true;
	t->n_deletes += is_delete(op);
	if (op->kind == OP_TRIM && op->args[1] > t->streams[op->args[0] - 1].trimmed)
		t->streams[op->args[0] - 1].trimmed = op->args[1];
}

void object_check_on_outcome(struct world *w, const struct op *op)
{
	if (op->object != 0 && is_delete(op) && op_had_no_effect(op))
		object_tracker_get(w, op->object)->n_deletes--;
}

/* --- Store states ---------------------------------------------------------------------------- */

/* Check all streams of a session. */
static void observe_session(struct world *w, uint64_t number, const struct store *store,
                            uint64_t index)
{
	const struct sim_object *object = sim_objects_get(w, number);
	struct sim_object_view seen;

	for (uint64_t stream = 1; stream <= SIM_OBJECT_STREAMS; stream++) {
		const uint64_t query[2] = {stream, 0};

		sim_object_read(store, object, query, &seen);
		stream_check_observed(w, number, query, index, &seen);
	}
}

static void observe_absent(struct world *w, uint64_t number, uint64_t before, uint64_t index)
{
	struct object_tracker *t = object_tracker_get(w, number);
	bool existed = t->seen_index != 0 || (t->created_index != 0 && t->created_index <= index);

	if (!existed) /* not created yet, and may never be */
		return;
	t->live = false;
	t->removed_index = index;
	if (t->n_deletes == 0)
		expiry_on_removed(w, number, before, index);
}

static bool observe_object(struct world *w, uint64_t number, const struct store *store,
                           uint64_t before)
{
	static const uint64_t empty_query[2] = {0, 0};
	struct object_tracker *t = object_tracker_get(w, number);
	const struct sim_object *object = sim_objects_get(w, number);
	uint64_t index = store_index(store);
	struct sim_object_view seen;

	sim_object_read(store, object, empty_query, &seen);
	if (!seen.present) {
		observe_absent(w, number, before, index);
		return false;
	}
	t->seen_index = index;
	expiry_on_present(w, number, index, &seen);
	if (object->kind == SIM_OBJECT_SESSION) {
		observe_epoch(w, number, index, seen.epoch, false);
		if (seen.revision != t->revision || index % RECHECK_INTERVAL == 0)
			observe_session(w, number, store, index);
	}
	t->revision = seen.revision;
	return true;
}

void object_check_node(struct node *node)
{
	struct world *w = node->world;
	struct checks *k = w->checks;
	const struct store *store = core_store(node->core);
	uint64_t before = k->objects_index;
	size_t n = 0;

	if (store_index(store) <= before)
		return;
	k->objects_index = store_index(store);
	while (k->first_object <= sim_objects_count(w) &&
	       !object_tracker_get(w, k->first_object)->live &&
	       object_tracker_get(w, k->first_object)->removed_index != 0)
		k->first_object++;
	for (uint64_t i = k->first_object; i <= sim_objects_count(w); i++) {
		if (object_tracker_get(w, i)->live && observe_object(w, i, store, before))
			n++;
	}
	session_check_count(node, n);
}

/* --- Periodic checks after healing ----------------------------------------------------------- */

void object_check_tick(struct world *w)
{
	static const uint64_t empty_query[2] = {0, 0};
	struct node *leader = member_leader(w);
	int64_t led_us;

	if (!w->healed || leader == NULL || w->now_us < w->checks->objects_check_us)
		return;
	w->checks->objects_check_us = w->now_us + CHECK_INTERVAL_US;
	led_us = w->checks->watches[leader->index].led_us;
	for (uint64_t i = w->checks->first_object; i <= sim_objects_count(w); i++) {
		struct sim_object_view seen;

		if (!object_tracker_get(w, i)->live &&
		    object_tracker_get(w, i)->pending_access.at_us == 0)
			continue;
		sim_object_read(core_store(leader->core), sim_objects_get(w, i), empty_query,
		                &seen);
		if (w->settled_us > 0 && w->now_us - led_us > LEADER_SETTLE_US &&
		    w->now_us - w->healed_us > LEADER_SETTLE_US)
			expiry_check_periodic(leader, i, &seen);
	}
}
