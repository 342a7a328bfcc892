/* The evaluator's built-in functions: the few that runbooks and operators need. Anything else is
 * left to a real Erlang node, so prefer not to add to them. */
#ifndef ERLANG_EVAL_BUILTINS_H
#define ERLANG_EVAL_BUILTINS_H

#include "erlang/eval/machine.h"

/* C implementation of an Erlang function. args has as many terms as the function's arity. Returns
 * the result, or NULL if it raises an exception or evaluation must stop. */
typedef const struct term *builtin_fn(struct machine *m, const struct term *const args[]);

#define BUILTIN(name)                                                             \
	static const struct term *name(struct machine *m __attribute__((unused)), \
	                               const struct term *const args[] __attribute__((unused)))

/* Table entry for an Erlang function that is implemented in C. */
struct builtin {
	const char *name;
	unsigned arity;
	builtin_fn *fn;
};

/* Built-in function tables. Each ends with an entry whose name is NULL. */
extern const struct builtin builtins_guards[]; /* erlang: functions allowed in guards */
extern const struct builtin builtins_erlang[]; /* erlang: the others, and the shell's help() */
extern const struct builtin builtins_binary[];
extern const struct builtin builtins_io[];
extern const struct builtin builtins_lists[];
extern const struct builtin builtins_maps[];

/* Look up the builtin module:function/arity. Returns NULL if there is none. */
const struct builtin *builtin_find(const char *module, const char *function, size_t arity);

/* Return true if erlang:function/arity may be called in a guard. */
bool builtin_is_guard_bif(const char *function, size_t arity);

/* Raise the Erlang error badarg. Always returns NULL. */
static inline const struct term *badarg(struct machine *m)
{
	return machine_error_atom(m, "badarg");
}

/* If t is an integer that fits, store it in *ret and return true. Raises no exception. */
static inline bool get_small_int(const struct term *t, int64_t *ret)
{
	if (term_type(t) != TERM_INT)
		return false;
	*ret = term_int_value(t);
	return true;
}

#endif
