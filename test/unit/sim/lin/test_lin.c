/* Tests for the linearizability checker: comparison with a brute-force search on small histories,
 * and runs on histories of realistic size. */
#include "lin/lin.h"

#include "testing.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/prng.h"
#include "lin/limits.h"

enum {
	BRUTE_OPS = 7, /* at most 5040 orders times 128 subsets that took effect */
	RANDOM_ROUNDS = 20000,
	BIG_OPS = 100000,
	BIG_PROCESSES = 40,
};

/* --- Brute-force reference checker ----------------------------------------------------------- */

struct brute_search {
	const struct history *h;
	bool used[BRUTE_OPS];
};

/* Apply op to the register *state. Returns false if op is inconsistent with that state. */
static bool apply_op(const struct history_op *op, uint32_t *state)
{
	switch (op->type) {
	case HISTORY_READ:
		return op->outcome != HISTORY_OK || op->value == *state;
	case HISTORY_CAS:
		if (*state != op->expected)
			return false;
		break;
	case HISTORY_CREATE:
		if (*state != HISTORY_NULL)
			return false;
		break;
	default:
		break;
	}
	*state = op->value;
	return true;
}

/* Return true if operation `at` can be linearized next: no remaining successful operation returned
 * before it was invoked. */
static bool may_be_next(const struct brute_search *b, size_t at)
{
	for (size_t i = 0; i < b->h->n_ops; i++) {
		const struct history_op *op = &b->h->ops[i];

		if (!b->used[i] && op->outcome == HISTORY_OK &&
		    op->returned < b->h->ops[at].invoked)
			return false;
	}
	return true;
}

/* Return true if the remaining operations can be linearized, starting from the register value
 * `state`. The recursion depth is bounded by BRUTE_OPS. */
static bool brute_order(struct brute_search *b, uint32_t state)
{
	bool all = true;

	for (size_t i = 0; i < b->h->n_ops; i++) {
		uint32_t next = state;

		if (b->used[i] || b->h->ops[i].outcome == HISTORY_FAIL)
			continue;
		all &= b->h->ops[i].outcome != HISTORY_OK;
		if (!may_be_next(b, i) || !apply_op(&b->h->ops[i], &next))
			continue;
		b->used[i] = true;
		if (brute_order(b, next))
			return true;
		b->used[i] = false;
	}
	return all;
}

static bool brute_is_linearizable(const struct history *h)
{
	struct brute_search b = {.h = h};

	assert_true(h->n_ops <= BRUTE_OPS);
	return brute_order(&b, HISTORY_NULL);
}

/* --- Random histories ------------------------------------------------------------------- */

static void random_event(struct history *h, struct prng *prng, const uint32_t *symbols, int values)
{
	struct history_op op = {.process = symbols[prng_range(prng, 1, 4)], .key = symbols[1]};
	enum history_outcome outcome = HISTORY_OK;
	int64_t dice = prng_range(prng, 0, 9);

	if (h->symbols[op.process].pending_op != 0) {
		uint32_t value = symbols[prng_range(prng, 0, values)];

		if (dice < 3)
			outcome = dice < 1 ? HISTORY_FAIL : HISTORY_INFO;
		assert_int_equal(history_return(h, op.process, outcome, value, 0), ST_OK);
		return;
	}
	op.type = (enum history_op_type)prng_range(prng, 0, HISTORY_OP_TYPES - 1);
	if (dice < 4)
		op.type = dice < 2 ? HISTORY_READ : HISTORY_WRITE;
	if (op.type != HISTORY_DELETE)
		op.value = symbols[prng_range(prng, op.type != HISTORY_CAS, values)];
	if (op.type == HISTORY_CAS)
		op.expected = symbols[prng_range(prng, 0, values)];
	assert_int_equal(history_invoke(h, &op, 0), ST_OK);
}

static void random_history(struct history *h, uint64_t seed)
{
	struct prng prng = {seed};
	uint32_t symbols[8] = {HISTORY_NULL};
	int values = (int)prng_range(&prng, 1, 5);
	size_t n = (size_t)prng_range(&prng, 1, BRUTE_OPS);
	int tail = (int)prng_range(&prng, 0, 8);

	assert_int_equal(history_init(h), ST_OK);
	for (int i = 1; i < 8; i++)
		assert_int_equal(history_intern_integer(h, i, &symbols[i]), ST_OK);
	while (h->n_ops < n)
		random_event(h, &prng, symbols, values);
	for (int i = 0; i < tail; i++) {
		uint32_t process = symbols[prng_range(&prng, 1, 4)];

		if (h->symbols[process].pending_op != 0)
			assert_int_equal(history_return(h, process, HISTORY_OK,
			                                symbols[prng_range(&prng, 0, values)], 0),
			                 ST_OK);
	}
}

