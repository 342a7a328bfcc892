#include "lin/lin.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lin/limits.h"
#include "lin/search.h"
#include "lin/shrink.h"

/* The operations of a history that apply to one key. */
struct subhistory {
	struct lin_op *ops;
	size_t n;
	uint32_t key;
};

static bool is_relevant(const struct history_op *op)
{
	return op->outcome == HISTORY_OK ||
	       (op->outcome == HISTORY_INFO && op->type != HISTORY_READ);
}

static struct lin_op to_lin_op(const struct history_op *op, uint32_t history_index)
{
	struct lin_op l = {
	    .effect = LIN_WRITE,
	    .ok = op->outcome == HISTORY_OK,
	    .expected = op->expected,
	    .value = op->value,
	    .invoked = op->invoked,
	    .returned = op->outcome == HISTORY_OK ? op->returned : HISTORY_NEVER,
	    .history_index = history_index,
	};

	if (op->type == HISTORY_READ) {
		l.effect = LIN_READ;
		l.expected = op->value;
	} else if (op->type == HISTORY_CAS || op->type == HISTORY_CREATE) {
		l.effect = LIN_CAS;
	}
	return l;
}

/* Copy the relevant operations into `ops`, grouped by key (a counting sort). `next` must be zeroed;
 * on return, next[key] is the end offset of that key's group. */
static void group_by_key(const struct history *h, struct lin_op *ops, size_t *next)
{
	size_t offset = 0;

	for (size_t i = 0; i < h->n_ops; i++)
		next[h->ops[i].key] += is_relevant(&h->ops[i]);
	for (size_t key = 0; key < h->n_symbols; key++) {
		size_t n = next[key];

		next[key] = offset;
		offset += n;
	}
	for (size_t i = 0; i < h->n_ops; i++) {
		if (is_relevant(&h->ops[i]))
			ops[next[h->ops[i].key]++] = to_lin_op(&h->ops[i], (uint32_t)i);
	}
}

/* Shrink the operations of a non-linearizable key, and store them in r if they are the smallest
 * counterexample so far. */
static enum status update_counterexample(struct lin_result *r, const struct subhistory *sub)
{
	struct lin_op *ops = malloc((sub->n + 1) * sizeof *ops);
	uint32_t *indexes = NULL;
	size_t n = sub->n;
	enum status st = ST_NOMEM;

	if (ops == NULL)
		return st;
	memcpy(ops, sub->ops, n * sizeof *ops);
	st = lin_shrink(ops, &n);
	if (st != ST_OK || (r->counterexample != NULL && n >= r->counterexample_len))
		goto out;
	indexes = malloc((n + 1) * sizeof *indexes);
	if (indexes == NULL) {
		st = ST_NOMEM;
		goto out;
	}
	for (size_t i = 0; i < n; i++)
		indexes[i] = ops[i].history_index;
	free(r->counterexample);
	r->counterexample = indexes;
	r->counterexample_len = n;
	r->key = sub->key;
out:
	free(ops);
	return st;
}

static enum status check_key(struct lin_result *r, const struct subhistory *sub, uint64_t *budget)
{
	enum lin_verdict verdict;
	enum status st = lin_search(sub->ops, sub->n, budget, &verdict);

	if (st != ST_OK)
		return st;
	r->n_keys++;
	r->n_undecided += verdict == LIN_UNDECIDED;
	if (verdict != LIN_VIOLATED)
		return ST_OK;
	r->n_violated++;
	return r->n_violated <= LIN_SHRINK_KEYS_MAX ? update_counterexample(r, sub) : ST_OK;
}

enum status lin_check(const struct history *h, uint64_t budget, struct lin_result *ret)
{
	struct lin_op *ops = calloc(h->n_ops + 1, sizeof *ops);
	size_t *ends = calloc(h->n_symbols + 1, sizeof *ends);
	struct lin_result r = {.verdict = LIN_OK};
	uint64_t left = budget;
	enum status st = ST_NOMEM;
	size_t begin = 0;

	if (ops == NULL || ends == NULL)
		goto out;
	st = ST_OK;
	group_by_key(h, ops, ends);
	for (uint32_t key = 0; key < h->n_symbols && st == ST_OK; key++) {
		const struct subhistory sub = {ops + begin, ends[key] - begin, key};

		if (sub.n > 0)
			st = check_key(&r, &sub, &left);
		begin = ends[key];
	}
	if (st != ST_OK)
		goto out;
	r.steps = budget - left;
	if (r.n_violated > 0)
		r.verdict = LIN_VIOLATED;
	else if (r.n_undecided > 0)
		r.verdict = LIN_UNDECIDED;
	*ret = r;
	r.counterexample = NULL;
out:
	free(r.counterexample);
	free(ops);
	free(ends);
	return st;
}

void lin_result_close(struct lin_result *r)
{
	free(r->counterexample);
	memset(r, 0, sizeof *r);
}
