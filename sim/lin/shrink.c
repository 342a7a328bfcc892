#include "lin/shrink.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lin/limits.h"

/* State of counterexample shrinking. Operations are removed in units: either all operations on one
 * value, or a single read. */
struct shrink {
	struct lin_op *ops;   /* smallest counterexample so far */
	size_t n;             /* number of ops */
	struct lin_op *trial; /* candidate subset being tested */
	size_t n_trial;
	uint32_t *units; /* values, or history indexes of reads */
	size_t n_units;
	bool by_value;   /* units holds values */
	uint64_t budget; /* steps left for all searches */
};

static enum status is_violated(struct shrink *s, const struct lin_op *ops, size_t n, bool *ret)
{
	enum lin_verdict verdict;
	uint64_t budget = s->budget;
	enum status st = lin_search(ops, n, &budget, &verdict);

	s->budget = budget;
	if (st == ST_OK)
		*ret = verdict == LIN_VIOLATED;
	return st;
}

/* Set s->trial to the history before position `end`. Writes still pending there get an unknown
 * outcome, and pending reads are dropped. */
static void build_prefix_trial(struct shrink *s, uint32_t end)
{
	s->n_trial = 0;
	for (size_t i = 0; i < s->n; i++) {
		struct lin_op op = s->ops[i];

		if (op.invoked >= end)
			continue;
		if (op.ok && op.returned >= end) {
			op.ok = false;
			op.returned = HISTORY_NEVER;
		}
		if (op.ok || op.effect != LIN_READ)
			s->trial[s->n_trial++] = op;
	}
}

static void keep_trial(struct shrink *s)
{
	memcpy(s->ops, s->trial, s->n_trial * sizeof *s->ops);
	s->n = s->n_trial;
}

/* Truncate the history after the first response that makes it non-linearizable, found by binary
 * search. */
static enum status truncate_at_violation(struct shrink *s)
{
	uint32_t low = 0;
	uint32_t high = 0;

	for (size_t i = 0; i < s->n; i++) {
		if (s->ops[i].ok && s->ops[i].returned >= high)
			high = s->ops[i].returned + 1;
	}
	while (low + 1 < high) {
		uint32_t middle = low + (high - low) / 2;
		bool violated;
		enum status st;

		build_prefix_trial(s, middle);
		st = is_violated(s, s->trial, s->n_trial, &violated);
		if (st != ST_OK)
			return st;
		if (violated)
			high = middle;
		else
			low = middle;
	}
	build_prefix_trial(s, high);
	keep_trial(s);
	return ST_OK;
}

static int compare_u32(const void *a, const void *b)
{
	const uint32_t *x = a;
	const uint32_t *y = b;

	return (*x > *y) - (*x < *y);
}

static uint32_t accessed_value(const struct lin_op *op)
{
	return op->effect == LIN_READ ? op->expected : op->value;
}

/* Collect the distinct removable units: if by_value, the values that no CAS expects; otherwise,
 * individual reads. */
static void find_units(struct shrink *s, bool by_value)
{
	size_t n = 0;

	s->by_value = by_value;
	s->n_units = 0;
	for (size_t i = 0; i < s->n; i++) {
		if (by_value)
			s->units[n++] = accessed_value(&s->ops[i]);
		else if (s->ops[i].effect == LIN_READ)
			s->units[n++] = s->ops[i].history_index;
	}
	qsort(s->units, n, sizeof *s->units, compare_u32);
	for (size_t i = 0; i < n; i++) {
		if (i == 0 || s->units[i] != s->units[s->n_units - 1])
			s->units[s->n_units++] = s->units[i];
	}
	if (!by_value)
		return;
	for (size_t i = 0; i < s->n; i++) {
		const struct lin_op *op = &s->ops[i];
		uint32_t *unit = NULL;

		if (op->effect == LIN_CAS)
			unit =
			    bsearch(&op->expected, s->units, s->n_units, sizeof *unit, compare_u32);
		if (unit == NULL)
			continue;
		s->n_units--;
		memmove(unit, unit + 1, (size_t)(s->units + s->n_units - unit) * sizeof *unit);
	}
}

/* Set s->trial to the operations that do not belong to units [begin, end). */
static void build_trial_without(struct shrink *s, size_t begin, size_t end)
{
	s->n_trial = 0;
	for (size_t i = 0; i < s->n; i++) {
		const struct lin_op *op = &s->ops[i];
		uint32_t unit = s->by_value ? accessed_value(op) : op->history_index;

		if ((!s->by_value && op->effect != LIN_READ) ||
		    bsearch(&unit, s->units + begin, end - begin, sizeof unit, compare_u32) == NULL)
			s->trial[s->n_trial++] = *op;
	}
}

/* Remove as many units as possible while preserving the violation, halving the batch size on each
 * pass. */
static enum status remove_units(struct shrink *s, bool by_value)
{
	find_units(s, by_value);
	for (size_t batch = s->n_units; batch > 0; batch /= 2) {
		size_t begin = 0;

		while (begin < s->n_units) {
			size_t end = begin + batch < s->n_units ? begin + batch : s->n_units;
			bool violated;
			enum status st;

			build_trial_without(s, begin, end);
			st = is_violated(s, s->trial, s->n_trial, &violated);
			if (st != ST_OK)
				return st;
			if (!violated) {
				begin = end;
				continue;
			}
			keep_trial(s);
			memmove(s->units + begin, s->units + end,
			        (s->n_units - end) * sizeof *s->units);
			s->n_units -= end - begin;
		}
	}
	return ST_OK;
}

enum status lin_shrink(struct lin_op *ops, size_t *n)
{
	struct shrink s = {.ops = ops, .n = *n, .budget = LIN_BUDGET_DEFAULT};
	enum status st = ST_NOMEM;

	s.trial = malloc((*n + 1) * sizeof *s.trial);
	s.units = malloc((*n + 1) * sizeof *s.units);
	if (s.trial != NULL && s.units != NULL)
		st = truncate_at_violation(&s);
	if (st == ST_OK)
		st = remove_units(&s, true);
	if (st == ST_OK)
		st = remove_units(&s, false);
	if (st == ST_OK)
		*n = s.n;
	free(s.trial);
	free(s.units);
	return st;
}
