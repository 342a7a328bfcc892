/* Internal state and functions of the Erlang interpreter.
 *
 * A function that raises an exception returns NULL (or false) with m->signal set. A NULL term
 * without a signal means that the arena is exhausted, which machine_eval() converts to
 * SIGNAL_LIMIT. The Erlang program cannot catch SIGNAL_LIMIT or SIGNAL_WAIT. */
#ifndef ERLANG_EVAL_MACHINE_H
#define ERLANG_EVAL_MACHINE_H

#include "erlang/eval/ast.h"
#include "erlang/eval/eval.h"

/* The reason why the interpreter is unwinding. Unrelated to POSIX signals. */
enum eval_signal {
	SIGNAL_NONE,
	SIGNAL_RAISE, /* an exception was raised; see machine.klass and machine.reason */
	SIGNAL_LIMIT, /* a resource limit was exceeded; see machine.detail */
	SIGNAL_WAIT,  /* a host call is pending */
};

/* A variable binding. An environment is an immutable list that grows only at its head, so a closure
 * captures it by keeping a pointer. */
struct binding {
	const struct binding *next;
	const char *name; /* interned, so compared by address */
	const struct term *value;
};

/* State and result of one call to eval_host.call, cached so that a restarted run does not repeat
 * it. */
struct host_call {
	enum { HOST_CALL_PENDING, HOST_CALL_RETURNED, HOST_CALL_RAISED, HOST_CALL_UNDEFINED } state;
	const struct term *value;
};

/* All calls that an Erlang evaluation has delegated to the embedding code (eval_host.call), indexed
 * by sequence number. */
struct host_calls {
	struct arena arena; /* holds arguments and results until eval_free() */
	struct host_call *items;
	uint32_t n;
};

/* Interpreter state for one run of an Erlang program. */
struct machine {
	struct arena *arena; /* holds the terms created by this run */
	const struct eval_limits *limits;
	const struct eval_host *host;
	struct host_calls *calls;
	struct buf *output;
	uint32_t next_call; /* sequence number of the next host call */
	uint64_t steps;
	unsigned depth;

	enum eval_signal signal;
	const char *klass;
	const struct term *reason;
	const char *detail; /* error detail, e.g. the exceeded limit or undefined function */
	bool unsupported;   /* with SIGNAL_LIMIT: a real Erlang node could evaluate the program */
	unsigned line;      /* source position of an unbound variable */
	unsigned column;

	/* A pending tail call, which the caller's trampoline loop executes. */
	const struct term *tail_fun;
	const struct term *const *tail_args;
	size_t n_tail_args;
};

/* An interpreted fun: its syntax tree and the environment it captured. */
struct closure {
	const struct ast *fun;
	const struct binding *env;
};

/* A growable array of terms, allocated from the interpreter's arena. */
struct vec {
	const struct term **items;
	size_t n;
	size_t cap;
};

/* Result of pattern matching. MATCH_ERROR means that evaluation failed and machine.signal is
 * set. */
enum match { MATCH_NO, MATCH_YES, MATCH_ERROR };

/* Raise an Erlang exception of class klass ("error", "exit" or "throw"), unless m->signal is
 * already set. A NULL reason is treated as memory exhaustion. Always returns NULL. */
const struct term *machine_raise(struct machine *m, const char *klass, const struct term *reason);

/* Raise the Erlang exception error:Reason. Always returns NULL. */
const struct term *machine_error(struct machine *m, const struct term *reason);

/* Raise an Erlang error whose reason is the given atom. Always returns NULL. */
const struct term *machine_error_atom(struct machine *m, const char *reason);

/* Raise an Erlang error with the reason {Tag, X}. Always returns NULL. */
const struct term *machine_error_tagged(struct machine *m, const char *tag, const struct term *x);

/* Abort the run with an uncatchable system_limit error. detail describes the exceeded limit; NULL
 * means memory. Always returns NULL. */
const struct term *machine_raise_limit(struct machine *m, const char *detail);

/* Abort the run like machine_raise_limit(), because it needs a feature of Erlang that the evaluator
 * lacks. Always returns NULL. */
const struct term *machine_raise_unsupported(struct machine *m, const char *detail);

/* Charge steps against the run's step budget. Returns false and sets SIGNAL_LIMIT if the budget
 * would be exceeded. */
bool machine_charge(struct machine *m, uint64_t steps);

/* Enter a level of recursion and charge one step. Returns false and sets SIGNAL_LIMIT if the depth
 * or step limit is exceeded; otherwise the caller must call machine_leave(). */
