/* Fixed limits of the Erlang evaluator, and the defaults for struct eval_limits. */
#ifndef ERLANG_EVAL_LIMITS_H
#define ERLANG_EVAL_LIMITS_H

enum {
	/* Maximum source size in bytes. A program is typed by an operator or passed as one
	 * command-line argument. */
	EVAL_TEXT_MAX = 1024 * 1024,
	/* Maximum size of the syntax tree in bytes. A node needs about 30 times the size of its
	 * source text. */
	EVAL_AST_MAX = 64 * 1024 * 1024,
	/* Maximum nesting depth in the source. Each level uses a few C stack frames in the
	 * parser. */
	EVAL_NESTING_MAX = 300,
	/* Maximum number of distinct variables in a program. Lookup is a linear search. */
	EVAL_VARIABLES_MAX = 256,
	/* Maximum bytes that io:format may write in one run. The output is
	 * meant for a human reader. */
	EVAL_OUTPUT_MAX = 1024 * 1024,
	/* Maximum size of one binary in bytes. */
	EVAL_BINARY_MAX = 16 * 1024 * 1024,
	/* Maximum bytes of cached host call results in one evaluation. */
	EVAL_HOST_RESULTS_MAX = 64 * 1024 * 1024,
	/* Default limits. The step and memory budgets each run out in well under 100 ms on a slow
	 * core, which bounds how long an evaluation stalls the event loop. Each level of depth uses
	 * about 400 bytes of the main thread's 8 MiB stack in a release build, and 800 with
	 * sanitizers. */
	EVAL_DEFAULT_STEPS = 2 * 1000 * 1000,
	EVAL_DEFAULT_MEMORY = 32 * 1024 * 1024,
	EVAL_DEFAULT_DEPTH = 5000,
	EVAL_DEFAULT_CALLS = 1000,
};

#define EVAL_INTEGER_TOO_LARGE "integers must fit in 64 bits, with a sign"

#endif
