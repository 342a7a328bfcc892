/* Abstract syntax tree of an Erlang program. Patterns and guards use the same nodes as expressions
 * and are interpreted according to context. */
#ifndef ERLANG_EVAL_AST_H
#define ERLANG_EVAL_AST_H

#include "erlang/term/term.h"

/* Kind of an Erlang syntax tree node. The comments list the fields of struct ast that each kind
 * uses. */
enum ast_kind {
	AST_LITERAL,   /* value */
	AST_VAR,       /* name; "_" matches anything */
	AST_LIST,      /* [children | tail] */
	AST_TUPLE,     /* {children} */
	AST_MAP,       /* children: alternating keys and values; tail: map to update */
	AST_UNARY,     /* op children[0] */
	AST_BINARY_OP, /* children[0] op children[1] */
	AST_ANDALSO,
	AST_ORELSE,
	AST_MATCH,     /* children[0] = children[1] */
	AST_CALL,      /* children: callee, then arguments */
	AST_REMOTE,    /* children: module, function */
	AST_BLOCK,     /* children, evaluated in order */
	AST_CASE,      /* case children[0] of clauses */
	AST_IF,        /* clauses */
	AST_TRY,       /* children: body; clauses: "of" section; catches; after */
	AST_CATCH,     /* catch children[0] */
	AST_FUN,       /* clauses; name, for a named fun */
	AST_FUN_REF,   /* children: optional module, then function and arity */
	AST_LIST_COMP, /* [children[0] || qualifiers] */
};

/* Erlang operator of a unary or binary syntax tree node. OP_EQUAL is ==, OP_EXACT is =:=, and
 * OP_APPEND and OP_SUBTRACT are the list operators ++ and --. */
enum ast_op {
	OP_PLUS,
	OP_MINUS,
	OP_TIMES,
	OP_DIVIDE,
	OP_DIV,
	OP_REM,
	OP_NOT,
	OP_AND,
	OP_OR,
	OP_XOR,
	OP_EQUAL,
	OP_NOT_EQUAL,
	OP_EXACT,
	OP_NOT_EXACT,
	OP_LESS,
	OP_LESS_EQUAL,
	OP_GREATER,
	OP_GREATER_EQUAL,
	OP_APPEND,
	OP_SUBTRACT,
};

struct ast;

/* One clause of an Erlang fun, case, if or try expression: Patterns when Guards -> Body. */
struct ast_clause {
	const struct ast **patterns; /* one per fun argument, or class and reason in a catch */
	size_t n_patterns;
	const struct ast *stack;   /* stack trace variable of a catch clause, or NULL */
	const struct ast **guards; /* optional alternatives, each an AST_BLOCK of tests */
	size_t n_guards;
	const struct ast *body; /* AST_BLOCK */
};

/* A qualifier of an Erlang comprehension: a generator (pattern <- source) or a filter
 * expression. */
struct ast_qualifier {
	const struct ast *pattern; /* NULL for a filter */
	const struct ast *source;
};

/* A node of an Erlang syntax tree. kind determines which fields are used; see enum ast_kind. */
struct ast {
	enum ast_kind kind;
	enum ast_op op;
	unsigned line;
	unsigned column;
	const struct term *value; /* value of an AST_LITERAL */
	const char *name;         /* variable or fun name; interned, so comparable by pointer */
	const struct ast **children;
	size_t n_children;
	const struct ast *tail;
	const bool *exact; /* for each AST_MAP pair, true for := and false for => */
	const struct ast_clause *clauses;
	size_t n_clauses;
	const struct ast_clause *catches;
	size_t n_catches;
	const struct ast *after;
	const struct ast_qualifier *qualifiers;
	size_t n_qualifiers;
};

#endif
