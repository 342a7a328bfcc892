/* Parsing of operands (literals, variables, lists, tuples, maps and parenthesized expressions) and
 * their suffixes. */
#include <string.h>

#include "erlang/eval/parser_core.h"

/* NOLINTBEGIN(bugprone-sizeof-expression): arrays of pointers */

static const struct ast *parse_literal(struct parser *p)
{
	struct ast *x = parser_new_node(p, AST_LITERAL);

	if (x == NULL)
		return NULL;
	x->value = p->token.value;
	return parser_advance(p) ? x : NULL;
}

/* Parse a string literal. Adjacent literals are concatenated. */
static const struct ast *parse_string(struct parser *p)
{
	struct ast *x = parser_new_node(p, AST_LITERAL);
	const struct term **chars;
	size_t n = 0;

	if (x == NULL)
		return NULL;
	x->value = p->token.value;
	if (!parser_advance(p) || p->token.kind != TOKEN_STRING)
		return p->st == ST_OK ? x : NULL;
	while (p->st == ST_OK && p->token.kind == TOKEN_STRING) {
		size_t len = (size_t)term_length(x->value);

		chars = parser_alloc_array(p, len, sizeof *chars);
		if (chars == NULL)
			return NULL;
		n = 0;
		for (const struct term *l = x->value; n < len; l = term_tail(l))
			chars[n++] = term_head(l);
		x->value = term_list_tail(p->arena, chars, n, p->token.value);
		if (x->value == NULL)
			(void)parser_out_of_memory(p);
		(void)parser_advance(p);
	}
	return p->st == ST_OK ? x : NULL;
}

static const struct ast *parse_variable(struct parser *p)
{
	struct ast *x = parser_new_node(p, AST_VAR);

	if (x == NULL)
		return NULL;
	x->name = parser_intern(p, p->token.text);
	return parser_advance(p) ? x : NULL;
}

/* Parse comma-separated expressions into items, and consume the closing bracket. */
static bool parse_sequence(struct parser *p, const char *closing, struct ast_vec *items)
{
	if (parser_accept(p, closing))
		return p->st == ST_OK;
	do {
		if (!parser_push(p, items, parse_expr(p)))
			return false;
	} while (parser_accept(p, ","));
	return parser_expect(p, closing);
}

/* Parse the generators and filters of the comprehension x, and consume the closing bracket. */
static bool parse_qualifiers(struct parser *p, struct ast *x)
{
	struct ast_qualifier *at = NULL;
	size_t cap = 0;
	size_t n = 0;

	do {
		if (n == cap) {
			struct ast_qualifier *grown;

			cap = cap == 0 ? 4 : cap * 2;
			grown = parser_alloc_array(p, cap, sizeof *grown);
			if (grown == NULL)
				return false;
			if (n > 0)
				memcpy(grown, at, n * sizeof *grown);
			at = grown;
		}
		at[n].source = parse_expr(p);
		if (parser_accept(p, "<-")) {
			at[n].pattern = at[n].source;
			at[n].source = parse_expr(p);
		}
		if (at[n].source == NULL)
			return false;
		n++;
	} while (parser_accept(p, ","));
	x->qualifiers = at;
	x->n_qualifiers = n;
	return parser_expect(p, "]");
}

static const struct ast *parse_list_comprehension(struct parser *p, struct ast *x,
                                                  const struct ast *body)
{
	struct ast_vec items = {0};

	x->kind = AST_LIST_COMP;
	if (!parser_push(p, &items, body) || !parse_qualifiers(p, x))
		return NULL;
	return parser_set_children(x, &items);
}

static const struct ast *parse_list(struct parser *p)
{
	struct ast *x = parser_new_node(p, AST_LIST);
	struct ast_vec items = {0};

	if (x == NULL || !parser_advance(p))
		return NULL;
	if (parser_at(p, "]")) {
		x->kind = AST_LITERAL;
		x->value = term_nil(p->arena);
		return parser_advance(p) ? x : NULL;
	}
	do {
		if (!parser_push(p, &items, parse_expr(p)))
			return NULL;
		if (items.n == 1 && parser_accept(p, "||"))
			return parse_list_comprehension(p, x, items.nodes[0]);
	} while (parser_accept(p, ","));
	if (parser_accept(p, "|")) {
		x->tail = parse_expr(p);
		if (x->tail == NULL)
			return NULL;
	}
	return parser_expect(p, "]") ? parser_set_children(x, &items) : NULL;
}

