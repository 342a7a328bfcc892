#include "lin/search.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lin/memo.h"

/* Pruning rules. Each preserves at least one linearization, if any exists:
 *
 * 1. A pending read of the register's current value is linearized immediately, since it changes
 *    nothing.
 *
 * 2. A write with an unknown outcome is dropped if its value is never observed. Otherwise it
 *    expires after the last response that could have observed it.
 *
 * 3. A write is "closed" when the only remaining observers of its value are pending reads. Whenever
 *    another write is linearized, closed writes and their reads are linearized just before it,
 *    where no other operation can observe them.
 *
 * 4. A value is not overwritten if an operation still has to observe it and no remaining operation
 *    writes it again. */

enum { NO_SLOT = -1 };

enum event_type { EVENT_CALL, EVENT_RETURN, EVENT_EXPIRY };

struct event {
	/* sort key: 2 * position, plus 1 so that an expiry follows its response */
	uint64_t order;
	enum event_type type;
	uint32_t op;
};

/* An operation and its search state. */
struct search_node {
	struct lin_op op; /* with values renumbered densely for this key */
	int slot;         /* bit index in the configuration while pending */
	bool linearized;
};

/* For one register value, counts of the operations that are not yet linearized. */
struct value_usage {
	uint32_t readers;        /* successful reads and CAS operations that require the value */
	uint32_t cas_ops;        /* CAS operations that require it, including unknown outcomes */
	uint32_t pending_reads;  /* reads of the value that have been invoked */
	uint32_t writers;        /* operations that write the value */
	uint32_t observed_until; /* last response that requires it; HISTORY_NEVER if unbounded */
	bool observed;           /* some operation requires the value */
};

enum undo_type { UNDO_CALL, UNDO_RETURN, UNDO_EXPIRY, UNDO_LINEARIZE, UNDO_STATE };

struct undo {
	enum undo_type type;
	uint32_t arg; /* operation index, or the previous register value for UNDO_STATE */
};

/* A backtracking point of the search. */
struct choice_point {
	size_t n_undo; /* undo log length to restore */
	uint32_t next; /* candidate to try next */
};

struct search {
	struct search_node *nodes; /* operations left after pruning */
	size_t n_nodes;
	struct event *events; /* in history order */
	size_t n_events;
	struct value_usage *values; /* indexed by value; the register initially holds 0 */
	size_t n_values;
	uint32_t *pending; /* per slot: operation index + 1, or 0 if free */
	size_t n_slots;    /* maximum number of concurrent operations */
	struct undo *undo; /* undo log, newest last */
	size_t n_undo;
	struct choice_point *choices; /* backtracking stack */
	size_t n_choices;
	uint64_t *record;  /* scratch buffer for encoding a configuration */
	struct memo memo;  /* visited configurations */
	size_t next_event; /* index into events */
	uint32_t state;    /* the register's value */
	bool memo_full;    /* the memo reached its size limit */
};

/* --- Preprocessing --------------------------------------------------------------------------- */

static int compare_u32(const void *a, const void *b)
{
	const uint32_t *x = a;
	const uint32_t *y = b;

	return (*x > *y) - (*x < *y);
}

static bool writes_value(const struct lin_op *op)
{
	return op->effect != LIN_READ;
}

static bool reads_value(const struct lin_op *op)
{
	return op->effect != LIN_WRITE;
}

static uint32_t value_index(const uint32_t *sorted, size_t n, uint32_t symbol)
{
	const uint32_t *found = bsearch(&symbol, sorted, n, sizeof symbol, compare_u32);

	assert(found != NULL);
	return (uint32_t)(found - sorted);
}

/* Copy the operations into s->nodes, renumbering their values densely. Null is the lowest symbol,
 * so it remains 0. */
static enum status renumber_values(struct search *s, const struct lin_op *ops, size_t n)
{
	uint32_t *symbols = malloc((2 * n + 1) * sizeof *symbols);
	size_t unique = 0;
	size_t count = 0;

	if (symbols == NULL)
		return ST_NOMEM;
	symbols[count++] = HISTORY_NULL;
	for (size_t i = 0; i < n; i++) {
		if (reads_value(&ops[i]))
			symbols[count++] = ops[i].expected;
		if (writes_value(&ops[i]))
			symbols[count++] = ops[i].value;
	}
	qsort(symbols, count, sizeof *symbols, compare_u32);
	for (size_t i = 0; i < count; i++) {
		if (i == 0 || symbols[i] != symbols[unique - 1])
			symbols[unique++] = symbols[i];
	}
	s->n_values = unique;
	for (size_t i = 0; i < n; i++) {
		struct lin_op *op = &s->nodes[i].op;

		*op = ops[i];
		op->expected = reads_value(op) ? value_index(symbols, unique, op->expected) : 0;
		op->value = writes_value(op) ? value_index(symbols, unique, op->value) : 0;
	}
	s->n_nodes = n;
	free(symbols);
	return ST_OK;
}

