/* Precedence-climbing expression parser. Operands are parsed in parser_*.c. */
#include "erlang/eval/parser.h"

#include <stdio.h>
#include <string.h>

#include "erlang/eval/limits.h"
#include "erlang/eval/parser_core.h"
#include "lib/base/array.h"

/* NOLINTBEGIN(misc-no-recursion,bugprone-sizeof-expression): recursion is bounded by p->nesting;
 * arrays of pointers */

/* Erlang operator precedence. A higher level binds more tightly. */
enum precedence {
	LEVEL_CATCH,
	LEVEL_MATCH,
	LEVEL_ORELSE,
	LEVEL_ANDALSO,
	LEVEL_COMPARE,
	LEVEL_LIST,
	LEVEL_ADD,
	LEVEL_MULTIPLY,
	LEVEL_PREFIX,
};

enum associativity { ASSOC_LEFT, ASSOC_RIGHT, ASSOC_NONE };

static const struct operator_def {
	const char *text;
	enum ast_kind kind;
	enum ast_op op;
	enum precedence level;
	enum associativity assoc;
} operators[] = {
    {"=", AST_MATCH, OP_EXACT, LEVEL_MATCH, ASSOC_RIGHT},
    {"orelse", AST_ORELSE, OP_OR, LEVEL_ORELSE, ASSOC_RIGHT},
    {"andalso", AST_ANDALSO, OP_AND, LEVEL_ANDALSO, ASSOC_RIGHT},
    {"==", AST_BINARY_OP, OP_EQUAL, LEVEL_COMPARE, ASSOC_NONE},
    {"/=", AST_BINARY_OP, OP_NOT_EQUAL, LEVEL_COMPARE, ASSOC_NONE},
    {"=<", AST_BINARY_OP, OP_LESS_EQUAL, LEVEL_COMPARE, ASSOC_NONE},
    {"<", AST_BINARY_OP, OP_LESS, LEVEL_COMPARE, ASSOC_NONE},
    {">=", AST_BINARY_OP, OP_GREATER_EQUAL, LEVEL_COMPARE, ASSOC_NONE},
    {">", AST_BINARY_OP, OP_GREATER, LEVEL_COMPARE, ASSOC_NONE},
    {"=:=", AST_BINARY_OP, OP_EXACT, LEVEL_COMPARE, ASSOC_NONE},
    {"=/=", AST_BINARY_OP, OP_NOT_EXACT, LEVEL_COMPARE, ASSOC_NONE},
    {"++", AST_BINARY_OP, OP_APPEND, LEVEL_LIST, ASSOC_RIGHT},
    {"--", AST_BINARY_OP, OP_SUBTRACT, LEVEL_LIST, ASSOC_RIGHT},
    {"+", AST_BINARY_OP, OP_PLUS, LEVEL_ADD, ASSOC_LEFT},
    {"-", AST_BINARY_OP, OP_MINUS, LEVEL_ADD, ASSOC_LEFT},
    {"or", AST_BINARY_OP, OP_OR, LEVEL_ADD, ASSOC_LEFT},
    {"xor", AST_BINARY_OP, OP_XOR, LEVEL_ADD, ASSOC_LEFT},
    {"*", AST_BINARY_OP, OP_TIMES, LEVEL_MULTIPLY, ASSOC_LEFT},
    {"/", AST_BINARY_OP, OP_DIVIDE, LEVEL_MULTIPLY, ASSOC_LEFT},
    {"div", AST_BINARY_OP, OP_DIV, LEVEL_MULTIPLY, ASSOC_LEFT},
    {"rem", AST_BINARY_OP, OP_REM, LEVEL_MULTIPLY, ASSOC_LEFT},
    {"and", AST_BINARY_OP, OP_AND, LEVEL_MULTIPLY, ASSOC_LEFT},
};

static const struct operator_def prefixes[] = {
    {"+", AST_UNARY, OP_PLUS, LEVEL_PREFIX, ASSOC_RIGHT},
    {"-", AST_UNARY, OP_MINUS, LEVEL_PREFIX, ASSOC_RIGHT},
    {"not", AST_UNARY, OP_NOT, LEVEL_PREFIX, ASSOC_RIGHT},
};

bool parser_out_of_memory(struct parser *p)
{
	if (p->st == ST_OK) {
		p->st = ST_LIMIT;
		p->error = (struct syntax_error){p->token.line, p->token.column,
		                                 "the program is too large", false};
	}
	return false;
}

bool parser_advance(struct parser *p)
{
	enum status st;

	if (p->st != ST_OK)
		return false;
	st = lexer_next(&p->lexer, &p->token);
	if (st == ST_OK)
		return true;
	if (st != ST_INVALID)
		return parser_out_of_memory(p);
	p->st = st;
	p->error = (struct syntax_error){p->token.line, p->token.column, p->lexer.message,
	                                 p->lexer.unsupported};
	return false;
}

