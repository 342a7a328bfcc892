/* Parser for files of dot-terminated Erlang terms, such as sys.config. */
#include "erlang/eval/eval.h"
#include "erlang/eval/machine.h"
#include "erlang/eval/parser.h"

/* Return true if x consists only of literals, as file:consult/1 requires. Otherwise, store the
 * offending node in *ret_invalid. */
/* NOLINTNEXTLINE(misc-no-recursion): a program is no deeper than the parser allows */
static bool is_constant(const struct ast *x, const struct ast **ret_invalid)
{
	switch (x->kind) {
	case AST_LITERAL:
		return true;
	case AST_MAP:
		if (x->tail != NULL) {
			*ret_invalid = x; /* a map update is not a literal */
			return false;
		}
		break;
	case AST_UNARY:
	case AST_LIST:
	case AST_TUPLE:
		break;
	default:
		*ret_invalid = x;
		return false;
	}
	for (size_t i = 0; i < x->n_children; i++) {
		if (!is_constant(x->children[i], ret_invalid))
			return false;
	}
	return x->tail == NULL || is_constant(x->tail, ret_invalid);
}

static enum status consult_terms(struct arena *a, const struct ast *program,
                                 const struct term **ret, struct syntax_error *error)
{
	struct host_calls calls = {.items = NULL};
	struct eval_limits limits = eval_limits_default;
	struct machine m = {.limits = &limits, .calls = &calls, .arena = a};
	const struct binding *env = NULL;
	struct vec terms = {0};
	const struct term *list;

	limits.calls = 0;
	for (size_t i = 0; i < program->n_children; i++) {
		const struct ast *body = program->children[i];
		const struct ast *invalid = body->n_children > 1 ? body->children[1] : NULL;
		const struct term *t;

		if (invalid != NULL || !is_constant(body->children[0], &invalid)) {
			*error = (struct syntax_error){invalid->line, invalid->column, "bad term",
			                               false};
			return ST_INVALID;
		}
		t = machine_eval(&m, body->children[0], &env, false);
		if (t == NULL || !vec_push(&m, &terms, t)) {
			*error = (struct syntax_error){body->line, body->column, "bad term", false};
			return m.signal == SIGNAL_RAISE ? ST_INVALID : ST_LIMIT;
		}
	}
	list = vec_to_list(&m, &terms);
	if (list == NULL)
		return ST_LIMIT;
	*ret = list;
	return ST_OK;
}

/* NOLINTNEXTLINE(readability-function-size): outputs for the term and the error */
enum status eval_consult(struct arena *a, const char *text, size_t len, const struct term **ret,
                         unsigned *ret_line, unsigned *ret_column, const char **ret_message)
{
	struct syntax_error error = {0};
	const struct ast *program;
	enum status st = parse_dot_terminated(a, text, len, &program, &error);

	if (st == ST_OK)
		st = consult_terms(a, program, ret, &error);
	if (st != ST_OK) {
		*ret_line = error.line;
		*ret_column = error.column;
		*ret_message = error.message;
	}
	return st;
}
