/* Evaluator for a subset of Erlang, used by `erlmcp eval` and bin/erl -eval.
 *
 * The evaluator performs no I/O. Functions with side effects are delegated to the host, the code
 * that embeds it. If a host function cannot complete immediately, it returns HOST_PENDING: the run
 * stops, and the caller restarts it once the result is available. Evaluation is deterministic, so
 * the new run makes the same host calls in the same order. Their results are cached by sequence
 * number, so each call takes effect only once.
 *
 * Depth, steps, memory and the number of host calls are bounded.
 *
 * An expression cannot catch the error for exceeding a bound. Only the functions that operators
 * need exist, and integers have 64 bits. Larger ones are decoded, so that a call with one gets an
 * error instead of a closed connection, and are printed in hexadecimal. The other differences from
 * Erlang are:
 *
 * - The elements of lists, tuples, maps and calls are evaluated from left to right, and see the
 *   bindings of earlier ones. RB-010's health check requires this.
 * - An unbound variable fails only when it is evaluated.
 * - fun name/1 and name(...) resolve in the module erlang, and then in the node's API.
 * - Processes, receive, !, records, bit syntax and bitwise operators are unsupported.
 * - Stack traces are empty, maps of any size have sorted keys, and atoms are UTF-8, as in OTP
 *   26. */
#ifndef ERLANG_EVAL_EVAL_H
#define ERLANG_EVAL_EVAL_H

#include <stddef.h>
#include <stdint.h>

#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/buf.h"
#include "lib/base/status.h"

/* How a run of the Erlang evaluator ended. A host call is a function call that the evaluator
 * delegates to the embedding code. */
enum eval_outcome {
	EVAL_VALUE,        /* evaluation produced a value */
	EVAL_EXCEPTION,    /* an exception was raised or a limit was exceeded */
	EVAL_SYNTAX_ERROR, /* the source text could not be parsed */
	EVAL_PENDING,      /* a host call is pending; run again after eval_complete_call() */
};

/* Result of eval_host.call, which executes an Erlang function on behalf of the evaluator. */
enum host_call_result {
	HOST_VALUE,     /* *ret is the return value */
	HOST_RAISE,     /* *ret is the reason of an exception of class error */
	HOST_UNDEFINED, /* no such function: the evaluator raises undef */
	HOST_PENDING,   /* the host will call eval_complete_call() later */
};

/* Interface through which the evaluator calls functions that it does not implement itself. */
struct eval_host {
	void *arg;
	/* Execute module:function(args). `call` is the zero-based sequence number of the host call
	 * within this evaluation. args stay valid until eval_free(). */
	enum host_call_result (*call)(void *arg, uint32_t call, const char *module,
	                              const char *function, const struct term *const args[],
	                              size_t n_args, struct arena *arena, const struct term **ret);
};

/* Resource limits of one evaluation. Exceeding one ends it with a system_limit error. */
struct eval_limits {
	uint64_t steps; /* maximum reductions per run */
	size_t memory;  /* maximum bytes allocated for terms */
	unsigned depth; /* maximum nesting of expressions and calls */
	uint32_t calls; /* maximum number of host calls */
};

/* Default limits for operator commands. They are generous, but prevent an expression from hanging
 * the node or exhausting its memory. */
extern const struct eval_limits eval_limits_default;

struct eval;

/* Parse Erlang source text and create an evaluation, to be released with eval_free(). The arguments
 * are copied. host may be NULL, and a NULL limits selects eval_limits_default. Syntax errors are
 * reported by eval_run(). */
struct eval *eval_new(const char *text, size_t len, const struct eval_host *host,
                      const struct eval_limits *limits);

/* Free an evaluation and all terms it produced. e may be NULL. */
void eval_free(struct eval *e);

/* Result of eval_run(). Its pointers are valid until the next run or eval_free(). */
struct eval_result {
	enum eval_outcome outcome;
	const struct term *value;  /* set for EVAL_VALUE */
	const char *klass;         /* EVAL_EXCEPTION: "error", "exit" or "throw" */
	const struct term *reason; /* set for EVAL_EXCEPTION */
	unsigned line;             /* 1-based line of a syntax error or unbound variable, else 0 */
	unsigned column;           /* 1-based column in that line */
	/* one-line description of the syntax error, undefined function, exceeded limit or bad
	 * argument; otherwise NULL */
	const char *message;
	bool unsupported;   /* failed on a function or syntax that a real Erlang node may have */
	const char *output; /* NUL-terminated output of io:format */
	size_t output_len;
};

/* Evaluate the program from the beginning and store the result in *ret. After EVAL_PENDING, call
 * eval_complete_call() and run again; completed calls to the embedding code (eval_host.call) are
 * not repeated. */
void eval_run(struct eval *e, struct eval_result *ret);

/* Supply the result of a function for which eval_host.call returned HOST_PENDING; `call` is its
 * sequence number. value is copied; it is the return value if ok is true, and otherwise the reason
 * of an error exception. Returns ST_LIMIT if there is no memory for the copy. */
CHECKED enum status eval_complete_call(struct eval *e, uint32_t call, bool ok,
                                       const struct term *value);

/* Append a result to b as the Erlang shell prints it, followed by a newline: the value formatted
 * with ~p, or "** exception error: ...". Appends nothing for EVAL_PENDING. */
void eval_print(const struct eval_result *r, struct buf *b);

/* Parse dot-terminated Erlang terms, like file:consult/1, into a list allocated from a. Used for
 * sys.config. On failure, returns ST_INVALID or ST_LIMIT and sets *ret_line, *ret_column and
 * *ret_message. */
CHECKED enum status eval_consult(struct arena *a, const char *text, size_t len,
                                 const struct term **ret, unsigned *ret_line, unsigned *ret_column,
                                 const char **ret_message);

#endif