/* For each value, find the last position at which a successful read or any CAS can observe it. */
static void find_last_observations(struct search *s)
{
	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct lin_op *op = &s->nodes[i].op;
		struct value_usage *v = &s->values[op->expected];
		uint32_t until = op->ok ? op->returned : HISTORY_NEVER;

		if (!reads_value(op) || (!op->ok && op->effect == LIN_READ))
			continue;
		if (!v->observed || until > v->observed_until)
			v->observed_until = until;
		v->observed = true;
	}
}

/* Drop operations whose outcome is unknown and whose effect cannot have been observed, then
 * initialize the per-value counts. */
static void prune_unobserved(struct search *s)
{
	size_t n = 0;

	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct lin_op *op = &s->nodes[i].op;
		const struct value_usage *v = &s->values[op->value];

		if (op->ok || (writes_value(op) && v->observed && v->observed_until > op->invoked))
			s->nodes[n++].op = *op;
	}
	s->n_nodes = n;
	for (size_t i = 0; i < n; i++) {
		const struct lin_op *op = &s->nodes[i].op;

		s->values[op->expected].readers += reads_value(op) && op->ok;
		s->values[op->expected].cas_ops += op->effect == LIN_CAS;
		s->values[op->value].writers += writes_value(op);
	}
}

static int compare_events(const void *a, const void *b)
{
	const struct event *x = a;
	const struct event *y = b;

	return (x->order > y->order) - (x->order < y->order);
}

static void build_events(struct search *s)
{
	for (uint32_t i = 0; i < s->n_nodes; i++) {
		const struct lin_op *op = &s->nodes[i].op;
		uint64_t end = op->returned;
		enum event_type type = EVENT_RETURN;

		s->events[s->n_events++] = (struct event){2 * (uint64_t)op->invoked, EVENT_CALL, i};
		if (!op->ok) {
			end = s->values[op->value].observed_until;
			type = EVENT_EXPIRY;
		}
		if (end != HISTORY_NEVER)
			s->events[s->n_events++] =
			    (struct event){2 * end + (type == EVENT_EXPIRY), type, i};
	}
	qsort(s->events, s->n_events, sizeof *s->events, compare_events);
}

/* Assign each operation a slot that no concurrent operation uses, reusing freed slots first. */
static enum status assign_slots(struct search *s)
{
	int *unused = malloc((s->n_nodes + 1) * sizeof *unused);
	size_t n = 0;

	if (unused == NULL)
		return ST_NOMEM;
	for (size_t i = 0; i < s->n_events; i++) {
		struct search_node *node = &s->nodes[s->events[i].op];

		if (s->events[i].type != EVENT_CALL)
			unused[n++] = node->slot;
		else
			node->slot = n > 0 ? unused[--n] : (int)s->n_slots++;
	}
	free(unused);
	return ST_OK;
}

static enum status search_init(struct search *s, const struct lin_op *ops, size_t n)
{
	size_t words;
	enum status st;

	memset(s, 0, sizeof *s);
	s->nodes = calloc(n + 1, sizeof *s->nodes);
	s->values = calloc(2 * n + 1, sizeof *s->values);
	s->events = calloc(2 * n + 1, sizeof *s->events);
	/* At most four undo entries per operation: call, return, linearization and register
	 * change. */
	s->undo = calloc(4 * n + 1, sizeof *s->undo);
	s->choices = calloc(n + 1, sizeof *s->choices);
	if (s->nodes == NULL || s->values == NULL || s->events == NULL || s->undo == NULL ||
	    s->choices == NULL)
		return ST_NOMEM;
	st = renumber_values(s, ops, n);
	if (st != ST_OK)
		return st;
	find_last_observations(s);
	prune_unobserved(s);
	build_events(s);
	st = assign_slots(s);
	if (st != ST_OK)
		return st;
	words = 1 + (s->n_slots + 63) / 64;
	s->pending = calloc(s->n_slots + 1, sizeof *s->pending);
	s->record = calloc(words, sizeof *s->record);
	memo_init(&s->memo, words);
	return s->pending == NULL || s->record == NULL ? ST_NOMEM : ST_OK;
}

static void search_close(struct search *s)
{
	free(s->nodes);
	free(s->values);
	free(s->events);
	free(s->undo);
	free(s->choices);
	free(s->pending);
	free(s->record);
	memo_close(&s->memo);
}

