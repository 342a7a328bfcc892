/* Internal state and helpers of the Erlang parser.
 *
 * Errors are sticky: the first one is recorded, and functions return NULL or false from then on.
 * p->token is the lookahead token. */
#ifndef ERLANG_EVAL_PARSER_CORE_H
#define ERLANG_EVAL_PARSER_CORE_H

#include "erlang/eval/ast.h"
#include "erlang/eval/lexer.h"
#include "erlang/eval/parser.h"

/* An entry in the parser's list of interned variable names. */
struct interned_name {
	const struct interned_name *next;
	const char *text;
};

/* State of the recursive-descent Erlang parser, with one token of lookahead. */
struct parser {
	struct arena *arena;
	struct lexer lexer;
	struct token token;
	struct syntax_error error;
	enum status st;                    /* status of the first error, or ST_OK */
	const struct interned_name *names; /* interned variable names */
	unsigned n_names;
	unsigned nesting;
};

/* A growable array of syntax tree nodes, allocated from the parser's arena. */
struct ast_vec {
	const struct ast **nodes;
	size_t n;
	size_t cap;
};

/* Read the next token into p->token. Returns false on a new or earlier error. */
bool parser_advance(struct parser *p);

/* Return true if the current token is the given keyword or punctuation and no error has
 * occurred. */
bool parser_at(const struct parser *p, const char *word_or_punct);
/* Consume the current token if it is the given keyword or punctuation. Returns false if it is not,
 * or on error. */
bool parser_accept(struct parser *p, const char *word_or_punct);
/* Consume the given keyword or punctuation, or record a syntax error and return false. */
bool parser_expect(struct parser *p, const char *word_or_punct);

/* Record a syntax error at the current token, unless an error is already recorded. message is not
 * copied. Always returns NULL. */
const struct ast *parser_fail(struct parser *p, const char *message);
/* Like parser_fail(), for valid Erlang that the evaluator does not implement. */
const struct ast *parser_unsupported(struct parser *p, const char *message);
/* Record the error "syntax error before: ..." for the current token. Always returns NULL. */
const struct ast *parser_unexpected(struct parser *p);
/* Make items the children of the node x, without copying them, and return x. */
const struct ast *parser_set_children(struct ast *x, const struct ast_vec *items);

/* Record ST_LIMIT for an exhausted arena, unless an error is already recorded. Always returns
 * false. */
bool parser_out_of_memory(struct parser *p);

/* Allocate a syntax tree node at the position of the current token. Returns NULL on error. */
struct ast *parser_new_node(struct parser *p, enum ast_kind kind);

/* Append x to items. Returns false if x is NULL or allocation fails. */
bool parser_push(struct parser *p, struct ast_vec *items, const struct ast *x);

/* Intern a variable name, so that names can be compared by address. text is not copied. Returns
 * NULL if there are too many variables or allocation fails. */
const char *parser_intern(struct parser *p, const char *text);
/* Allocate n elements of `size` bytes from the parser's arena. Returns NULL on error. */
void *parser_alloc_array(struct parser *p, size_t n, size_t size);

/* Parse one Erlang expression. Returns NULL on error. */
const struct ast *parse_expr(struct parser *p);

/* Parse an operand and any suffixes: call arguments, :Function or a map update. Returns NULL on
 * error. */
const struct ast *parse_primary(struct parser *p);
/* Parse one or more comma-separated expressions into an AST_BLOCK. Returns NULL on error. */
const struct ast *parse_body(struct parser *p);

/* Parse an expression that starts with case, if, try, fun or begin. Returns NULL on error. */
const struct ast *parse_keyword_expr(struct parser *p);
/* Parse a binary literal. The current token must be "<<". Returns NULL on error. */
const struct ast *parse_binary(struct parser *p);

#endif
