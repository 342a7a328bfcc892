/* Evaluation of guards, case, if, try, catch and comprehensions. */
#include <string.h>

#include "erlang/eval/builtins.h"
#include "erlang/eval/machine.h"

/* NOLINTBEGIN(misc-no-recursion): recursion is bounded by machine_enter() */

static void clear_signal(struct machine *m)
{
	m->signal = SIGNAL_NONE;
	m->reason = NULL;
	m->detail = NULL;
}

/* Evaluate one guard of a guard sequence. Returns true if all its tests are true; a test that
 * raises an exception counts as false, unless it calls an unsupported function. */
static bool eval_guard(struct machine *m, const struct ast *tests, const struct binding *env)
{
	for (size_t i = 0; i < tests->n_children; i++) {
		const struct binding *inner = env;
		const struct term *v = machine_eval(m, tests->children[i], &inner, false);

		if (m->signal == SIGNAL_RAISE && !term_is_atom(m->reason, "undef"))
			clear_signal(m);
		if (v == NULL || !term_is_atom(v, "true"))
			return false;
	}
	return true;
}

bool eval_guards(struct machine *m, const struct ast_clause *c, const struct binding *env)
{
	for (size_t i = 0; i < c->n_guards && m->signal == SIGNAL_NONE; i++) {
		if (eval_guard(m, c->guards[i], env))
			return m->signal == SIGNAL_NONE;
	}
	return c->n_guards == 0;
}

/* Return the first clause whose pattern and guards accept value, and add its bindings to *env.
 * Returns NULL if no clause matches or if evaluation sets m->signal. */
static const struct ast_clause *select_clause(struct machine *m, const struct ast_clause *clauses,
                                              size_t n, const struct term *value,
                                              const struct binding **env)
{
	for (size_t i = 0; i < n; i++) {
		const struct binding *inner = *env;
		enum match result = match_pattern(m, clauses[i].patterns[0], value, &inner, NULL);

		if (result == MATCH_ERROR)
			return NULL;
		if (result == MATCH_YES && eval_guards(m, &clauses[i], inner)) {
			*env = inner;
			return &clauses[i];
		}
		if (m->signal != SIGNAL_NONE)
			return NULL;
	}
	return NULL;
}

const struct term *eval_case(struct machine *m, const struct ast *x, const struct binding **env,
                             bool tail)
{
	const struct term *v = machine_eval(m, x->children[0], env, false);
	const struct ast_clause *c;

	if (v == NULL)
		return NULL;
	c = select_clause(m, x->clauses, x->n_clauses, v, env);
	if (c != NULL)
		return machine_eval_body(m, c->body, env, tail);
	return m->signal == SIGNAL_NONE ? machine_error_tagged(m, "case_clause", v) : NULL;
}

const struct term *eval_if(struct machine *m, const struct ast *x, const struct binding **env,
                           bool tail)
{
	for (size_t i = 0; i < x->n_clauses; i++) {
		if (eval_guards(m, &x->clauses[i], *env))
			return machine_eval_body(m, x->clauses[i].body, env, tail);
		if (m->signal != SIGNAL_NONE)
			return NULL;
	}
	return machine_error_atom(m, "if_clause");
}

/* Run the first catch clause that matches the pending exception. If none matches, raise the
 * exception again. */
static const struct term *handle_exception(struct machine *m, const struct ast *x,
                                           const struct binding *env)
{
	const char *klass = m->klass;
	const struct term *reason = m->reason;
	const struct term *class_atom;
	const char *detail = m->detail;

	clear_signal(m);
	class_atom = term_atom(m->arena, klass);
	for (size_t i = 0; class_atom != NULL && i < x->n_catches; i++) {
		const struct ast_clause *c = &x->catches[i];
		const struct binding *inner = env;
		enum match result = match_pattern(m, c->patterns[0], class_atom, &inner, NULL);

		if (result == MATCH_YES)
			result = match_pattern(m, c->patterns[1], reason, &inner, NULL);
		if (result == MATCH_ERROR)
			return NULL;
		if (result == MATCH_NO)
			continue;
		if (c->stack != NULL &&
		    !machine_bind(m, c->stack->name, term_nil(m->arena), &inner))
			return NULL;
		if (eval_guards(m, c, inner))
			return machine_eval_body(m, c->body, &inner, false);
		if (m->signal != SIGNAL_NONE)
			return NULL;
	}
	(void)machine_raise(m, klass, reason);
	m->detail = m->signal == SIGNAL_RAISE ? detail : m->detail;
	return NULL;
}

static const struct term *eval_try_catch(struct machine *m, const struct ast *x,
                                         const struct binding *env)
{
	const struct binding *inner = env;
	const struct term *v = machine_eval_body(m, x->children[0], &inner, false);
	const struct ast_clause *c;

	if (v == NULL)
		return m->signal == SIGNAL_RAISE ? handle_exception(m, x, env) : NULL;
	if (x->n_clauses == 0)
		return v;
	/* A try expression does not catch exceptions raised in its own "of" clauses. */
	c = select_clause(m, x->clauses, x->n_clauses, v, &inner);
	if (c != NULL)
		return machine_eval_body(m, c->body, &inner, false);
	return m->signal == SIGNAL_NONE ? machine_error_tagged(m, "try_clause", v) : NULL;
}