bool machine_enter(struct machine *m);

/* Leave the level of recursion entered by machine_enter(). */
void machine_leave(struct machine *m);

/* Append t to v. Returns false, without setting m->signal, if t is NULL or the arena is
 * exhausted. */
bool vec_push(struct machine *m, struct vec *v, const struct term *t);
/* Copy the elements of the list t into *ret. Returns false if t is not a proper list or a limit is
 * exceeded; only the latter sets m->signal. */
bool vec_from_list(struct machine *m, const struct term *t, struct vec *ret);

/* Build an Erlang list from the elements of v. Returns NULL if the arena is exhausted. */
const struct term *vec_to_list(struct machine *m, const struct vec *v);

/* Evaluate the expression x and add any new bindings to *env. tail is true if x is in tail
 * position. Returns the value, or NULL with m->signal set. */
const struct term *machine_eval(struct machine *m, const struct ast *x, const struct binding **env,
                                bool tail);

/* Evaluate the expressions of an AST_BLOCK in order. Returns the last value, or NULL with m->signal
 * set. */
const struct term *machine_eval_body(struct machine *m, const struct ast *block,
                                     const struct binding **env, bool tail);

/* Prepend a binding of the interned variable name to *env. Returns false and sets SIGNAL_LIMIT if
 * the arena is exhausted. */
bool machine_bind(struct machine *m, const char *name, const struct term *value,
                  const struct binding **env);

/* Evaluate a case expression. Returns NULL on failure, and raises case_clause if no clause
 * matches. */
const struct term *eval_case(struct machine *m, const struct ast *x, const struct binding **env,
                             bool tail);

/* Evaluate an if expression. Returns NULL on failure, and raises if_clause if no guard is true. */
const struct term *eval_if(struct machine *m, const struct ast *x, const struct binding **env,
                           bool tail);

/* Evaluate a try expression, including its of, catch and after sections. Returns NULL on
 * failure. */
const struct term *eval_try(struct machine *m, const struct ast *x, const struct binding **env);

/* Evaluate `catch Expr`, which converts an exception to a value. Returns NULL if a limit is
 * exceeded or a host call is pending. */
const struct term *eval_catch(struct machine *m, const struct ast *x, const struct binding **env);

/* Evaluate a list comprehension. Returns NULL on failure. */
const struct term *eval_comprehension(struct machine *m, const struct ast *x,
                                      const struct binding *env);
/* Return true if clause c has no guards or one of them succeeds. An exception other than undef only
 * fails the guard that raised it; any other signal stays set and makes the result false. */
bool eval_guards(struct machine *m, const struct ast_clause *c, const struct binding *env);

/* Match value against pattern and add new bindings to *env. The bindings from barrier to the end of
 * the list are treated as unbound, so that a fun head can shadow outer variables. barrier may be
 * NULL. */
enum match match_pattern(struct machine *m, const struct ast *pattern, const struct term *value,
                         const struct binding **env, const struct binding *barrier);

/* Apply an Erlang prefix operator to x. Returns NULL on failure; an invalid operand raises badarith
 * or badarg. */
const struct term *operator_unary(struct machine *m, enum ast_op op, const struct term *x);

/* Apply an Erlang infix operator to x and y. Returns NULL on failure; an invalid operand raises
 * badarith or badarg. */
const struct term *operator_binary(struct machine *m, enum ast_op op, const struct term *x,
                                   const struct term *y);

/* Call an Erlang fun with n arguments. Returns its value, or NULL on failure. */
const struct term *apply_fun(struct machine *m, const struct term *fun,
                             const struct term *const args[], size_t n);

/* Call the Erlang function module:function with n arguments, either as a builtin or through the
 * embedding code (eval_host.call). Returns its value, or NULL if it fails or its result is still
 * pending. */
const struct term *apply_function(struct machine *m, const char *module, const char *function,
                                  const struct term *const args[], size_t n);

/* Evaluate the Erlang call expression x and return its value, or NULL on failure. If tail is true
 * (x is in tail position) and the callee is a fun, the call is instead stored in m->tail_fun and
 * m->tail_args for the caller to run, and the return value is only a placeholder. */
const struct term *apply_call(struct machine *m, const struct ast *x, const struct binding **env,
                              bool tail);

/* Return true if t is a fun of the given arity. */
bool is_fun_of_arity(const struct term *t, unsigned arity);

#endif