/* Assert that the counterexample reported in r is not linearizable on its own. */
static void assert_counterexample(const struct history *h, const struct lin_result *r)
{
	struct history part = *h;
	struct history_op ops[BRUTE_OPS];
	uint32_t end = 0;

	assert_true(r->counterexample_len > 0 && r->counterexample_len <= h->n_ops);
	for (size_t i = 0; i < r->counterexample_len; i++) {
		ops[i] = h->ops[r->counterexample[i]];
		if (ops[i].outcome == HISTORY_OK && ops[i].returned > end)
			end = ops[i].returned;
	}
	assert_true(end > 0);
	part.ops = ops;
	part.n_ops = r->counterexample_len;
	assert_false(brute_is_linearizable(&part));
}

TEST(checker_agrees_with_brute_force_on_small_histories)
{
	uint64_t first = 1;
	unsigned violated = 0;
	const char *given = getenv("SEED");

	if (given != NULL)
		first = strtoull(given, NULL, 10);
	for (uint64_t i = 0; i < RANDOM_ROUNDS; i++) {
		struct history h;
		struct lin_result r;
		bool good;

		random_history(&h, first + i);
		good = brute_is_linearizable(&h);
		assert_int_equal(lin_check(&h, LIN_BUDGET_DEFAULT, &r), ST_OK);
		if ((r.verdict == LIN_OK) != good || r.verdict == LIN_UNDECIDED) {
			print_message("# seed %llu: rerun with SEED=%llu\n",
			              (unsigned long long)(first + i),
			              (unsigned long long)(first + i));
			assert_int_equal(history_save(&h, stderr), ST_OK);
			fail();
		}
		if (!good)
			assert_counterexample(&h, &r);
		violated += !good;
		lin_result_close(&r);
		history_close(&h);
	}
	print_message("# first seed %llu: %u of %u violated\n", (unsigned long long)first, violated,
	              (unsigned)RANDOM_ROUNDS);
	assert_in_range(violated, RANDOM_ROUNDS / 10, RANDOM_ROUNDS * 9 / 10);
}

/* --- Large histories -------------------------------------------------------------------- */

/* Generator of linearizable histories. It simulates a correct register on which each operation
 * takes effect between its invocation and its return. */
struct generator {
	struct history h;
	struct prng prng;
	uint32_t state;
	uint32_t key;
	uint32_t processes[BIG_PROCESSES];
	uint32_t results[BIG_PROCESSES]; /* value that each process's read observed */
	bool took_effect[BIG_PROCESSES];
	int64_t values;         /* number of distinct values, or 0 to make every write unique */
	int64_t last_value;     /* last unique value generated */
	unsigned info_permille; /* operations with unknown outcome, per thousand */
	unsigned read_percent;  /* percentage of operations that are reads */
	int64_t now;
};

static void generator_init(struct generator *w, uint64_t seed)
{
	memset(w, 0, sizeof *w);
	w->prng.state = seed;
	w->read_percent = 60;
	w->info_permille = 5;
	assert_int_equal(history_init(&w->h), ST_OK);
	assert_int_equal(history_intern(&w->h, "\"x\"", &w->key), ST_OK);
	for (int i = 0; i < BIG_PROCESSES; i++)
		assert_int_equal(history_intern_integer(&w->h, i, &w->processes[i]), ST_OK);
}

static void generator_invoke(struct generator *w, size_t at)
{
	struct history_op op = {.process = w->processes[at], .key = w->key};
	int64_t value = w->values == 0 ? ++w->last_value : prng_range(&w->prng, 1, w->values);

	op.type = prng_range(&w->prng, 0, 99) < w->read_percent ? HISTORY_READ : HISTORY_WRITE;
	if (op.type == HISTORY_WRITE)
		assert_int_equal(history_intern_integer(&w->h, value, &op.value), ST_OK);
	assert_int_equal(history_invoke(&w->h, &op, w->now++), ST_OK);
	w->took_effect[at] = false;
}

