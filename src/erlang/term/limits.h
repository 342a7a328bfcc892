/* Limits for printing and for the external term format. Limits on the terms themselves are in
 * term.h. */
#ifndef ERLANG_TERM_LIMITS_H
#define ERLANG_TERM_LIMITS_H

enum {
	/* Maximum nesting depth while decoding. Each level uses C stack, and a term deeper than
	 * TERM_DEPTH_MAX would be rejected anyway. */
	ETF_DEPTH_MAX = 520,
	/* Maximum number of elements in a tuple or map. This is Erlang's limit for tuples. */
	ETF_ARITY_MAX = 16777215,
	/* Maximum scratch memory for pretty-printing one term, in bytes; enough for a million
	 * elements. */
	PRINT_SCRATCH_MAX = 64 * 1024 * 1024,
};

#endif
