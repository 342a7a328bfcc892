/* Records the history of all clients for the linearizability checker in sim/lin.
 *
 * Each session is modeled as a register that is null when absent, starts at 0 and is written by
 * puts. This includes compare-and-set sessions without a TTL. Count operations span all sessions
 * and are excluded. */
#include <assert.h>
#include <inttypes.h>

#include "../lin/lin.h"
#include "sim/checkers/internal.h"
#include "sim/workloads/object.h"

static const struct {
	bool judged;
	enum history_op_type f;
} history_fs[OP_KINDS] = {
    [OP_CREATE] = {true, HISTORY_CREATE},     [OP_PUT] = {true, HISTORY_WRITE},
    [OP_READ] = {true, HISTORY_READ},         [OP_DELETE] = {true, HISTORY_DELETE},
    [OP_CAS_CREATE] = {true, HISTORY_CREATE}, [OP_CAS_SET] = {true, HISTORY_WRITE},
    [OP_CAS_GET] = {true, HISTORY_READ},      [OP_CAS_DELETE] = {true, HISTORY_DELETE},
};

/* Return true if an operation belongs in the history. Objects with a TTL expire on their own, so
 * they cannot be modeled as registers. */
static bool is_register_op(struct world *w, const struct op *op)
{
	const struct sim_object *t = sim_objects_get(w, op->object);

	return history_fs[op->kind].judged && (t == NULL || t->ttl_ms == 0);
}

static uint32_t intern_number(struct history *h, uint64_t value)
{
	uint32_t symbol;
	enum status st = history_intern_integer(h, (int64_t)value, &symbol);

	assert(st == ST_OK);
	(void)st;
	return symbol;
}

static uint32_t intern_key(struct history *h, const struct op *op)
{
	char text[16];
	uint32_t symbol;
	enum status st;

	if (op->object != 0)
		(void)snprintf(text, sizeof text, "\"h%u\"", (unsigned)op->object);
	else
		(void)snprintf(text, sizeof text, "\"s%u\"", op->session + 1);
	st = history_intern(h, text, &symbol);
	assert(st == ST_OK);
	(void)st;
	return symbol;
}

void check_on_invoke(struct world *w, const struct op *op)
{
	struct history *h = &w->checks->history;
	struct history_op invocation = {.type = history_fs[op->kind].f};
	enum status st;

	object_check_on_invoke(w, op);
	if (!is_register_op(w, op))
		return;
	invocation.process = intern_number(h, op->process);
	invocation.key = intern_key(h, op);
	if (op->kind == OP_PUT || op->kind == OP_CAS_SET)
		invocation.value = intern_number(h, op->id);
	else if (op->kind == OP_CREATE || op->kind == OP_CAS_CREATE)
		invocation.value = intern_number(h, 0);
	st = history_invoke(h, &invocation, w->now_us);
	assert(st == ST_OK);
	(void)st;
}

void history_record_outcome(struct world *w, const struct op *op)
{
	struct history *h = &w->checks->history;
	enum history_outcome outcome = HISTORY_FAIL;
	uint32_t value = HISTORY_NULL;
	enum status st;

	if (!is_register_op(w, op))
		return;
	if (op->outcome == OUTCOME_UNKNOWN)
		outcome = HISTORY_INFO;
	else if (op->outcome == OUTCOME_OK && (op_is_read(op->kind) || op->result == RESULT_OK))
		outcome = HISTORY_OK;
	if (op_is_read(op->kind) && op->present)
		value = intern_number(h, op->value);
	st = history_return(h, intern_number(h, op->process), outcome, value, w->now_us);
	assert(st == ST_OK);
	(void)st;
}

void history_check_linearizable(struct world *w)
{
	struct history *h = &w->checks->history;
	struct lin_result r;
	enum status st = lin_check(h, SIM_LIN_STEPS, &r);
	const struct history_op *op;

	assert(st == ST_OK);
	(void)st;
	w->stats.histories++;
	w->stats.lin_steps += r.steps;
	w->stats.undecided += r.verdict == LIN_UNDECIDED;
	if (r.verdict == LIN_VIOLATED) {
		op = &h->ops[r.counterexample[0]];
		world_fail(w, CHECK_LINEARIZABLE,
		           "%zu operations on %s are not linearizable; the first is a %s invoked "
		           "at %" PRId64 " us (inspect with --history and lincheck)",
		           r.counterexample_len, history_symbol_text(h, r.key),
		           history_op_type_name(op->type), op->invoke_time);
	}
	lin_result_close(&r);
}

void check_save_history(struct world *w, FILE *out)
{
	enum status st = history_save(&w->checks->history, out);

	if (st != ST_OK)
		fprintf(stderr, "sim: cannot write the history: %s\n", status_text(st));
}