bool parser_at(const struct parser *p, const char *text)
{
	if (p->st != ST_OK || (p->token.kind != TOKEN_KEYWORD && p->token.kind != TOKEN_PUNCT))
		return false;
	return strcmp(p->token.text, text) == 0;
}

bool parser_accept(struct parser *p, const char *text)
{
	return parser_at(p, text) && parser_advance(p);
}

bool parser_expect(struct parser *p, const char *text)
{
	if (parser_at(p, text))
		return parser_advance(p);
	(void)parser_unexpected(p);
	return false;
}

const struct ast *parser_fail(struct parser *p, const char *message)
{
	if (p->st == ST_OK) {
		p->st = ST_INVALID;
		p->error = (struct syntax_error){p->token.line, p->token.column, message, false};
	}
	return NULL;
}

const struct ast *parser_unsupported(struct parser *p, const char *message)
{
	if (p->st != ST_OK)
		return NULL;
	(void)parser_fail(p, message);
	p->error.unsupported = true;
	return NULL;
}

static bool at_unsupported_operator(const struct parser *p)
{
	static const char *const names[] = {"!", "<=", "band", "bnot", "bor", "bsl", "bsr", "bxor"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		if (parser_at(p, names[i]))
			return true;
	}
	return false;
}

const struct ast *parser_unexpected(struct parser *p)
{
	char text[160];
	AUTO_BUF found = buf_with_limit(4096);
	const char *copy;

	if (p->st != ST_OK)
		return NULL;
	if (at_unsupported_operator(p))
		return parser_unsupported(p, "this operator is not supported");
	if (p->token.kind == TOKEN_END || p->token.kind == TOKEN_DOT)
		buf_printf(&found, "the end");
	else if (p->token.kind == TOKEN_ATOM || p->token.value == NULL)
		buf_printf(&found, "'%s'", p->token.text);
	else
		term_print_pretty(&found, p->token.value, 0);
	(void)snprintf(text, sizeof text, "syntax error before: %s",
	               buf_text(&found) == NULL ? "a long token" : buf_text(&found));
	copy = arena_copy(p->arena, text, strlen(text));
	return parser_fail(p, copy == NULL ? "syntax error" : copy);
}

struct ast *parser_new_node(struct parser *p, enum ast_kind kind)
{
	struct ast *x = p->st == ST_OK ? arena_alloc(p->arena, sizeof *x) : NULL;

	if (x == NULL) {
		(void)parser_out_of_memory(p);
		return NULL;
	}
	x->kind = kind;
	x->line = p->token.line;
	x->column = p->token.column;
	return x;
}

void *parser_alloc_array(struct parser *p, size_t n, size_t size)
{
	void *at = p->st == ST_OK ? arena_alloc(p->arena, (n + 1) * size) : NULL;

	if (at == NULL)
		(void)parser_out_of_memory(p);
	return at;
}

bool parser_push(struct parser *p, struct ast_vec *items, const struct ast *x)
{
	if (x == NULL)
		return false;
	if (items->n == items->cap) {
		size_t cap = items->cap == 0 ? 4 : items->cap * 2;
		const struct ast **at = parser_alloc_array(p, cap, sizeof *at);

		if (at == NULL)
			return false;
		if (items->n > 0)
			memcpy(at, items->nodes, items->n * sizeof *at);
		items->nodes = at;
		items->cap = cap;
	}
	items->nodes[items->n++] = x;
	return true;
}

const char *parser_intern(struct parser *p, const char *text)
{
	struct interned_name *name;

	for (const struct interned_name *n = p->names; n != NULL; n = n->next) {
		if (strcmp(n->text, text) == 0)
			return n->text;
	}
	if (p->n_names == EVAL_VARIABLES_MAX) {
		(void)parser_fail(p, "too many variables");
		return NULL;
	}
	name = parser_alloc_array(p, 1, sizeof *name);
	if (name == NULL)
		return NULL;
	name->text = text;
	name->next = p->names;
	p->names = name;
	p->n_names++;
	return text;
}

const struct ast *parser_set_children(struct ast *x, const struct ast_vec *items)
{
	x->children = items->nodes;
	x->n_children = items->n;
	return x;
}

static const struct operator_def *find_operator(const struct parser *p,
                                                const struct operator_def *rows, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (parser_at(p, rows[i].text))
			return &rows[i];
	}
	return NULL;
}

static const struct ast *parse_precedence(struct parser *p, enum precedence level);

static const struct ast *parse_prefix(struct parser *p)
{
	const struct operator_def *row = find_operator(p, prefixes, ARRAY_LEN(prefixes));
	struct ast_vec items = {0};
	struct ast *x;

	if (row == NULL)
		return parse_primary(p);
	x = parser_new_node(p, AST_UNARY);
	if (x == NULL || !parser_advance(p))
		return NULL;
	x->op = row->op;
	if (!parser_push(p, &items, parse_precedence(p, LEVEL_PREFIX)))
		return NULL;
	return parser_set_children(x, &items);
}