const struct term *eval_try(struct machine *m, const struct ast *x, const struct binding **env)
{
	const struct binding *inner = *env;
	const struct term *v = eval_try_catch(m, x, *env);
	const struct term *reason = m->reason;
	const char *detail = m->detail;
	const char *klass = m->klass;

	if (x->after == NULL || (v == NULL && m->signal != SIGNAL_RAISE))
		return v;
	clear_signal(m);
	if (machine_eval_body(m, x->after, &inner, false) == NULL)
		return NULL;
	if (v == NULL) {
		(void)machine_raise(m, klass, reason);
		m->detail = detail;
	}
	return v;
}

/* The result is {'EXIT',{Reason,Stack}} for an error, {'EXIT',Reason} for an exit, and the thrown
 * value for a throw. */
const struct term *eval_catch(struct machine *m, const struct ast *x, const struct binding **env)
{
	const struct binding *inner = *env;
	const struct term *v = machine_eval(m, x->children[0], &inner, false);
	const struct term *reason = m->reason;
	const char *klass = m->klass;

	if (v != NULL || m->signal != SIGNAL_RAISE) {
		*env = inner;
		return v;
	}
	clear_signal(m);
	if (strcmp(klass, "throw") == 0)
		return reason;
	if (strcmp(klass, "error") == 0)
		reason = term_tuple2(m->arena, reason, term_nil(m->arena));
	return term_tuple2(m->arena, term_atom(m->arena, "EXIT"), reason);
}

/* Evaluation state of a list comprehension. */
struct comprehension {
	const struct ast *ast;
	struct vec out;
};

static bool run_qualifier(struct machine *m, struct comprehension *c, size_t i,
                          const struct binding *env);

static bool emit_element(struct machine *m, struct comprehension *c, const struct binding *env)
{
	const struct term *v = machine_eval(m, c->ast->children[0], &env, false);

	if (v == NULL)
		return false;
	if (vec_push(m, &c->out, v))
		return true;
	(void)machine_raise_limit(m, NULL);
	return false;
}

/* Return true if x is a valid guard expression. A call qualifies only if it is to a guard BIF. */
static bool is_guard_expr(struct machine *m, const struct ast *x)
{
	const struct ast *callee;
	bool ok = true;
	size_t i = 0;

	if (x->kind == AST_CALL) {
		callee = x->children[0];
		if (callee->kind == AST_REMOTE && callee->children[0]->kind == AST_LITERAL &&
		    term_is_atom(callee->children[0]->value, "erlang"))
			callee = callee->children[1];
		if (callee->kind != AST_LITERAL || term_type(callee->value) != TERM_ATOM ||
		    !builtin_is_guard_bif(term_atom_text(callee->value), x->n_children - 1))
			return false;
		i = 1;
	} else if (x->kind > AST_ORELSE || (x->kind == AST_BINARY_OP && x->op >= OP_APPEND)) {
		return false;
	}
	if (!machine_enter(m))
		return false;
	for (; ok && i < x->n_children; i++)
		ok = is_guard_expr(m, x->children[i]);
	machine_leave(m);
	return ok && (x->tail == NULL || x->kind != AST_MAP);
}

static bool run_filter(struct machine *m, struct comprehension *c, size_t i,
                       const struct binding *env)
{
	const struct ast *filter = c->ast->qualifiers[i].source;
	const bool guard = is_guard_expr(m, filter);
	const struct term *v =
	    m->signal == SIGNAL_NONE ? machine_eval(m, filter, &env, false) : NULL;

	/* If the filter is a guard expression, an exception only skips the element. */
	if (guard && m->signal == SIGNAL_RAISE) {
		clear_signal(m);
		return true;
	}
	if (v == NULL)
		return false;
	if (term_is_atom(v, "true"))
		return run_qualifier(m, c, i + 1, env);
	if (guard || term_is_atom(v, "false"))
		return true;
	(void)machine_error_tagged(m, "bad_filter", v);
	return false;
}

static bool run_list_generator(struct machine *m, struct comprehension *c, size_t i,
                               const struct binding *env)
{
	const struct ast_qualifier *q = &c->ast->qualifiers[i];
	const struct binding *source_env = env;
	const struct term *list = machine_eval(m, q->source, &source_env, false);

	if (list == NULL)
		return false;
	for (; term_type(list) == TERM_CONS; list = term_tail(list)) {
		const struct binding *inner = env;
		enum match result;

		if (!machine_charge(m, 1))
			return false;
		result = match_pattern(m, q->pattern, term_head(list), &inner, env);
		if (result == MATCH_ERROR)
			return false;
		if (result == MATCH_YES && !run_qualifier(m, c, i + 1, inner))
			return false;
	}
	if (term_type(list) == TERM_NIL)
		return true;
	(void)machine_error_tagged(m, "bad_generator", list);
	return false;
}

/* Evaluate qualifier i and those after it. The recursion depth is bounded by the number of
 * qualifiers. */
static bool run_qualifier(struct machine *m, struct comprehension *c, size_t i,
                          const struct binding *env)
{
	bool ok;

	if (i == c->ast->n_qualifiers)
		return emit_element(m, c, env);
	if (!machine_enter(m))
		return false;
	if (c->ast->qualifiers[i].pattern == NULL)
		ok = run_filter(m, c, i, env);
	else
		ok = run_list_generator(m, c, i, env);
	machine_leave(m);
	return ok;
}

const struct term *eval_comprehension(struct machine *m, const struct ast *x,
                                      const struct binding *env)
{
	struct comprehension c = {.ast = x};

	return run_qualifier(m, &c, 0, env) ? vec_to_list(m, &c.out) : NULL;
}
/* NOLINTEND(misc-no-recursion) */