/* --- Linearizing and undoing ----------------------------------------------------------------- */

static void push_undo(struct search *s, enum undo_type type, uint32_t arg)
{
	s->undo[s->n_undo++] = (struct undo){type, arg};
}

static bool is_pending_read(const struct search_node *node)
{
	return node->op.effect == LIN_READ && !node->linearized;
}

/* Subtract op from the per-value counts. delta is 1, or UINT32_MAX to add it back through unsigned
 * wraparound. */
static void subtract_usage(struct search *s, const struct lin_op *op, uint32_t delta)
{
	s->values[op->expected].readers -= reads_value(op) && op->ok ? delta : 0;
	s->values[op->expected].cas_ops -= op->effect == LIN_CAS ? delta : 0;
	s->values[op->expected].pending_reads -= op->effect == LIN_READ ? delta : 0;
	s->values[op->value].writers -= writes_value(op) ? delta : 0;
}

static void mark_linearized(struct search *s, uint32_t i)
{
	assert(!s->nodes[i].linearized);
	subtract_usage(s, &s->nodes[i].op, 1);
	s->nodes[i].linearized = true;
	push_undo(s, UNDO_LINEARIZE, i);
}

static void undo_one(struct search *s)
{
	const struct undo u = s->undo[--s->n_undo];
	struct search_node *node = &s->nodes[u.arg];

	switch (u.type) {
	case UNDO_CALL:
		s->next_event--;
		s->pending[node->slot] = 0;
		s->values[node->op.expected].pending_reads -= is_pending_read(node);
		break;
	case UNDO_EXPIRY:
	case UNDO_RETURN:
		/* An operation that expired without being linearized was subtracted from the
		 * counts. */
		if (!node->linearized)
			subtract_usage(s, &node->op, UINT32_MAX);
		s->next_event--;
		s->pending[node->slot] = u.arg + 1;
		break;
	case UNDO_LINEARIZE:
		node->linearized = false;
		subtract_usage(s, &node->op, UINT32_MAX);
		break;
	case UNDO_STATE:
		s->state = u.arg;
		break;
	}
}

/* Linearize every pending read that returned `value`. */
static void linearize_reads(struct search *s, uint32_t value)
{
	for (size_t i = 0; i < s->n_slots && s->values[value].pending_reads > 0; i++) {
		uint32_t op = s->pending[i];

		if (op != 0 && is_pending_read(&s->nodes[op - 1]) &&
		    s->nodes[op - 1].op.expected == value)
			mark_linearized(s, op - 1);
	}
}

/* Just before the write `before`, linearize each pending write whose only remaining observers are
 * pending reads, together with those reads (pruning rule 3). */
static void linearize_closed_writes(struct search *s, uint32_t before)
{
	for (size_t i = 0; i < s->n_slots; i++) {
		uint32_t op = s->pending[i];
		const struct value_usage *v;

		if (op == 0 || op - 1 == before || s->nodes[op - 1].linearized ||
		    s->nodes[op - 1].op.effect != LIN_WRITE)
			continue;
		v = &s->values[s->nodes[op - 1].op.value];
		if (v->cas_ops == 0 && v->readers == v->pending_reads) {
			mark_linearized(s, op - 1);
			linearize_reads(s, s->nodes[op - 1].op.value);
		}
	}
}

/* Return true if operation i is a write or CAS that may be linearized next. */
static bool can_linearize(const struct search *s, uint32_t i)
{
	const struct lin_op *op = &s->nodes[i].op;
	const struct value_usage *current = &s->values[s->state];
	bool observes = reads_value(op) && op->ok && op->expected == s->state;

	if (s->nodes[i].linearized || !writes_value(op) ||
	    (reads_value(op) && op->expected != s->state))
		return false;
	return op->value == s->state || current->writers > 0 || current->readers == observes;
}

static void linearize(struct search *s, uint32_t i)
{
	const struct lin_op *op = &s->nodes[i].op;

	if (op->effect == LIN_WRITE)
		linearize_closed_writes(s, i);
	mark_linearized(s, i);
	if (op->value != s->state) {
		push_undo(s, UNDO_STATE, s->state);
		s->state = op->value;
	}
	linearize_reads(s, s->state);
}

/* --- Search ---------------------------------------------------------------------------------- */

/* Advance past the next event. Returns false, without advancing, if it is the response of an
 * operation that is not yet linearized. */