static const struct ast *parse_infix(struct parser *p, const struct operator_def *row,
                                     const struct ast *left)
{
	struct ast *x = parser_new_node(p, row->kind);
	struct ast_vec items = {0};

	if (x == NULL || !parser_advance(p) || !parser_push(p, &items, left))
		return NULL;
	x->op = row->op;
	x->line = left->line;
	x->column = left->column;
	if (!parser_push(
	        p, &items,
	        parse_precedence(p, row->assoc == ASSOC_RIGHT ? row->level : row->level + 1)))
		return NULL;
	return parser_set_children(x, &items);
}

static const struct ast *parse_operators(struct parser *p, enum precedence level)
{
	const struct ast *left = parse_prefix(p);

	while (left != NULL) {
		const struct operator_def *row = find_operator(p, operators, ARRAY_LEN(operators));

		if (row == NULL || row->level < level)
			break;
		left = parse_infix(p, row, left);
		/* Comparisons are non-associative: a < b < c is a syntax error. */
		if (row->assoc == ASSOC_NONE && left != NULL) {
			const struct operator_def *next =
			    find_operator(p, operators, ARRAY_LEN(operators));

			if (next != NULL && next->level == row->level)
				return parser_unexpected(p);
		}
	}
	return left;
}

static const struct ast *parse_precedence(struct parser *p, enum precedence level)
{
	const struct ast *x;

	if (p->nesting == EVAL_NESTING_MAX)
		return parser_fail(p, "expression is nested too deeply");
	p->nesting++;
	x = parse_operators(p, level);
	p->nesting--;
	return x;
}

const struct ast *parse_expr(struct parser *p)
{
	struct ast_vec items = {0};
	struct ast *x;

	if (!parser_at(p, "catch"))
		return parse_precedence(p, LEVEL_MATCH);
	if (p->nesting == EVAL_NESTING_MAX)
		return parser_fail(p, "expression is nested too deeply");
	x = parser_new_node(p, AST_CATCH);
	if (x == NULL || !parser_advance(p))
		return NULL;
	p->nesting++;
	(void)parser_push(p, &items, parse_expr(p));
	p->nesting--;
	return p->st == ST_OK ? parser_set_children(x, &items) : NULL;
}

const struct ast *parse_body(struct parser *p)
{
	struct ast *x = parser_new_node(p, AST_BLOCK);
	struct ast_vec items = {0};

	if (x == NULL)
		return NULL;
	do {
		if (!parser_push(p, &items, parse_expr(p)))
			return NULL;
	} while (parser_accept(p, ","));
	return parser_set_children(x, &items);
}

static enum status parse_all(struct parser *p, bool keep_dotted, struct ast_vec *items)
{
	(void)parser_advance(p);
	while (p->st == ST_OK && p->token.kind != TOKEN_END) {
		const struct ast *body = parse_body(p);

		if (body != NULL && keep_dotted)
			(void)parser_push(p, items, body);
		for (size_t i = 0; body != NULL && !keep_dotted && i < body->n_children; i++)
			(void)parser_push(p, items, body->children[i]);
		if (p->st != ST_OK)
			break;
		if (p->token.kind == TOKEN_DOT)
			(void)parser_advance(p);
		else if (p->token.kind != TOKEN_END || keep_dotted)
			(void)parser_unexpected(p);
	}
	return p->st;
}

static enum status parse_source(struct arena *a, const char *text, size_t len, bool dotted,
                                const struct ast **ret, struct syntax_error *ret_error)
{
	struct parser p = {.arena = a};
	struct ast_vec items = {0};
	struct ast *x;

	if (len > EVAL_TEXT_MAX) {
		*ret_error = (struct syntax_error){1, 1, "the program is too large", false};
		return ST_LIMIT;
	}
	lexer_init(&p.lexer, a, text, len);
	(void)parse_all(&p, dotted, &items);
	if (items.n == 0 && !dotted)
		(void)parser_fail(&p, "expected an expression");
	x = parser_new_node(&p, AST_BLOCK);
	if (p.st != ST_OK) {
		*ret_error = p.error;
		return p.st;
	}
	*ret = parser_set_children(x, &items);
	return ST_OK;
}

enum status parse_program(struct arena *a, const char *text, size_t len, const struct ast **ret,
                          struct syntax_error *ret_error)
{
	return parse_source(a, text, len, false, ret, ret_error);
}

enum status parse_dot_terminated(struct arena *a, const char *text, size_t len,
                                 const struct ast **ret, struct syntax_error *ret_error)
{
	return parse_source(a, text, len, true, ret, ret_error);
}
/* NOLINTEND(misc-no-recursion,bugprone-sizeof-expression) */
