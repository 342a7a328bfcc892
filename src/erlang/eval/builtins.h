/* Tables and shared helpers for the Erlang evaluator's built-in functions. */
#ifndef ERLANG_EVAL_BUILTINS_H
#define ERLANG_EVAL_BUILTINS_H

#include "erlang/eval/machine.h"

#define BUILTIN(name)                                                             \
	static const struct term *name(struct machine *m __attribute__((unused)), \
	                               const struct term *const args[] __attribute__((unused)))

/* Iterate l over the cons cells of a proper or improper list. Each iteration is charged one
 * evaluation step, and the loop stops early if m->signal is set. */
/* NOLINTBEGIN(bugprone-macro-parentheses): l is the name of the variable */
#define EACH(m, l, list)                                                                        \
	for (const struct term *l = (list);                                                     \
	     term_type(l) == TERM_CONS && (m)->signal == SIGNAL_NONE && machine_charge((m), 1); \
	     l = term_tail(l))
/* NOLINTEND(bugprone-macro-parentheses) */

/* Built-in function tables, one or more per Erlang module. Each ends with an entry whose name is
 * NULL. */
extern const struct builtin builtins_erlang[];
extern const struct builtin builtins_guards[];  /* erlang: functions allowed in guards */
extern const struct builtin builtins_convert[]; /* erlang: type conversions */
extern const struct builtin builtins_lists[];
extern const struct builtin builtins_lists_make[];  /* lists: construction and flattening */
extern const struct builtin builtins_lists_order[]; /* lists: sorting and key lookup */
extern const struct builtin builtins_lists_split[]; /* lists: splitting and zipping */
extern const struct builtin builtins_maps[];
extern const struct builtin builtins_string[];
extern const struct builtin builtins_string_old[]; /* string: obsolete API */
extern const struct builtin builtins_proplists[];
extern const struct builtin builtins_binary[];
extern const struct builtin builtins_unicode[];
extern const struct builtin builtins_math[];
extern const struct builtin builtins_help[]; /* shell: help/0,1,2 */
extern const struct builtin builtins_io[];
extern const struct builtin builtins_io_lib[];
extern const struct builtin builtins_ordsets[];

/* Raise the Erlang error badarg. Always returns NULL. */
static inline const struct term *badarg(struct machine *m)
{
	return machine_error_atom(m, "badarg");
}

/* Raise the Erlang error function_clause (no clause matches the arguments). Always returns NULL. */
static inline const struct term *function_clause(struct machine *m)
{
	return machine_error_atom(m, "function_clause");
}

/* If t is an integer other than a bignum, store it in *ret and return true. Otherwise return false
 * without raising an exception. */
static inline bool get_small_int(const struct term *t, int64_t *ret)
{
	if (term_type(t) != TERM_INT)
		return false;
	*ret = term_int_value(t);
	return true;
}

/* Result of call_predicate(). PREDICATE_FAILED means that evaluation stopped; see m->signal. */
enum predicate_result { PREDICATE_FALSE, PREDICATE_TRUE, PREDICATE_FAILED };

/* Call the Erlang predicate fun on x. A non-boolean result raises the error {tag, Result}. Returns
 * PREDICATE_FAILED in that case, or if the call itself fails. */
static inline enum predicate_result call_predicate(struct machine *m, const struct term *fun,
                                                   const struct term *x, const char *tag)
{
	const struct term *v = apply_fun(m, fun, &x, 1);

	if (v != NULL && term_is_atom(v, "true"))
		return PREDICATE_TRUE;
	if (v != NULL && term_is_atom(v, "false"))
		return PREDICATE_FALSE;
	if (v != NULL)
		(void)machine_error_tagged(m, tag, v);
	return PREDICATE_FAILED;
}

#endif
