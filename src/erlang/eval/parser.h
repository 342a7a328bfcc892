/* Parser for Erlang expressions that are separated by commas or terminated by dots. */
#ifndef ERLANG_EVAL_PARSER_H
#define ERLANG_EVAL_PARSER_H

#include "erlang/eval/ast.h"

/* A parse error and its 1-based position in the source text. */
struct syntax_error {
	unsigned line;
	unsigned column;
	const char *message; /* static, or allocated from the parser's arena */
	bool unsupported;    /* the text uses a part of Erlang that the evaluator lacks */
};

/* Parse Erlang expressions into one AST_BLOCK allocated from a. Returns ST_INVALID for a syntax
 * error or excessive nesting, or ST_LIMIT if the program is too large; both set *ret_error. */
CHECKED enum status parse_program(struct arena *a, const char *text, size_t len,
                                  const struct ast **ret, struct syntax_error *ret_error);

/* Parse Erlang expression sequences that each end with a dot, as in sys.config, into an AST_BLOCK
 * with one child per sequence, allocated from a. Empty input is allowed. Returns ST_INVALID for a
 * syntax error or excessive nesting, or ST_LIMIT if the input is too large; both set *ret_error. */
CHECKED enum status parse_dot_terminated(struct arena *a, const char *text, size_t len,
                                         const struct ast **ret, struct syntax_error *ret_error);

#endif
