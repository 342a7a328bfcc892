/* Lexer for Erlang source text. Lines and columns are 1-based; columns count characters, not
 * bytes. */
#ifndef ERLANG_EVAL_LEXER_H
#define ERLANG_EVAL_LEXER_H

#include "erlang/term/term.h"

/* Lexical category of a token in Erlang source text. */
enum token_kind {
	TOKEN_END, /* end of input */
	TOKEN_DOT, /* a period followed by whitespace, a comment or the end of input */
	TOKEN_ATOM,
	TOKEN_VAR,
	TOKEN_INTEGER,
	TOKEN_FLOAT,
	TOKEN_CHAR,
	TOKEN_STRING,
	TOKEN_KEYWORD, /* a reserved word */
	TOKEN_PUNCT,   /* an operator or delimiter, such as "->" or "<<" */
};

/* An Erlang token and its position in the source text. */
struct token {
	enum token_kind kind;
	unsigned line;
	unsigned column;
	const char *text;         /* text of an atom, variable, keyword or punctuation token */
	const struct term *value; /* value of an atom, number, character or string */
};

/* State of the Erlang lexer. It may be copied for lookahead. */
struct lexer {
	struct arena *arena; /* holds token text and values */
	const char *pos;     /* next unread byte */
	const char *end;
	unsigned line;
	unsigned column;
	const char *message; /* error message after ST_INVALID; static or in the arena */
	bool unsupported;    /* the error is about valid Erlang that the evaluator lacks */
};

/* Initialize a lexer for len bytes of UTF-8 text, which must outlive it. Token data is allocated
 * from a. */
void lexer_init(struct lexer *lx, struct arena *a, const char *text, size_t len);

/* Read the next token into *ret. Returns ST_INVALID for a lexical error, with the description in
 * lx->message and the position in *ret, or ST_LIMIT if the arena is exhausted. */
CHECKED enum status lexer_next(struct lexer *lx, struct token *ret);

#endif