static void generator_apply(struct generator *w, size_t at)
{
	const struct history_op *op = &w->h.ops[w->h.symbols[w->processes[at]].pending_op - 1];

	w->took_effect[at] = true;
	if (op->type == HISTORY_WRITE)
		w->state = op->value;
	w->results[at] = w->state;
}

static void generator_run(struct generator *w, size_t n)
{
	while (w->h.n_ops < n) {
		size_t at = (size_t)prng_range(&w->prng, 0, BIG_PROCESSES - 1);
		enum history_outcome outcome = HISTORY_OK;

		if (w->h.symbols[w->processes[at]].pending_op == 0) {
			generator_invoke(w, at);
		} else if (!w->took_effect[at]) {
			generator_apply(w, at);
		} else {
			if (prng_range(&w->prng, 0, 999) < w->info_permille)
				outcome = HISTORY_INFO;
			assert_int_equal(history_return(&w->h, w->processes[at], outcome,
			                                w->results[at], w->now++),
			                 ST_OK);
		}
	}
}

static void assert_check_result(struct generator *w, enum lin_verdict expected, size_t shown_max)
{
	struct lin_result r;

	assert_int_equal(lin_check(&w->h, LIN_BUDGET_DEFAULT, &r), ST_OK);
	print_message("# %zu operations, %llu steps, %zu shown\n", w->h.n_ops,
	              (unsigned long long)r.steps, r.counterexample_len);
	assert_int_equal(r.verdict, expected);
	assert_true(r.counterexample_len <= shown_max);
	lin_result_close(&r);
}

TEST(large_concurrent_history_is_linearizable)
{
	struct generator w;

	generator_init(&w, 1);
	generator_run(&w, BIG_OPS);
	assert_check_result(&w, LIN_OK, 0);
	history_close(&w.h);
}

TEST(write_heavy_history_is_linearizable)
{
	struct generator w;

	generator_init(&w, 2);
	w.read_percent = 10;
	generator_run(&w, BIG_OPS);
	assert_check_result(&w, LIN_OK, 0);
	history_close(&w.h);
}

TEST(history_with_repeated_values_is_linearizable)
{
	struct generator w;

	generator_init(&w, 3);
	w.values = 3;
	generator_run(&w, BIG_OPS);
	assert_check_result(&w, LIN_OK, 0);
	history_close(&w.h);
}

TEST(stale_read_in_large_history_yields_small_counterexample)
{
	struct generator w;
	struct history_op op = {.type = HISTORY_READ};
	uint32_t old;

	generator_init(&w, 4);
	generator_run(&w, BIG_OPS / 2);
	/* Complete all pending operations, write once more, and then read the previous value. */
	for (size_t i = 0; i < BIG_PROCESSES; i++) {
		if (w.h.symbols[w.processes[i]].pending_op == 0)
			continue;
		if (!w.took_effect[i])
			generator_apply(&w, i);
		assert_int_equal(
		    history_return(&w.h, w.processes[i], HISTORY_OK, w.results[i], w.now), ST_OK);
	}
	old = w.state;
	w.read_percent = 0;
	generator_invoke(&w, 0);
	generator_apply(&w, 0);
	assert_int_equal(history_return(&w.h, w.processes[0], HISTORY_OK, 0, w.now), ST_OK);
	op.process = w.processes[1];
	op.key = w.key;
	assert_int_equal(history_invoke(&w.h, &op, w.now), ST_OK);
	assert_int_equal(history_return(&w.h, op.process, HISTORY_OK, old, w.now), ST_OK);
	w.read_percent = 60;
	generator_run(&w, BIG_OPS);
	assert_check_result(&w, LIN_VIOLATED, 4);
	history_close(&w.h);
}

TEST(exhausted_budget_is_undecided)
{
	struct generator w;
	struct lin_result r;

	generator_init(&w, 5);
	generator_run(&w, 1000);
	assert_int_equal(lin_check(&w.h, 100, &r), ST_OK);
	assert_int_equal(r.verdict, LIN_UNDECIDED);
	assert_int_equal(r.n_undecided, 1);
	assert_int_equal(r.steps, 100);
	lin_result_close(&r);
	history_close(&w.h);
}

TEST(empty_history_is_linearizable)
{
	struct history h;
	struct lin_result r;

	assert_int_equal(history_init(&h), ST_OK);
	assert_int_equal(lin_check(&h, 1, &r), ST_OK);
	assert_int_equal(r.verdict, LIN_OK);
	assert_int_equal(r.n_keys, 0);
	history_close(&h);
}
