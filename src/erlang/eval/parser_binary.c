/* Parsing of binary literals, such as <<"text">>, <<"text"/utf8>> and <<1,2,3>>. The rest of the
 * bit syntax is not supported. */
#include <string.h>

#include "erlang/eval/limits.h"
#include "erlang/eval/parser_core.h"
#include "lib/base/utf8.h"

static bool reject_bit_syntax(struct parser *p)
{
	(void)parser_unsupported(p, "a binary can contain only strings and integers");
	return false;
}

static bool append_integer(struct parser *p, struct buf *bytes, int64_t value, bool utf8)
{
	uint8_t encoded[4];

	if (!utf8)
		buf_u8(bytes, (uint8_t)value); /* Erlang also keeps only the low byte */
	else if (utf8_is_code_point(value))
		buf_bytes(bytes, encoded, utf8_write(encoded, (uint32_t)value));
	else
		(void)parser_fail(p, "invalid code point");
	return p->st == ST_OK;
}

static bool parse_segment(struct parser *p, struct buf *bytes)
{
	const struct term *value = p->token.value;
	bool utf8;

	if (p->token.kind == TOKEN_END || p->token.kind == TOKEN_DOT)
		return parser_unexpected(p) != NULL;
	if (p->token.kind != TOKEN_STRING && p->token.kind != TOKEN_INTEGER &&
	    p->token.kind != TOKEN_CHAR)
		return reject_bit_syntax(p);
	if (!parser_advance(p))
		return false;
	utf8 = parser_accept(p, "/");
	if (utf8 && (p->token.kind != TOKEN_ATOM || strcmp(p->token.text, "utf8") != 0))
		return reject_bit_syntax(p);
	if (utf8 && !parser_advance(p))
		return false;
	if (parser_at(p, ":") || parser_at(p, "||"))
		return reject_bit_syntax(p);
	if (term_type(value) == TERM_INT)
		return append_integer(p, bytes, term_int_value(value), utf8);
	for (; term_type(value) == TERM_CONS; value = term_tail(value)) {
		if (!append_integer(p, bytes, term_int_value(term_head(value)), utf8))
			return false;
	}
	return true;
}

const struct ast *parse_binary(struct parser *p)
{
	struct ast *x = parser_new_node(p, AST_LITERAL);
	AUTO_BUF bytes = buf_with_limit(EVAL_BINARY_MAX);

	if (x == NULL || !parser_advance(p))
		return NULL;
	for (bool more = !parser_at(p, ">>"); more;)
		more = parse_segment(p, &bytes) && parser_accept(p, ",");
	if (buf_status(&bytes) == ST_OK)
		x->value = term_binary(p->arena, bytes.base, bytes.len);
	if (x->value == NULL)
		(void)parser_out_of_memory(p);
	return parser_expect(p, ">>") ? x : NULL;
}
