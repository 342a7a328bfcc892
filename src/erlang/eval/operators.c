/* Arithmetic, comparison, boolean and list operators. */
#include <assert.h>
#include <math.h>
#include <stdckdint.h>

#include "erlang/eval/limits.h"
#include "erlang/eval/machine.h"

static const struct term *badarith(struct machine *m)
{
	return machine_error_atom(m, "badarith");
}

/* Store x op y in *ret. Returns true if the result does not fit. */
static bool integer_op_overflows(enum ast_op op, int64_t x, int64_t y, int64_t *ret)
{
	switch (op) {
	case OP_PLUS:
		return ckd_add(ret, x, y);
	case OP_MINUS:
		return ckd_sub(ret, x, y);
	case OP_TIMES:
		return ckd_mul(ret, x, y);
	case OP_DIV:
		if (x == INT64_MIN && y == -1)
			return true;
		*ret = x / y;
		return false;
	default:
		assert(op == OP_REM);
		*ret = y == -1 ? 0 : x % y;
		return false;
	}
}

static const struct term *apply_integer_op(struct machine *m, enum ast_op op, const struct term *x,
                                           const struct term *y)
{
	int64_t result;

	if (term_type(x) != TERM_INT || term_type(y) != TERM_INT ||
	    ((op == OP_DIV || op == OP_REM) && term_int_value(y) == 0))
		return badarith(m);
	if (integer_op_overflows(op, term_int_value(x), term_int_value(y), &result))
		return machine_raise_unsupported(m, EVAL_INTEGER_TOO_LARGE);
	return term_int(m->arena, result);
}

static bool number_to_double(const struct term *t, double *ret)
{
	if (term_type(t) != TERM_FLOAT && term_type(t) != TERM_INT)
		return false;
	*ret = term_type(t) == TERM_FLOAT ? term_float_value(t) : (double)term_int_value(t);
	return true;
}

static const struct term *apply_float_op(struct machine *m, enum ast_op op, const struct term *x,
                                         const struct term *y)
{
	double a;
	double b;
	double v = 0;

	if (!number_to_double(x, &a) || !number_to_double(y, &b) || (op == OP_DIVIDE && b == 0))
		return badarith(m);
	if (op == OP_PLUS)
		v = a + b;
	else if (op == OP_MINUS)
		v = a - b;
	else if (op == OP_TIMES)
		v = a * b;
	else
		v = a / b;
	return isfinite(v) ? term_float(m->arena, v) : badarith(m);
}

static const struct term *apply_arithmetic(struct machine *m, enum ast_op op, const struct term *x,
                                           const struct term *y)
{
	const bool has_float = term_type(x) == TERM_FLOAT || term_type(y) == TERM_FLOAT;

	if (term_type(x) == TERM_BIG || term_type(y) == TERM_BIG)
		return machine_raise_unsupported(m, EVAL_INTEGER_TOO_LARGE);
	if (op == OP_DIVIDE || (has_float && op != OP_DIV && op != OP_REM))
		return apply_float_op(m, op, x, y);
	return apply_integer_op(m, op, x, y);
}

static const struct term *apply_boolean_op(struct machine *m, enum ast_op op, const struct term *x,
                                           const struct term *y)
{
	const bool a = term_is_atom(x, "true");
	const bool b = term_is_atom(y, "true");

	if ((!a && !term_is_atom(x, "false")) || (!b && !term_is_atom(y, "false")))
		return machine_error_atom(m, "badarg");
	if (op == OP_AND)
		return term_bool(m->arena, a && b);
	return term_bool(m->arena, op == OP_OR ? a || b : a != b);
}

static const struct term *apply_comparison(struct machine *m, enum ast_op op, const struct term *x,
                                           const struct term *y)
{
	const uint32_t weight = term_weight(x) < term_weight(y) ? term_weight(x) : term_weight(y);
	const bool exact = op == OP_EXACT || op == OP_NOT_EXACT;
	bool holds = false;
	int order;

	if (!machine_charge(m, weight / 8))
		return NULL;
	order = term_compare(x, y, exact);
	if (op == OP_EQUAL || op == OP_EXACT)
		holds = order == 0;
	else if (op == OP_NOT_EQUAL || op == OP_NOT_EXACT)
		holds = order != 0;
	else if (op == OP_LESS)
		holds = order < 0;
	else if (op == OP_LESS_EQUAL)
		holds = order <= 0;
	else if (op == OP_GREATER)
		holds = order > 0;
	else
		holds = order >= 0;
	return term_bool(m->arena, holds);
}

static const struct term *append_lists(struct machine *m, const struct term *x,
                                       const struct term *y)
{
	struct vec v;

	if (term_type(x) == TERM_NIL)
		return y;
	if (!vec_from_list(m, x, &v))
		return machine_error_atom(m, "badarg");
	return term_list_tail(m->arena, v.items, v.n, y);
}

/* Return x -- y: for each element of y, remove its first occurrence in x. */
static const struct term *subtract_lists(struct machine *m, const struct term *x,
                                         const struct term *y)
{
	struct vec left;
	struct vec out = {0};

	if (!vec_from_list(m, x, &left) || term_length(y) < 0)
		return machine_error_atom(m, "badarg");
	for (; term_type(y) == TERM_CONS; y = term_tail(y)) {
		if (!machine_charge(m, left.n))
			return NULL;
		for (size_t i = 0; i < left.n; i++) {
			if (left.items[i] != NULL &&
			    term_compare(left.items[i], term_head(y), true) == 0) {
				left.items[i] = NULL;
				break;
			}
		}
	}
	for (size_t i = 0; i < left.n; i++) {
		if (left.items[i] != NULL && !vec_push(m, &out, left.items[i]))
			return NULL;
	}
	return vec_to_list(m, &out);
}

const struct term *operator_unary(struct machine *m, enum ast_op op, const struct term *x)
{
	switch (op) {
	case OP_NOT:
		if (term_is_atom(x, "true") || term_is_atom(x, "false"))
			return term_bool(m->arena, term_is_atom(x, "false"));
		return machine_error_atom(m, "badarg");
	case OP_MINUS:
		if (term_type(x) == TERM_FLOAT)
			return term_float(m->arena, -term_float_value(x));
		return apply_arithmetic(m, OP_MINUS, term_int(m->arena, 0), x);
	default:
		assert(op == OP_PLUS);
		return apply_arithmetic(m, OP_TIMES, term_int(m->arena, 1), x);
	}
}

const struct term *operator_binary(struct machine *m, enum ast_op op, const struct term *x,
                                   const struct term *y)
{
	switch (op) {
	case OP_AND:
	case OP_OR:
	case OP_XOR:
		return apply_boolean_op(m, op, x, y);
	case OP_APPEND:
		return append_lists(m, x, y);
	case OP_SUBTRACT:
		return subtract_lists(m, x, y);
	case OP_EQUAL:
	case OP_NOT_EQUAL:
	case OP_EXACT:
	case OP_NOT_EXACT:
	case OP_LESS:
	case OP_LESS_EQUAL:
	case OP_GREATER:
	case OP_GREATER_EQUAL:
		return apply_comparison(m, op, x, y);
	default:
		return apply_arithmetic(m, op, x, y);
	}
}