static const struct ast *parse_tuple(struct parser *p)
{
	struct ast *x = parser_new_node(p, AST_TUPLE);
	struct ast_vec items = {0};

	if (x == NULL || !parser_advance(p) || !parse_sequence(p, "}", &items))
		return NULL;
	return parser_set_children(x, &items);
}

/* Parse #{...}: a new map, or an update of the expression base if that is not NULL. */
static const struct ast *parse_map(struct parser *p, const struct ast *base)
{
	struct ast *x = parser_new_node(p, AST_MAP);
	struct ast_vec items = {0};
	struct ast_vec exact = {0};
	bool *flags;

	if (x == NULL || !parser_advance(p))
		return NULL;
	if (!parser_at(p, "{"))
		return parser_unsupported(p, "records are not supported");
	(void)parser_advance(p);
	x->tail = base;
	while (!parser_at(p, "}")) {
		if (!parser_push(p, &items, parse_expr(p)))
			return NULL;
		if (!parser_at(p, "=>") && !parser_at(p, ":="))
			return parser_unexpected(p);
		if (!parser_push(p, &exact, parser_at(p, ":=") ? x : items.nodes[items.n - 1]))
			return NULL;
		if (!parser_advance(p) || !parser_push(p, &items, parse_expr(p)))
			return NULL;
		if (!parser_accept(p, ","))
			break;
		if (parser_at(p, "}"))
			return parser_unexpected(p);
	}
	if (!parser_expect(p, "}"))
		return NULL;
	flags = parser_alloc_array(p, exact.n, sizeof *flags);
	if (flags == NULL)
		return NULL;
	for (size_t i = 0; i < exact.n; i++)
		flags[i] = exact.nodes[i] == x;
	x->exact = flags;
	return parser_set_children(x, &items);
}

static const struct ast *parse_parenthesized(struct parser *p)
{
	const struct ast *x;

	if (!parser_advance(p))
		return NULL;
	x = parse_expr(p);
	return x != NULL && parser_expect(p, ")") ? x : NULL;
}

/* Parse a literal, variable, bracketed expression or keyword expression, without any call,
 * :Function or map update suffix. Returns NULL on error. */
static const struct ast *parse_operand(struct parser *p)
{
	switch (p->token.kind) {
	case TOKEN_ATOM:
	case TOKEN_INTEGER:
	case TOKEN_FLOAT:
	case TOKEN_CHAR:
		return parse_literal(p);
	case TOKEN_STRING:
		return parse_string(p);
	case TOKEN_VAR:
		return parse_variable(p);
	case TOKEN_KEYWORD:
		return parse_keyword_expr(p);
	case TOKEN_END:
	case TOKEN_DOT:
	case TOKEN_PUNCT:
		break;
	}
	if (parser_at(p, "("))
		return parse_parenthesized(p);
	if (parser_at(p, "["))
		return parse_list(p);
	if (parser_at(p, "{"))
		return parse_tuple(p);
	if (parser_at(p, "<<"))
		return parse_binary(p);
	if (parser_at(p, "#"))
		return parse_map(p, NULL);
	return parser_unexpected(p);
}

static const struct ast *parse_call(struct parser *p, const struct ast *callee)
{
	struct ast *x = parser_new_node(p, AST_CALL);
	struct ast_vec items = {0};

	if (x == NULL || !parser_advance(p) || !parser_push(p, &items, callee) ||
	    !parse_sequence(p, ")", &items))
		return NULL;
	x->line = callee->line;
	x->column = callee->column;
	return parser_set_children(x, &items);
}

static const struct ast *parse_remote(struct parser *p, const struct ast *module)
{
	struct ast *x = parser_new_node(p, AST_REMOTE);
	struct ast_vec items = {0};

	if (x == NULL || !parser_advance(p) || !parser_push(p, &items, module) ||
	    !parser_push(p, &items, parse_operand(p)))
		return NULL;
	x->line = module->line;
	x->column = module->column;
	return parser_set_children(x, &items);
}

const struct ast *parse_primary(struct parser *p)
{
	const struct ast *x = p->st == ST_OK ? parse_operand(p) : NULL;

	while (x != NULL) {
		if (parser_at(p, "("))
			x = parse_call(p, x);
		else if (parser_at(p, ":"))
			x = parse_remote(p, x);
		else if (parser_at(p, "#"))
			x = parse_map(p, x);
		else
			break;
	}
	return p->st == ST_OK ? x : NULL;
}
/* NOLINTEND(bugprone-sizeof-expression) */
