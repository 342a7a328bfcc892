/* Checkers of what clients made beside the registers: that it is there when that was told and
 * until it ends, and that epochs grow.
 *
 * All answers that leave a node are looked at, and each new state once, on the node that reaches
 * it first: that all nodes have the same state is another checker's. */
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "sim/checkers/objects.h"
#include "sim/environment/member.h"

enum {
	UNCHANGED_EVERY = 8, /* recheck an unchanged object once in this many entries */
	LOOK_US = 500000,    /* interval of the periodic checks after healing */
	CALM_US = 2000000,   /* time allowed for a leader to finish overdue work */
};

void thing_fail(struct world *w, enum check check, uint64_t number, const char *fmt, ...)
{
	char text[SIM_FAILURE_MAX];
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	world_fail(w, check, "t%" PRIu64 ": %s", number, text);
}

bool thing_refused(const struct op *op)
{
	return op->outcome == OUTCOME_FAIL ||
	       (op->outcome == OUTCOME_OK && op->result != RESULT_OK);
}

void thing_place(struct world *w, uint64_t number, uint64_t op, uint64_t revision)
{
	const struct op *writer = clients_op(w, op);
	uint64_t *known = &w->checks->revisions[op - 1];

	if (thing_refused(writer))
		thing_fail(w, CHECK_REFUSED, number,
		           "operation %" PRIu64 " was refused and took effect at entry %" PRIu64,
		           op, revision);
	if (*known == 0)
		*known = revision;
	if (*known != revision)
		thing_fail(w, CHECK_ONCE, number,
		           "operation %" PRIu64 " took effect at entry %" PRIu64
		           " and again at %" PRIu64,
		           op, *known, revision);
}

/* --- Epochs -------------------------------------------------------------------------- */

/* Record the object's epoch at a log index and check that epochs never decrease. If claimed is
 * true, the owner changed at that index, so the epoch must have increased. */
static void see_epoch(struct world *w, uint64_t number, uint64_t index, uint64_t epoch, bool fresh)
{
	struct thing_watch *t = thing_watch(w, number);
	bool older = index < t->epoch_index;

	if ((older && epoch > t->epoch) ||
	    (index > t->epoch_index && (epoch < t->epoch || (fresh && epoch == t->epoch))))
		thing_fail(w, CHECK_EPOCH, number,
		           "it has epoch %" PRIu64 " at entry %" PRIu64 ", and %" PRIu64
		           " at entry %" PRIu64,
		           epoch, index, t->epoch, t->epoch_index);
	if (older)
		return;
	t->epoch_index = index;
	t->epoch = epoch > t->epoch ? epoch : t->epoch;
}

/* --- Replies --------------------------------------------------------------------------------- */

static void told_made(struct world *w, const struct op *op)
{
	struct thing_watch *t = thing_watch(w, op->thing);

	if (t->gone_index != 0 && op->revision >= t->gone_index)
		thing_fail(w, CHECK_ONCE, op->thing,
		           "it was made at entry %" PRIu64 " and gone before at %" PRIu64,
		           op->revision, t->gone_index);
	t->made = op->revision;
}

/* Check that no write lies between a successful compare-and-set and its expected revision. */
static void told_set(struct world *w, const struct op *op)
{
	struct thing_watch *t = thing_watch(w, op->thing);

	if (op->numbers[0] != 0 && t->set_index > op->numbers[0] && t->set_index < op->revision)
		thing_fail(w, CHECK_LINEARIZABLE, op->thing,
		           "it was set at entry %" PRIu64 " where it had revision %" PRIu64
		           ", and entry %" PRIu64 " had set it before",
		           op->revision, op->numbers[0], t->set_index);
	if (op->revision > t->set_index)
		t->set_index = op->revision;
}

static void told_written(struct world *w, const struct op *op)
{
	switch (op->kind) {
	case OP_OPEN:
	case OP_MINT:
		told_made(w, op);
		break;
	case OP_SET:
		told_set(w, op);
		break;
	case OP_APPEND:
		stream_appended(w, op);
		break;
	case OP_CLAIM:
		see_epoch(w, op->thing, op->revision, op->epoch, true);
		break;
	default:
		break;
	}
	/* Stream commands come from the server and do not extend the session's TTL. */
	if (op->kind == OP_OPEN || op->kind == OP_CLAIM ||
	    things_at(w, op->thing)->kind != THING_SESSION)
		expiry_written(w, op);
}

/* Check a read that found no object. If its creation was acknowledged, it must have been deleted or
 * have expired. */
static void told_absent(struct world *w, const struct op *op)
{
	const struct thing_watch *t = thing_watch(w, op->thing);
	const struct thing *thing = things_at(w, op->thing);

	if (t->made != 0 && t->made <= op->index && t->ends == 0 &&
	    (thing->ttl_ms == 0 || t->seen_index > op->index))
		thing_fail(w, CHECK_EXPIRY, op->thing,
		           "it was made at entry %" PRIu64 " and is not there at entry %" PRIu64,
		           t->made, op->index);
}