static bool advance_event(struct search *s)
{
	const struct event *e = &s->events[s->next_event];
	struct search_node *node = &s->nodes[e->op];

	switch (e->type) {
	case EVENT_CALL:
		s->pending[node->slot] = e->op + 1;
		s->values[node->op.expected].pending_reads += is_pending_read(node);
		push_undo(s, UNDO_CALL, e->op);
		s->next_event++;
		linearize_reads(s, s->state);
		return true;
	case EVENT_RETURN:
		if (!node->linearized)
			return false;
		push_undo(s, UNDO_RETURN, e->op);
		break;
	case EVENT_EXPIRY:
		if (!node->linearized)
			subtract_usage(s, &node->op, 1);
		push_undo(s, UNDO_EXPIRY, e->op);
		break;
	}
	s->pending[node->slot] = 0;
	s->next_event++;
	return true;
}

/* Return the n-th candidate to linearize when the search is blocked at the response of operation
 * `blocked`. That operation comes first, then the writers of the value it requires, then all
 * others. Returns the operation index + 1, or 0 if n selects no eligible operation. */
static uint32_t nth_candidate(const struct search *s, uint32_t blocked, uint32_t n)
{
	uint32_t op;
	const struct lin_op *blocked_op = &s->nodes[blocked].op;
	bool preferred;

	assert(s->n_slots > 0);
	op = n == 0 ? blocked + 1 : s->pending[(n - 1) % s->n_slots];
	if (op == 0 || (n > 0 && op - 1 == blocked))
		return 0;
	preferred = reads_value(blocked_op) && s->nodes[op - 1].op.value == blocked_op->expected;
	if (n > 0 && preferred != (n <= s->n_slots))
		return 0;
	return can_linearize(s, op - 1) ? op : 0;
}

/* Backtrack to the latest choice point and linearize its next candidate. Returns false if none
 * remains. */
static bool try_next_candidate(struct search *s)
{
	struct choice_point *c = &s->choices[s->n_choices - 1];

	while (s->n_undo > c->n_undo)
		undo_one(s);
	while (c->next <= 2 * s->n_slots) {
		uint32_t op = nth_candidate(s, s->events[s->next_event].op, c->next++);

		if (op != 0) {
			linearize(s, op - 1);
			return true;
		}
	}
	return false;
}

/* Memoize the current configuration, and set *ret if it was visited before. A full memo ends the
 * search as undecided. */
static enum status visit_configuration(struct search *s, bool *ret)
{
	enum status st;
	bool added;

	memset(s->record, 0, s->memo.words * sizeof *s->record);
	s->record[0] = (uint64_t)s->next_event << 32 | s->state;
	for (size_t i = 0; i < s->n_slots; i++) {
		if (s->pending[i] != 0 && s->nodes[s->pending[i] - 1].linearized)
			s->record[1 + i / 64] |= (uint64_t)1 << i % 64;
	}
	st = memo_add(&s->memo, s->record, &added);
	if (st == ST_LIMIT) {
		s->memo_full = true;
		st = ST_OK;
		added = false;
	}
	if (st == ST_OK)
		*ret = !added;
	return st;
}

/* Return true if a successful operation observed a value that is never written. This proves a
 * violation without a search. */
static bool reads_unwritten_value(const struct search *s)
{
	for (size_t i = 1; i < s->n_values; i++) {
		if (s->values[i].readers > 0 && s->values[i].writers == 0)
			return true;
	}
	return false;
}

static enum status search_run(struct search *s, uint64_t *budget, enum lin_verdict *ret)
{
	bool dead_end = reads_unwritten_value(s);
	enum status st;

	while (s->next_event < s->n_events || dead_end) {
		if (*budget == 0 || s->memo_full) {
			*ret = LIN_UNDECIDED;
			return ST_OK;
		}
		--*budget;
		if (dead_end && s->n_choices == 0) {
			*ret = LIN_VIOLATED;
			return ST_OK;
		}
		if (dead_end) {
			dead_end = !try_next_candidate(s);
			s->n_choices -= dead_end;
			continue;
		}
		if (advance_event(s))
			continue;
		st = visit_configuration(s, &dead_end);
		if (st != ST_OK)
			return st;
		if (!dead_end) {
			s->choices[s->n_choices++] = (struct choice_point){s->n_undo, 0};
			dead_end = !try_next_candidate(s);
			s->n_choices -= dead_end;
		}
	}
	*ret = LIN_OK;
	return ST_OK;
}

enum status lin_search(const struct lin_op *ops, size_t n, uint64_t *budget, enum lin_verdict *ret)
{
	struct search s;
	enum status st = search_init(&s, ops, n);

	if (st == ST_OK)
		st = search_run(&s, budget, ret);
	search_close(&s);
	return st;
}
