/* Arithmetic, comparison, boolean and list operators. */
#include <assert.h>
#include <math.h>

#include "erlang/eval/machine.h"
#include "erlang/term/integer.h"

static const struct term *badarith(struct machine *m)
{
	return machine_error_atom(m, "badarith");
}

static const struct term *apply_integer_op(struct machine *m, enum integer_op op,
                                           const struct term *x, const struct term *y)
{
	const struct term *t = NULL;
	enum status st;

	if (!term_is_integer(x) || !term_is_integer(y))
		return badarith(m);
	if (!machine_charge(m, (term_weight(x) + term_weight(y)) / 4))
		return NULL;
	st = integer_compute(m->arena, op, x, y, &t);
	if (st == ST_OK)
		return t;
	if (st == ST_INVALID)
		return badarith(m);
	return st == ST_LIMIT ? machine_error_atom(m, "system_limit")
	                      : machine_raise_limit(m, NULL);
}

static bool number_to_double(const struct term *t, double *ret)
{
	if (term_type(t) == TERM_FLOAT) {
		*ret = term_float_value(t);
		return true;
	}
	return term_is_integer(t) && integer_to_double(t, ret) == ST_OK;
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

static const struct term *apply_arithmetic(struct machine *m, enum ast_op op,
                                           enum integer_op integer, const struct term *x,
                                           const struct term *y)
{
	if (term_type(x) == TERM_FLOAT || term_type(y) == TERM_FLOAT)
		return apply_float_op(m, op, x, y);
	return apply_integer_op(m, integer, x, y);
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

const struct term *operator_append(struct machine *m, const struct term *x, const struct term *y)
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
	case OP_BNOT:
		return apply_integer_op(m, INTEGER_SUB, term_int(m->arena, -1), x);
	case OP_MINUS:
		if (term_type(x) == TERM_FLOAT)
			return term_float(m->arena, -term_float_value(x));
		return apply_integer_op(m, INTEGER_SUB, term_int(m->arena, 0), x);
	default:
		assert(op == OP_PLUS);
		if (term_type(x) == TERM_FLOAT || term_is_integer(x))
			return x;
		return badarith(m);
	}
}

static const struct term *operator_integer(struct machine *m, enum ast_op op, const struct term *x,
                                           const struct term *y)
{
	switch (op) {
	case OP_DIV:
		return apply_integer_op(m, INTEGER_DIV, x, y);
	case OP_REM:
		return apply_integer_op(m, INTEGER_REM, x, y);
	case OP_BAND:
		return apply_integer_op(m, INTEGER_AND, x, y);
	case OP_BOR:
		return apply_integer_op(m, INTEGER_OR, x, y);
	case OP_BXOR:
		return apply_integer_op(m, INTEGER_XOR, x, y);
	case OP_BSL:
		return apply_integer_op(m, INTEGER_SHIFT_LEFT, x, y);
	default:
		assert(op == OP_BSR);
		return apply_integer_op(m, INTEGER_SHIFT_RIGHT, x, y);
	}
}

const struct term *operator_binary(struct machine *m, enum ast_op op, const struct term *x,
                                   const struct term *y)
{
	switch (op) {
	case OP_PLUS:
		return apply_arithmetic(m, op, INTEGER_ADD, x, y);
	case OP_MINUS:
		return apply_arithmetic(m, op, INTEGER_SUB, x, y);
	case OP_TIMES:
		return apply_arithmetic(m, op, INTEGER_MUL, x, y);
	case OP_DIVIDE:
		return apply_float_op(m, op, x, y);
	case OP_AND:
	case OP_OR:
	case OP_XOR:
		return apply_boolean_op(m, op, x, y);
	case OP_APPEND:
		return operator_append(m, x, y);
	case OP_SUBTRACT:
		return subtract_lists(m, x, y);
	case OP_SEND:
		return machine_error_atom(m, "sending_is_not_supported");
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
		return operator_integer(m, op, x, y);
	}
}