static void told_read(struct node *node, const struct op *op, const struct thing_seen *seen)
{
	struct world *w = node->world;

	if (!seen->present) {
		told_absent(w, op);
		return;
	}
	if (op->kind == OP_USE || op->kind == OP_SHOW)
		expiry_used(node, op->thing, seen);
	if (op->kind == OP_REPLAY)
		stream_seen(w, op->thing, op->numbers, op->index, seen);
	else if (op->kind == OP_USE)
		see_epoch(w, op->thing, op->index, seen->epoch, false);
}

void check_thing_reply(struct node *node, const struct op *answer, const struct thing_seen *seen)
{
	if (op_reads(answer->kind))
		told_read(node, answer, seen);
	else if (answer->result == RESULT_OK)
		told_written(node->world, answer);
}

/* --- Invocations ----------------------------------------------------------------------------- */

static bool ends_it(const struct op *op)
{
	return op->kind == OP_END || op->kind == OP_DROP;
}

void thing_invoked(struct world *w, const struct op *op)
{
	struct thing_watch *t;

	if (op->thing == 0)
		return;
	t = thing_watch(w, op->thing);
	if (!op_reads(op->kind) && op->id == things_at(w, op->thing)->create)
		t->live = true;
	t->ends += ends_it(op);
	if (op->kind == OP_TRIM && op->numbers[1] > t->streams[op->numbers[0] - 1].trimmed)
		t->streams[op->numbers[0] - 1].trimmed = op->numbers[1];
}

void thing_outcome(struct world *w, const struct op *op)
{
	if (op->thing != 0 && ends_it(op) && thing_refused(op))
		thing_watch(w, op->thing)->ends--;
}

/* --- Store states ---------------------------------------------------------------------------- */

/* Check all streams of a session. */
static void see_session(struct world *w, uint64_t number, const struct store *store, uint64_t index)
{
	const struct thing *thing = things_at(w, number);
	struct thing_seen seen;

	for (uint64_t stream = 1; stream <= THING_STREAMS; stream++) {
		const uint64_t asked[2] = {stream, 0};

		things_look(store, thing, asked, &seen);
		stream_seen(w, number, asked, index, &seen);
	}
}

static void see_gone(struct world *w, uint64_t number, uint64_t before, uint64_t index)
{
	struct thing_watch *t = thing_watch(w, number);
	bool was = t->seen_index != 0 || (t->made != 0 && t->made <= index);

	if (!was) /* not created yet, and may never be */
		return;
	t->live = false;
	t->gone_index = index;
	if (t->ends == 0)
		expiry_gone(w, number, before, index);
}

static bool see_thing(struct world *w, uint64_t number, const struct store *store, uint64_t before)
{
	static const uint64_t nothing[2] = {0, 0};
	struct thing_watch *t = thing_watch(w, number);
	const struct thing *thing = things_at(w, number);
	uint64_t index = store_index(store);
	struct thing_seen seen;

	things_look(store, thing, nothing, &seen);
	if (!seen.present) {
		see_gone(w, number, before, index);
		return false;
	}
	t->seen_index = index;
	expiry_present(w, number, index, &seen);
	if (thing->kind == THING_SESSION) {
		see_epoch(w, number, index, seen.epoch, false);
		if (seen.revision != t->revision || index % UNCHANGED_EVERY == 0)
			see_session(w, number, store, index);
	}
	t->revision = seen.revision;
	return true;
}

void thing_turn(struct node *node)
{
	struct world *w = node->world;
	struct checks *k = w->checks;
	const struct store *store = core_store(node->core);
	uint64_t before = k->things_index;
	size_t n = 0;

	if (store_index(store) <= before)
		return;
	k->things_index = store_index(store);
	while (k->things_first <= things_count(w) && !thing_watch(w, k->things_first)->live &&
	       thing_watch(w, k->things_first)->gone_index != 0)
		k->things_first++;
	for (uint64_t i = k->things_first; i <= things_count(w); i++) {
		if (thing_watch(w, i)->live && see_thing(w, i, store, before))
			n++;
	}
	session_count(node, n);
}

/* --- Periodic checks after healing ----------------------------------------------------------- */

void thing_time(struct world *w)
{
	static const uint64_t nothing[2] = {0, 0};
	struct node *leader = member_leader(w);
	int64_t led_us;

	if (!w->healed || leader == NULL || w->now_us < w->checks->things_us)
		return;
	w->checks->things_us = w->now_us + LOOK_US;
	led_us = w->checks->watches[leader->at].led_us;
	for (uint64_t i = w->checks->things_first; i <= things_count(w); i++) {
		struct thing_seen seen;

		if (!thing_watch(w, i)->live && thing_watch(w, i)->used.at_us == 0)
			continue;
		things_look(core_store(leader->core), things_at(w, i), nothing, &seen);
		if (w->settled_us > 0 && w->now_us - led_us > CALM_US &&
		    w->now_us - w->healed_us > CALM_US)
			expiry_time(leader, i, &seen);
	}
}
